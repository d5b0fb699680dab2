//! kube-rs's exec, attach, logs and port-forward, against the pod of `connections/pod.yaml`.

use futures::{AsyncBufReadExt as _, SinkExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::api::{AttachParams, LogParams, TerminalSize};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Config};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};

const POD: &str = "target";

async fn connect(variable: &str) -> Api<Pod> {
    let path = std::env::var(variable).expect("use e2e/clients/run PROGRAM connections");
    let file = Kubeconfig::read_from(path).unwrap();
    let options = KubeConfigOptions::default();
    let config = Config::from_custom_kubeconfig(file, &options).await.unwrap();
    Api::namespaced(config.try_into().unwrap(), "connections")
}

async fn pods() -> Api<Pod> {
    connect("KUBECONFIG").await
}

async fn all(mut reader: impl AsyncRead + Unpin) -> Vec<u8> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).await.unwrap();
    bytes
}

async fn first_line(reader: impl AsyncRead + Unpin) -> String {
    BufReader::new(reader).lines().next_line().await.unwrap().unwrap()
}

fn binary(size: u32) -> Vec<u8> {
    (0..size).map(|index| index.wrapping_mul(0x9e37_79b1).to_be_bytes()[0]).collect()
}

/// Runs a command to its end, and returns its Status, stdout and stderr.
async fn exec(container: &str, command: &[&str], input: &[u8]) -> (Status, Vec<u8>, Vec<u8>) {
    let params = AttachParams::default().container(container).stdin(!input.is_empty());
    let mut process = pods().await.exec(POD, command.to_vec(), &params).await.unwrap();
    let stdin = process.stdin();
    let stdout = process.stdout();
    let stderr = process.stderr();
    let writing = async {
        if let Some(mut stdin) = stdin {
            stdin.write_all(input).await.unwrap();
            stdin.shutdown().await.unwrap();
        }
    };
    let ((), out, err) = tokio::join!(writing, all(stdout.unwrap()), all(stderr.unwrap()));
    (process.take_status().unwrap().await.unwrap(), out, err)
}

#[tokio::test]
async fn exec_keeps_its_streams_apart_and_reports_the_exit_code() {
    let command = ["sh", "-c", "cat; printf %s \"$0\" >&2; exit 7", "a+b &ü=%"];
    let (status, out, err) = exec("main", &command, b"in").await;
    assert_eq!((&out[..], &err[..]), (&b"in"[..], command[3].as_bytes()));
    assert_eq!(status.details.unwrap().causes.unwrap()[0].message.as_deref(), Some("7"));
}

#[tokio::test]
async fn binary_data_is_copied_both_ways() {
    let data = binary(4 << 20);
    let (status, ..) = exec("main", &["sh", "-c", "cat >/tmp/rust && echo"], &data).await;
    assert_eq!(status.status.as_deref(), Some("Success"));
    assert!(exec("main", &["cat", "/tmp/rust"], b"").await.1 == data);
}

#[tokio::test]
async fn a_terminal_is_resized() {
    let script = "until [ \"$(stty size 2>&1)\" = '50 132' ]; do sleep 0.1; done; echo resized";
    let params = AttachParams::interactive_tty();
    let mut process = pods().await.exec(POD, ["sh", "-c", script], &params).await.unwrap();
    process.terminal_size().unwrap().send(TerminalSize { width: 132, height: 50 }).await.unwrap();
    assert_eq!(first_line(process.stdout().unwrap()).await, "resized");
}

#[tokio::test]
async fn a_failed_exec_says_why() {
    for (container, why) in
        [("main", "executable file not found"), ("ended", "container not found")]
    {
        let message = exec(container, &["absent"], b"").await.0.message.unwrap();
        assert!(message.contains(why), "{message}");
    }
    for (user, container, code) in
        [("KUBECONFIG", "absent", "400"), ("READER_KUBECONFIG", "main", "403")]
    {
        let params = AttachParams::default().container(container);
        let error = connect(user).await.exec(POD, ["true"], &params).await.err().unwrap();
        assert!(format!("{error:?}").contains(code), "{error:?}");
    }
}

#[tokio::test]
async fn attach_reaches_the_containers_process() {
    let params = AttachParams::default().stdin(true);
    let mut process = pods().await.attach(POD, &params).await.unwrap();
    let mut stdin = process.stdin().unwrap();
    stdin.write_all(b"rust\n").await.unwrap();
    assert_eq!(first_line(process.stdout().unwrap()).await, "got rust");
}

#[tokio::test]
async fn logs_are_read_and_followed() {
    let pods = pods().await;
    let container = Some("ended".to_owned());
    let tail = LogParams { container, tail_lines: Some(2), ..LogParams::default() };
    assert_eq!(pods.logs(POD, &tail).await.unwrap(), "two\nthree\n");
    let follow = LogParams { follow: true, ..LogParams::default() };
    let mut lines = pods.log_stream(POD, &follow).await.unwrap().lines();
    assert_eq!(lines.try_next().await.unwrap().unwrap(), "started");
}

#[tokio::test]
async fn port_forward_carries_several_connections() {
    let echo = async || {
        let mut forwarder = pods().await.portforward(POD, &[7000]).await.unwrap();
        let (mut reader, mut writer) = tokio::io::split(forwarder.take_stream(7000).unwrap());
        let data = binary(1 << 20);
        let mut echoed = vec![0; 1 << 20];
        tokio::try_join!(writer.write_all(&data), reader.read_exact(&mut echoed)).unwrap();
        assert!(echoed == data);
    };
    tokio::join!(echo(), echo(), echo());
}

#[tokio::test]
async fn a_closed_port_is_reported() {
    let mut forwarder = pods().await.portforward(POD, &[7001]).await.unwrap();
    let error = forwarder.take_error(7001).unwrap().await.unwrap();
    assert!(error.contains("connection refused"), "{error}");
}
