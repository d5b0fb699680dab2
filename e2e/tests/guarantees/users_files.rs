//! The program replaces or deletes only files that it generated, and keeps the user's entries in
//! its kubeconfig.
//!
//! A first command generates the files. Each row then overwrites one of them and runs a command.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::{Command, Output};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::support::server_binary;

const START: &str = "run --data-dir=data --storage-backend=memory -- true";
/// A start with a new host name, which needs a new serving certificate.
const RENEW: &str =
    "run --data-dir=data --storage-backend=memory --external-hostname=a.test -- true";
const NAMED: &str = "run --data-dir=data --kubeconfig-out=data/kubeconfig -- true";
const KUBECONFIG: &str = "data/kubeconfig";

/// What becomes of the file.
#[derive(Debug, Clone, Copy, PartialEq)]
enum FileOutcome {
    /// The file is unchanged, and the command fails with an error that names it.
    Refused,
    /// The file is unchanged, and the command succeeds.
    Kept,
    Replaced,
}

/// Derives the file's new content from the generated one. May also change other files in the
/// directory.
type MakeContent = fn(&Path, &str) -> Vec<u8>;

/// A row's name, its command, the file, the file's content, and the expected outcome.
type FileRow = (&'static str, &'static str, &'static str, MakeContent, FileOutcome);

const ENCRYPTED: MakeContent = |_, _| b"$ANSIBLE_VAULT;1.1;AES256\n6231336539\n".to_vec();
const OWN_KEY: MakeContent = |_, _| {
    rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem().into()
};
const UNCHANGED: MakeContent = |_, ours| ours.into();

fn run(folder: &Path, arguments: &str) -> Output {
    let mut command = Command::new(server_binary());
    command.args(arguments.split(' ')).current_dir(folder).env("HOME", folder);
    command.output().unwrap()
}

/// Runs `first`, and then all rows in the same directory. After each row, the generated content is
/// restored unless the command has replaced the file.
fn check(first: &str, rows: &[FileRow]) {
    let folder = tempfile::tempdir().unwrap();
    let output = run(folder.path(), first);
    assert!(output.status.success(), "{output:?}");

    let mut failures = Vec::new();
    for (name, command, file, content, expected) in rows {
        let path = folder.path().join(file);
        let generated = fs::read_to_string(&path).unwrap();
        let content = content(folder.path(), &generated);
        fs::write(&path, &content).unwrap();

        let output = run(folder.path(), command);
        let is_named = String::from_utf8_lossy(&output.stderr).contains(file);
        let fate = match (fs::read(&path).is_ok_and(|it| it == content), output.status.success()) {
            (true, false) => is_named.then_some(FileOutcome::Refused),
            (true, true) => Some(FileOutcome::Kept),
            (false, has_succeeded) => has_succeeded.then_some(FileOutcome::Replaced),
        };
        if fate != Some(*expected) {
            failures.push(format!("{name}: {fate:?} instead of {expected:?}: {output:?}"));
        }
        if fate != Some(FileOutcome::Replaced) {
            fs::write(&path, generated).unwrap();
        }
    }
    assert!(failures.is_empty(), "{} rows fail:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn a_kubeconfig_is_changed_only_if_it_was_generated() {
    let refused =
        |name, content: MakeContent| (name, START, KUBECONFIG, content, FileOutcome::Refused);
    let replaced =
        |name, content: MakeContent| (name, START, KUBECONFIG, content, FileOutcome::Replaced);
    let named = |name, content: MakeContent, outcome| (name, NAMED, KUBECONFIG, content, outcome);

    let rows: &[FileRow] = &[
        refused("encrypted", ENCRYPTED),
        refused("binary", |_, _| b"\0GITCRYPT\0\xff\xfe".to_vec()),
        refused("with a syntax error", |_, ours| format!("{ours}\n\t[").into()),
        refused("only users", |_, _| b"users: [{name: admin, user: {token: a}}]".to_vec()),
        refused("a namesake", |_, _| b"clusters: [{name: apiserver}]".to_vec()),
        refused("a second document", |_, ours| format!("{ours}---\nusers: [{{name: a}}]").into()),
        refused("appended to the user's", |_, ours| format!("users: [{{name: a}}]\n{ours}").into()),
        refused("another cluster after an empty document", |_, ours| {
            format!("---\n---\n{}", ours.replace("name: apiserver", "name: production")).into()
        }),
        refused("only comments", |_, _| b"# token: a".to_vec()),
        refused("another tool's", |_, _| b"kind: Config\npassword: a".to_vec()),
        replaced("empty", |_, _| Vec::new()),
        replaced("as kubectl creates it", |_, _| {
            let context = "contexts: [{name: admin, context: {cluster: '', namespace: a}}]";
            format!("kind: Config\nclusters: null\nusers: []\npreferences: {{}}\n{context}").into()
        }),
        replaced("between separators", |_, ours| format!("---\n{ours}---\n# end\n").into()),
        replaced("zeros from a power failure", |_, ours| vec![0; ours.len()]),
        replaced("an empty document", |_, _| b"---\n".to_vec()),
        replaced("edited", |_, ours| {
            let renamed = ours.replace("name: admin", "name: mine");
            format!("{renamed}preferences: {{}}\n").into()
        }),
        replaced("without its client certificates", |_, ours| {
            let lines = ours.lines().filter(|line| !line.contains("client-"));
            lines.collect::<Vec<_>>().join("\n").into()
        }),
        replaced("without its CA", |_, ours| {
            let lines = ours.lines().filter(|line| !line.contains("certificate-authority"));
            lines.collect::<Vec<_>>().join("\n").into()
        }),
        named("encrypted", ENCRYPTED, FileOutcome::Refused),
        named("twice", |_, ours| ours.repeat(2).into(), FileOutcome::Refused),
        named("ours, broken", |_, ours| format!("{ours}\t[").into(), FileOutcome::Refused),
        named(
            "only users",
            |_, _| b"kind: Config\nusers: [{name: a, user: {token: a}}]".to_vec(),
            FileOutcome::Refused,
        ),
        named("empty", |_, _| b"\n".to_vec(), FileOutcome::Replaced),
        named("after the user's", |_, ours| (foreign(ours) + ours).into(), FileOutcome::Refused),
        named("broken", |_, ours| (foreign(ours) + "\t[").into(), FileOutcome::Refused),
        named(
            "broken JSON without a context",
            |_, _| br#"{"clusters": [{"name": "a", "cluster": {"server": "https://a"}},]"#.to_vec(),
            FileOutcome::Refused,
        ),
        named(
            "in Latin-1",
            |_, ours| [b"# \xe9\n", foreign(ours).as_bytes()].concat(),
            FileOutcome::Refused,
        ),
    ];
    check(START, rows);
}

fn foreign(kubeconfig: &str) -> String {
    kubeconfig.replace(": apiserver", ": production")
}

#[test]
fn the_users_entries_stay_and_so_do_their_choices_under_the_same_ca() {
    const ALICE: &str = "- name: alice # mine\n  user: {token: the-only-copy}\n";
    const HER_CONTEXT: &str =
        "- name: alice\n  context: {cluster: apiserver, user: alice, namespace: hers}\n";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    let restart = || {
        let output = run(folder.path(), "run --data-dir=data --kubeconfig-out=config -- true");
        assert!(output.status.success(), "{output:?}");
        fs::read_to_string(&path).unwrap()
    };
    let restart_with = |text: String| {
        fs::write(&path, text).unwrap();
        let text = restart();
        assert!(text.contains(ALICE) && text.contains(HER_CONTEXT), "{text}");
        assert_eq!(text.matches("server: https://").count(), 1, "{text}");
        assert_eq!(text.matches("    user: reader\n").count(), 1, "{text}");
        assert!(!text.contains("stale"), "{text}");
        text
    };

    let edited = restart()
        .replace("\nusers:\n", &format!("\nusers:\n{ALICE}"))
        .replace("\ncontexts:\n", &format!("\ncontexts:\n{HER_CONTEXT}"))
        .replace("    user: reader\n", "    user: admin\n    namespace: chosen\n")
        .replace("    token: ", "    token: stale")
        .replace("server: https://", "server: https://stale")
        .replace("current-context: admin", "current-context: reader");
    let text = restart_with(edited);
    assert!(text.contains("current-context: reader\n") && text.contains("chosen"), "{text}");

    for (current, expected) in [("alice", "alice"), ("elsewhere", "elsewhere"), ("''", "admin")] {
        let current = format!("current-context: {current}");
        let text = restart_with(text.replace("current-context: reader", &current));
        assert!(text.contains(&format!("current-context: {expected}\n")), "{text}");
    }

    fs::remove_dir_all(folder.path().join("data")).unwrap();
    let text = restart_with(text);
    assert!(text.contains("current-context: admin\n") && !text.contains("chosen"), "{text}");
}

#[test]
fn the_kubeconfig_is_appended_to_standard_output_that_has_content() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    fs::write(&log, "earlier output\n").unwrap();
    let mut command = Command::new(server_binary());
    command.args(["run", "--kubeconfig-out=/dev/stdout", "--", "true"]).current_dir(&folder);
    command.stdout(fs::File::options().append(true).open(&log).unwrap());
    assert!(command.status().unwrap().success());
    let text = fs::read_to_string(log).unwrap();
    assert!(text.starts_with("earlier output\n") && text.contains("current-context"), "{text}");
    assert!(!folder.path().join(".gitignore").exists());
}

#[test]
fn other_users_cannot_write_pki_whatever_the_umask() {
    for command in [START, NAMED] {
        let folder = tempfile::tempdir().unwrap();
        let assert_start_protects = |directories: &[&str]| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("umask 0; exec \"$0\" {command}")]).arg(server_binary());
            assert!(shell.current_dir(&folder).status().unwrap().success());
            for directory in directories {
                let mode = folder.path().join(directory).metadata().unwrap().mode();
                assert_eq!(mode & 0o022, 0, "{command}: {directory}");
            }
        };

        assert_start_protects(&["data", "data/pki"]);
        let as_released = fs::Permissions::from_mode(0o777);
        fs::set_permissions(folder.path().join("data/pki"), as_released).unwrap();
        assert_start_protects(&["data/pki"]);
    }
}

