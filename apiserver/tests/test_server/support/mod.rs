//! The helpers for a server in the test's process. `objects` and `paths` are shared with `e2e`.

mod client;
mod mocks;
#[allow(dead_code, reason = "each test program uses a part")]
#[path = "../../../../e2e/tests/support/objects.rs"]
mod objects;
#[allow(dead_code, reason = "each test program uses a part")]
#[path = "../../../../e2e/tests/support/paths.rs"]
mod paths;
mod requests;
mod start;

pub(crate) use self::client::Client;
pub(crate) use self::mocks::*;
pub(crate) use self::objects::*;
pub(crate) use self::paths::*;
pub(crate) use self::requests::*;
pub(crate) use self::start::*;
