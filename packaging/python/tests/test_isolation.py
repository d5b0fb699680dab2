"""A test with a server never reaches the user's own cluster. Needs kubectl and requirements.txt.

Each test here runs pytest on a project whose user has a cluster: a second server, with an audit log.
"""

import json
import os
import re
import select
import shutil
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from textwrap import dedent, indent
from urllib.parse import urlsplit

import clients
import pytest
from pytest_apiserver import _binary
from pytest_apiserver._clusters import OwnClusters, servers_in

pytest_plugins = ["pytester"]

POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata", "users": ["admin"]}]}
REFUSED = "A request to your own cluster was refused: 127.0.0.1:*, from *"


@dataclass
class Project:
    pytester: pytest.Pytester
    server: subprocess.Popen[str]
    url: str

    def run(self, source: str, *flags: str) -> pytest.RunResult:
        self.pytester.makepyfile(f"import os, subprocess, clients, pytest\n{dedent(source)}")
        return self.pytester.runpytest_subprocess("-p", "no:cacheprovider", *flags)

    def requests(self) -> list[dict[str, dict[str, str]]]:
        """All that the user's cluster has received. Stops it, so that its log is complete."""
        self.server.terminate()
        self.server.wait()
        return [json.loads(line) for line in (self.pytester.path / "audit.log").read_text().splitlines()]

    def created(self) -> set[str]:
        return {event.get("objectRef", {}).get("name", "") for event in self.requests()} - {""}


