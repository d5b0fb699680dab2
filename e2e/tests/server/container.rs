//! The container image, without a container engine. These tests run the commands that the
//! Containerfile names, with its variables and with a temporary directory for `/data`.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use eventually::wait_for;
use rustix::process::{Pid, Signal, kill_process};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use tempfile::TempDir;

use crate::support::{KillOnDrop, server_binary};

const CONTAINERFILE: &str = include_str!("../../../Containerfile");
const MANUAL: &str = include_str!("../../../docs/guide/install.md");

/// The arguments of each `name` instruction in the Containerfile's last stage.
fn instructions(name: &str) -> Vec<String> {
    let stage = CONTAINERFILE.rsplit("\nFROM ").next().unwrap().replace("\\\n", " ");
    let lines = stage.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    lines.map(str::to_owned).collect()
}

/// The JSON array at the end of an instruction.
fn command_of(name: &str) -> Vec<String> {
    let text = instructions(name).remove(0);
    serde_json::from_str(&text[text.find('[').unwrap()..]).unwrap()
}

struct Container(TempDir);

impl Container {
    fn new() -> Self {
        let container = Self(tempfile::tempdir().unwrap());
        fs::create_dir(container.path("work")).unwrap();
        container
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Builds the command `words` with the image's environment, as `docker exec` would. The working
    /// directory is not the parent of `/data`, so a relative `data` is a different directory.
    fn command(&self, words: &[String]) -> Command {
        assert_eq!(words[0], "apiserver");
        let mut command = Command::new(server_binary());
        command.args(&words[1..]).current_dir(self.path("work")).env_clear();
        for variable in instructions("ENV") {
            let (name, value) = variable.split_once('=').unwrap();
            let value = match name {
                // Unlike real containers, these share a network namespace, so each needs its own
                // name for the abstract socket.
                "APISERVER_HEALTH_SOCKET" => format!("{value}{:?}", self.0.path().file_name()),
                _ => value.trim_matches('"').replace("/data", self.path("data").to_str().unwrap()),
            };
            command.env(name, value);
        }
        command
    }

    /// Builds the command that `docker run IMAGE ARGUMENTS` would run.
    fn entry_point(&self, arguments: &str) -> Command {
        let mut words = command_of("ENTRYPOINT");
        words.extend(arguments.split_whitespace().map(str::to_owned));
        self.command(&words)
    }

    /// Starts the server. Returns it and the address from its `Ready at` line.
    fn start(&self, flags: &str) -> (KillOnDrop, String) {
        let mut command = self.entry_point(&format!("--secure-port=0 {flags}"));
        let mut server = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut line = String::new();
        BufReader::new(server.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let address = line.strip_prefix("Ready at https://").unwrap().split(". ").next().unwrap();
        (server, address.to_owned())
    }

    fn health(&self) -> Output {
        self.command(&command_of("HEALTHCHECK")).output().unwrap()
    }

    #[track_caller]
    fn assert_unhealthy(&self, why: &str) {
        let output = self.health();
        // Docker reserves the exit code 2.
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(why), "{output:?}");
    }
}

/// Whether the server with this address listens on all IPv4 addresses.
fn listens_everywhere(address: &str) -> bool {
    let port: u16 = address.rsplit(':').next().unwrap().parse().unwrap();
    let listening = format!(": 00000000:{port:04X} 00000000:0000 0A");
    fs::read_to_string("/proc/net/tcp").unwrap().contains(&listening)
}

#[test]
fn flags_add_to_the_defaults_of_the_image() {
    assert_eq!(instructions("CMD"), [""; 0], "a flag would replace it");
    let container = Container::new();
    let (_server, address) = container.start("--emulated-version=1.34");
    assert!(listens_everywhere(&address));
    assert!(container.path("data/kubeconfig").exists());
}

#[test]
fn flags_replace_the_defaults_and_the_health_check_follows_them() {
    let container = Container::new();
    let flags = "--bind-address=127.0.0.1 --data-dir=own --anonymous-auth=false";
    let (_server, address) = container.start(flags);
    assert!(!listens_everywhere(&address));
    assert!(container.path("work/own/kubeconfig").exists() && !container.path("data").exists());
    assert!(container.health().status.success());
}

#[test]
fn commands_get_none_of_the_defaults() {
    let container = Container::new();
    fs::write(container.path("work/a.yaml"), "{apiVersion: v1, kind: Secret, metadata: {name: a}}")
        .unwrap();
    for command in ["version", "validate a.yaml", "--help", "run -- /bin/sh -c :"] {
        let output = container.entry_point(command).output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
    }
    assert!(!container.path("data").exists());
}

#[test]
fn the_health_check_succeeds_only_while_the_server_is_ready() {
    let container = Container::new();
    container.assert_unhealthy("not running");
    let wait = MANUAL.lines().find_map(|line| line.trim().strip_prefix("docker exec apiserver "));
    let wait: Vec<_> = wait.unwrap().split(' ').map(str::to_owned).collect();
    let mut waiting = KillOnDrop(container.command(&wait).spawn().unwrap());

    let mut server = container.entry_point("--secure-port=0 --shutdown-delay-duration=1h");
    let server = KillOnDrop(server.stdout(Stdio::null()).spawn().unwrap());
    assert!(waiting.0.wait().unwrap().success());
    assert!(container.path("data/kubeconfig").exists());
    assert!(container.health().status.success());

    kill_process(Pid::from_child(&server.0), Signal::TERM).unwrap();
    wait_for("a failing health check").until(|| container.health(), |it| !it.status.success());
    container.assert_unhealthy("checks of /readyz fail: shutdown");
    // The kubeconfig of the killed server remains.
    drop(server);
    container.assert_unhealthy("not running");
}

#[test]
fn any_user_in_group_0_may_write_the_volume() {
    let run = instructions("RUN").remove(0);
    let install = run.split("&&").find(|command| command.trim().ends_with(" /data")).unwrap();
    assert!(install.contains(" -g 0 ") && install.contains(" -m 775 "), "{install}");
}

#[test]
fn a_volume_that_cannot_be_written_is_explained_with_both_user_ids() {
    let container = Container::new();
    let set_mode = |name, mode| {
        fs::set_permissions(container.path(name), fs::Permissions::from_mode(mode)).unwrap();
    };
    let owner = rustix::process::geteuid().as_raw();
    // File permissions do not restrict root, so under root the server runs as another user.
    let user = if owner == 0 { 65532 } else { owner };

    let run = |arguments: &[&str]| {
        // Run the program through a file descriptor, because `user` may have no access to the
        // program's directory.
        let mut command = Command::new("/proc/self/fd/0");
        command.stdin(fs::File::open(server_binary()).unwrap()).uid(user);
        command.args(arguments).arg("--data-dir=data").current_dir(&container.0).output().unwrap()
    };

    let assert_explained = |arguments: &[&str], in_the_way: &str| {
        let output = run(arguments);
        let expected = format!(
            "Permission denied (os error 13); the server runs as user id {user}, and {} belongs to \
             user id {owner}",
            container.0.path().canonicalize().unwrap().join(in_the_way).display()
        );
        let error = String::from_utf8_lossy(&output.stderr).replace("IO error: ", "");
        assert!(error.contains("data/objects cannot be used: "), "{output:?}");
        assert!(error.contains(&expected), "{output:?}");
    };

    fs::create_dir(container.path("data")).unwrap();
    set_mode("", 0o755);
    set_mode("data", 0o555);
    assert_explained(&["--secure-port=0"], "data");

    set_mode("data", 0o755);
    drop(container.start(""));
    for mode in [0o555, 0] {
        set_mode("data/objects/db", 0o444);
        set_mode("data/objects", mode);
        assert_explained(&["--secure-port=0"], "data/objects");
        if mode == 0 {
            assert_explained(&["storage", "check"], "data/objects");
        } else {
            assert!(run(&["storage", "check"]).status.success(), "it reads a copy");
        }
        set_mode("data/objects", 0o700);
    }
}

#[test]
fn the_compose_example_gives_a_kubeconfig_and_a_certificate_for_the_service_name() {
    let line = |start| MANUAL.lines().map(str::trim).find(|line| line.starts_with(start)).unwrap();
    let flag = line("command: [--").trim_start_matches("command: ").trim_matches(['[', ']']);
    let container = Container::new();
    let (_server, address) = container.start(flag);
    let script = line("sed ").replace("/server/", "data/").replace("/tmp/", "work/");
    let mut shell = Command::new("sh");
    assert!(shell.args(["-ec", &script]).current_dir(&container.0).status().unwrap().success());
    let kubeconfig = fs::read_to_string(container.path("work/kubeconfig")).unwrap();
    let server = format!("server: https://{}\n", address.replace("127.0.0.1", "apiserver"));
    assert!(kubeconfig.contains(&server), "{server}");

    let certificate = CertificateDer::from_pem_file(container.path("data/pki/apiserver.crt"));
    let certificate = certificate.unwrap();
    let certificate = rustls::server::ParsedCertificate::try_from(&certificate).unwrap();
    rustls::client::verify_server_name(&certificate, &"apiserver".try_into().unwrap()).unwrap();
}
