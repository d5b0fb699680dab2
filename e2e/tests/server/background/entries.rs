//! Which kubeconfig entries count as a cluster's own, and which context kubectl uses after a
//! change.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{CONFIG, Home, PRODUCTION, STATE};

const AUTHORITY: &str = "certificate-authority-data";
const CERTIFICATE: &str = "client-certificate-data";
const LISTS: [&str; 3] = ["clusters", "contexts", "users"];

fn read(home: &Home, file: &str) -> Value {
    serde_json::from_str(&home.read(file)).unwrap()
}

/// Creates a cluster with the JSON file `own` as its kubeconfig, and returns that kubeconfig.
fn create(home: &Home, command: &str) -> Value {
    home.ok(&format!("echo '{{}}' > own; {command} --kubeconfig own"));
    read(home, "own")
}

/// Returns `own` with `changes` applied to its cluster, context and user. Null removes a field.
fn edited(own: &Value, changes: &Value) -> Value {
    let mut edited = own.clone();
    for (body, fields) in changes.as_object().unwrap() {
        let entry = edited[format!("{body}s")][0][body].as_object_mut().unwrap();
        entry.extend(fields.as_object().unwrap().clone());
        entry.retain(|_, value| !value.is_null());
    }
    edited
}

fn decoded(data: &Value) -> String {
    String::from_utf8(STANDARD.decode(data.as_str().unwrap()).unwrap()).unwrap()
}

fn with_other_host(own: &Value) -> String {
    own["clusters"][0]["cluster"]["server"].as_str().unwrap().replace("127.0.0.1", "docker")
}

/// Writes an edited copy of `own` for each case, and deletes the cluster with all copies in
/// `KUBECONFIG`. Asserts that only the lists that a case names keep their entry.
fn check_delete(home: &Home, command: &str, own: &Value, cases: &[(Value, &[&str])]) {
    for (index, (changes, _)) in cases.iter().enumerate() {
        home.write(&index.to_string(), &edited(own, changes).to_string());
    }
    let files: Vec<_> = (0..cases.len()).map(|index| index.to_string()).collect();
    home.ok(&format!("KUBECONFIG={} {command}", files.join(":")));
    for (file, (changes, staying)) in files.iter().zip(cases) {
        let before = edited(own, changes);
        let after = read(home, file);
        for list in LISTS {
            let right = if staying.contains(&list) { &before[list] } else { &json!([]) };
            assert_eq!(&after[list], right, "{list} after {changes}");
        }
    }
}

#[test]
fn the_client_key_is_rsa_in_the_form_of_kubeadm() {
    let own = create(&Home::new(), "kind create cluster");
    let key = decoded(&own["users"][0]["user"]["client-key-data"]);
    assert!(key.starts_with("-----BEGIN RSA PRIVATE KEY-----\n"), "{key}");
    let der: String = key.lines().filter(|line| !line.starts_with('-')).collect();
    // PKCS #1: version 0 is directly followed by a 2048-bit modulus. PKCS #8 would have an
    // algorithm identifier after the version.
    assert_eq!(STANDARD.decode(der).unwrap()[4..12], [2, 1, 0, 2, 0x82, 1, 1, 0]);
}

#[test]
fn edited_entries_are_restored_and_removed_unless_they_are_of_another_cluster() {
    let home = Home::new();
    let other = create(&home, "kind create cluster -n other");
    let own = create(&home, "kind create cluster");
    home.write("ca.crt", &decoded(&own["clusters"][0]["cluster"][AUTHORITY]).replace('\n', "\r\n"));
    home.write("user.crt", &decoded(&own["users"][0]["user"][CERTIFICATE]));

    let near = with_other_host(&own);
    let far = "https://far.invalid";
    let insecure = |server: &str| json!({ "server": server, AUTHORITY: null, "insecure-skip-tls-verify": true });
    let token = json!({ CERTIFICATE: null, "client-key-data": null, "token": "precious" });
    let cases: [(Value, &[&str]); 10] = [
        (json!({ "cluster": { "server": far } }), &[]),
        (json!({ "cluster": insecure(&near) }), &[]),
        (
            json!({ "cluster": { "server": far, AUTHORITY: null, "certificate-authority": "ca.crt" } }),
            &[],
        ),
        (json!({ "user": { CERTIFICATE: null, "client-certificate": "user.crt" } }), &[]),
        (json!({ "context": { "user": "alice" } }), &[]),
        (json!({ "cluster": insecure(far) }), &LISTS),
        (json!({ "cluster": insecure(&near), "user": token }), &LISTS),
        (json!({ "cluster": { AUTHORITY: other["clusters"][0]["cluster"][AUTHORITY] } }), &LISTS),
        (json!({ "cluster": { "server": far }, "user": token }), &["users"]),
        (json!({ "context": { "cluster": "prod" } }), &["contexts"]),
    ];

    let kept = edited(&own, &json!({ "context": { "namespace": "mine" } }));
    for (changes, staying) in &cases {
        let before = edited(&kept, changes);
        let export = "cd bin; kind export kubeconfig --kubeconfig ../own";
        home.write("own", &before.to_string());
        if staying.is_empty() {
            home.ok(export);
        } else {
            home.fails(export, "of another cluster");
        }
        assert_eq!(
            read(&home, "own"),
            if staying.is_empty() { kept.clone() } else { before },
            "{changes}"
        );
    }

    check_delete(&home, "kind delete cluster", &own, &cases);
}

