//! kubectl commands whose results do not depend on kubectl's version.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use super::super::subject::find_program;
use super::checker::{Checker, Outcome, ScenarioStop, could_not_run, fail};
use super::{Needs, Scenario};
use crate::error::Error;
use crate::harness::{Folder, Process, write_file, write_kubeconfig};

const TIME_LIMIT: Duration = Duration::from_secs(60);

pub(super) fn scenarios() -> Vec<Scenario> {
    let scenario = |name: &str, steps: fn(&Kubectl<'_>) -> Outcome| {
        Scenario::new(name, move |checker| steps(&Kubectl::new(checker)?)).needing(Needs::Kubectl)
    };
    vec![
        scenario("api-versions", |kubectl| kubectl.prints("api-versions", 0, &["\nv1\n"])),
        scenario("cluster-info", cluster_info),
        scenario("version", version),
        scenario("run", run),
        scenario("server-side-dry-run", server_side_dry_run),
        scenario("diff", diff),
        scenario("proxy-on-a-port", proxy_on_a_port),
        scenario("proxy-on-a-socket", proxy_on_a_socket),
    ]
}

fn cluster_info(kubectl: &Kubectl<'_>) -> Outcome {
    let url = kubectl.checker.target.address.url();
    kubectl.prints("cluster-info", 0, &["Kubernetes control plane", "is running at", &url])
}

fn version(kubectl: &Kubectl<'_>) -> Outcome {
    let server = format!("Server Version: {}", kubectl.checker.subject.git_version);
    kubectl.prints("version", 0, &["Client Version: v", &server])
}

fn run(kubectl: &Kubectl<'_>) -> Outcome {
    kubectl.prints("run once --image=app --restart=Never", 0, &["pod/once created"])?;
    let spec = json!({ "restartPolicy": "Never", "containers": [{ "image": "app" }] });
    let pod = kubectl.checker.get("/api/v1/namespaces/default/pods/once")?;
    pod.has(&json!({ "spec": spec })).map(drop)
}

fn server_side_dry_run(kubectl: &Kubectl<'_>) -> Outcome {
    kubectl.prints("run dry --image=old", 0, &["pod/dry created"])?;
    let patch = json!({ "spec": { "containers": [{ "name": "dry", "image": "new" }] } });
    let command = format!("patch pod dry --dry-run=server --output=yaml --patch={patch}");
    kubectl.prints(&command, 0, &["image: new"])?;
    let pod = kubectl.checker.get("/api/v1/namespaces/default/pods/dry")?;
    pod.has(&json!({ "spec": { "containers": [{ "image": "old" }] } })).map(drop)
}

fn diff(kubectl: &Kubectl<'_>) -> Outcome {
    if find_program("diff".as_ref()).is_none() {
        return Err(ScenarioStop::Skipped("needs diff on the PATH".to_owned()));
    }
    let save = |image: &str| {
        let labels = json!({ "app": "web" });
        let pod = json!({ "containers": [{ "name": "main", "image": image }] });
        let template = json!({ "metadata": { "labels": labels }, "spec": pod });
        let web = json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": { "name": "web" },
            "spec": { "selector": { "matchLabels": labels }, "template": template },
        });
        write_file(kubectl.file("web.json"), web.to_string()).map_err(could_not_run("kubectl"))
    };

    save("old")?;
    kubectl.prints("apply -f web.json", 0, &["created"])?;
    kubectl.prints("diff -f web.json", 0, &[])?;
    save("new")?;
    kubectl.prints("diff -f web.json", 1, &["-      - image: old", "+      - image: new"])
}

fn proxy_on_a_port(kubectl: &Kubectl<'_>) -> Outcome {
    kubectl.proxies("proxy --port=0", |address| {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIME_LIMIT))?;
        get_api(stream)
    })
}

fn proxy_on_a_socket(kubectl: &Kubectl<'_>) -> Outcome {
    kubectl.proxies("proxy --unix-socket=socket", |name| {
        let stream = UnixStream::connect(kubectl.file(name))?;
        stream.set_read_timeout(Some(TIME_LIMIT))?;
        get_api(stream)
    })
}

fn get_api(mut stream: impl Read + Write) -> std::io::Result<String> {
    stream.write_all(b"GET /api HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    std::io::read_to_string(stream)
}

/// kubectl with a home directory and a kubeconfig of its own.
struct Kubectl<'a> {
    checker: &'a Checker<'a>,
    program: PathBuf,
    folder: Folder,
}

impl<'a> Kubectl<'a> {
    fn new(checker: &'a Checker<'a>) -> Outcome<Self> {
        let prepare = || -> Result<Self, Error> {
            let program =
                checker.subject.kubectl.as_ref().and_then(|tool| find_program(&tool.path));
            let program = program.ok_or_else(|| Error::program("kubectl", "not found"))?;
            let folder = Folder::new()?;
            write_kubeconfig(&folder.path().join("config"), checker.target, "admin")?;
            Ok(Self { checker, program, folder })
        };
        prepare().map_err(could_not_run("kubectl"))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A command that writes all its output to one file. No argument may contain a space.
    fn command(&self, arguments: &str) -> Result<Command, Error> {
        let path = self.file("output");
        let output = File::create(&path).map_err(Error::file(&path))?;
        let mut command = Command::new(&self.program);
        command
            .args(arguments.split(' '))
            .arg("--kubeconfig=config")
            .current_dir(self.folder.path())
            .env("HOME", self.folder.path())
            .env_remove("KUBERC")
            .env_remove("KUBECTL_EXTERNAL_DIFF")
            .stdin(std::process::Stdio::null())
            .stderr(output.try_clone().map_err(Error::file(&path))?)
            .stdout(output);
        Ok(command)
    }

    fn output(&self) -> String {
        std::fs::read_to_string(self.file("output")).unwrap_or_default()
    }

    /// Requires an exit code, and output with all of the `parts`.
    fn prints(&self, arguments: &str, code: i32, parts: &[&str]) -> Outcome {
        let run = || Process::spawn(&mut self.command(arguments)?)?.finish(TIME_LIMIT);
        let status = run().map_err(could_not_run("kubectl"))?;
        let output = self.output();
        if status.code() == Some(code) && parts.iter().all(|part| output.contains(part)) {
            return Ok(());
        }
        let expected = format!("exit status {code}, and output with {parts:?}");
        fail(format!("kubectl {arguments}"), expected, format!("{status}\n{output}"))
    }

    /// Starts `kubectl proxy`, and requires that `GET /api` works at the address that it prints.
    fn proxies(&self, arguments: &str, get: impl Fn(&str) -> std::io::Result<String>) -> Outcome {
        let start = || Process::spawn(&mut self.command(arguments)?);
        let _proxy = start().map_err(could_not_run("kubectl"))?;
        let request = format!("kubectl {arguments}");
        let address = self.checker.eventually(|| {
            let output = self.output();
            let mut lines = output.split_inclusive('\n');
            match lines
                .find_map(|line| line.strip_prefix("Starting to serve on ")?.strip_suffix('\n'))
            {
                Some(address) => Ok(address.to_owned()),
                None => fail(&request, "the address of the proxy", output.as_str()),
            }
        })?;

        let response = get(&address).unwrap_or_else(|why| why.to_string());
        if response.contains("APIVersions") && response.contains("\"v1\"") {
            return Ok(());
        }
        fail(format!("GET /api through {request}"), "APIVersions with v1", response)
    }
}
