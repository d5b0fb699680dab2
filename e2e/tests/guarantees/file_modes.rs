//! A file with keys, tokens or objects can be read only by its owner.
//!
//! Each row is a script that runs with the umask 0, in a home directory that everyone can enter.
//! Every file counts as secret unless [`PUBLIC`] matches it, so new files are covered by default.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use regex::{Regex, RegexSet};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::support::server_binary;

const SCRIPT_WAIT: Duration = Duration::from_secs(60);

/// Patterns for the paths of files that contain no key, token or object.
const PUBLIC: [&str; 7] = [
    r"\.crt$",
    r"/\.gitignore$",
    r"/objects/(conf|tip|snap\.\w+)$",
    r"^/assets/",
    r"/kind-version\.txt$",
    // These files may name resources and objects, but do not hold the objects' contents.
    r"^/creates$",
    r"^/kept/[\w-]+/(output\.txt|ending\.json|[\w-]+\.jsonl)$",
];

/// The names and contents of the files in the scripts' `$IN` directory.
const INPUTS: [(&str, &str); 5] = [
    ("secret", "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {a: b}}"),
    ("policy", "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse}]}"),
    ("export", "{\"format\":\"apiserver objects\",\"version\":1,\"revision\":1,\"keys\":0}\n"),
    (
        "webhook",
        "{apiVersion: v1, kind: Config, current-context: a, users: [{name: a, user: {token: a}}], \
         contexts: [{name: a, context: {cluster: a, user: a}}], clusters: [{name: a, cluster: \
         {server: 'https://a.invalid', certificate-authority: /etc/kubernetes/pki/ca.crt}}]}",
    ),
    (
        "kind.yaml",
        "{kind: Cluster, apiVersion: kind.x-k8s.io/v1alpha4, nodes: [{image: 'a:v1.34.0', \
         extraMounts: [{hostPath: ../in, containerPath: /node}]}], kubeadmConfigPatches: [\
         '{kind: ClusterConfiguration, apiServer: {extraVolumes: [{name: a, hostPath: /node, \
         mountPath: /in}], extraArgs: {authentication-token-webhook-config-file: /in/webhook}}}']}",
    ),
];

/// Shell helpers for the scripts:
///
/// - `serve COMMAND...` starts a server and kills it once it is ready.
/// - `stop_at_settings COMMAND...` kills a command while it copies the store.
/// - `look` copies the current temporary files, with their modes, so that they are checked too. The
///   fake `kubectl` runs `look` and fails.
const PREAMBLE: &str = r#"
serve() {
    "$@" --secure-port=0 --bind-address=127.0.0.1 >"$IN/pipe" &
    { grep -q https://; kill -9 $!; } <"$IN/pipe"
    wait
}
stop_at_settings() {
    ln -sf "$IN/pipe" data/objects/conf
    "$@" &
    { until find . -type f -name conf | grep -q .; do sleep 0.05; done; kill -9 $!; wait; } >"$IN/pipe"
}
printf '#!/bin/sh\ncd && cp -RPp tmp seen' >"$IN/look"
printf '#!/bin/sh\nlook; exit 1' >"$IN/kubectl"
chmod +x "$IN"/look "$IN"/kubectl "$IN"/static
mkfifo "$IN/pipe"; umask 0; mkdir tmp
"#;

/// A name, a script, and patterns for the secret files that the script must have written.
const ROWS: &[(&str, &str, &str)] = &[
    (
        "a start and a restart",
        "serve apiserver --log-creates=creates; serve apiserver --advertise-address=192.0.2.9
        # Releases up to 0.1.8 left the log's mode to the umask, so its directory must be private too.
        chmod 644 data/objects/db",
        "objects/db data/kubeconfig ca.key sa.key apiserver.key",
    ),
    (
        "a start in the user's own directories, over a readable kubeconfig",
        r#"mkdir -p data/objects data/pki certificates; touch config
        serve apiserver --cert-dir=certificates --kubeconfig-out=config \
            --audit-policy-file="$IN/policy" --audit-log-path=audit"#,
        "objects/db /config ca.key /audit",
    ),
    (
        "a start through links",
        r#"mkdir -p data/objects; ln -s "$HOME/log" data/objects/db; ln -s config link
        serve apiserver --kubeconfig-out=link"#,
        "/log /config",
    ),
    (
        "a rotated audit log",
        r#"(umask 077; echo >audit-2020-01-01T00-00-00.000.log; head -c 1048576 /dev/zero >audit.log)
        apiserver run --audit-policy-file="$IN/policy" --audit-log-path=audit.log --load="$IN/secret" \
            --audit-log-maxsize=1 --audit-log-compress -- \
            sh -c 'until ls audit-*.gz; do sleep 0.1; done'"#,
        "/audit.log .gz",
    ),
    (
        "envtest's kube-apiserver",
        r#"apiserver envtest-assets assets; mkdir etcd; mkfifo "$IN/stub"
        assets/etcd --data-dir=etcd --listen-client-urls=http://127.0.0.1:0 >"$IN/stub" &
        trap "kill -9 $!" EXIT; read -r ready at url <"$IN/stub"
        (serve assets/kube-apiserver --cert-dir=certificates --etcd-servers="$url")"#,
        "apiserver.key ^/etcd/.*/objects/db",
    ),
    (
        "exports to new, readable and linked files",
        r#"apiserver storage import -f "$IN/export"
        touch readable target twin; ln -s target link; ln -s missing dangling; ln twin hard
        for file in new below/new readable link dangling hard; do apiserver storage export -f $file; done"#,
        "objects/db ^/new below/new /missing",
    ),
    (
        "an import into the user's own directory",
        r#"mkdir -p data/objects; apiserver storage import <"$IN/export""#,
        "objects/db",
    ),
    (
        "a compaction in the user's own directory",
        r#"mkdir -p data/objects; apiserver storage import <"$IN/export"; apiserver storage compact"#,
        "objects/db",
    ),
    (
        "the copy of a store beside it",
        r#"mkdir -p data/objects; apiserver storage import <"$IN/export"
        stop_at_settings apiserver storage check"#,
        "db.trial/conf",
    ),
    (
        "the copy of a store elsewhere",
        r#"apiserver storage import <"$IN/export"
        (cd data/objects; touch db.trial db.trial-2 db.trial-3)
        stop_at_settings apiserver storage export"#,
        "apiserver-store-.*/conf",
    ),
    // CI jobs append their tokens to `$BASH_ENV`.
    ("run", "BASH_ENV=/dev/null apiserver run -- look", "/kubeconfig /BASH_ENV"),
    (
        "stale-check",
        "BASH_ENV=/dev/null apiserver stale-check --keep=kept -- look || [ $? = 4 ]",
        "/kubeconfig /BASH_ENV",
    ),
    ("apf view", "apiserver apf view --demo --port=0 || [ $? = 1 ]", "/kubeconfig"),
    (
        "cluster create",
        r#"apiserver cluster create a --load=- <"$IN/secret"
        cp -RPp .local seen; cp -p .kube/config copy; apiserver cluster delete a"#,
        "/copy credentials.json apiserver.log",
    ),
    (
        "kind",
        "apiserver kind-assets assets; PATH=assets:$PATH
        kind create cluster --kubeconfig=first; kind export kubeconfig --kubeconfig=below/second
        kind export logs logs; kind export logs
        cp -RPp .local below first tmp; kind delete cluster",
        "tmp/first tmp/below/second credentials.json logs/.*/apiserver.log logs/.*/pods/.*/0.log",
    ),
    (
        "kind-config",
        // The file size limit kills the command when it writes its first temporary file.
        r#"(ulimit -c 0; ulimit -f 0; exec apiserver kind-config --binary="$IN/static" "$IN/kind.yaml") || true"#,
        "[0-9].file",
    ),
];

#[test]
fn other_users_can_read_no_secret_file() {
    let failures = ROWS.iter().filter_map(|(name, script, written)| {
        check(script, written).err().map(|why| format!("{name}: {why}"))
    });
    let failures: Vec<_> = failures.collect();
    assert!(failures.is_empty(), "{} rows fail:\n{}", failures.len(), failures.join("\n"));
}

fn check(script: &str, written: &str) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path().join("home");
    let inputs = folder.path().join("in");
    fs::create_dir(&home).unwrap();
    write_inputs(&inputs);
    run(script, &home, &inputs)?;

    let files = files_below(&home, "", 0o044);
    let public = RegexSet::new(PUBLIC).unwrap();
    let exposed = files.iter().filter(|(path, is_readable)| *is_readable && !public.is_match(path));
    let exposed: Vec<_> = exposed.map(|(path, _)| path).collect();
    if !exposed.is_empty() {
        return Err(format!("others can read {exposed:?}"));
    }

    for pattern in written.split(' ') {
        let ending = Regex::new(&format!("{pattern}$")).unwrap();
        if !files.iter().any(|(path, _)| ending.is_match(path)) {
            return Err(format!("{pattern} is not among {files:?}"));
        }
    }
    Ok(())
}

