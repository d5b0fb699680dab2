"""Finds the user's own clusters in variables and kubeconfigs. It opens no connection and resolves no name."""

from __future__ import annotations

import os
import pwd
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from stat import S_ISREG
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from ._targets import chooses_cluster

_KUBECONFIG_BYTES_MAX = 16 << 20
# Any file that a command names may be a copy, also a large program.
_COPY_BYTES_MAX = 1 << 20
# In JSON, or in YAML, where an anchor, a tag or a comment may come first. The plugin has no parser for that.
_SERVER = re.compile(
    r"""server(?<![\w-]server)["']?\s*:\s*(?:[&!>|]\S{0,200}\s+|#.{0,200}\n\s*){0,9}["']?([^\s"',}]+)"""
)
# After comments and directives: the indentation of a document, and the start of its mapping.
_FIRST_KEY = re.compile(r"""(?:[ \t]*(?:[#%].*|\r)?\n)*( *)(\{|["']?[\w-]+["']? *:)""")
_LOOPBACK_NAMES = ("localhost", "::1", "::", "0.0.0.0", "::ffff:127.0.0.1")
_IN_CLUSTER_NAMES = ("kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local")
_POD = "a pod's service account"
LOOPBACK = "127.0.0.1"

# Python 3.8 cannot evaluate this.
if TYPE_CHECKING:
    Address = tuple[str, int]


def address(host: str, port: int) -> Address:
    """The same value for each spelling."""
    host = host.lower().rstrip(".")
    return LOOPBACK if host in _LOOPBACK_NAMES else host, port


def address_of(server: str) -> Address | None:
    """That of a URL, or of a host with or without a port."""
    with suppress(ValueError):
        url = urlsplit(server if "://" in server else f"https://{server}")
        if url.hostname:
            return address(url.hostname, url.port or (80 if url.scheme == "http" else 443))
    return None


def servers_in(kubeconfig: str) -> frozenset[Address]:
    """What the file names now."""
    with suppress(OSError):
        status = os.stat(kubeconfig)
        # A pipe could be read only once.
        if S_ISREG(status.st_mode):
            return _read(kubeconfig, (status.st_ino, status.st_size, status.st_ctime_ns))
    return frozenset()


@lru_cache(maxsize=1024)
def _read(kubeconfig: str, _version: object) -> frozenset[Address]:
    return frozenset(filter(None, map(address_of, _SERVER.findall(_text(kubeconfig)))))


def _text(path: str) -> str:
    with open(path, "rb") as file:
        # Without its zeros, UTF-16 reads like ASCII.
        text = file.read(_KUBECONFIG_BYTES_MAX).replace(b"\0", b"").decode(errors="replace")
    return text.lstrip("\ufeff\ufffd").replace("\\/", "/")


def _is_kubeconfig(text: str) -> bool:
    """A manifest, a script or a manual may name a server too, or hold a whole kubeconfig in a string."""
    start = _FIRST_KEY.match(re.sub(r"(?m)^---", "", text))
    if not start:
        return False
    before = r"[{,\s]" if start[2] == "{" else f"^{start[1]}"
    return bool(re.search(rf"""(?m){before}["']?clusters["']?\s*:""", text))


def kubeconfigs_of(environment: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """The files that a client with this environment may read, each with the variable that chooses it."""
    homes = [environment.get("HOME", "")]
    if not homes[0]:
        # Go then looks in the working directory, and Python in the account's home.
        with suppress(KeyError):
            homes.append(pwd.getpwuid(os.getuid()).pw_dir)
    if not environment.get("KUBECONFIG", "").strip(os.pathsep):
        yield from (("KUBECONFIG", os.path.join(home, ".kube/config")) for home in homes)
    for name, value in environment.items():
        if name == "KUBECONFIG" or (chooses_cluster(name) and name.endswith(("CONFIG", "_PATH", "_PATHS"))):
            for path in filter(None, value.split(os.pathsep)):
                yield name, os.path.join(homes[-1], path[2:]) if path.startswith("~/") else path


def servers_of(environment: Mapping[str, str]) -> Iterator[tuple[str, Address | None]]:
    """The variables that name a server, each with that."""
    for name in filter(chooses_cluster, environment):
        value = environment[name]
        if name.endswith("SERVICE_HOST"):
            port = environment.get(name.replace("HOST", "PORT")) or environment.get("KUBERNETES_SERVICE_PORT", "443")
            yield name, address_of(f"[{value}]:{port}" if ":" in value else f"{value}:{port}")
        elif name.endswith(("_HOST", "_MASTER", "APISERVER", "OVERRIDE_URL")):
            yield name, address_of(value)


class OwnClusters:
    """All that the user's environment has named so far."""

    def __init__(self) -> None:
        # Each with the file or variable that names it.
        self.addresses = {(name, 443): _POD for name in _IN_CLUSTER_NAMES}
        self.files: set[str] = set()
        self.variables: set[tuple[str, str]] = set()
        self.homes: set[str] = set()

    def learn(self, environment: Mapping[str, str]) -> None:
        home = environment.get("HOME") or os.path.expanduser("~")
        self.homes.add(home)
        paths = [path for _name, path in kubeconfigs_of(environment)]
        # Without HOME, Go looks in the working directory.
        for parent in {home, environment.get("HOME", "")}:
            with suppress(OSError):
                paths.extend(str(path) for path in Path(parent, ".kube").iterdir())
        self.variables.update(item for item in environment.items() if chooses_cluster(item[0]))
        for name, server in servers_of(environment):
            self._add([server], name)
        for path in paths:
            with suppress(OSError):
                self.files.add(os.path.abspath(path))
            self._add(servers_in(path), path)

    def has_learnt(self, server: Address | None) -> bool:
        """The names of a pod's own cluster do not count, since test data is full of them."""
        return server is not None and self.addresses.get(server, _POD) != _POD

    def named_by(self, path: str) -> frozenset[Address]:
        """The user's clusters in a file that is one of the user's kubeconfigs under any name, or a copy of one."""
        with suppress(OSError, ValueError):
            if not S_ISREG((status := os.stat(path)).st_mode):
                return frozenset()
            for own in self.files:
                with suppress(OSError):
                    if os.path.samestat(status, os.stat(own)):
                        return servers_in(path)
            if 0 < status.st_size <= _COPY_BYTES_MAX:
                found = frozenset(filter(self.has_learnt, servers_in(path)))
                if found and _is_kubeconfig(_text(path)):
                    return found
        return frozenset()

    def _add(self, addresses: Iterable[Address | None], source: str) -> None:
        for found in filter(None, addresses):
            self.addresses.setdefault(found, source)
