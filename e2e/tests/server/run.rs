//! `apiserver run` and `--load`: exit codes, standard streams, environment variables and signals.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Output, Stdio};

use e2e::binary;
use e2e::case::Call;
use e2e::os::{self, Signal};
use e2e::server::Backend;
use tempfile::TempDir;

use crate::support::{Requests as _, launch, server_binary, with_default_signals};

/// The working, home and temporary directory of a run, which must be left empty.
struct Sandbox(TempDir);

impl Sandbox {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn spawn(&self, arguments: &[&str]) -> Child {
        self.spawn_with(arguments, &[])
    }

    /// Starts `apiserver run`, with each of `variables` set to `own` in its environment.
    fn spawn_with(&self, arguments: &[&str], variables: &[&str]) -> Child {
        let mut command = with_default_signals(server_binary());
        command.arg("run").args(arguments).current_dir(&self.0);
        command.envs(variables.iter().map(|name| (name, "own")));
        command.env("HOME", self.0.path()).env("TMPDIR", self.0.path()).env_remove("KUBECACHEDIR");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// Waits for the child and checks that it left no files. Returns its exit code, stdout and
    /// stderr.
    fn finish(&self, child: Child) -> (i32, String, String) {
        let Output { status, stdout, stderr } = child.wait_with_output().unwrap();
        let left: Vec<_> = self.0.path().read_dir().unwrap().collect();
        assert!(left.is_empty(), "{left:?}");
        (
            status.code().unwrap(),
            String::from_utf8(stdout).unwrap(),
            String::from_utf8(stderr).unwrap(),
        )
    }
}

fn run(arguments: &[&str], stdin: &str) -> (i32, String, String) {
    let sandbox = Sandbox::new();
    let mut child = sandbox.spawn(arguments);
    child.stdin.take().unwrap().write_all(stdin.as_bytes()).unwrap();
    sandbox.finish(child)
}

fn manifests() -> PathBuf {
    binary::home().join("../manifests")
}

#[test]
fn the_command_gets_its_arguments_and_streams_and_decides_the_exit_code() {
    let script = r#"cat; echo "$1" >&2; exit 7"#;
    let ended = run(&["--", "sh", "-c", script, "sh", "--help  me"], "in\n");
    assert_eq!(ended, (7, "in\n".to_owned(), "--help  me\n".to_owned()));
    assert_eq!(run(&["--", "sh", "-c", "kill -KILL $$"], "").0, 128 + 9);
}

#[test]
fn no_variable_leads_the_command_to_another_cluster() {
    let lost = "HELM_KUBEAPISERVER HELM_KUBECONTEXT K8S_AUTH_HOST KUBECONFIG KUBERNETES_AUTH_TOKEN \
        KUBERNETES_AUTH_TRYKUBECONFIG KUBERNETES_DISABLE_AUTOCONFIG KUBERNETES_MASTER \
        KUBERNETES_SERVICE_HOST KUBERNETES_SERVICE_PORT KUBE_CONFIG_PATH KUBE_CONFIG_PATHS KUBE_CTX \
        KUBE_HOST KUBE_RS_DEBUG_OVERRIDE_URL KUBE_TOKEN PYKUBE_KUBERNETES_SERVICE_HOST";
    let kept = "HELM_NAMESPACE KUBEBUILDER_ASSETS KUBERNETES_VERSION KUBE_HOSTS";
    let variables: Vec<_> = lost.split(' ').chain(kept.split(' ')).collect();
    let script = r#"[ "$KUBE_CONFIG_PATH" = "$KUBECONFIG" ] && env | sed -n 's/=own$//p'"#;
    let sandbox = Sandbox::new();
    let (code, stdout, _) =
        sandbox.finish(sandbox.spawn_with(&["--", "sh", "-c", script], &variables));
    let mut left: Vec<_> = stdout.lines().collect();
    left.sort_unstable();
    assert_eq!((code, left.join(" ").as_str()), (0, kept));
}

#[test]
fn a_proxy_is_not_asked_for_the_server_and_keeps_the_other_hosts() {
    let exceptions = |variables: &str, address: &str| {
        let mut command = with_default_signals(server_binary());
        for name in ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"] {
            command.env_remove(name).env_remove(name.to_lowercase());
        }
        command.envs(variables.split(' ').filter_map(|variable| variable.split_once('=')));
        let script = r#"echo "${NO_PROXY-unset} ${no_proxy-unset} ${HTTPS_PROXY-unset}""#;
        command.args(["run", "--bind-address", address, "--", "sh", "-c", script]);
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    };

    for (variables, expected) in [
        ("", "unset unset unset"),
        ("https_proxy= NO_PROXY=a", "a unset unset"),
        ("HTTPS_PROXY=p", "OURS OURS p"),
        ("http_proxy=p NO_PROXY=a,.b", "a,.b,OURS a,.b,OURS unset"),
        ("ALL_PROXY=p no_proxy=a NO_PROXY=", "a,OURS a,OURS unset"),
        ("https_proxy=p NO_PROXY=a no_proxy=localhost", "a,OURS OURS unset"),
        ("all_proxy=p NO_PROXY=*", "* * unset"),
    ] {
        let expected = expected.replace("OURS", "localhost,127.0.0.1");
        assert_eq!(exceptions(variables, "127.0.0.1").trim_end(), expected, "{variables}");
    }

