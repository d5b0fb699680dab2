//! Finds and writes the programs that a test runs beside the server.

use std::path::Path;
use std::process::Command;

use e2e::replay::Tool;

/// The installed kubectl. Without one, the test is reported as skipped.
pub(crate) fn kubectl_or_skip() -> Option<Tool> {
    let kubectl = Tool::find();
    if kubectl.is_none() {
        eventually::skip("needs kubectl on the PATH");
    }
    kubectl
}

/// Writes an executable script through a shell. If this process opened the file, a child that
/// another test starts could inherit the descriptor for a moment, and a file that is open for
/// writing cannot be executed (`ETXTBSY`).
pub(crate) fn write_program(path: &Path, text: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"printf %s "$1" >"$0" && chmod 755 "$0""#]).arg(path).arg(text);
    assert!(shell.status().unwrap().success());
}
