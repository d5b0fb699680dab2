//! The checker of the release archive uses only the files of that archive.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::conformance;
use crate::support::server_binary;

/// A folder with the checker's part of an archive, and no server.
fn unpacked_checker() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut add = Command::new(e2e::binary::home().join("../packaging/add-checker"));
    add.arg(env!("CARGO_BIN_EXE_apiserver-conformance")).arg(folder.path());
    assert!(add.status().unwrap().success());
    folder
}

/// Runs a checker, and returns its exit code and all that it printed.
fn run(checker: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(checker).args(arguments).current_dir("/").output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn it_has_every_check_of_the_checkout() {
    let archive = unpacked_checker();
    let (code, list) = run(&archive.path().join("apiserver-conformance"), &["--list"]);
    assert_eq!(code, Some(0), "{list}");
    assert_eq!(list, conformance(&server_binary(), &["--list"]).1);
}

#[test]
fn through_a_link_it_checks_the_server_of_its_archive() {
    let archive = unpacked_checker();
    symlink(fs::canonicalize(server_binary()).unwrap(), archive.path().join("apiserver")).unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let link = elsewhere.path().join("link");
    symlink(archive.path().join("apiserver-conformance"), &link).unwrap();

    // This check also needs the tokens, the responses of 1.34 and the lists of known differences.
    let (code, report) = run(&link, &["--only=server/anonymous", "--kubernetes-version=1.34"]);
    assert_eq!(code, Some(0), "{report}");
    let server = fs::canonicalize(archive.path()).unwrap().join("apiserver");
    assert!(report.contains(&format!("Checking {} as", server.display())), "{report}");
}

#[test]
fn a_missing_part_of_the_archive_is_named_and_not_taken_from_the_checkout() {
    let archive = unpacked_checker();
    let assert_error = |arguments: &[&str], expected: &str| {
        let (code, message) = run(&archive.path().join("apiserver-conformance"), arguments);
        assert!(code == Some(2) && message.contains(expected), "{message}");
    };
    assert_error(&[], "/apiserver: does not exist; name the server with --server-binary");

    let data = archive.path().join("conformance-data");
    fs::remove_file(data.join("e2e/data/conformance/recordings.yaml")).unwrap();
    assert_error(&["--list"], "/conformance-data/e2e/data/conformance/recordings.yaml: ");

    fs::remove_dir_all(data).unwrap();
    assert_error(&["--list"], "/conformance-data/e2e: does not exist; keep the archive's files");
}
