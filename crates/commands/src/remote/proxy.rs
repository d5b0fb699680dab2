//! `kubectl proxy`, which adds the user's credentials to this process's requests to the cluster.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use system::output_file::private_directory;
use tempfile::TempDir;

use super::login::Login;
use super::upstream::Upstream;
use super::{Kubectl, KubectlError};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// What kubectl logs when this process drops a request, as at the end of the samples.
const DROPPED_REQUEST: &str = "context canceled";

/// A `kubectl proxy` on a Unix socket. Dropping this kills it.
pub(crate) struct Proxy {
    child: Child,
    socket: PathBuf,
    _directory: TempDir,
    /// The last line that kubectl wrote to standard error.
    last_error_line: Arc<Mutex<String>>,
}

impl Proxy {
    /// Starts a proxy that rejects writes and accepts only `paths`, and waits until it listens.
    pub(crate) async fn start(
        kubectl: &Kubectl,
        paths: impl Iterator<Item = &'static str>,
    ) -> Result<Self, KubectlError> {
        // The directory is private, because anyone who can reach the socket in it can read the
        // cluster with the user's credentials.
        let directory = private_directory("apf-proxy-").map_err(KubectlError::Directory)?;
        let socket = directory.path().join("proxy");
        let paths = paths.filter_map(|path| path.split('?').next());
        let paths: Vec<_> = paths.map(|path| format!("^{}$", regex::escape(path))).collect();

        let mut command = kubectl.command();
        command.args([
            "proxy",
            "--append-server-path",
            "--reject-methods=^(POST|PUT|PATCH|DELETE|CONNECT)$",
            "--accept-paths",
        ]);
        command.arg(paths.join(",")).arg("--unix-socket").arg(&socket);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;

        let last_error_line = Arc::<Mutex<String>>::default();
        if let Some(errors) = child.stderr.take() {
            let last_error_line = Arc::clone(&last_error_line);
            std::thread::spawn(move || relay(errors, std::io::stderr(), &last_error_line));
        }
        let mut proxy =
            Self { child, socket: socket.clone(), _directory: directory, last_error_line };

        let listens = async {
            while tokio::net::UnixStream::connect(&socket).await.is_err() {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            () = listens => Ok(proxy),
            error = proxy.ended() => Err(error),
        }
    }

    pub(crate) fn upstream(&self, login_advice: &'static str) -> Upstream {
        Upstream { socket: self.socket.clone(), login: Login::default(), login_advice }
    }

    pub(crate) async fn ended(&mut self) -> KubectlError {
        while matches!(self.child.try_wait(), Ok(None)) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        // Wait for kubectl's last output, and for a Ctrl-C that ended it to reach this process too.
        tokio::time::sleep(CHECK_INTERVAL).await;
        let last_error_line = self.last_error_line.lock().clone();
        KubectlError::Failed(if last_error_line.is_empty() {
            "its proxy has ended".to_owned()
        } else {
            last_error_line
        })
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.child.kill().and_then(|()| self.child.wait()));
    }
}

/// Forwards kubectl's messages, such as a login prompt, and skips immediate repeats.
fn relay(errors: impl Read, mut out: impl Write, last_error_line: &Mutex<String>) {
    let lines = BufReader::new(errors).lines().map_while(Result::ok);
    for line in lines.filter(|line| !line.contains(DROPPED_REQUEST)) {
        let message = without_log_header(&line);
        if std::mem::replace(&mut *last_error_line.lock(), message.to_owned()) != message {
            drop(writeln!(out, "kubectl: {}", api::text::printable(message)));
        }
    }
}

fn without_log_header(line: &str) -> &str {
    line.split_once("] ")
        .filter(|(header, _)| header.contains(".go:"))
        .map_or(line, |(_, message)| message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_request_is_not_relayed() {
        let errors = "Öffne den Browser\n\
            E0302 10:00:00.1 7 proxy_server.go:147] Error while proxying request: context canceled\n";
        let mut out = Vec::new();
        relay(errors.as_bytes(), &mut out, &Mutex::default());
        assert_eq!(String::from_utf8(out).unwrap(), "kubectl: Öffne den Browser\n");
    }
}
