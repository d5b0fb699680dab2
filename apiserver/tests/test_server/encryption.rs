//! Encryption at rest, through restarts, a rotation, and export and import.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use storage::sled::tools;

use crate::support::{
    CRDS, Client, SECRETS, crd_in, crd_version, file, flag, start, start_error, wait_for_code,
};

const SECRET: &str = "/api/v1/namespaces/default/secrets/a";

fn configuration(providers: &[&Value]) -> tempfile::NamedTempFile {
    file(&json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{"resources": ["secrets"], "providers": providers}]}))
}

fn stored_secret(data: &Path) -> String {
    let entries = tools::read(&data.join("objects")).unwrap().entries;
    let found = entries.iter().find(|entry| entry.key.as_str() == "/registry/secrets/default/a");
    String::from_utf8_lossy(&found.unwrap().value).into_owned()
}

fn storage_command(arguments: &[&str]) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_apiserver"));
    let output = program.arg("storage").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn a_secret_is_encrypted_by_a_rewrite_and_never_served_without_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let [data, copy, export] = ["data", "copy", "export"].map(|name| directory.path().join(name));
    let [data_dir, copy_dir] = [&data, &copy].map(|path| format!("--data-dir={}", path.display()));
    let keys =
        |name: &str| json!({"keys": [{"name": name, "secret": format!("{}=", name.repeat(43))}]});
    let identity = json!({"identity": {}});
    let old = json!({"aescbc": keys("A")});
    let new = json!({"secretbox": keys("E")});
    let secret = json!({"metadata": {"name": "a"}, "data": {"a": "aGlkZGVu"}});
    assert_eq!(start(&[&data_dir]).await.1.call("POST", SECRETS, &secret).await.0, 201);

    for (first, former, prefix, without_former) in [
        (&old, &identity, "k8s:enc:aescbc:v1:A:", "lacks the provider identity"),
        (&new, &old, "k8s:enc:secretbox:v1:E:", "is encrypted with the aescbc key \"A\""),
    ] {
        let alone = configuration(&[first]);
        let error = start_error(&[&data_dir, &flag("encryption-provider-config", &alone)]).await;
        assert!(error.contains(without_former), "{error}");

        let both = configuration(&[first, former]);
        let (server, mut admin) =
            start(&[&data_dir, &flag("encryption-provider-config", &both)]).await;
        let (_, before) = admin.get(SECRET).await;
        let (_, rewritten) = admin.call("PUT", SECRET, &before).await;
        assert_ne!(rewritten["metadata"]["resourceVersion"], before["metadata"]["resourceVersion"]);
        assert_eq!(admin.call("PUT", SECRET, &rewritten).await.1, rewritten);
        drop(server);
        let stored = stored_secret(&data);
        assert!(stored.starts_with(prefix) && !stored.contains("aGlkZGVu"), "{stored}");
    }

    storage_command(&["check", &data_dir]);
    storage_command(&["export", &data_dir, "-f", export.to_str().unwrap()]);
    storage_command(&["import", &copy_dir, "-f", export.to_str().unwrap()]);
    assert!(start_error(&[&copy_dir]).await.contains("--encryption-provider-config"));
    let last = configuration(&[&new]);
    let (_server, mut admin) =
        start(&[&copy_dir, &flag("encryption-provider-config", &last)]).await;
    assert_eq!(admin.get(SECRET).await.1["data"], secret["data"]);
}

#[tokio::test]
#[ignore = "slow: restarts the server with several keys"]
async fn the_objects_of_a_deleted_crd_need_no_old_key_and_are_not_lost() {
    const WIDGETS: &str = "/apis/example.com/v1/widgets";
    let crd = crd_in(
        "example.com",
        "Cluster",
        "widgets",
        "Widget",
        &[crd_version("v1", &json!({"type": "object"}))],
    );
    let widget =
        json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}});
    let manifest = file(&crd);

    // Each row has the encryption keys of each restart, one letter per key; whether the last
    // restart loads the CRD; and whether the old object reappears once the CRD exists again.
    for (starts, loads, returns) in [
        (&["EA", "E"][..], false, true),
        (&["E", "EA", "E"], false, true),
        (&["", "A"], false, true),
        (&["", "A"], true, true),
        (&["E"], false, false),
    ] {
        let data = tempfile::tempdir().unwrap();
        let start = async |letters: &str, loads: bool| {
            let key = |name: char| json!({"name": name, "secret": format!("{}=", name.to_string().repeat(43))});
            let keys =
                file(&json!({"apiVersion": "v1", "kind": "EncryptionConfig", "resources": [{
                "resources": ["widgets.example.com"],
                "providers": [{"aesgcm": {"keys": Vec::from_iter(letters.chars().map(key))}}]}]}));
            let mut flags = vec![format!("--data-dir={}", data.path().display())];
            if !letters.is_empty() {
                flags.push(flag("encryption-provider-config", &keys));
            }
            if loads {
                flags.push(flag("load", &manifest));
            }
            start(&Vec::from_iter(flags.iter().map(String::as_str))).await
        };

        let define = async |admin: &mut Client, exists: bool| {
            assert_eq!(admin.call("POST", CRDS, &crd).await.0, if exists { 409 } else { 201 });
            let list = wait_for_code(admin, WIDGETS, 200).await;
            list["items"].as_array().unwrap().len()
        };

        let mut running = start("A", false).await;
        define(&mut running.1, false).await;
        assert_eq!(running.1.call("POST", WIDGETS, &widget).await.0, 201);
        assert_eq!(running.1.call("DELETE", CRDS, &json!({})).await.0, 200);

        for (index, letters) in starts.iter().enumerate() {
            drop(running);
            running = start(letters, loads && index + 1 == starts.len()).await;
        }

        assert_eq!(define(&mut running.1, loads).await, usize::from(returns), "{starts:?}");
        let created = running.1.call("POST", WIDGETS, &widget).await.0;
        assert_eq!(created, if returns { 409 } else { 201 }, "{starts:?}");
        drop(running);
        storage_command(&["check", &format!("--data-dir={}", data.path().display())]);
    }
}