/// Returns each file's path, and whether another user can read it. `readers` has the read bits of
/// the classes (group, others) that can enter `directory`.
fn files_below(directory: &Path, prefix: &str, readers: u32) -> Vec<(String, bool)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let path = format!("{prefix}/{}", entry.file_name().display());
        let found = entry.metadata().unwrap();
        if found.is_dir() {
            files.extend(files_below(&entry.path(), &path, readers & (found.mode() << 2)));
        } else if found.is_file() {
            files.push((path, readers & found.mode() != 0));
        }
    }
    files
}

fn write_inputs(directory: &Path) {
    fs::create_dir(directory).unwrap();
    symlink(server_binary(), directory.join("apiserver")).unwrap();
    for (name, text) in INPUTS {
        fs::write(directory.join(name), text).unwrap();
    }

    // A tiny file that `kind-config` accepts as a static binary: an ELF header and one segment.
    let mut program = b"\x7fELF\x02\x01\x01".to_vec();
    program.resize(128, 0);
    let machine = if cfg!(target_arch = "aarch64") { 183 } else { 62 };
    for (offset, byte) in [(16, 3), (18, machine), (24, 120), (32, 64), (54, 56), (56, 1), (64, 1)]
    {
        program[offset] = byte;
    }
    fs::write(directory.join("static"), program).unwrap();
}

fn run(script: &str, home: &Path, inputs: &Path) -> Result<(), String> {
    let log = inputs.join("log");
    let path = format!("{}:{}", inputs.display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{PREAMBLE}{script}")]).current_dir(home).process_group(0);
    shell.env_clear().env("PATH", path).env("IN", inputs).env("HOME", home);
    shell.env("TMPDIR", home.join("tmp")).stdin(Stdio::null()).stdout(Stdio::null());
    let mut shell = shell.stderr(File::create(&log).unwrap()).spawn().unwrap();

    let group = Pid::from_child(&shell);
    let (sender, ended) = sync_channel(1);
    std::thread::spawn(move || sender.send(shell.wait().unwrap()));
    let why = match ended.recv_timeout(SCRIPT_WAIT) {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(timeout) => {
            kill_process_group(group, Signal::KILL).unwrap();
            timeout.to_string()
        }
    };
    Err(format!("{why}: {}", fs::read_to_string(log).unwrap()))
}
