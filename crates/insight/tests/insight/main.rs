//! The reports against kube-apiserver's recordings (`../data`), and against the server's own
//! flow control.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]

mod answers;
mod causes;
mod clients;
mod controller;
mod crowds;
mod diff;
mod envelopes;
mod explain;
mod exports;
mod forecast;
mod incidents;
mod isolation;
mod lint;
mod manual;
mod pools;
mod predictions;
mod protection;
mod readings;
mod simulate;
mod suggest;
mod support;
mod top;
