//! Runs kubectl as a child process. kubectl supports every kind of credential, so the commands that
//! reach a cluster through it need not handle any.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};

#[derive(Debug, thiserror::Error)]
pub(crate) enum KubectlError {
    #[error("cannot run kubectl, which connects to the cluster and must be on the PATH: {0}")]
    Missing(#[from] io::Error),
    #[error("kubectl failed: {0}")]
    Failed(String),
    #[error("cannot create a temporary directory: {0}")]
    Directory(#[source] io::Error),
    /// A request failed, and kubectl has printed the reason to standard error.
    #[error("cannot read {0}")]
    Unread(&'static str),
}

/// The flags that choose a cluster.
pub(crate) struct Kubectl {
    pub(crate) kubeconfig: Option<PathBuf>,
    pub(crate) context: Option<String>,
}

/// A context of a kubeconfig.
pub(crate) struct Context {
    pub(crate) name: String,
    pub(crate) server: String,
    /// Empty if the kubeconfig has none.
    tls_server_name: String,
    /// Whether a credential plugin is told the server's URL.
    provides_cluster_info: bool,
}

impl Kubectl {
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new("kubectl");
        if let Some(kubeconfig) = &self.kubeconfig {
            command.arg("--kubeconfig").arg(kubeconfig);
        }
        command.args(self.context.iter().map(|context| format!("--context={context}")));
        command
    }

    /// Looks up the chosen context. Without a kubeconfig this fails, whereas other kubectl commands
    /// would try `localhost:8080`.
    pub(crate) fn resolve(&self) -> Result<Context, KubectlError> {
        let shown = concat!(
            r#"--output=jsonpath={.clusters[0].cluster.server}{"\n"}"#,
            r#"{.clusters[0].cluster.tls-server-name}{"\n"}"#,
            r#"{.users[*].user.exec.provideClusterInfo}{"\n"}{.contexts[0].name}"#,
        );
        let output = self.command().args(["config", "view", "--minify", shown]).output()?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return Err(KubectlError::Failed(why.trim().to_owned()));
        }
        let shown = String::from_utf8_lossy(&output.stdout);
        let mut lines = shown.lines().map(str::to_owned);
        let [server, tls_server_name, provides, name] =
            std::array::from_fn(|_| lines.next().unwrap_or_default());
        if server.is_empty() {
            return Err(KubectlError::Failed(format!("the context {name} has no server")));
        }
        Ok(Context { name, server, tls_server_name, provides_cluster_info: provides == "true" })
    }

    /// The body of one GET request.
    pub(crate) fn get(
        &self,
        context: &Context,
        path: &'static str,
    ) -> Result<String, KubectlError> {
        let mut command = self.command();
        command.args(["get", "--request-timeout=2m"]).args(self.flags_for(context, path));
        // A credential plugin may prompt on a terminal. Piped input is meant for this program, so
        // kubectl does not inherit it.
        command.stdin(if io::stdin().is_terminal() { Stdio::inherit() } else { Stdio::null() });
        let output = command.stderr(Stdio::inherit()).output()?;
        let body = || String::from_utf8_lossy(&output.stdout).into_owned();
        output.status.success().then(body).ok_or(KubectlError::Unread(path))
    }

    /// Returns the flags with which `kubectl get` fetches `path`. The server's URL may have a path
    /// prefix, which `--raw` drops in kubectl 1.32 and keeps in 1.34.
    fn flags_for(&self, context: &Context, path: &str) -> Vec<String> {
        let (origin, prefix) = context.origin_and_path();
        let whole = format!("--raw={prefix}{path}");
        if prefix.is_empty() {
            return vec![whole];
        }
        // A credential plugin that is told the server's URL may depend on that URL. With such a
        // plugin, `--server` is therefore used only if kubectl's behaviour cannot be detected.
        match context.provides_cluster_info.then(|| self.keeps_server_path()).flatten() {
            Some(true) => vec![format!("--raw={path}")],
            Some(false) => vec![whole],
            // All kubectl versions agree if the URL has no path. `--server` resets the TLS name.
            None => {
                let name = format!("--tls-server-name={}", context.tls_server_name);
                vec![format!("--server={origin}"), name, whole]
            }
        }
    }

    /// Whether this kubectl's `--raw` keeps the path of the server's URL, judging by the URL that
    /// it logs. With the scheme `none`, kubectl neither connects nor logs in.
    fn keeps_server_path(&self) -> Option<bool> {
        let flags = ["get", "--server=none://host/kept", "--raw=/path", "-v=6"];
        let log = self.command().args(flags).output().ok()?.stderr;
        Some(String::from_utf8_lossy(&log).split_once("none://host/")?.1.starts_with("kept/path"))
    }
}

impl Context {
    /// Splits the server's URL before its path. A gateway to many clusters has a path for each.
    fn origin_and_path(&self) -> (&str, &str) {
        let url = self.server.trim_end_matches('/');
        let host = url.find("://").map_or(0, |scheme| scheme + "://".len());
        url.split_at(url[host..].find('/').map_or(url.len(), |path| host + path))
    }
}
