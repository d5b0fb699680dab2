"""Decides, while tests and fixtures run, where clients go and whether the guard is on.

A test that has a server is isolated from its first fixture's setup to its last one's teardown, since fixtures that do
not request the server run before and after it. A fixture of wider scope is isolated if all tests that share it are.
While an `acting_as` block is open, everything is: an operator in it logs in on its own thread, at any time.
"""

from __future__ import annotations

import json
import os
import socket
import tempfile
from collections import defaultdict
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import pytest

from ._clusters import LOOPBACK, address_of
from ._environment import StartUp, inherited
from ._guard import Guard
from ._programs import Programs
from ._proxies import ProxyBypass
from ._targets import Target

if TYPE_CHECKING:
    from ._targets import Place

    # pytest exports this type only from version 8.1 on.
    FixtureDef = Any
    Wrapper = Generator[None, Any, None]

_PLUGIN = __name__.rpartition(".")[0]


@dataclass(eq=False)
class _Step:
    """A test, or the setup or teardown of a fixture of wider scope."""

    is_isolated: bool
    fixture: FixtureDef = None
    # Whether tests with a server and tests without one get this fixture.
    is_shared: bool = False


@dataclass(eq=False)
class _Account:
    """An open `acting_as` block."""

    target: Target
    # The same account for tests without a server. What they set for their own cluster must not reach the others.
    bystanders: Target
    # The test's server when the block began. A test's server that starts later is not affected by the block.
    test_server: Target | None


