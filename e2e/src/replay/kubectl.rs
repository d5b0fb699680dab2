//! Runs kubectl in a temporary folder with its own kubeconfig.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use regex::Regex;
use serde_json::{Value, json};

use super::normalised::CaseState;
use crate::case;
use crate::error::Error;
use crate::harness::{Folder, Process, output, write_file, write_kubeconfig};
use crate::normalise::{compile, is_age};
use crate::target::Target;
use crate::text::replace_words;

static YAML_VERSION: LazyLock<Regex> = LazyLock::new(|| compile(r#"(resourceVersion: ")\d+"#));
static DESCRIBED_VERSION: LazyLock<Regex> = LazyLock::new(|| compile(r"Resource Version: +\d+"));
static BLANKS: LazyLock<Regex> = LazyLock::new(|| compile(r"[ \t]+"));

/// An installed kubectl.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tool {
    /// The path of the binary.
    pub path: PathBuf,
    /// The major and minor version, such as `(1, 32)`.
    pub version: (u32, u32),
}

impl Tool {
    /// Finds the kubectl that `$KUBECTL` names, or else the one on PATH.
    #[must_use]
    pub fn find() -> Option<Self> {
        let path = std::env::var_os("KUBECTL").unwrap_or_else(|| "kubectl".into());
        let output =
            output(Command::new(&path).args(["version", "--client", "--output=json"])).ok()?;
        let version: Value = serde_json::from_slice(&output.stdout).ok()?;
        let number = |name: &str| {
            let text = version["clientVersion"][name].as_str()?;
            text.trim_end_matches('+').parse().ok()
        };
        Some(Self { path: path.into(), version: (number("major")?, number("minor")?) })
    }
}

/// The kubectl version whose output was recorded. Other versions print different output.
const RECORDED_VERSION: (u32, u32) = (1, 32);

impl Tool {
    /// Like [`Self::find`], but only if kubectl has the recorded version.
    #[must_use]
    pub fn recorded() -> Option<Self> {
        Self::find().filter(Self::is_recorded)
    }

    pub(crate) fn is_recorded(&self) -> bool {
        self.version == RECORDED_VERSION
    }
}

/// Runs a step's command, and returns its normalised exit code and output.
pub(super) fn run(
    tool: &Tool,
    target: &Target,
    step: &case::Kubectl,
    state: &mut CaseState,
) -> Result<Value, Error> {
    let folder = Folder::new()?;
    // A separate folder for stdin, stdout and stderr, so that kubectl does not see those files.
    let streams = Folder::new()?;
    let variables = &state.variables;
    let user = if let case::Sender::Named(name) = &step.sender { name } else { "anonymous" };
    write_kubeconfig(&folder.path().join("config"), target, user)?;

    for (name, content) in &step.files {
        let path = folder.path().join(name);
        write_file(&path, variables.text(content)?)?;
    }
    let stdin = streams.path().join("stdin");
    write_file(&stdin, variables.text(&step.stdin)?)?;
    let args = step.args.iter().map(|arg| variables.text(arg)).collect::<Result<Vec<_>, _>>()?;

    let [stdout, stderr] = ["stdout", "stderr"].map(|name| streams.path().join(name));
    let create = |path: &Path| File::create(path).map_err(Error::file(path));
    let mut command = Command::new(&tool.path);
    command
        .args(args)
        .current_dir(folder.path())
        .env("KUBECONFIG", folder.path().join("config"))
        .env("HOME", folder.path())
        .env("KUBE_EDITOR", &step.editor)
        .env("TERM", "dumb")
        .stdin(File::open(&stdin).map_err(Error::file(&stdin))?)
        .stdout(Stdio::from(create(&stdout)?))
        .stderr(Stdio::from(create(&stderr)?));

    let status = Process::spawn(&mut command)?.finish(Duration::from_secs_f64(step.seconds))?;
    let code = status.code().map_or(Value::Null, Value::from);
    if step.exit_code_only {
        return Ok(json!({ "rc": code }));
    }

    let mut output = |path: &Path, is_stdout: bool| {
        let raw = std::fs::read(path).map_err(Error::file(path))?;
        let text = String::from_utf8_lossy(&raw)
            .replace(&*folder.path().to_string_lossy(), "<dir>")
            .replace(&target.address.authority(), "<server>");
        Ok::<_, Error>(normalise(step, state, text, is_stdout))
    };
    Ok(json!({ "rc": code, "stdout": output(&stdout, true)?, "stderr": output(&stderr, false)? }))
}

/// Normalises kubectl's output. Lines are filtered and sorted only on standard output.
fn normalise(step: &case::Kubectl, state: &mut CaseState, text: String, is_stdout: bool) -> String {
    let text = if is_stdout { step.trim.grep(text) } else { text };
    let text = step.trim.replace(text);
    let text = replace_words(&text, is_age, "<age>");
    let text = YAML_VERSION.replace_all(&text, "${1}<rv>");
    let text = DESCRIBED_VERSION.replace_all(&text, "Resource Version: <rv>");
    let text = state.symbols.text(&text);
    let text = if step.squeeze { BLANKS.replace_all(&text, " ").into_owned() } else { text };
    if is_stdout { step.trim.sort(text) } else { text }
}