#[test]
fn a_ca_that_other_servers_may_have_does_not_identify_a_cluster() {
    let home = Home::new();
    let own = create(&home, "apiserver cluster create a --cert-dir pki");
    let cases: [(Value, &[&str]); 3] = [
        (json!({ "cluster": { "server": with_other_host(&own) } }), &[]),
        (json!({ "cluster": { "server": "https://127.0.0.1:1" } }), &LISTS),
        (json!({ "user": { CERTIFICATE: null, "token": "precious" } }), &LISTS),
    ];
    check_delete(&home, "apiserver cluster delete a", &own, &cases);
    assert_eq!(home.files(STATE).len(), 0);
}

#[test]
fn an_entry_of_the_name_in_any_file_that_kubectl_merges_fails_create_and_export() {
    let home = Home::new();
    home.ok("kind create cluster -n b --kubeconfig other");
    for list in LISTS {
        home.write(
            "real",
            &json!({ list: [{ "name": "kind-a" }, { "name": "kind-b" }] }).to_string(),
        );
        for files in ["real:.kube/config", ".kube/config:real"] {
            for command in ["create cluster -n a", "export kubeconfig -n b"] {
                let command = format!("KUBECONFIG={files} kind {command} --kubeconfig {CONFIG}");
                home.fails(&command, "real has an entry");
            }
        }
    }
    // `apart` is not in `KUBECONFIG`, so kubectl never merges it with `real`.
    home.ok("KUBECONFIG=real kind export kubeconfig -n b --kubeconfig apart");
    assert_eq!(home.read(CONFIG), PRODUCTION);
}

#[test]
fn delete_does_not_uncover_a_cluster_of_the_same_name() {
    let home = Home::new();
    let real = PRODUCTION.replace("prod", "kind-kind");
    let alias =
        json!([{ "name": "mine", "context": { "cluster": "kind-kind", "user": "kind-kind" } }]);
    for (first, deciding, current) in [
        (json!({}), "own", "kind-kind (deleted)"),
        (json!({ "current-context": "kind-kind" }), "first", "kind-kind (deleted)"),
        (json!({ "current-context": "mine", "contexts": alias }), "first", "mine (deleted)"),
    ] {
        create(&home, "kind create cluster");
        home.write("first", &first.to_string());
        home.write("real", &real);
        home.ok("echo [ > bad; KUBECONFIG=first:own:bad:real kind delete cluster");
        assert_eq!(read(&home, deciding)["current-context"], current);
        assert_eq!((&read(&home, "own")["clusters"], &home.read("real")), (&json!([]), &real));
    }

    // `real` comes first, so the current context already selects its cluster, and is kept.
    create(&home, "kind create cluster");
    home.write("real", &real.replace("current-context: kind-kind", ""));
    home.ok("KUBECONFIG=real:own kind delete cluster");
    assert_eq!(read(&home, "own")["current-context"], "kind-kind");
}

#[test]
fn delete_without_the_variable_remembers_the_order_of_its_files() {
    let home = Home::new();
    home.write("prod", PRODUCTION);
    let start = "echo '{}' | tee a > b; export KUBECONFIG=a:prod:b";
    for create in ["kind create cluster", "KUBECONFIG=a kind create cluster"] {
        home.ok(&format!("{start}; {create}; kind export kubeconfig --kubeconfig b"));
        home.ok("kind delete cluster");
        assert_eq!(read(&home, "a")["current-context"], "kind-kind", "{create}");
    }

    // Clearing the current context would activate the one in `z`. That is avoided even though `z`
    // names a context that does not exist.
    home.write("z", &json!({ "current-context": "gone" }).to_string());
    create(&home, "KUBECONFIG=own:z kind create cluster");
    home.ok("kind delete cluster");
    assert_eq!(read(&home, "own")["current-context"], "kind-kind");

    home.write("z", &json!({ "current-context": "kind-kind" }).to_string());
    create(&home, "KUBECONFIG=z:own:real kind create cluster");
    home.write("real", &PRODUCTION.replace("prod", "kind-kind"));
    home.ok("kind export kubeconfig --kubeconfig own; kind delete cluster");
    assert_eq!(read(&home, "z")["current-context"], "kind-kind (deleted)");
}

#[test]
fn a_file_that_does_not_exist_yet_is_found_in_the_list_by_any_path() {
    let home = Home::new();
    home.write("real", &PRODUCTION.replace("prod", "apiserver-a"));
    home.ok("ln -s own link; ln -s . here");
    for (listed, named) in [("link", "own"), ("own", "link"), ("here/new/own", "new/own")] {
        let create = format!("apiserver cluster create a --data-dir data --kubeconfig {named}");
        home.fails(&format!("KUBECONFIG=real:{listed} {create}"), "real has an entry");
        assert!(!home.path("data").exists() && !home.path(named).exists(), "{listed}");
    }
}