@pytest.fixture
def project(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> Iterator[Project]:
    """pytester makes its directory the home."""
    for name in list(os.environ):
        if "KUBE" in name or name.upper().endswith("_PROXY"):
            monkeypatch.delenv(name)
    shutil.copy(clients.__file__, pytester.path)
    pytester.makefile(".json", policy=json.dumps(POLICY))
    flags = ["--secure-port=0", "--audit-policy-file=policy.json", "--audit-log-path=audit.log"]
    command = [_binary(), *flags, "--data-dir=data", f"--kubeconfig-out={pytester.mkdir('.kube')}/config"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout
            yield Project(pytester, server, re.findall(r"https://[\d.]+:\d+", server.stdout.readline())[0])
        finally:
            server.terminate()


class Tunnel(socketserver.StreamRequestHandler):
    """An HTTPS proxy to loopback ports."""

    def handle(self) -> None:
        port = int(self.rfile.readline().split()[1].rpartition(b":")[2])
        while self.rfile.readline().strip():
            pass
        with socket.create_connection(("127.0.0.1", port)) as server, suppress(OSError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            other = {self.request: server, server: self.request}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                other[ready].sendall(data)


@pytest.fixture
def proxy() -> Iterator[str]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_address[1]}"
        server.shutdown()


@pytest.mark.parametrize(
    ("imports", "flags"),
    [(clients.PACKAGES, []), ("os", []), (clients.PACKAGES, ["--numprocesses=2"])],
    ids=["imported-before", "imported-inside", "xdist"],
)
def test_each_client_goes_to_the_server_of_its_test(project: Project, imports: str, flags: list[str]) -> None:
    source = f"""
        import {imports}
        held = []
        def test_first(apiserver): held.extend(clients.all_reach(apiserver.kubeconfig))
        def test_second(apiserver): held.extend(clients.all_reach(apiserver.kubeconfig))
        def test_session(apiserver_session): held.extend(clients.all_reach(apiserver_session.kubeconfig))
        def test_both(apiserver, apiserver_session): held.extend(clients.all_reach(apiserver.kubeconfig))
        def test_session_again(apiserver_session): clients.all_reach(apiserver_session.kubeconfig, "-again")
    """
    project.run(source, *flags).assert_outcomes(passed=5)
    assert project.requests() == []


@pytest.mark.parametrize(
    ("variables", "address", "expected"),
    [
        ({"HTTPS_PROXY": "{}"}, "127.0.0.1", "localhost,127.0.0.1"),
        ({"https_proxy": "{}", "NO_PROXY": "a.test"}, "127.0.0.1", "a.test,localhost,127.0.0.1"),
        ({"ALL_PROXY": "{}", "HTTP_PROXY": "{}", "no_proxy": "*"}, "127.0.0.1", "*"),
        ({}, "127.0.0.1", None),
    ],
)
def test_a_proxy_is_not_asked_for_the_server(
    project: Project, monkeypatch: pytest.MonkeyPatch, variables: dict[str, str], address: str, expected: object
) -> None:
    source = f"""
        import sys, {clients.PACKAGES}
        before = dict(os.environ)
        def proxies(environment): return {{k: v for k, v in environment.items() if k.lower().endswith("_proxy")}}
        @pytest.mark.apiserver("--bind-address={address}")
        def test_clients(apiserver):
            assert os.environ.get("NO_PROXY") == os.environ.get("no_proxy") == {expected!r}
            clients.official(load=False)("default")
            clients.all_reach(apiserver.kubeconfig)
            subprocess.run([sys.executable, "-c", "import clients; clients.official()('a')"], env=before, check=True)
        def test_without_a_server(): assert proxies(os.environ) == proxies(before)
        def test_late_session(apiserver, request): request.getfixturevalue("apiserver_session")
        def test_session(apiserver_session): clients.all_reach(apiserver_session.kubeconfig)
    """
    # This proxy takes no connection.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        for name, value in variables.items():
            monkeypatch.setenv(name, value.format(f"http://127.0.0.1:{closed.getsockname()[1]}"))
        project.run(source).assert_outcomes(passed=4)


def test_a_default_that_was_loaded_earlier_is_replaced(project: Project) -> None:
    project.pytester.makeconftest("""
        import clients, kubernetes
        for load in clients.GENERATED.values(): load()
        kubernetes.client.ApiClient.set_default(kubernetes.client.ApiClient())
    """)
    project.run("""
        from kubernetes.config import KUBE_CONFIG_DEFAULT_LOCATION
        @pytest.fixture(scope="module")
        def wide(): clients.official()
        @pytest.fixture
        def narrow(): clients.official()
        def test_it(wide, narrow, apiserver):
            assert KUBE_CONFIG_DEFAULT_LOCATION == str(apiserver.kubeconfig)
            for name, build in clients.GENERATED.items(): build(load=False)(name)
            assert set(clients.GENERATED) <= clients.names(apiserver.kubeconfig)
    """).assert_outcomes(passed=1)
    assert project.requests() == []


@pytest.mark.parametrize("connection", ["new", "pooled", "proxied"])
def test_a_client_that_was_built_earlier_fails_the_test(
    project: Project, proxy: str, monkeypatch: pytest.MonkeyPatch, connection: str
) -> None:
    if connection == "proxied":
        monkeypatch.setenv("HTTPS_PROXY", proxy)
    result = project.run(f"""
        import contextlib
        built = {{name: build() for name, build in clients.ALL.items()}}
        for name, create in built.items():
            if {connection != "new"}: create(name + "-before")
        @pytest.mark.parametrize("name", built)
        def test_that_swallows_errors(apiserver_session, name):
            with contextlib.suppress(Exception): built[name]("isolated")
        def test_without_a_server():
            for name, create in built.items(): create(name + "-after")
    """)
    result.assert_outcomes(failed=len(clients.ALL), passed=1)
    result.stdout.fnmatch_lines([REFUSED] * len(clients.ALL))
    suffixes = ["-after"] if connection == "new" else ["-before", "-after"]
    assert project.created() == {name + suffix for name in clients.ALL for suffix in suffixes}


def test_fixtures_that_do_not_request_the_server_reach_none(project: Project) -> None:
    result = project.run("""
        @pytest.fixture(scope="module")
        def api(): return clients.official()
        @pytest.fixture(scope="module")
        def eager(): return clients.kr8s()
        @pytest.fixture
        def cleanup():
            yield
            clients.pykube()("cleanup")
        @pytest.fixture(scope="session")
        def late_cleanup():
            yield
            subprocess.run(["kubectl", "create", "configmap", "late"], check=True)
        def test_api(api, apiserver): api("api")
        def test_eager(eager, apiserver): pass
        def test_cleanup(late_cleanup, cleanup, apiserver): pass
        def test_without_a_server(): pass
    """)
    result.assert_outcomes(failed=1, errors=3, passed=2)
    cause = "*its client was configured while the test had no server*"
    result.stdout.fnmatch_lines([cause, cause, "KUBECONFIG named no server for these*: kubectl", cause])
    assert project.requests() == []


def test_a_teardown_after_ctrl_c_is_isolated(project: Project) -> None:
    result = project.run(
        """
        @pytest.fixture
        def cleanup():
            yield
            print("exit code", subprocess.call(["kubectl", "create", "configmap", "cleanup"]))
        def test_it(cleanup, apiserver): raise KeyboardInterrupt
    """,
        "-s",
    )
    result.stdout.fnmatch_lines(["*exit code 1*"])
    assert project.requests() == []


def test_in_a_pod_the_service_account_is_not_used(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    # Only the variables name the user's cluster.
    (project.pytester.path / ".kube/config").unlink()
    for prefix in ("", "PYKUBE_"):
        monkeypatch.setenv(f"{prefix}KUBERNETES_SERVICE_HOST", "127.0.0.1")
        monkeypatch.setenv(f"{prefix}KUBERNETES_SERVICE_PORT", str(urlsplit(project.url).port))
    project.pytester.makefile("", token="t", namespace="default")
    shutil.copy("data/pki/ca.crt", ".")
    result = project.run("""
        import kubernetes, lightkube, pykube
        from kubernetes.config import incluster_config
        incluster_config.SERVICE_TOKEN_FILENAME, incluster_config.SERVICE_CERT_FILENAME = "token", "ca.crt"
        lightkube.KubeConfig.from_env.__func__.__defaults__ = (os.getcwd(), "~/.kube/config")
        pykube.KubeConfig.from_service_account.__func__.__defaults__ = (".",)
        early = clients.lightkube()
        def test_new_clients(apiserver):
            with pytest.raises(kubernetes.config.ConfigException): kubernetes.config.load_incluster_config()
            clients.all_reach(apiserver.kubeconfig)
        def test_early_client(apiserver): early("early")
        def test_that_acts_as_a_pod(apiserver, monkeypatch):
            monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
            monkeypatch.setenv("KUBERNETES_SERVICE_PORT", apiserver.url.rpartition(":")[2])
            assert pykube.KubeConfig.from_env().user == {"token": "t"}
            assert lightkube.KubeConfig.from_env().get().user.token == "t"
        def test_without_a_server():
            assert pykube.KubeConfig.from_env().user == {"token": "t"}
    """)
    result.assert_outcomes(passed=3, failed=1)
    result.stdout.fnmatch_lines([f"*{REFUSED}KUBERNETES_SERVICE_HOST*"])
    assert project.requests() == []


@pytest.mark.parametrize("variable", [False, True], ids=["home", "KUBECONFIG"])
def test_subprocesses_go_to_the_server_or_are_refused(
    project: Project, monkeypatch: pytest.MonkeyPatch, variable: bool
) -> None:
    monkeypatch.setenv("HELM_KUBEAPISERVER", project.url)
    if variable:
        monkeypatch.setenv("KUBECONFIG", os.path.abspath(shutil.move(".kube/config", "own")))
    result = project.run("""
        import sys
        COPY, OWN = dict(os.environ), os.environ.get("KUBECONFIG", "~/.kube/config")
        @pytest.fixture
        def early(): return dict(os.environ)
        def test_environments(early, apiserver):
            bare = {name: os.environ[name] for name in ("PATH", "HOME")}
            for name, env in {"inherited": None, "copied": COPY, "early": early, "bare": bare}.items():
                script = f'[ -z "$HELM_KUBEAPISERVER" ] && kubectl create configmap {name}'
                subprocess.run(script, shell=True, env=env, check=True)
            subprocess.run([sys.executable, "-c", "import clients; clients.pykube()('python')"], check=True)
            assert os.system("kubectl create configmap system") == 0
            assert {"inherited", "copied", "early", "bare", "python", "system"} <= clients.names(apiserver.kubeconfig)
        def test_flag(apiserver): clients.names(os.path.expanduser(OWN))
        def test_shell(apiserver): subprocess.run(f"kubectl --kubeconfig {OWN} get pods", shell=True)
        def test_system(apiserver): os.system(f"kubectl --kubeconfig {OWN} get pods")
        def test_server(apiserver): subprocess.run(["kubectl", "--server", COPY["HELM_KUBEAPISERVER"], "get", "pods"])
    """)
    result.assert_outcomes(passed=1, failed=4)
    result.stdout.fnmatch_lines(["E*A command was refused: it names your own kubeconfig*"] * 3 + [f"E*{REFUSED}"])
    assert project.requests() == []


def test_no_way_to_start_a_program_reaches_the_users_cluster(project: Project) -> None:
    result = project.run(
        """
        import asyncio, contextlib, multiprocessing.util, pty, shlex, shutil
        from os import posix_spawn, system
        COPY, KUBECTL = dict(os.environ), shutil.which("kubectl")
        def forked(start):
            if (child := os.fork()) == 0: start()
            os.waitpid(child, 0)
        async def in_loop(command): await (await asyncio.create_subprocess_exec(*command)).wait()
        WAYS = {
            "system": lambda it: system(shlex.join(it)),
            "spawn": lambda it: os.spawnv(os.P_WAIT, it[0], it),
            "exec": lambda it: forked(lambda: os.execv(it[0], it)),
            "posix-spawn": lambda it: os.waitpid(posix_spawn(it[0], it, COPY if lost else os.environ), 0),
            "pty": pty.spawn,
            "multiprocessing":
                lambda it: os.waitpid(multiprocessing.util.spawnv_passfds(os.fsencode(it[0]), it, []), 0),
            "asyncio": lambda it: asyncio.run(in_loop(it)),
            "subprocess": lambda it: subprocess.run(it, close_fds=False),
        }
        lost = False
        @pytest.mark.parametrize("way", WAYS)
        def test_inherited(apiserver_session, way):
            WAYS[way]([KUBECTL, "create", "configmap", way])
            assert way in clients.names(apiserver_session.kubeconfig)
        @pytest.mark.parametrize("way", WAYS)
        def test_lost(apiserver_session, monkeypatch, way):
            monkeypatch.setitem(globals(), "lost", True)
            os.unsetenv("KUBECONFIG")
            with contextlib.suppress(Exception): WAYS[way]([KUBECTL, "create", "configmap", f"lost-{way}"])
            os.putenv("KUBECONFIG", os.environ["KUBECONFIG"])
            assert way not in ("asyncio", "subprocess") or f"lost-{way}" in clients.names(os.environ["KUBECONFIG"])
    """,
        "-s",
    )
    result.assert_outcomes(passed=10, failed=6)
    result.stdout.fnmatch_lines(["A command was refused: its KUBECONFIG could lead it to your own cluster.*"] * 6)
    assert project.requests() == []


def test_the_users_kubeconfig_is_recognised_under_any_name(project: Project) -> None:
    result = project.run(f"""
        import shutil
        OWN = os.path.expanduser("~/.kube/config")
        for directory in ("a b", "home"): os.mkdir(directory)
        os.symlink(OWN, "a b/soft"), os.link(OWN, "a b/hard"), shutil.copy(OWN, "a b/copy")
        os.symlink("../.kube", "home/.kube")
        NAMES = ["soft", "hard", "copy", "../.kube/config", "~/.kube/config", "~/a b/hard"]
        ENVIRONMENTS = [{{"KUBECONFIG": it}} for it in [*NAMES, "missing:hard", "", ":"]]
        ENVIRONMENTS += [{{"KUBECONFIG": "", "HOME": it}} for it in ("../home", "..//")]
        @pytest.mark.parametrize("at", range(len(ENVIRONMENTS)))
        def test_corrected(apiserver_session, at):
            env = {{**os.environ, **ENVIRONMENTS[at]}}
            subprocess.run(["kubectl", "create", "configmap", f"a{{at}}"], env=env, cwd="a b", check=True)
            assert f"a{{at}}" in clients.names(apiserver_session.kubeconfig)
        @pytest.mark.parametrize("name", NAMES)
        def test_refused(apiserver_session, monkeypatch, name):
            monkeypatch.chdir("a b")
            os.system(f"kubectl get pods --kubeconfig='{{name}}'")
        def test_address(apiserver_session):
            subprocess.run("true", env={{**os.environ, "KUBE_HOST": "localhost:{urlsplit(project.url).port}"}})
        def test_harmless(apiserver_session, monkeypatch):
            with open("application", "w") as file: file.write("destination: {{server: {project.url}}}")
            monkeypatch.delenv("KUBECONFIG"), monkeypatch.setenv("HOME", "/missing")
            assert os.system("cat application") == 0
    """)
    result.assert_outcomes(passed=12, failed=7)
    result.stdout.fnmatch_lines(["E*A command was refused: it names your own kubeconfig*"] * 6 + [f"E*{REFUSED}"])
    assert project.requests() == []


@pytest.mark.parametrize(
    ("variable", "value", "command"),
    [
        ("BASH_ENV", "~/start", "bash script"),
        ("ENV", "$HOME/start", "sh -ic '. ./script'"),
        ("ZDOTDIR", "", "zsh script"),
        ("MAKEFLAGS", r"s -- OTHER=kept KUBECONFIG=.kube/config KUBE_HOST:=a\ b", "make"),
        ("BASH_FUNC_kubectl%%", '() { KUBECONFIG=.kube/config command kubectl "$@"; }', "OTHER=kept bash script"),
    ],
)
def test_shells_and_make_do_not_set_the_users_cluster_again(
    project: Project, monkeypatch: pytest.MonkeyPatch, variable: str, value: str, command: str
) -> None:
    if not shutil.which(program := command.replace("OTHER=kept ", "").split()[0]):
        pytest.skip(f"there is no {program}")
    files = {"script": 'kubectl create configmap "$NAME-$OTHER$KUBE_HOST"', "Makefile": "all:\n\tsh script"}
    files[".zshenv" if program == "zsh" else "start"] = "export KUBECONFIG=~/.kube/config KUBE_HOST=a OTHER=kept"
    for name, text in files.items():
        (project.pytester.path / name).write_text(f"{text}\n")
    monkeypatch.setenv(variable, value)
    result = project.run(f"""
        COPY, COMMAND = dict(os.environ), {command!r}
        def run(name, env): return subprocess.call(["bash", "-c", f"NAME={{name}} {{COMMAND}}"], env=env)
        @pytest.fixture
        def early(): assert run("early", None) != 0
        def test_it(early, apiserver):
            assert (run("copied", COPY), os.system(f"NAME=system {{COMMAND}}")) == (0, 0)
            assert {{"copied-kept", "system-kept"}} <= clients.names(apiserver.kubeconfig)
        def test_refused(apiserver):
            env = {{**os.environ, {variable!r}: {value!r}, "NAME": "spawned"}}
            os.spawnvpe(os.P_WAIT, "bash", ["bash", "-c", COMMAND], env)
        def test_without_a_server(): assert os.environ[{variable!r}] == {value!r}
    """)
    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines([f"A command was refused: its {variable} could lead it to your own cluster.*"])
    assert project.requests() == []


OWN = "clusters:\n- cluster:\n    server: https://own.test\ncontexts: []\n"
OWN_JSON = json.dumps({"clusters": [{"cluster": {"server": "https://own.test"}}], "contexts": []}, indent=1)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    ("text", "is_copy"),
    [
        (OWN, True),
        (f"# A comment\n\n---\nkind: Config\n{OWN}".replace("\n", "\r\n"), True),
        (indent(OWN, "  "), True),
        (OWN_JSON, True),
        ("--- {clusters: [{cluster: {server: 'https://own.test'}}]}", True),
        (f"kind: Secret\nstringData:\n  value: |\n{indent(OWN, '    ')}", False),
        (f"#!/usr/bin/env python\nEXAMPLE = '''\n{OWN}'''", False),
        (f"# Manual\n\nSave this file:\n\n```\n{OWN}```", False),
    ],
    ids=["plain", "commented", "indented", "json", "flow", "secret", "script", "manual"],
)
def test_only_a_kubeconfig_counts_as_a_copy(tmp_path: Path, text: str, encoding: str, *, is_copy: bool) -> None:
    (tmp_path / "own").write_text(OWN)
    (tmp_path / "file").write_text(text, encoding=encoding)
    own = OwnClusters()
    own.learn({"HOME": str(tmp_path), "KUBECONFIG": str(tmp_path / "own")})
    assert own.named_by(str(tmp_path / "file")) == ({("own.test", 443)} if is_copy else set())


def test_without_home_the_working_directory_has_the_users_kubeconfig(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").write_text(OWN)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path / "account"))
    own = OwnClusters()
    own.learn({"KUBECONFIG": str(tmp_path / "other")})
    assert own.has_learnt(("own.test", 443))


def test_variables_for_the_sessions_server_are_not_taken_for_the_users(project: Project) -> None:
    project.run("""
        @pytest.fixture(scope="session")
        def helm(apiserver_session): os.environ["HELM_KUBEASUSER"] = "bob"
        @pytest.mark.parametrize("_", range(2))
        def test_it(helm, _):
            command = 'test "$HELM_KUBEASUSER" = bob'
            assert (os.system(command), subprocess.call(command, shell=True)) == (0, 0)
    """).assert_outcomes(passed=2)


def test_what_is_appended_to_bash_env_reaches_later_steps(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BASH_ENV", str(start := project.pytester.path / "start"))
    project.run("def test_it(apiserver): os.system('echo A=1 >> $BASH_ENV')").assert_outcomes(passed=1)
    assert start.read_text() == "A=1\n"


def test_a_server_that_is_requested_late_isolates_too(project: Project) -> None:
    project.run("""
        import kubernetes
        @pytest.fixture(scope="module")
        def indirect(request): return request.getfixturevalue("apiserver_session")
        @pytest.mark.parametrize("attempt", range(2))
        @pytest.mark.parametrize("name", ["apiserver", "indirect", "apiserver_session"])
        def test_it(request, name, attempt):
            server = request.getfixturevalue(name)
            clients.official()(made := f"{name[-1]}{attempt}")
            assert made in clients.names(server.kubeconfig)
    """).assert_outcomes(passed=6)
    assert project.requests() == []


@pytest.mark.parametrize("imports", [clients.PACKAGES, "os"], ids=["imported-before", "imported-inside"])
def test_other_tests_keep_the_users_cluster(project: Project, monkeypatch: pytest.MonkeyPatch, imports: str) -> None:
    monkeypatch.setenv("KUBE_HOST", project.url)
    project.run(f"""
        import {imports}
        def variables(): return {{name: value for name, value in os.environ.items() if "KUBE" in name}}
        BEFORE, OWN = variables(), os.path.expanduser("~/.kube/config")
        @pytest.fixture(scope="module", autouse=True)
        def shared():
            subprocess.run(["kubectl", "create", "configmap", "setup"], check=True)
            yield
            subprocess.run(["kubectl", "create", "configmap", "teardown"], check=True)
        def test_isolated(apiserver): clients.all_reach(apiserver.kubeconfig, "-isolated")
        def test_without_a_server():
            assert variables() == BEFORE
            clients.all_reach(OWN)
        class TestOverride:
            @pytest.fixture
            def apiserver(self): pass
            def test_it(self, apiserver): assert variables() == BEFORE
        def test_isolated_again(apiserver): clients.all_reach(apiserver.kubeconfig, "-isolated")
    """).assert_outcomes(passed=4)
    assert project.created() == {"setup", "teardown", *clients.ALL}


def test_what_is_set_for_the_sessions_server_stays_set(project: Project) -> None:
    project.run("""
        import kubernetes
        clients.official()
        def test_first(apiserver_session): kubernetes.config.load_kube_config(str(apiserver_session.kubeconfig))
        def test_that_relies_on_it():
            clients.official(load=False)("later")
            assert "later" in clients.names(os.environ["KUBECONFIG"])
    """).assert_outcomes(passed=2)
    assert project.requests() == []


OPEN_BLOCK = """
        @pytest.fixture(scope="class")
        def operator(apiserver_session):
            with apiserver_session.acting_as("default", "default"):
                yield
"""


def test_a_block_stays_in_force_during_a_test_without_a_server(project: Project) -> None:
    result = project.run(f"""{OPEN_BLOCK}
        own = clients.official()
        class TestInTheBlock:
            def test_first(self, operator): pass
            @pytest.mark.parametrize("name", clients.ALL)
            def test_logs_in(self, name):
                with pytest.raises(Exception, match="system:serviceaccount:default:default"): clients.ALL[name]()(name)
            def test_own_cluster(self): own("inside")
        def test_own_cluster(): own("after")
    """)
    result.assert_outcomes(passed=len(clients.ALL) + 2, failed=1)
    result.stdout.fnmatch_lines([f"*{REFUSED}", "FAILED *TestInTheBlock::test_own_cluster*"])
    assert project.created() == {"after"}


def test_a_cluster_that_a_test_without_a_server_sets_in_a_block_stays_its_own(project: Project) -> None:
    # The guard does not know this file at first.
    (project.pytester.path / ".kube/config").rename(project.pytester.path / "elsewhere")
    result = project.run(f"""{OPEN_BLOCK}
        built = []
        class TestInTheBlock:
            def test_first(self, operator): pass
            def test_without_a_server(self):
                os.environ["KUBECONFIG"] = os.path.abspath("elsewhere")
                built.append(clients.lightkube())
            def test_new_client(self, operator):
                with pytest.raises(Exception, match="system:serviceaccount:default:default"): clients.lightkube()("a")
            def test_kept_client(self, operator): built[0]("b")
    """)
    result.assert_outcomes(passed=3, failed=1)
    result.stdout.fnmatch_lines([f"*{REFUSED}"])
    assert project.requests() == []


def test_what_a_fixture_without_a_server_sets_in_a_block_outlives_it(project: Project) -> None:
    project.run(f"""{OPEN_BLOCK}
        from kubernetes import client, config
        config.load_kube_config()
        @pytest.fixture(scope="session")
        def fake(): client.Configuration.set_default(client.Configuration(host="https://fake.test"))
        class TestInTheBlock:
            def test_first(self, operator): pass
            def test_without_a_server(self, fake): pass
        def test_after(fake): assert client.Configuration.get_default_copy().host == "https://fake.test"
    """).assert_outcomes(passed=3)


def test_a_shared_fixture_that_reaches_the_users_cluster_is_reported(project: Project) -> None:
    result = project.run("""
        @pytest.fixture(scope="module", autouse=True)
        def shared():
            yield
            clients.pykube()("teardown")
        def test_isolated(apiserver): pass
        def test_without_a_server(): clients.pykube()("own")
    """)
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(["*The fixture shared is not isolated*your own cluster: 127.0.0.1:*/.kube/config."])
    assert project.created() == {"teardown", "own"}


def test_what_a_stale_kubeconfig_names_may_become_the_tests_own(project: Project) -> None:
    project.run("""
        import shutil, socket
        with socket.create_server(("127.0.0.1", 0)) as gone:
            ADDRESS, STALE = gone.getsockname(), os.path.expanduser("~/.kube/stale")
            # TIME_WAIT keeps the port from other programs.
            with socket.create_connection(ADDRESS): gone.accept()[0].close()
        with open(STALE, "w") as file: file.write(f"server: https://localhost:{ADDRESS[1]}")
        def test_webhook(apiserver):
            with socket.create_server(ADDRESS), socket.create_connection(ADDRESS) as client: client.sendall(b"a")
        def test_closed_again(apiserver): socket.create_connection(ADDRESS)
        @pytest.mark.parametrize("attempt", range(2))
        def test_copy(apiserver, attempt):
            clients.pykube()("made")
            assert "made" in clients.names(shutil.copy(apiserver.kubeconfig, STALE))
    """).assert_outcomes(passed=3, failed=1)
    assert project.requests() == []


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("lead", ["", "&a ", "!!str ", ">-\n  ", "# prod\n  ", '&a !!str "'])
def test_a_server_is_found_however_yaml_writes_it(tmp_path: Path, lead: str, encoding: str) -> None:
    (file := tmp_path / "config").write_text(f"tls-server: a\nserver: {lead}https://Own.test:6443\n", encoding)
    assert servers_in(str(file)) == {("own.test", 6443)}


def test_a_kubeconfig_is_read_once_and_only_for_a_test_with_a_server(project: Project) -> None:
    project.pytester.makepyfile(
        opened="""
        import sys
        files = []
        sys.addaudithook(lambda event, arguments: event == "open" and files.append(str(arguments[0])))
    """
    )
    source = """
        import opened
        def count(): return opened.files.count(os.path.expanduser("~/.kube/config"))
        def test_without_a_server(): assert count() == 0
        def test_first(apiserver): assert count() == 1
        def test_second(apiserver): assert count() == 1
    """
    project.run(source, "-p", "opened").assert_outcomes(passed=3)
