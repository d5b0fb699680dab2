"""Checks each program that Python starts, where it hands the program to the operating system.

CPython has four such places. Three raise an audit event, and `fork_exec` is wrapped.
"""

from __future__ import annotations

import _posixsubprocess
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import wraps
from typing import Any

import pytest

from ._clusters import address_of, kubeconfigs_of, servers_in, servers_of
from ._environment import StartUp, inherited, parsed
from ._guard import Guard, RefusedError
from ._proxies import ProxyBypass
from ._targets import Target, modules_with

# Of kubectl, Helm and client-go's programs. A URL elsewhere in a command may be mere data, like a chart's value.
_SERVER_FLAG = re.compile(r"""\s(?:-s|--?server|--kube-apiserver|--?master)[\s=]+["']?([^\s"';]+)""")
# What a shell returns for a command that cannot be executed.
_NOT_EXECUTED = 126


class Programs:
    """Refuses while the guard has a target."""

    def __init__(self, guard: Guard, start_up: StartUp, proxy_bypass: ProxyBypass) -> None:
        self._guard = guard
        self._start_up = start_up
        self._proxy_bypass = proxy_bypass
        self._process = os.getpid()

    def install(self, patch: pytest.MonkeyPatch) -> None:
        # Python calls this for every `id()` too, and a bound method would cost several times as much.
        def audit(event: str, arguments: tuple[Any, ...]) -> None:
            if event in {"os.system", "os.posix_spawn", "os.exec"}:
                self._audit(event, arguments)

        sys.addaudithook(audit)
        fork_exec: Callable[..., int] = _posixsubprocess.fork_exec

        def checked_fork_exec(*arguments: Any) -> int:  # noqa: ANN401
            self._check(arguments[0] or (), arguments[5], arguments[4])
            return fork_exec(*arguments)

        for name in ("fork_exec", "_fork_exec"):
            for module in modules_with(name):
                if vars(module)[name] is fork_exec:
                    patch.setattr(module, name, checked_fork_exec)

        start = subprocess.Popen.__init__

        # A convenience: what this misses is refused.
        @wraps(start)
        def corrected_start(*arguments: Any, **keywords: Any) -> None:  # noqa: ANN401
            if target := self._guard.target:
                old = inherited() if keywords.get("env") is None else parsed(keywords["env"])
                if (new := self._corrected(old, _directory(keywords.get("cwd")), target)) != old:
                    keywords["env"] = new
            start(*arguments, **keywords)

        patch.setattr(subprocess.Popen, "__init__", corrected_start)

    def _audit(self, event: str, arguments: tuple[Any, ...]) -> None:
        if event == "os.system":
            self._check(arguments[:1], None, None)
        else:
            try:
                self._check(arguments[1], arguments[2], None)
            except RefusedError as error:
                # A forked child that does not catch the error would go on as a second pytest.
                if event == "os.exec" and os.getpid() != self._process:
                    with suppress(OSError):
                        os.write(2, os.fsencode(f"{error}\n"))
                    os._exit(_NOT_EXECUTED)
                raise

    def _check(self, arguments: Iterable[Any], given: Any, cwd: Any) -> None:  # noqa: ANN401
        guard = self._guard
        if not guard.target:
            return
        command = [os.fsdecode(argument) for argument in arguments]
        environment, directory = inherited() if given is None else parsed(given), _directory(cwd)
        for word in _words(command, environment):
            if guard.is_own_kubeconfig(os.path.join(directory, word)):
                guard.refuse(f"A command was refused: it names your own kubeconfig {word}.")
        for server in _SERVER_FLAG.findall(" ".join(command)):
            guard.check(address_of(server))
        for _name, named in servers_of(environment):
            guard.check(named if guard.own.has_learnt(named) else None)
        causes = [*self._own_variables(environment, directory), *self._start_up.causes(environment)]
        if causes:
            guard.refuse(
                f"A command was refused: its {' and '.join(causes)} could lead it to your own cluster.",
                "Give it the test's os.environ with KUBECONFIG, or start it with subprocess.",
            )
        if command and not guard.servers:
            guard.programs_without_server.append(command[0])

    def _own_variables(self, environment: Mapping[str, str], directory: str) -> list[str]:
        """Those that lead to the user's cluster. KUBECONFIG may do so by its absence."""
        guard = self._guard
        files = kubeconfigs_of(environment)
        names = [name for name, path in files if guard.is_own_kubeconfig(os.path.join(directory, path))]
        names.extend(name for name, value in environment.items() if (name, value) in guard.own.variables)
        return list(dict.fromkeys(names))

    def _corrected(self, old: Mapping[str, str], directory: str, target: Target) -> dict[str, str]:
        """Mends an environment that was copied before the test, or is built without KUBECONFIG."""
        own = self._own_variables(old, directory)
        new = {name: value for name, value in old.items() if name not in own}
        if kubeconfig := new.get("KUBECONFIG"):
            # A fixture that ran before the server's has copied the placeholder.
            is_outdated = servers_in(kubeconfig) == {self._guard.placeholder}
        else:
            is_outdated = "KUBECONFIG" in own or not new.get("HOME") or new["HOME"] in self._guard.own.homes
        if is_outdated:
            new.update(target.variables)
            new.update(self._proxy_bypass.changes(new))
        changed = {**new, **self._start_up.changes(new)}
        return {name: value for name, value in changed.items() if value is not None}


def _directory(cwd: Any) -> str:  # noqa: ANN401
    return "" if cwd is None else os.fsdecode(cwd)


def _words(command: list[str], environment: Mapping[str, str]) -> Iterator[str]:
    """What may be a path: an argument, the value of a flag, or a word in the text for a shell."""
    for argument in command:
        words = {argument, *re.split(r"""[\s=:;"'<>()|&`]+""", argument)}
        # Its time grows with the square of a word's length.
        with suppress(ValueError):
            words.update(shlex.split(argument) if len(argument) < 1 << 14 else ())
        for word in words | {word.partition("=")[2] for word in words}:
            yield word
            word = re.sub(r"^~(?=/)", "$HOME" if environment.get("HOME") else "~", word)
            yield os.path.expanduser(re.sub(r"\$\{?(\w+)\}?", lambda name: environment.get(name[1], ""), word))
