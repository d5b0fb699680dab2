"""Keeps clients from asking a proxy for a server, as `apiserver run` does in `run_environment.rs`."""

from __future__ import annotations

import os
from collections.abc import Mapping

from ._environment import set_variable

# Each names a proxy, in upper or lower case.
_PROXY_VARIABLES = ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY")


class ProxyBypass:
    """Adds the hosts of the running servers to NO_PROXY."""

    def __init__(self) -> None:
        self._hosts: list[str] = []
        # The user's value of a variable, for one that was set here.
        self._originals: dict[tuple[str, str], str | None] = {}

    def add(self, host: str) -> None:
        self._hosts.append(host)
        self._update()

    def remove(self, host: str) -> None:
        self._hosts.remove(host)
        self._update()

    def changes(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Empty without a proxy: under macOS, `no_proxy` alone would make Python ignore the system's proxy."""
        has_proxy = any(environment.get(name) or environment.get(name.lower()) for name in _PROXY_VARIABLES)
        if not (has_proxy and self._hosts):
            return {}
        # Clients prefer different spellings, and read the other one only in its absence.
        spellings = (("NO_PROXY", "no_proxy"), ("no_proxy", "NO_PROXY"))
        return {name: self._extended(environment.get(name) or environment.get(other, "")) for name, other in spellings}

    def _extended(self, users: str) -> str:
        # To curl and urllib, `*` means all hosts only if it stands alone.
        if users == "*":
            return users
        entries = users.split(",") if users else []
        return ",".join(dict.fromkeys([*entries, "localhost", "127.0.0.1", *self._hosts]))

    def _update(self) -> None:
        for (name, ours), original in self._originals.items():
            if os.environ.get(name) == ours:
                set_variable(name, original)

        changes = self.changes(os.environ)
        self._originals = {(name, value): os.environ.get(name) for name, value in changes.items()}
        os.environ.update(changes)