    for address in ["127.0.0.2", "::1"] {
        if std::net::TcpListener::bind((address, 0)).is_err() {
            eventually::skip(&format!("this machine cannot listen on {address}"));
            continue;
        }
        let list = format!("localhost,127.0.0.1,{address}");
        assert_eq!(exceptions("HTTPS_PROXY=p", address), format!("{list} {list} p\n"));
    }
}

#[test]
fn a_command_that_cannot_run_has_the_exit_code_of_a_shell() {
    let (code, _, stderr) = run(&["--", "no-such-program"], "");
    assert_eq!(code, 127);
    assert!(stderr.starts_with("Error: cannot run \"no-such-program\": No such file"), "{stderr}");
    assert_eq!(run(&["--", "/"], "").0, 126);
}

#[test]
fn signals_reach_the_command_and_the_server_stays_until_it_ends() {
    for (signal, name) in [(Signal::TERM, "TERM"), (Signal::INT, "INT"), (Signal::HUP, "HUP")] {
        let script = format!(
            r#"trap 'echo {name}; read -r _; exit 3' {name}
            sed -n 's|.*server: https://||p' "$KUBECONFIG"
            while :; do sleep 0.02; done"#
        );
        let sandbox = Sandbox::new();
        let mut child = sandbox.spawn(&["--", "sh", "-c", &script]);
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let address = lines.next().unwrap();
        os::kill(child.id(), signal).unwrap();
        assert_eq!(lines.next().unwrap(), name);
        assert!(TcpStream::connect(&address).is_ok(), "the command may still clean up");
        assert_eq!(sandbox.finish(child).0, 3);
    }
}

#[test]
fn kubectl_lists_the_loaded_flow_schemas() {
    let Some(kubectl) = crate::support::kubectl_or_skip() else { return };
    let manifests = manifests();
    let kubectl = kubectl.path.to_str().unwrap().to_owned();
    let arguments =
        ["--load", manifests.to_str().unwrap(), "--", &kubectl, "get", "flowschemas", "-oname"];
    let (code, stdout, stderr) = run(&arguments, "");
    assert_eq!((code, stderr.as_str()), (0, ""));
    assert!(stdout.lines().any(|line| line.ends_with("/jail")), "{stdout}");
}

#[test]
fn a_bad_manifest_ends_the_start_and_the_command_does_not_run() {
    let manifest = "# a typo\napiVersion: v1\nkind: ConfigMapp\n";
    let error = "Error: -:2: no matches for kind \"ConfigMapp\" in version \"v1\"\n";
    assert_eq!(
        run(&["--load=-", "--", "echo", "ran"], manifest),
        (1, String::new(), error.to_owned())
    );
}

#[test]
fn a_server_loads_its_manifests_at_every_start() {
    let directory = tempfile::tempdir().unwrap();
    let launch = launch(directory.path(), Backend::Sled);
    let launch = launch.flag("--load").flag(manifests());
    for _ in 0..2 {
        let server = launch.start().unwrap();
        let delete = Call::of("DELETE", "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/jail");
        assert_eq!(server.status(&delete), 200);
    }
}

#[test]
fn faults_that_never_fire_are_reported_and_so_is_the_missing_flag() {
    let fault = |name: &str, spec: &str| {
        let header = "apiVersion: rehearsal.apiserver.test/v1alpha1\nkind: Fault";
        format!("---\n{header}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n")
    };
    let delay = |resource: &str| {
        format!(
            "delay: 0s, rules: [{{subjects: [{{kind: User, user: {{name: '*'}}}}], resourceRules: \
             [{{verbs: ['*'], apiGroups: [''], resources: [{resource}], namespaces: ['*']}}]}}]"
        )
    };

    let manifests = [
        fault("full", "occupy: {priorityLevel: workload-low}"),
        fault("lost", "occupy: {priorityLevel: none}"),
        fault("misspelt", &delay("podtemplate")),
        fault("slow", &delay("podtemplates")),
        "---\napiVersion: v1\nkind: PodTemplate\nmetadata: {name: a}\n".to_owned(),
        "template: {spec: {containers: [{name: a, image: a}]}}\n".to_owned(),
    ];

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, manifests.concat()).unwrap();
    let arguments = ["--enable-rehearsal", "--load", file.path().to_str().unwrap(), "--", "true"];
    let (code, _, stderr) = run(&arguments, "");
    let unfired =
        stderr.lines().filter_map(|it| it.split_once(" never fired")?.0.rsplit(' ').next());
    assert_eq!((code, unfired.collect::<Vec<_>>()), (0, vec!["lost", "misspelt"]), "{stderr}");
    assert!(stderr.contains("never matches: a resource is named by its plural"), "{stderr}");

    let (code, _, stderr) = run(&arguments[1..], "");
    assert!(code == 1 && stderr.contains("it needs --enable-rehearsal"), "{stderr}");
}
