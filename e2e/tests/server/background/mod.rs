//! Background clusters, managed with `apiserver cluster` or by running the program as `kind`.

mod entries;
mod kind;
mod kind_config;
mod kind_rules;
mod kubeconfig;
mod load;
mod process;
mod released;

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::support::server_binary;

const CONFIG: &str = ".kube/config";
const STATE: &str = ".local/state/apiserver/clusters";

/// A user's kubeconfig with comments, unknown keys, and scalars that a YAML library would write
/// differently.
const PRODUCTION: &str = "\
# Handle with care.
apiVersion: v1
kind: Config
current-context: prod  # the usual one
x-notes: {since: 2020-01-01, account: 0123, on: yes, big: 123456789012345678901234567890}
clusters:
  - name: prod
    cluster: &prod {server: 'https://prod.invalid'}
  # - name: retired

contexts:
- name: prod
  context: {cluster: prod, user: prod, namespace: \"1e3\"}
users:
- name: prod
  user:
    token: >-
      secret
";

/// The kubeconfig `text` after a cluster was created and deleted, which clears `current-context`.
fn without_current(text: &str) -> String {
    text.replace("current-context: prod", "current-context: \"\"")
}

/// A temporary home directory with a kubeconfig. Its clusters' servers exit when it is removed.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        fs::create_dir(home.path(".kube")).unwrap();
        fs::create_dir(home.path("bin")).unwrap();
        let program = server_binary();
        std::os::unix::fs::symlink(program, home.path("bin/apiserver")).unwrap();
        home.ok("apiserver kind-assets bin");
        home.write(CONFIG, PRODUCTION);
        home
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn files(&self, directory: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(directory)).into_iter().flatten();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    fn spawn(&self, script: &str) -> Child {
        let mut shell = Command::new("sh");
        let path = std::env::var("PATH").unwrap();
        shell.args(["-ec", script]).current_dir(&self.0).env_clear().env("HOME", self.0.path());
        shell.env("PATH", format!("{}:{path}", self.path("bin").display()));
        shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// Asserts that `script` succeeds, and returns its standard output.
    #[track_caller]
    fn ok(&self, script: &str) -> String {
        let output = self.spawn(script).wait_with_output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn fails(&self, script: &str, error: &str) {
        let output = self.spawn(script).wait_with_output().unwrap();
        assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(error), "{script}: {output:?}");
    }

    /// Returns `column` of the first row of `cluster list`, or an empty string if there is no
    /// cluster.
    fn listed(&self, column: &str) -> String {
        let list = self.ok("apiserver cluster list");
        let row = |index| list.lines().nth(index).unwrap_or_default().split_whitespace();
        row(0).zip(row(1)).find(|(head, _)| *head == column).unwrap_or_default().1.to_owned()
    }

    fn server(&self) -> u32 {
        self.listed("PID").parse().unwrap()
    }
}
