//! The environment for the command that `apiserver run` or `stale-check` runs. No variable in it
//! points a client at another cluster, or causes a shell or `make` to set such a variable. Requests
//! to the server bypass any HTTP proxy.
//!
//! The pytest plugin does the same in `_environment.py` and `_proxies.py`. Its package has copies
//! of the files in `data`, and a test keeps them equal.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use system::shell;

const CLUSTER_VARIABLES: &str = include_str!("../data/cluster_variables.txt");
const START_UP_FILE: &str = include_str!("../data/keep_cluster.template");
const MAKEFILE: &str = include_str!("../data/keep_cluster.mk");

/// `BASH_ENV` and `ENV` name a shell's startup file, and `ZDOTDIR` the directory of zsh's.
const START_UP_VARIABLES: [&str; 3] = ["BASH_ENV", "ENV", "ZDOTDIR"];
/// Variables through which the command line of a make overrides the environment of a sub-make.
const MAKE_VARIABLES: [&str; 4] = ["MAKEFLAGS", "GNUMAKEFLAGS", "MFLAGS", "MAKEOVERRIDES"];
/// Variables that name a proxy. Their lower-case forms count too.
const PROXY_VARIABLES: [&str; 3] = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY"];

pub(super) struct Environment {
    pub(super) variables: BTreeMap<OsString, OsString>,
    /// Our file for `BASH_ENV`, its initial text, and the path of the user's file.
    bash_env: Option<(PathBuf, String, OsString)>,
}

impl Environment {
    /// Derives the environment from this process's. Generated files are written to `directory`.
    pub(super) fn new(url: &str, kubeconfig: &Path, directory: &Path) -> io::Result<Self> {
        let kept = std::env::vars_os().filter(|(name, value)| {
            !chooses_cluster(name.as_bytes()) && !is_redirecting_function(name, value)
        });
        let mut this = Self { variables: kept.collect(), bash_env: None };
        this.set("KUBECONFIG", kubeconfig);
        // Terraform's providers read this variable instead of `KUBECONFIG`.
        this.set("KUBE_CONFIG_PATH", kubeconfig);
        // kubectl would leave a discovery cache in ~/.kube for every port.
        this.variables.entry("KUBECACHEDIR".into()).or_insert(directory.join("cache").into());
        this.bypass_proxy(url);

        for name in START_UP_VARIABLES {
            this.wrap_start_up_file(name, directory)?;
        }
        for name in MAKE_VARIABLES {
            if let Some(flags) = this.get(name) {
                this.set(name, this.corrected_make_flags(flags, directory));
            }
        }
        this.check_makefiles(directory)?;
        Ok(this)
    }

