//! `git add -A` stages the user's own files in the data directory, but no key, kubeconfig or store.

use std::collections::BTreeSet;
use std::process::Command;

use eventually::skip_without;

use crate::support::server_binary;

/// Shell helpers: `start FLAG...` starts and stops a server on `data`, and `import` makes a store.
const PREAMBLE: &str = r#"
start() { "$SERVER" run --data-dir=data "$@" -- true; }
import() {
    echo '{"format":"apiserver objects","version":1,"revision":1,"keys":0}' | "$SERVER" storage import
}
git init -q
"#;

/// A name, a script, and the files below `data` that git must stage after it.
const ROWS: &[(&str, &str, &str)] = &[
    ("a new directory", "start; start", ""),
    ("a store in memory", "start --storage-backend=memory", ""),
    ("the default kubeconfig by name", "start --kubeconfig-out=data/kubeconfig", ""),
    (
        "the default places in another spelling",
        r#"start --kubeconfig-out=./data/kubeconfig --cert-dir="$(pwd -P)/data/pki""#,
        "",
    ),
    ("a kubeconfig elsewhere", "start --kubeconfig-out=config", ""),
    (
        "the user's files beside the server's",
        "mkdir -p data/objects/own data/pki data/own
        touch data/größe.csv data/objects/db.sql data/objects/own/db data/pki/own.key data/own/kubeconfig
        start",
        "größe.csv objects/db.sql objects/own/db pki/own.key own/kubeconfig",
    ),
    (
        "the directory of version 0.1.12",
        r"start; rm data/*/.gitignore; printf 'pki\nkubeconfig\n' >data/.gitignore; start",
        ".gitignore",
    ),
    (
        "an earlier version's files beside the user's .gitignore",
        "start; rm data/*/.gitignore; printf '*.log' >data/.gitignore; touch data/a.log; start",
        ".gitignore",
    ),
    (
        "the user's CA in the place of the generated one",
        "mkdir -p data/pki; echo own >data/pki/ca.key; start",
        "pki/ca.key",
    ),
    (
        "the user's --cert-dir",
        "start --cert-dir=certs; test ! -e certs/.gitignore; test ! -e data/pki",
        "",
    ),
    (
        "a --cert-dir that is also the data directory",
        r#"start --cert-dir=data; test -z "$(find data -name .gitignore)"; rm -r data"#,
        "",
    ),
    ("an import", "mkdir data; touch data/notes; import; test ! -e data/pki", "notes"),
    (
        "an import beside an earlier version's keys",
        "start; rm -r data/objects data/pki/.gitignore; import",
        "",
    ),
    (
        "a restore of keys that have no .gitignore",
        "start; mv data/pki .; rm -r data pki/.gitignore; import; test ! -e data/pki
        mv pki data; touch data/kubeconfig data/pki/own.key",
        "pki/own.key",
    ),
    (
        "a restore into an empty directory",
        "mkdir data; import; mkdir data/pki; touch data/pki/ca.key",
        "",
    ),
    (
        "restored keys that are kept in git on purpose",
        "import; mkdir data/pki; touch data/pki/ca.key
        grep -v '^/pki/' data/.gitignore >kept; mv kept data/.gitignore",
        "pki/ca.key",
    ),
    ("git clean", "start; git clean -fdq; test -e data/kubeconfig", ""),
    (
        "a line that git has reverted",
        "mkdir data; echo '*.tmp' >data/.gitignore; git add -A; start; git checkout data; start",
        ".gitignore",
    ),
    ("an emptied .gitignore", "start; : >data/.gitignore; start", ".gitignore"),
    (
        "the files of an earlier start with other flags",
        "start; rm data/.gitignore data/*/.gitignore
        start --kubeconfig-out=config --storage-backend=memory",
        "",
    ),
    (
        "the working directory as the data directory",
        r#"mkdir data; cd data; "$SERVER" run --data-dir=. -- true; cd .."#,
        ".gitignore",
    ),
    (
        "what an interrupted command leaves",
        "import; cd data/objects; mkdir db.rewrite db.trial-2
        touch db.rewrite/db db.trial-2/db db.rewritten kept-1-2-db; cd ../..",
        "",
    ),
    (
        "a store and a kubeconfig that are kept in git on purpose",
        "start; echo '!/kubeconfig' >data/.gitignore; : >data/objects/.gitignore
        start; rm -f data/objects/snap.*",
        ".gitignore kubeconfig objects/.gitignore objects/conf objects/db objects/tip",
    ),
    (
        "a failed start beside a lone .gitignore",
        "mkdir -p data/objects; touch data/objects/.gitignore
        if start --client-ca-file=missing; then false; fi",
        "objects/.gitignore",
    ),
    ("a .gitignore that cannot be written", "mkdir -p data/.gitignore; start", "kubeconfig"),
];

#[test]
fn git_stages_only_the_users_own_files() {
    if skip_without("git") {
        return;
    }
    let failures = Vec::from_iter(ROWS.iter().filter_map(|(name, script, expected)| {
        check(script, expected).err().map(|why| format!("{name}: {why}"))
    }));
    assert!(failures.is_empty(), "{} rows fail:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn git_does_not_stage_the_backups_of_the_guides() {
    if skip_without("git") {
        return;
    }
    for guide in ["storage.md", "etcd.md"] {
        let page = std::fs::read_to_string(e2e::binary::home().join("../docs/guide").join(guide));
        let page = page.unwrap();
        let block = page.split("\n\n").find(|block| block.contains("storage export --data-dir"));
        let lines = block.unwrap().lines().filter(|line| !line.contains("storage import"));
        let backup = Vec::from_iter(lines).join("\n").replace("apiserver", r#""$SERVER""#);
        let script = format!(
            r#"start{nl}{backup}{nl}{backup}{nl}test -z "$(git status --porcelain)""#,
            nl = '\n'
        );
        assert_eq!(check(&script, ""), Ok(()), "{guide}");
    }
}

fn check(script: &str, expected: &str) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    let script = format!("{{ {PREAMBLE}{script}; }} >&2; git add -A; git ls-files -z data");
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).current_dir(&folder).env_clear();
    shell.env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", folder.path());
    let output = shell.env("SERVER", server_binary()).output().unwrap();
    if !output.status.success() {
        return Err(format!("{output:?}"));
    }

    let staged = String::from_utf8(output.stdout).unwrap();
    let staged = BTreeSet::from_iter(staged.split('\0').filter_map(|it| it.strip_prefix("data/")));
    if staged == BTreeSet::from_iter(expected.split_whitespace()) {
        Ok(())
    } else {
        Err(format!("git stages {staged:?}"))
    }
}
