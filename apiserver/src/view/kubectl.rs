//! kubectl as a child process. It knows every kind of credential, and this program sees none.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::Error;
use super::upstream::Upstream;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The flags that choose a cluster.
pub(super) struct Kubectl {
    pub(super) kubeconfig: Option<PathBuf>,
    pub(super) context: Option<String>,
}

impl Kubectl {
    fn command(&self) -> Command {
        let mut command = Command::new("kubectl");
        if let Some(kubeconfig) = &self.kubeconfig {
            command.arg("--kubeconfig").arg(kubeconfig);
        }
        command.args(self.context.iter().map(|context| format!("--context={context}")));
        command
    }

    /// The context and its server. Without a kubeconfig this fails, where the proxy would try
    /// `localhost:8080`.
    pub(super) fn cluster(&self) -> Result<String, Error> {
        let shown = "--output=jsonpath={.contexts[0].name} at {.clusters[0].cluster.server}";
        let output = self.command().args(["config", "view", "--minify", shown]).output();
        let output = output.map_err(Error::NoKubectl)?;
        let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(Error::Kubectl(text(&output.stderr)))
        }
    }
}

/// `kubectl proxy` on a Unix socket, until this is dropped.
pub(super) struct Proxy {
    child: Child,
    socket: PathBuf,
    /// Its last line on standard error.
    complaint: Arc<Mutex<String>>,
}

impl Proxy {
    /// Starts a proxy that passes only GET requests for `paths`, and waits until it listens.
    pub(super) async fn start(
        kubectl: &Kubectl,
        directory: &Path,
        paths: impl Iterator<Item = &'static str>,
    ) -> Result<Self, Error> {
        let socket = directory.join("proxy");
        let paths: Vec<_> = paths.map(|path| format!("^{}$", regex::escape(path))).collect();
        let mut command = kubectl.command();
        command.args([
            "proxy",
            "--reject-methods=^(POST|PUT|PATCH|DELETE|CONNECT)$",
            "--accept-paths",
        ]);
        command.arg(paths.join(",")).arg("--unix-socket").arg(&socket);
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(Error::NoKubectl)?;
        let complaint = Arc::<Mutex<String>>::default();
        if let Some(errors) = child.stderr.take() {
            let complaint = Arc::clone(&complaint);
            std::thread::spawn(move || relay(errors, &complaint));
        }
        let mut proxy = Self { child, socket: socket.clone(), complaint };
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

    pub(super) fn upstream(&self) -> Upstream {
        Upstream { socket: self.socket.clone() }
    }

    pub(super) async fn ended(&mut self) -> Error {
        while matches!(self.child.try_wait(), Ok(None)) {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        // For its last words, and for a Ctrl-C that ended it to reach this process too.
        tokio::time::sleep(CHECK_INTERVAL).await;
        let complaint = self.complaint.lock().clone();
        Error::Kubectl(if complaint.is_empty() {
            "its proxy has ended".to_owned()
        } else {
            complaint
        })
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.child.kill().and_then(|()| self.child.wait()));
    }
}

/// Passes on what kubectl says, such as a login prompt, but not the same failure each second.
fn relay(errors: impl Read, complaint: &Mutex<String>) {
    for line in BufReader::new(errors).lines().map_while(Result::ok) {
        let message = without_log_header(&line);
        if std::mem::replace(&mut *complaint.lock(), message.to_owned()) != message {
            drop(writeln!(std::io::stderr(), "kubectl: {}", api::text::printable(message)));
        }
    }
}

fn without_log_header(line: &str) -> &str {
    line.split_once("] ")
        .filter(|(header, _)| header.contains(".go:"))
        .map_or(line, |(_, message)| message)
}