class Isolation:
    """A pytest plugin. It reads and changes nothing until a test has a server."""

    def __init__(self) -> None:
        self._guard = Guard()
        self._proxy_bypass = ProxyBypass()
        self._first_environment = dict(os.environ)
        self._user = self._current = Target()
        self._no_server: Target | None = None
        self._session_server: Target | None = None
        self._test_server: Target | None = None
        self._accounts: list[_Account] = []
        self._steps: list[_Step] = []
        # Fixtures of wider scope that were seen to get a server.
        self._providers: set[FixtureDef] = set()
        self._shared: dict[FixtureDef, set[object]] | None = None
        self._cleanup = ExitStack()

    @contextmanager
    def serving(self, url: str, kubeconfig: str, cache: str, *, for_session: bool) -> Iterator[None]:
        """Sends clients to a server."""
        self._isolate_steps()
        before = dict(self._user.state)
        server = Target(kubeconfig, cache)
        self._guard.servers.add(address_of(url))
        # Before `_aim`, which loads the default configurations. They copy NO_PROXY.
        self._proxy_bypass.add(host := urlsplit(url).hostname or LOOPBACK)
        if for_session:
            self._session_server = server
            # A later test may rely on this without requesting the fixture, and must not get the user's cluster.
            self._user.state.update({(None, "KUBECONFIG"): kubeconfig, (None, "KUBECACHEDIR"): cache})
        else:
            self._test_server = server
        try:
            self._aim()
            yield
        finally:
            self._guard.servers.discard(address_of(url))
            self._proxy_bypass.remove(host)
            if for_session:
                self._session_server, self._user.state = None, before
            else:
                self._test_server = None
            self._aim()

    @contextmanager
    def acting_as(self, kubeconfig: str, cache: str) -> Iterator[None]:
        """Sends new clients to another kubeconfig of a running server."""
        account = _Account(Target(kubeconfig, cache), Target(kubeconfig, cache), self._test_server)
        self._accounts.append(account)
        try:
            self._isolate_steps()
            yield
        finally:
            self._accounts.remove(account)
            # A fixture that outlives the block may have sent clients away from the user's cluster meanwhile.
            outer = self._accounts[-1].bystanders if self._accounts else self._user
            outer.state.update(account.bystanders.changes())
            self._aim()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """For the start of a server, whose flags may name any file."""
        target, self._guard.target = self._guard.target, None
        try:
            yield
        finally:
            self._guard.target = target

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Wrapper:
        self._steps.append(step := _Step(self._has_server(item)))
        outcome = yield
        # After Ctrl-C the test's fixtures are torn down later.
        if outcome.excinfo is None:
            self._leave(step)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_setup(self) -> Wrapper:
        self._aim()
        yield

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: FixtureDef, request: pytest.FixtureRequest) -> Wrapper:
        if request.scope == "function":
            yield
            return
        has_server = any(step.is_isolated for step in self._steps)
        is_shared = has_server and self._is_shared(fixturedef, request)
        step = _Step(has_server and not is_shared, fixturedef, is_shared)
        # Finalizers run in reverse, so these two enclose the teardown, whichever test it follows.
        request.addfinalizer(lambda: self._leave(step))
        self._enter(step)
        yield
        self._leave(step)
        request.addfinalizer(lambda: self._enter(step))

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self) -> Wrapper:
        report = (yield).get_result()
        refusals = self._guard.take_refusals()
        programs, self._guard.programs_without_server = self._guard.programs_without_server, []
        causes = "\n".join(dict.fromkeys(refusals))
        if causes and not report.failed:
            report.outcome, report.longrepr = "failed", causes
            vars(report).pop("wasxfail", None)
        elif causes:
            report.sections.append(("apiserver", causes))
        if programs and report.failed:
            note = "KUBECONFIG named no server for these, whose fixture does not request one"
            report.sections.append(("apiserver", f"{note}: {', '.join(dict.fromkeys(programs))}"))

    def pytest_unconfigure(self) -> None:
        self._steps.clear()
        self._aim()
        self._cleanup.close()

    def _has_server(self, item: pytest.Item) -> bool:
        return any(it in self._providers or it.func.__module__ == _PLUGIN for it in _fixtures(item))

    def _is_shared(self, fixture: FixtureDef, request: pytest.FixtureRequest) -> bool:
        """Whether a test without a server gets the same instance of the fixture."""
        if self._shared is None:
            self._shared = defaultdict(set)
            for item in request.session.items:
                for used in () if self._has_server(item) else _fixtures(item):
                    self._shared[used].update(item.listchain() if used.scope != "function" else ())
        return request.node in self._shared[fixture]

    def _enter(self, step: _Step) -> None:
        self._steps.append(step)
        self._aim()

    def _leave(self, step: _Step) -> None:
        self._steps = [other for other in self._steps if other is not step]
        self._aim()

    def _isolate_steps(self) -> None:
        """All that is running has asked for a server, perhaps with `getfixturevalue`."""
        for step in self._steps:
            step.is_isolated = True
            self._providers.update([step.fixture] if step.fixture else [])
        self._aim()

    def _innermost_account(self) -> Target | None:
        accounts = (it for it in reversed(self._accounts) if self._test_server in (None, it.test_server))
        return next((account.target for account in accounts), None)

    def _aim(self) -> None:
        target = self._user
        step = self._steps[-1] if self._steps else _Step(is_isolated=False)
        self._guard.shared_fixture = step.fixture.argname if step.is_shared else None
        if step.is_isolated or (self._accounts and not self._steps):
            self._no_server = self._no_server or Target(*self._placeholder)
            target = self._innermost_account() or self._test_server or self._session_server or self._no_server
        elif self._accounts:
            target = self._accounts[-1].bystanders
        if target is self._current:
            return
        if self._current is self._user:
            # What was set for the session's server stays set between tests, but is not the user's.
            self._learn_clusters(ours=self._session_server.state if self._session_server else {})
        elif any(self._current is account.bystanders for account in self._accounts):
            self._learn_clusters(ours={(None, name): it for name, it in self._current.variables.items()})
        self._start_up.undo()
        target.replace(self._current)
        if self._current is self._session_server and target is self._user:
            # What was set for the session's server stays set, like KUBECONFIG.
            target.state.update(self._current.changes())
            target.replace(Target())
        self._current = target
        self._guard.target = None if target is self._user else target
        if target is self._user:
            self._no_server = None
        else:
            self._start_up.apply()

    def _learn_clusters(self, ours: Mapping[Place, object]) -> None:
        for environment in (os.environ, inherited()):
            self._guard.own.learn({name: it for name, it in environment.items() if ours.get((None, name)) != it})

    @cached_property
    def _directory(self) -> Path:
        return Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="pytest-apiserver-")))

    @cached_property
    def _start_up(self) -> StartUp:
        start_up = StartUp(self._directory)
        self._cleanup.callback(start_up.hand_back)
        return start_up

    @cached_property
    def _placeholder(self) -> tuple[str, str]:
        """A kubeconfig that loads but reaches nothing, and a cache directory. Its first use installs the guard."""
        patch = self._cleanup.enter_context(pytest.MonkeyPatch.context())
        self._guard.own.learn(self._first_environment)
        self._guard.refusals = self._directory / "refusals"
        self._guard.install(patch)
        Programs(self._guard, self._start_up, self._proxy_bypass).install(patch)
        self._notice_late_requests(patch)
        # Held, so that no server gets the port.
        closed = self._cleanup.enter_context(socket.socket())
        closed.bind((LOOPBACK, 0))
        self._guard.placeholder = closed.getsockname()
        name = "no-apiserver-fixture"
        document = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": name, "cluster": {"server": f"https://{LOOPBACK}:{closed.getsockname()[1]}"}}],
            "users": [{"name": name, "user": {"token": name}}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
            "current-context": name,
        }
        (self._directory / "kubeconfig").write_text(json.dumps(document))
        return str(self._directory / "kubeconfig"), str(self._directory / "cache")

    def _notice_late_requests(self, patch: pytest.MonkeyPatch) -> None:
        """pytest calls no hook when `getfixturevalue` returns a fixture that is set up already."""
        original = pytest.FixtureRequest.getfixturevalue

        def getfixturevalue(request: pytest.FixtureRequest, argname: str) -> object:
            __tracebackhide__ = True
            value = original(request, argname)
            results = (it.cached_result for it in self._providers if it.argname == argname)
            if any(result and result[0] is value for result in results):
                self._isolate_steps()
            return value

        patch.setattr(pytest.FixtureRequest, "getfixturevalue", getfixturevalue)


def _fixtures(item: pytest.Item) -> Iterator[FixtureDef]:
    """The definitions that a test uses. One that is overridden counts only if its override requests it."""
    by_name: dict[str, Sequence[FixtureDef]] = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})
    for name, definitions in by_name.items():
        for definition in reversed(definitions):
            yield definition
            if name not in definition.argnames:
                break
