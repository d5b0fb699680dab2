//! An empty in-memory server for one test.

use std::ops::{Deref, DerefMut};

use serde_json::Value;

use crate::binary;
use crate::case::Call;
use crate::error::Error;
use crate::harness::Folder;
use crate::server::{Backend, Launch, Server};

/// A server with a temporary folder, which is deleted on drop.
pub struct Fresh {
    server: Server,
    // Declared last, so that it is dropped after the server.
    _folder: Folder,
}

impl Fresh {
    /// Starts a server with `flags` added to the default ones.
    ///
    /// # Errors
    ///
    /// See [`Launch::start`] and [`binary::server`].
    pub fn start(flags: &[&str]) -> Result<Self, Error> {
        let folder = Folder::new()?;
        let launch = Launch::new(&binary::server()?, folder.path(), Backend::Memory);
        let launch = flags.iter().fold(launch, |launch, flag| launch.flag(*flag));
        Ok(Self { server: launch.start()?, _folder: folder })
    }

    /// Sends a request. Returns the status code and the body, which is `null` if it is not JSON.
    ///
    /// # Errors
    ///
    /// [`Error`] if there is no response.
    pub fn call(&self, call: &Call) -> Result<(u16, Value), Error> {
        let response = self.target().call(call)?;
        Ok((response.head.status, response.json()))
    }
}

impl Deref for Fresh {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl DerefMut for Fresh {
    fn deref_mut(&mut self) -> &mut Server {
        &mut self.server
    }
}
