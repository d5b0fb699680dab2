//! The reports against kube-apiserver's recordings (`../data`), and against the server's own
//! flow control.

#![expect(clippy::disallowed_methods, reason = "tests may use the released shorthands")]
#![expect(clippy::unwrap_used, reason = "all of this is tests")]

mod controller;
mod crowds;
mod envelopes;
mod explain;
mod exports;
mod forecast;
mod lint;
mod predictions;
mod simulate;
mod suggest;
mod support;
mod top;
