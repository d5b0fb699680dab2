//! The guide's steps for changing an encryption key work every time that they are followed.

use std::fs;
use std::path::Path;
use std::process::Command;

use eventually::skip_without;
use serde_json::json;

use crate::support::server_binary;

/// The commands of the guide's third step, without their indentation.
fn migration_commands() -> String {
    let page = fs::read_to_string(e2e::binary::home().join("../docs/guide/encryption.md")).unwrap();
    let (_, step) = page.split_once("\n3. Write every object").unwrap();
    let block = step.split("\n\n").nth(1).unwrap();
    block.lines().map(|line| line.trim_start().to_owned() + "\n").collect()
}

/// Starts a server with these keys on the former data, and runs a script against it.
#[track_caller]
fn run(folder: &Path, keys: &[&str], script: &str) -> String {
    let key = |name: &&str| json!({ "name": name, "secret": format!("{name}{}=", "A".repeat(40)) });
    let providers = json!([{ "secretbox": { "keys": Vec::from_iter(keys.iter().map(key)) } }]);
    let file = json!({ "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{ "resources": ["secrets"], "providers": providers }] });
    fs::write(folder.join("keys.json"), file.to_string()).unwrap();

    let mut command = Command::new(server_binary());
    command.args(["run", "--data-dir=data", "--encryption-provider-config=keys.json"]);
    command.args(["--", "sh", "-c", script]).current_dir(folder).env("HOME", folder);
    let ended = command.output().unwrap();
    assert!(ended.status.success(), "{keys:?}: {ended:?}");
    String::from_utf8(ended.stdout).unwrap()
}

#[test]
fn the_guide_can_be_followed_twice_in_a_row() {
    if skip_without("kubectl") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    run(folder, &["one"], "kubectl create secret generic a --from-literal=a=ü");

    for (old, new) in [("one", "two"), ("two", "end")] {
        run(folder, &[new, old], &migration_commands());
        assert_eq!(run(folder, &[new], "kubectl get secret a -o jsonpath={.data.a}"), "w7w=");
    }
}
