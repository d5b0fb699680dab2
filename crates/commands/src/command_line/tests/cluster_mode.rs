use std::ffi::OsString;

use settings::config::{ClusterMode, Settings};
use system::exit::Exit;

use crate::command_line::{Command, parse};

const KUBELET: &str = "--kubelet-client-certificate=k.crt --kubelet-client-key=k.key";
const FILES: &str = "--tls-cert-file=a.crt --tls-private-key-file=a.key \
    --service-account-issuer=https://a --service-account-key-file=sa.pub \
    --service-account-signing-key-file=sa.key";

fn words(line: &str) -> Vec<OsString> {
    line.split_whitespace().map(Into::into).collect()
}

fn read(line: &str, variable: &str) -> Result<Settings, String> {
    let is_stub: fn(&str) -> bool = |server| server == "stub:1";
    match parse(words(line), Some(variable.as_ref()), is_stub) {
        Ok(Command::Serve(settings)) => Ok(*settings),
        Ok(Command::Run(run)) => Ok(*run.settings),
        Err(Exit::Failure(text)) => Err(text),
        other => panic!("{other:?}"),
    }
}

fn cluster(flags: &str) -> Result<Settings, String> {
    read(&format!("kube-apiserver {KUBELET} {FILES} --etcd-servers=etcd:1 {flags}"), "")
}

#[test]
fn the_defaults_are_those_of_kube_apiserver() {
    let settings = cluster("").unwrap();
    assert_eq!(settings.cluster_mode, Some(ClusterMode { names_release: false }));
    assert_eq!(settings.serving.bind_address.to_string(), "0.0.0.0");
    assert_eq!(settings.storage.etcd().unwrap().servers, ["etcd:1"]);
    assert!(!settings.without_effect.contains(&"etcd-servers"));
    assert_eq!(settings.controllers, read("apiserver --controllers=", "").unwrap().controllers);
    assert!(
        settings.storage.pod_deletion_pause.is_zero()
            && settings.storage.write_response_pause.is_zero()
    );
    assert!(!settings.admission.allows_privileged && !settings.ends_with_parent);
    assert!(!settings.serving.keeps_pki && !settings.output.writes_kubeconfig);
}

#[test]
fn only_the_servers_of_tests_log_failures_by_default() {
    assert!(!cluster("").unwrap().output.logs_failures);
    assert!(!read("apiserver", "").unwrap().output.logs_failures);
    assert!(read("kube-apiserver", "").unwrap().output.logs_failures);
    assert!(!read("kube-apiserver", "--log-failures=false").unwrap().output.logs_failures);
    assert!(settings::flags::parse_temporary(Vec::new()).unwrap().output.logs_failures);
}

#[test]
fn given_flags_override_the_defaults() {
    let flags = "--allow-privileged --storage-backend=etcd3 --emulated-version=1.34";
    let settings = cluster(flags).unwrap();
    assert!(settings.admission.allows_privileged && settings.storage.etcd().is_some());
    assert_eq!(settings.cluster_mode, Some(ClusterMode { names_release: true }));
    for (flags, bound) in [
        ("--advertise-address=2001:db8::1", "::"),
        ("--advertise-address=192.0.2.1", "0.0.0.0"),
        ("--advertise-address=2001:db8::1 --bind-address=127.0.0.1", "127.0.0.1"),
    ] {
        assert_eq!(cluster(flags).unwrap().serving.bind_address.to_string(), bound);
    }
}

#[test]
fn cluster_mode_needs_the_program_name_and_the_flags_of_a_real_cluster() {
    let real = format!("{FILES} --etcd-servers=etcd:1");
    for (line, variable, is_cluster) in [
        (format!("/bin/kube-apiserver {real} {KUBELET}"), "", true),
        (format!("kube-apiserver {real}"), KUBELET, false),
        (format!("kube-apiserver {real} {KUBELET}"), "--watch-lag=1s", true),
        (format!("kube-apiserver {KUBELET}"), "", false),
        (format!("kube-apiserver {FILES} {KUBELET}"), "", false),
        (format!("kube-apiserver {KUBELET} --cert-dir=/c --etcd-servers=etcd:1"), "", false),
        (format!("kube-apiserver {real} {KUBELET} --storage-backend=memory"), "", false),
        (format!("kube-apiserver {real} {KUBELET} --storage-backend=sled"), "", false),
        (format!("kube-apiserver {real}"), "", false),
        (format!("kube-apiserver {real} --kubelet-client-certificate="), "", false),
        (format!("kube-apiserver {FILES} {KUBELET} --etcd-servers=stub:1"), "", false),
        (format!("apiserver {real} {KUBELET}"), "", false),
        (format!("kube-apiserver run {real} {KUBELET} -- true"), "", false),
    ] {
        let settings = read(&line, variable).unwrap();
        assert_eq!(settings.cluster_mode.is_some(), is_cluster, "{line}");
        assert_eq!(settings.storage.etcd().is_some(), is_cluster, "{line}");
        assert_eq!(settings.serving.bind_address.is_loopback(), !is_cluster, "{line}");
    }
}

#[test]
fn kind_never_chooses_cluster_mode() {
    let flags = format!("{FILES} {KUBELET} --etcd-servers=etcd:1");
    let of_kind = settings::flags::parse_cluster(&words(&flags), "".as_ref()).unwrap();
    assert!(of_kind.cluster_mode.is_none() && of_kind.simulation.is_some());
}

#[test]
fn all_missing_flags_are_reported() {
    let flags = "--tls-cert-file=a.crt --tls-private-key-file=a.key --etcd-servers=etcd:1";
    let error = read(&format!("kube-apiserver {KUBELET} {flags}"), "").unwrap_err();
    for expected in [
        "service-account-issuer is a required flag",
        "either `--service-account-key-file` or `--service-account-signing-endpoint` must be set",
        "--service-account-signing-key-file and --service-account-issuer are required flags",
    ] {
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn flags_that_write_files_or_need_generated_keys_are_refused() {
    for (flag, value) in [
        ("storage-backend", "etcd2"),
        ("data-dir", "d"),
        ("kubeconfig-out", "k"),
        ("simulate-nodes", "1"),
    ] {
        let error = cluster(&format!("--{flag}={value}")).unwrap_err();
        assert!(
            error.starts_with(&format!("Error: --{flag}: with --kubelet-client-certificate")),
            "{error}"
        );
    }
}