#[test]
fn a_key_is_replaced_only_if_it_was_generated() {
    let beside_empty_certificate: MakeContent = |folder, ours| {
        fs::write(folder.join("data/pki/client-node.crt"), "").unwrap();
        OWN_KEY(folder, ours)
    };
    let without_certificate: MakeContent = |folder, ours| {
        fs::remove_file(folder.join("data/pki/ca.crt")).unwrap();
        OWN_KEY(folder, ours)
    };

    let serving = "data/pki/apiserver.key";
    let rows: &[FileRow] = &[
        ("the user's", START, serving, OWN_KEY, FileOutcome::Kept),
        ("encrypted", START, "data/pki/client-admin.key", ENCRYPTED, FileOutcome::Kept),
        (
            "an empty certificate",
            START,
            "data/pki/client-node.key",
            beside_empty_certificate,
            FileOutcome::Kept,
        ),
        (
            "a CA without a certificate",
            START,
            "data/pki/ca.key",
            without_certificate,
            FileOutcome::Refused,
        ),
        // The previous row has removed the certificate.
        (
            "a generated CA without a certificate",
            START,
            "data/pki/ca.key",
            UNCHANGED,
            FileOutcome::Replaced,
        ),
        ("empty", START, serving, |_, _| Vec::new(), FileOutcome::Replaced),
        ("generated", RENEW, serving, UNCHANGED, FileOutcome::Replaced),
        ("zeros", START, serving, |_, ours| vec![0; ours.len()], FileOutcome::Replaced),
    ];
    check(START, rows);
}

