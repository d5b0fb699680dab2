"""pytest fixtures that start a Kubernetes API server."""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import IO, cast

import pytest

from ._accounts import write_kubeconfig
from ._environment import inherited
from ._isolation import Isolation
from ._log import ServerLog

__all__ = ["ApiServer"]

_STOP_SECONDS = 30
_ISOLATION = "apiserver-isolation"
# When its command exits with this code, `apiserver run` restarts the server and runs the command again.
_RESTART_CODE = "75"


@dataclass(frozen=True)
class ApiServer:
    """A running server."""

    url: str
    kubeconfig: Path

    def restart(self) -> None:
        """Stops the server, and returns when it is ready again. It keeps its address, credentials and objects."""
        _controls_of(self, "be restarted").restart()

    def kubeconfig_for(self, namespace: str, service_account: str) -> Path:
        """A kubeconfig with only this account's permissions, for 24 hours. Raises LookupError if it does not exist."""
        return write_kubeconfig(self.url, self.kubeconfig, namespace, service_account)

    @contextmanager
    def acting_as(self, namespace: str, service_account: str) -> Iterator[None]:
        """Clients and programs that are created in the block are this account. Earlier clients stay who they were."""
        controls = _controls_of(self, "act as an account")
        kubeconfig = self.kubeconfig_for(namespace, service_account)
        with controls.isolation.acting_as(str(kubeconfig), controls.cache):
            yield


@dataclass(frozen=True)
class _Controls:
    """What a server has only while its fixture is in use."""

    restart: Callable[[], None]
    isolation: Isolation
    cache: str


# Not a field of ApiServer, which projects may copy, compare and serialize.
_controls: dict[ApiServer, _Controls] = {}


def _controls_of(server: ApiServer, action: str) -> _Controls:
    if server not in _controls:
        pytest.fail(f"only the server of a fixture that is still in use can {action}", pytrace=False)
    return _controls[server]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("apiserver_flags", "Flags for every server that the apiserver fixtures start", type="args")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "apiserver(*flags): flags for the server of the apiserver fixture")
    config.pluginmanager.register(Isolation(), _ISOLATION)


@pytest.fixture
def apiserver(request: pytest.FixtureRequest) -> Iterator[ApiServer]:
    """A new server for this test. KUBECONFIG points to it."""
    # The nearest marker comes last, so that its flags win.
    markers = reversed(list(request.node.iter_markers("apiserver")))
    flags = [str(flag) for marker in markers for flag in marker.args]
    with _serve(request.config, flags, for_session=False) as server:
        yield server


@pytest.fixture(scope="session")
def apiserver_session(pytestconfig: pytest.Config) -> Iterator[ApiServer]:
    """One server for all tests of this process. KUBECONFIG points to it."""
    with _serve(pytestconfig, [], for_session=True) as server:
        yield server


def pytest_runtest_setup(item: pytest.Item) -> None:
    fixtures = getattr(item, "fixturenames", ())
    # Such a test would run against whatever KUBECONFIG names, without its flags.
    if any(marker.name == "apiserver" for marker in item.own_markers) and "apiserver" not in fixtures:
        pytest.fail("the apiserver marker needs the apiserver fixture; see also apiserver_flags", pytrace=False)


def _binary() -> str:
    """The wheel's own binary, which need not be on PATH."""
    if named := os.environ.get("APISERVER_BINARY"):
        return named
    files = metadata.files("apiserver") or []
    return next((str(file.locate()) for file in files if file.name == "apiserver"), "apiserver")


def _wait_until_ready(lines: IO[str], log: ServerLog) -> tuple[str, str]:
    """Returns the kubeconfig and the cache directory, which the shell announces after each start."""
    kubeconfig, cache = (lines.readline().rstrip("\n") for _ in range(2))
    if not kubeconfig:
        pytest.fail(f"apiserver did not start:\n{log.whole()}", pytrace=False)
    return kubeconfig, cache


def _restart(process: subprocess.Popen[bytes], lines: IO[str], log: ServerLog) -> None:
    # If the server has ended, the wait fails with its log.
    with suppress(BrokenPipeError):
        os.write(cast(IO[bytes], process.stdin).fileno(), b"restart\n")
    _wait_until_ready(lines, log)


@contextmanager
def _in_use(server: ApiServer, controls: _Controls) -> Iterator[None]:
    _controls[server] = controls
    try:
        yield
    finally:
        del _controls[server]


@contextmanager
def _serve(config: pytest.Config, flags: Sequence[str], *, for_session: bool) -> Iterator[ApiServer]:
    isolation = cast(Isolation, config.pluginmanager.get_plugin(_ISOLATION))
    ready, announce = os.pipe()
    # The shell ends with its input, so the server also stops if pytest is killed.
    wait = f'printf "%s\\n" "$KUBECONFIG" "$KUBECACHEDIR" >/dev/fd/{announce}; read -r order'
    wait += f'; [ "$order" != restart ] || exit {_RESTART_CODE}'
    environment = {**inherited(), "APISERVER_RESTART_CODE": _RESTART_CODE}
    with open(ready) as lines, tempfile.TemporaryFile() as file:
        log = ServerLog(file)
        try:
            command = [_binary(), "run", *config.getini("apiserver_flags"), *flags, "--", "/bin/sh", "-c", wait]
            with isolation.suspended():
                process = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=file, stderr=file, pass_fds=[announce], env=environment
                )
        finally:
            os.close(announce)
        try:
            kubeconfig, cache = _wait_until_ready(lines, log)
            url = re.findall(r"https://[^\s\"']+", Path(kubeconfig).read_text())[0]
            server = ApiServer(url, Path(kubeconfig))
            serving = isolation.serving(url, kubeconfig, cache, for_session=for_session)
            reporting = log.in_each_report(config) if for_session else nullcontext()
            controls = _Controls(lambda: _restart(process, lines, log), isolation, cache)
            with serving, reporting, _in_use(server, controls):
                yield server
        finally:
            try:
                process.communicate(b"\n", timeout=_STOP_SECONDS)
            finally:
                process.kill()
            # pytest shows this with a failed test.
            print(log.new_lines(), end="")
            # A misspelt resource makes no test fail.
            for warning in re.findall(r"--watch-lag had no effect.*", log.whole()):
                warnings.warn(warning, stacklevel=1)
