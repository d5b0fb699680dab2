//! The requests that the server sends to the etcd stub.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::time::Duration;

use http::StatusCode;

use super::etcd::{HEALTHY, LIMIT_ROUTE, STORES, STORES_ROUTE};

/// A script may start both programs at once, so the stub gets about 3 seconds to start listening.
const CONNECT_TRIES: u32 = 30;
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: u64 = 8 << 10;
const END_OF_HEAD: &[u8] = b"\r\n\r\n";

/// Why a server cannot use the data directory of the etcd stub.
#[derive(Debug, thiserror::Error)]
pub enum StubDirectoryError {
    /// The stub could not create the directory, for this reason.
    #[error("{0}")]
    NotCreated(String),
    /// The server cannot access the directory. The stub may run in another container.
    #[error("{}: {}", .0.display(), .1)]
    NotVisible(PathBuf, io::Error),
    /// The directory has another owner or name than expected. Any local user can listen on a port,
    /// and must not be able to choose which files the server uses.
    #[error("{} was not created by an etcd stub of this user", .0.display())]
    Foreign(PathBuf),
}

/// Whether an etcd stub answers at an item of `--etcd-servers`. Waits for a stub that is starting.
pub fn is_stub(server: &str) -> bool {
    // The stub answers `/version` with an empty 404. etcd serves it, and its proxy's 404 has a
    // body.
    request(server, "GET", "/version") == Some((StatusCode::NOT_FOUND, Vec::new()))
        && request(server, "GET", "/health").is_some_and(|(_, body)| body == HEALTHY.as_bytes())
}

/// The directory for stores that the etcd stub at an item of `--etcd-servers` provides. `None` if
/// no stub answers there, or if the stub has no `--data-dir`.
pub fn stub_directory(server: &str) -> Result<Option<PathBuf>, StubDirectoryError> {
    let directory = match request(server, "POST", STORES_ROUTE) {
        Some((StatusCode::OK, path)) => PathBuf::from(OsString::from_vec(path)),
        Some((StatusCode::INSUFFICIENT_STORAGE, why)) => {
            return Err(StubDirectoryError::NotCreated(String::from_utf8_lossy(&why).into_owned()));
        }
        _ => return Ok(None),
    };
    // Resolve symbolic links: one could give any directory the expected name, or be changed later.
    let resolved = directory.canonicalize().and_then(|path| Ok((path.symlink_metadata()?, path)));
    match resolved {
        Ok((found, path)) if system::os::is_own(&found) && path.ends_with(STORES) => Ok(Some(path)),
        Ok(_) => Err(StubDirectoryError::Foreign(directory)),
        Err(error) => Err(StubDirectoryError::NotVisible(directory, error)),
    }
}

/// The `--max-request-bytes` of the etcd stub at an item of `--etcd-servers`. `None` if no stub
/// answers there, or if it was not given that flag. Connects only once, so as not to delay startup.
pub fn stub_request_limit(server: &str) -> Option<usize> {
    let (StatusCode::OK, limit) = request_with_tries(server, "GET", LIMIT_ROUTE, 1)? else {
        return None;
    };
    settings::flags::integer(str::from_utf8(&limit).ok()?).ok()?.try_into().ok()
}

fn request(server: &str, method: &str, path: &str) -> Option<(StatusCode, Vec<u8>)> {
    request_with_tries(server, method, path, CONNECT_TRIES)
}

/// Returns the response's status and body. Only `http` is tried, because the stub has no TLS and no
/// Unix socket.
fn request_with_tries(
    server: &str,
    method: &str,
    path: &str,
    tries: u32,
) -> Option<(StatusCode, Vec<u8>)> {
    let (scheme, address) = server.split_once("://").unwrap_or(("http", server));
    if scheme != "http" {
        return None;
    }
    let mut stream = connect(address.trim_end_matches('/'), tries)?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
    let mut response = Vec::new();
    let read = stream.take(RESPONSE_BYTES_MAX).read_to_end(&mut response);
    read.inspect_err(|error| warn_if_timed_out(address, error)).ok()?;
    let status = StatusCode::from_bytes(response.split(|byte| *byte == b' ').nth(1)?).ok()?;
    let head_bytes = response.windows(END_OF_HEAD.len()).position(|bytes| bytes == END_OF_HEAD)?;
    Some((status, response.split_off(head_bytes + END_OF_HEAD.len())))
}

/// Connects to `host:port`, and tries again only while the port is closed.
fn connect(address: &str, tries: u32) -> Option<TcpStream> {
    let addresses: Vec<_> = address.to_socket_addrs().ok()?.collect();
    for attempt in 1..=tries {
        let mut is_closed = false;
        for resolved in &addresses {
            match TcpStream::connect_timeout(resolved, TIMEOUT) {
                Ok(stream) => return Some(stream),
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => is_closed = true,
                Err(error) => warn_if_timed_out(address, &error),
            }
        }
        if !is_closed || attempt == tries {
            break;
        }
        std::thread::sleep(CONNECT_PAUSE);
    }
    None
}

fn warn_if_timed_out(address: &str, error: &io::Error) {
    if matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock) {
        tracing::warn!(
            "waited {TIMEOUT:?} for {address}, which did not respond; correct or remove that \
             address in --etcd-servers"
        );
    }
}
