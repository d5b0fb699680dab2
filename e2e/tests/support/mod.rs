//! The helpers of all tests that run the server as a process.

#![allow(dead_code, unused_imports, reason = "each test program uses a part")]

mod objects;
mod paths;
mod programs;
mod requests;
mod start;
mod webhook;

pub(crate) use self::objects::*;
pub(crate) use self::paths::*;
pub(crate) use self::programs::*;
pub(crate) use self::requests::*;
pub(crate) use self::start::*;
pub(crate) use self::webhook::*;