/// A start that is killed between writing a key and its certificate leaves such a pair.
#[test]
fn a_key_that_does_not_match_its_generated_certificate_gets_a_new_one_and_is_never_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let [key_file, certificate_file] =
        ["key", "crt"].map(|ending| folder.path().join(format!("data/pki/apiserver.{ending}")));
    assert!(run(folder.path(), START).status.success());
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    fs::write(&key_file, key.serialize_pem()).unwrap();

    for command in [START, RENEW] {
        let former = fs::read(&certificate_file).unwrap();
        let output = run(folder.path(), command);
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(fs::read_to_string(&key_file).unwrap(), key.serialize_pem());
        assert_ne!(fs::read(&certificate_file).unwrap(), former);
        let certificate = CertificateDer::from_pem_file(&certificate_file).unwrap();
        let public_key = key.public_key_raw();
        assert!(certificate.windows(public_key.len()).any(|bytes| bytes == public_key));
    }
}

#[test]
fn the_version_file_of_an_assets_directory_is_replaced_only_if_it_holds_a_version() {
    let with = "envtest-assets a --emulated-version=1.34";
    let without = "envtest-assets a";
    let file = "a/emulated-version";
    let rows: &[FileRow] = &[
        ("overwritten", with, file, ENCRYPTED, FileOutcome::Refused),
        ("removed", without, file, ENCRYPTED, FileOutcome::Refused),
        ("from a later release", with, file, |_, _| b"1.99\n".to_vec(), FileOutcome::Replaced),
    ];
    check(with, rows);
}

#[test]
fn a_kubeconfig_that_root_creates_goes_only_to_a_user_who_owns_the_keys_too() {
    const USER: u32 = 54_321;
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join(KUBECONFIG);
    assert!(run(folder.path(), START).status.success());

    // A file with a second name is written in place, as a mounted one is.
    fs::hard_link(&kubeconfig, folder.path().join("link")).unwrap();
    if chown(&kubeconfig, Some(USER), None).is_err() {
        return eventually::skip("needs root");
    }
    assert!(run(folder.path(), START).status.success());
    assert_eq!(kubeconfig.metadata().unwrap().uid(), USER);

    for (directory, expected) in [("data", 0), ("data/pki", USER)] {
        chown(folder.path().join(directory), Some(USER), None).unwrap();
        fs::remove_file(&kubeconfig).unwrap();
        assert!(run(folder.path(), START).status.success());
        assert_eq!(kubeconfig.metadata().unwrap().uid(), expected, "{directory}");
    }
}
