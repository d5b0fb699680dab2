//! The server and its commands with unusual files, symlinks and pipes.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::{Command, Stdio};

use e2e::case::{Body, Call};
use e2e::http::Address;
use e2e::server::Backend;
use e2e::target::{TOKENS, Target};
use serde_json::json;

use crate::support::{KillOnDrop, Requests as _, launch, server_binary, write_program};

#[test]
fn an_unwritable_log_does_not_block_requests() {
    let (_unread, stalled) = std::io::pipe().unwrap();
    let closed = std::io::pipe().unwrap().1;
    let full = fs::File::options().write(true).open("/dev/full").map(Stdio::from);
    let full = full.inspect_err(|_| eventually::skip("one row needs /dev/full"));

    for log in [stalled.into(), closed.into()].into_iter().chain(full) {
        let folder = tempfile::tempdir().unwrap();
        let mut command = Command::new(server_binary());
        command
            .args(launch(folder.path(), Backend::Sled).flags())
            .arg("-v=2")
            .stdout(Stdio::piped())
            .stderr(log);
        let mut server = KillOnDrop(command.spawn().unwrap());

        let ready =
            BufReader::new(server.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let target =
            Target::new(Address::parse(&ready[ready.find("https://").unwrap()..]).unwrap(), TOKENS);

        // The log lines of these requests exceed a pipe's buffer.
        let path = format!("/api/v1/namespaces/default/configmaps?padding={}", "x".repeat(8_000));
        for number in 0..30 {
            let object = Body::Json(json!({ "metadata": { "name": format!("a{number}") } }));
            let response = target.call(&Call::of("POST", &path).with_body(object)).unwrap();
            assert_eq!(response.head.status, 201);
        }
    }
}

#[test]
fn configuration_files_may_have_a_bom_crlf_and_utf_16() {
    let config = "apiVersion: apiserver.config.k8s.io/v1\nkind: ";
    let files = [
        ("token-auth-file", "admintoken,admin,1,system:masters\n".to_owned()),
        ("client-ca-file", include_str!("../../../apiserver/tests/data/ca.crt").to_owned()),
        (
            "service-account-signing-key-file",
            include_str!("../../../crates/auth/tests/data/keys/ec-p521.pem").to_owned(),
        ),
        (
            "audit-policy-file",
            "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: None\n".to_owned(),
        ),
        ("authentication-config", format!("{config}AuthenticationConfiguration\n")),
        ("admission-control-config-file", format!("{config}AdmissionConfiguration\nplugins: []\n")),
    ];

    for is_utf_16 in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let mut launch = launch(folder.path(), Backend::Sled).flag("--audit-log-path=audit.log");
        for (flag, text) in &files {
            let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let utf_16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            fs::write(folder.path().join(flag), if is_utf_16 { utf_16 } else { text.into_bytes() })
                .unwrap();
            launch = launch.flag(format!("--{flag}={flag}"));
        }

        let server = launch.start().unwrap();
        let response = server.response(&Call::of("GET", "/api/v1/secrets"));
        assert_eq!(response.head.status, 200);
    }
}

#[test]
fn a_mistyped_token_file_is_used_with_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let tokens = "token,user,uid,groups\nadmintoken,admin,1,system:masters,dev\n";
    fs::write(folder.path().join("tokens"), tokens).unwrap();
    let server =
        launch(folder.path(), Backend::Sled).flag("--token-auth-file=tokens").start().unwrap();
    let response = server.response(&Call::of("GET", "/api/v1/secrets"));
    assert_eq!(response.head.status, 200);
    for warning in ["tokens: line 1: this looks like a header", "tokens: line 2: only the first"] {
        eventually::wait_for(warning).until(|| server.log_tail(), |log| log.contains(warning));
    }
}

#[test]
fn the_kubeconfig_is_written_through_a_link_and_its_command_can_be_pasted() {
    let folder = tempfile::tempdir().unwrap();
    symlink("real", folder.path().join("my link")).unwrap();
    let server =
        launch(folder.path(), Backend::Sled).flag("--kubeconfig-out=my link").start().unwrap();
    assert!(server.ready_line().ends_with("Next: kubectl --kubeconfig 'my link' get flowschemas"));
    assert!(folder.path().join("my link").is_symlink());
    assert!(fs::read_to_string(folder.path().join("real")).unwrap().contains("current-context"));
}

#[test]
fn envtest_assets_leaves_a_kubectl_that_runs_wherever_path_finds_it() {
    for (assets, real, path) in [("link/bin", "disk/bin", "link/bin"), ("assets", "tools", "tools")]
    {
        let folder = tempfile::tempdir().unwrap();
        let kubectl = folder.path().join(real).join("kubectl");
        fs::create_dir_all(folder.path().join(real)).unwrap();
        symlink("disk", folder.path().join("link")).unwrap();
        write_program(&kubectl, "#!/bin/sh\nprintf 'the real one'");
        let mut command = Command::new(fs::canonicalize(server_binary()).unwrap());
        command.args(["envtest-assets", assets]).current_dir(folder.path()).env("PATH", path);
        assert!(command.output().unwrap().status.success());
        let found = Command::new(folder.path().join(assets).join("kubectl")).output();
        assert_eq!(found.unwrap().stdout, b"the real one");
    }
}

#[test]
fn as_kube_apiserver_it_starts_with_a_read_only_cert_dir() {
    let folder = tempfile::tempdir().unwrap();
    let [program, certificates] = ["kube-apiserver", "certs"].map(|name| folder.path().join(name));
    symlink(fs::canonicalize(server_binary()).unwrap(), &program).unwrap();
    fs::create_dir(&certificates).unwrap();
    fs::set_permissions(&certificates, fs::Permissions::from_mode(0o555)).unwrap();

    let mut command = Command::new(program);
    command.args(["--secure-port=0", "--bind-address=127.0.0.1", "--cert-dir=certs"]);
    let mut server =
        KillOnDrop(command.current_dir(folder.path()).stdout(Stdio::piped()).spawn().unwrap());
    let ready = BufReader::new(server.0.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    assert!(ready.starts_with("Ready at ") && !ready.contains("kubeconfig"), "{ready}");
    assert_eq!(fs::read_dir(certificates).unwrap().count(), 0);
}
