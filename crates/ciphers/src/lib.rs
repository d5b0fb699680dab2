//! The ciphers for encryption at rest.
//!
//! They have their own crate so that debug builds can optimise them. The code of secretbox is
//! generic, and is compiled with the settings of the crate that calls it.

#[doc(hidden)]
pub mod internal;
