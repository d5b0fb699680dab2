"""Refuses what would still reach the user's own clusters, such as a request of a client that was built earlier.

It works on sockets, so it needs to know no client. `_programs` uses it for the programs that a test starts.
"""

from __future__ import annotations

import os
import re
import socket
import ssl
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn
from weakref import WeakSet

import pytest

from ._clusters import LOOPBACK, OwnClusters, address, address_of
from ._targets import Target

if TYPE_CHECKING:
    from ._clusters import Address

_REMEDY = "Use KUBECONFIG, in the test or in a fixture that requests apiserver or apiserver_session."
_HEAD_BYTES_MAX = 8 << 10
_HOST_HEADER = re.compile(rb"[A-Z]+ \S+ HTTP/1\.[01]\r\n(?:[^\r\n]+\r\n)*?(?i:host): *([^\r\n]+)\r\n")


class RefusedError(RuntimeError):
    """No OSError, which clients would retry."""


class Guard:
    """Refuses while there is a `target`, and otherwise only warns about a `shared_fixture`."""

    def __init__(self) -> None:
        self.own = OwnClusters()
        self.target: Target | None = None
        self.shared_fixture: str | None = None
        # A stale kubeconfig of the user may name the port that one of these servers got.
        self.servers: set[Address | None] = set()
        # The same goes for what a test listens on itself, such as a webhook.
        self._listeners: WeakSet[socket.socket] = WeakSet()
        # What clients are given while there is no server.
        self.placeholder: Address | None = None
        # A client may swallow the exception, so the lines of this file fail the test. A forked child can add one.
        self.refusals: Path | None = None
        self.programs_without_server: list[str] = []

    def install(self, patch: pytest.MonkeyPatch) -> None:
        def before(owner: object, name: str, check: Callable[..., None]) -> None:
            original = getattr(owner, name)

            @wraps(original)
            def guarded(*arguments: object, **keywords: object) -> object:
                if self.target or self.shared_fixture:
                    check(*arguments, **keywords)
                return original(*arguments, **keywords)

            patch.setattr(owner, name, guarded)

        before(socket.socket, "listen", self._listen)
        before(socket, "getaddrinfo", self._resolve)
        for name in ("connect", "connect_ex"):
            before(socket.socket, name, self._connect)
        # A pooled connection is neither resolved nor connected again, and one through a proxy goes elsewhere.
        for name in ("send", "sendall", "sendmsg"):
            before(socket.socket, name, self._send)
        for owner, name in ((ssl.SSLSocket, "send"), (ssl.SSLSocket, "write"), (ssl.SSLObject, "write")):
            before(owner, name, self._send)

    def refuse(self, what: str, remedy: str = _REMEDY) -> NoReturn:
        if self.refusals:
            with open(self.refusals, "ab") as file:
                file.write(os.fsencode(f"{what} {remedy}\n"))
        raise RefusedError(f"{what} {remedy}")

    def take_refusals(self) -> list[str]:
        if not self.refusals or not self.refusals.exists():
            return []
        lines = self.refusals.read_text(errors="replace").splitlines()
        self.refusals.unlink()
        return lines

    def is_own_kubeconfig(self, path: str) -> bool:
        """A test may have copied its server's kubeconfig over one of the user's."""
        return any(not self._is_listening(it) for it in self.own.named_by(path) - self.servers)

    def check(self, to: Address | None) -> None:
        if to is None or to in self.servers:
            return
        if to == self.placeholder and self.target:
            self.refuse("A request was refused: its client was configured while the test had no server.")
        if (source := self.own.addresses.get(to)) and not self._is_listening(to):
            cluster = f"{to[0]}:{to[1]}, from {source}"
            if self.target:
                self.refuse(f"A request to your own cluster was refused: {cluster}.")
            why = "is not isolated, since a test without a server shares it, and reaches your own cluster"
            warnings.warn(f"The fixture {self.shared_fixture} {why}: {cluster}.", stacklevel=1)

    def _listen(self, listener: socket.socket, *_: object) -> None:
        # A shared fixture may listen for a tunnel to the user's cluster.
        if self.target:
            self._listeners.add(listener)

    def _is_listening(self, at: Address) -> bool:
        # A listener on ::1 leaves the same port of 127.0.0.1 free for a cluster.
        listeners = [it for it in list(self._listeners) if it.fileno() >= 0 and it.family == socket.AF_INET]
        return any(address(*it.getsockname()) == at for it in listeners)

    def _resolve(self, host: object = None, port: object = None, *_: object, **__: object) -> None:
        name = os.fsdecode(host) if isinstance(host, (str, bytes)) else ""
        # A server that binds a loopback port resolves it too.
        if str(port).isdecimal() and (to := address(name, int(str(port))))[0] != LOOPBACK:
            self.check(to)

    def _connect(self, connection: socket.socket, to: object) -> None:
        if connection.type == socket.SOCK_STREAM and isinstance(to, tuple) and isinstance(to[0], str):
            self.check(address(to[0], to[1]))

    def _send(self, connection: socket.socket | ssl.SSLObject, data: object = None, *_: object, **__: object) -> None:
        if isinstance(connection, socket.socket):
            with suppress(OSError):
                self._connect(connection, connection.getpeername())
        tls = connection if isinstance(connection, (ssl.SSLSocket, ssl.SSLObject)) else None
        start = bytes(data[:_HEAD_BYTES_MAX]) if isinstance(data, (bytes, bytearray, memoryview)) else b""
        if head := _HOST_HEADER.match(start):
            self.check(address_of(f"{'https' if tls else 'http'}://{head[1].decode('latin-1')}"))
        elif tls and tls.selected_alpn_protocol() == "h2":
            # Its headers are compressed, so only the name from the handshake is known.
            name, _port = address(tls.server_hostname or "", 0)
            for to in [it for it in self.own.addresses if it[0] == name != LOOPBACK]:
                self.check(to)
