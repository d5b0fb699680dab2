//! `apiserver --health-check`: asks the server in the same container whether it is ready.
//!
//! The check gets none of the server's flags, so it knows neither the port nor the data directory,
//! and it has no credentials. The server therefore answers on a local socket of its own, which
//! only the container image turns on. The server reads nothing from that socket.

use std::io::{self, Read as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::Arc;
use std::time::Duration;

use system::os;
use tokio::io::AsyncWriteExt as _;
use tokio::time::Instant;

use crate::serving::health::HealthSources;
use crate::serving::server::Server;

/// The environment variable that names the health check socket.
const VARIABLE: &str = "APISERVER_HEALTH_SOCKET";
const READY: &str = "ok";
const ANSWER_WAIT: Duration = Duration::from_secs(3);
const ANSWER_BYTES_MAX: u64 = 4096;
const PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
pub(super) enum HealthCheckError {
    #[error("--health-check needs {VARIABLE}, which the container image sets")]
    NoSocket,
    #[error("the server is not running, or still starting: {0}")]
    NoAnswer(#[from] io::Error),
    #[error("the server is not ready; these checks of /readyz fail: {0}")]
    NotReady(String),
}

fn socket_name() -> Option<String> {
    std::env::var(VARIABLE).ok().filter(|name| !name.is_empty())
}

/// Starts serving health checks in the background, if `APISERVER_HEALTH_SOCKET` is set.
pub(super) fn spawn_health_listener(server: &Arc<Server>) {
    let Some(name) = socket_name() else { return };
    match listen(&name) {
        Ok(listener) => drop(tokio::spawn(answer_health_checks(listener, Arc::clone(server)))),
        // Only warn: this happens if another server in the container has bound the socket.
        Err(error) => tracing::warn!("--health-check cannot reach this server: {error}"),
    }
}

fn listen(name: &str) -> io::Result<tokio::net::UnixListener> {
    let listener = UnixListener::bind_addr(&os::container_socket(name)?)?;
    listener.set_nonblocking(true)?;
    tokio::net::UnixListener::from_std(listener)
}

async fn answer_health_checks(listener: tokio::net::UnixListener, server: Arc<Server>) {
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            // The process may be out of file descriptors for a while.
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        let sources = HealthSources { storage: &*server.backend, draining: &server.draining };
        let failed = server.health.failed_readiness_checks(sources).join(", ");
        let answer = if failed.is_empty() { READY } else { &failed };
        // The response fits in the socket buffer, so this write cannot block even if the client
        // never reads.
        drop(stream.write_all(answer.as_bytes()).await);
    }
}

/// Polls the server until it is ready. Fails if it is not ready within `timeout`.
pub(super) fn run(timeout: Duration) -> Result<(), HealthCheckError> {
    let name = socket_name().ok_or(HealthCheckError::NoSocket)?;
    let started = Instant::now();
    loop {
        match query_readiness(&name) {
            Err(_) if started.elapsed() < timeout => std::thread::sleep(PAUSE),
            outcome => return outcome,
        }
    }
}

fn query_readiness(name: &str) -> Result<(), HealthCheckError> {
    let stream = UnixStream::connect_addr(&os::container_socket(name)?)?;
    stream.set_read_timeout(Some(ANSWER_WAIT))?;
    let mut answer = String::new();
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer)?;
    match answer.as_str() {
        READY => Ok(()),
        "" => Err(HealthCheckError::NoAnswer(io::ErrorKind::UnexpectedEof.into())),
        _ => Err(HealthCheckError::NotReady(answer)),
    }
}