    /// Moves what the command has appended to `$BASH_ENV` to the user's file. That is how a step of
    /// CircleCI sets variables for later ones.
    pub(super) fn save_bash_env_additions(&self) -> io::Result<()> {
        let Some((ours, text, users)) = &self.bash_env else { return Ok(()) };
        match fs::read(ours)?.strip_prefix(text.as_bytes()) {
            None | Some([]) => Ok(()),
            Some(added) => File::options().create(true).append(true).open(users)?.write_all(added),
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&OsStr> {
        self.variables.get(OsStr::new(name)).map(|it| &**it).filter(|value| !value.is_empty())
    }

    pub(super) fn set(&mut self, name: &str, value: impl Into<OsString>) {
        self.variables.insert(name.into(), value.into());
    }

    /// Adds the server to `NO_PROXY`. Go never uses a proxy for loopback, but curl and Python do.
    fn bypass_proxy(&mut self, url: &str) {
        // Do nothing without a proxy variable: on macOS, setting only `no_proxy` would make Python
        // ignore the system's proxy.
        let is_set = |name: &&str| self.get(name).or(self.get(&name.to_lowercase())).is_some();
        if !PROXY_VARIABLES.iter().any(is_set) {
            return;
        }

        // Only the bare host, because curl does not accept a port, and httpx fails on brackets.
        let address = url.trim_start_matches("https://");
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let hosts = ["localhost", "127.0.0.1", host.trim_matches(['[', ']'])];

        // Some clients prefer the upper-case name and some the lower-case one, so set both.
        let lists = [("NO_PROXY", "no_proxy"), ("no_proxy", "NO_PROXY")].map(|(name, other)| {
            (name, with_hosts(self.get(name).or(self.get(other)).unwrap_or_default(), &hosts))
        });
        for (name, list) in lists {
            self.set(name, list);
        }
    }

    fn wrap_start_up_file(&mut self, name: &str, directory: &Path) -> io::Result<()> {
        let users = self.get(name).unwrap_or_default().to_owned();
        let value = directory.join(name);
        let file = if name == "ZDOTDIR" {
            let folder = self.get(name).or(self.get("HOME"));
            if !folder.is_some_and(|it| Path::new(it).join(".zshenv").exists()) {
                return Ok(());
            }
            fs::create_dir(&value)?;
            value.join(".zshenv")
        } else if users.is_empty() || (name == "ENV" && !is_for_shells(&users)) {
            return Ok(());
        } else {
            value.clone()
        };

        let text = START_UP_FILE
            .replace("@ID@", &format!("_apiserver_{}", uuid::Uuid::new_v4().simple()))
            .replace("@NAME@", name)
            .replace("@PATTERNS@", &patterns().collect::<Vec<_>>().join("|"))
            .replace("@VALUE@", &shell::quoted(Path::new(&users)));
        fs::write(&file, &text)?;

        if name == "BASH_ENV" {
            self.bash_env = Some((file, text, users));
        }
        self.set(name, value);
        Ok(())
    }

    /// Rewrites each override of a cluster or startup file variable in `MAKEFLAGS` to the value in
    /// this environment, or drops it if there is none. Dropping every override would let a default
    /// in the Makefile apply.
    fn corrected_make_flags(&self, flags: &OsStr, directory: &Path) -> OsString {
        let mut is_escaped = false;
        let words = flags.as_bytes().split(|byte| {
            let is_end = matches!(byte, b' ' | b'\t') && !is_escaped;
            is_escaped = *byte == b'\\' && !is_escaped;
            is_end
        });
        let corrected = words.filter_map(|word| {
            let is_ours = |name: &&str| {
                chooses_cluster(name.as_bytes())
                    || self.get(name) == Some(directory.join(name).as_os_str())
            };
            let text = String::from_utf8_lossy(word);
            let assignment = text.strip_prefix("--eval=").unwrap_or(&text).split_once('=');
            match assignment.and_then(|(left, _)| identifiers(left).last()).filter(is_ours) {
                Some(name) => Some(make_override(name, self.get(name)?)),
                None => Some(word.to_vec()),
            }
        });
        OsString::from_vec(corrected.collect::<Vec<_>>().join(&b' '))
    }

    fn check_makefiles(&mut self, directory: &Path) -> io::Result<()> {
        let Some(users) = self.get("MAKEFILES") else { return Ok(()) };
        let file = directory.join("MAKEFILES");
        if file.as_os_str().as_bytes().iter().any(u8::is_ascii_whitespace) {
            return Err(io::Error::other("MAKEFILES needs a TMPDIR without blanks"));
        }
        let patterns = patterns().collect::<Vec<_>>().join(" ").replace('*', "%");
        fs::write(&file, MAKEFILE.replace("@PATTERNS@", &patterns))?;
        self.set("MAKEFILES", [users, file.as_os_str()].join(OsStr::new(" ")));
        Ok(())
    }
}

/// Adds `hosts` to a value of `NO_PROXY`.
fn with_hosts(list: &OsStr, hosts: &[&str]) -> OsString {
    let mut list = list.to_owned();
    for host in hosts {
        // To curl and Python, `*` means all hosts only if it stands alone.
        let is_covered = list == "*" || list.to_string_lossy().split(',').any(|it| it == *host);
        if !is_covered {
            list.push(if list.is_empty() { "" } else { "," });
            list.push(host);
        }
    }
    list
}

fn patterns() -> impl Iterator<Item = &'static str> {
    let listed = CLUSTER_VARIABLES.lines().filter(|it| !it.is_empty() && !it.starts_with('#'));
    listed.chain(["KUBECONFIG"])
}

fn chooses_cluster(name: &[u8]) -> bool {
    patterns().any(|pattern| match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix.as_bytes()),
        None => name == pattern.as_bytes(),
    })
}

fn names_cluster(text: &str) -> bool {
    identifiers(text).any(|name| chooses_cluster(name.as_bytes()))
}

/// Whether a value of `ENV` names a shell startup file that may choose a cluster. Many other
/// programs use `ENV` too. POSIX requires an absolute path, so `ENV=dev.env` is not for a shell.
fn is_for_shells(value: &OsStr) -> bool {
    let sets_cluster = |text: Vec<u8>| names_cluster(&String::from_utf8_lossy(&text));
    match value.as_bytes() {
        [b'$' | b'~', ..] => true,
        [b'/', ..] => Path::new(value).is_file() && fs::read(value).is_ok_and(sets_cluster),
        _ => false,
    }
}

fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_').filter(|it| !it.is_empty())
}

/// Formats `name=value` for `MAKEFLAGS`. make expands the value twice, so `$` becomes `$$$$`.
fn make_override(name: &str, value: &OsStr) -> Vec<u8> {
    let escaped = value.as_bytes().iter().flat_map(|&byte| match byte {
        b'$' => vec![byte; 4],
        b' ' | b'\t' | b'\\' => vec![b'\\', byte],
        _ => vec![byte],
    });
    name.bytes().chain(*b"=").chain(escaped).collect()
}

/// Whether a variable is an exported bash function that shadows a program and chooses its cluster.
fn is_redirecting_function(name: &OsStr, value: &OsStr) -> bool {
    let name = name.to_string_lossy();
    let Some((_, name)) = name.split_once("BASH_FUNC") else { return false };
    let program = name.trim_matches(['_', '<', '>', '%', '(', ')']);
    let body = value.to_string_lossy().replace(['"', '{'], "").replace('=', " ");
    // A function that only reads such a variable is harmless.
    let body = body.replace("--kubeconfig $KUBECONFIG", "").replace('$', "_");
    (body.contains("--kubeconfig") || names_cluster(&body))
        && shell::on_path(Path::new(program)).is_some()
}
