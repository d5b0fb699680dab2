"""The state of a process that tells Kubernetes clients where to go, and a switch of all of it at once."""

from __future__ import annotations

import asyncio
import inspect
import os
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from functools import partial
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any

_LISTED = Path(__file__).with_name("cluster_variables.txt").read_text().splitlines()
PATTERNS = [line for line in _LISTED if line and not line.startswith("#")]
_STEMS = tuple(pattern.rstrip("*") for pattern in PATTERNS)
# The official client and its asyncio forms copy KUBECONFIG into this constant when they are imported.
_CONSTANT = "KUBE_CONFIG_DEFAULT_LOCATION"
_GENERATED_CLIENTS = ("kubernetes", "kubernetes.aio", "kubernetes_asyncio")

if TYPE_CHECKING:
    # A module or class and the name of its attribute, or None and the name of a variable.
    Place = tuple[object, str]


def chooses_cluster(variable: str) -> bool:
    """Whether a client may prefer this variable to KUBECONFIG."""
    return variable.startswith(_STEMS) and any(fnmatchcase(variable, pattern) for pattern in PATTERNS)


def modules_with(name: str) -> list[ModuleType]:
    """Those that have this attribute. Ordinary access to it would load a lazy module."""
    modules = (module for module in list(sys.modules.values()) if issubclass(type(module), ModuleType))
    return [module for module in modules if name in object.__getattribute__(module, "__dict__")]


class Target:
    """Where clients go: to a kubeconfig of the plugin, or without one wherever the user has sent them."""

    def __init__(self, kubeconfig: str = "", cache: str = "") -> None:
        self.kubeconfig = kubeconfig
        self.variables = {"KUBECONFIG": kubeconfig, "KUBE_CONFIG_PATH": kubeconfig, "KUBECACHEDIR": cache}
        self._initial: dict[Place, object] = {(None, name): value for name, value in self.variables.items()}
        # As the process had it when it last left this target.
        self.state = dict(self._initial)

    def changes(self) -> dict[Place, object]:
        """What tests and fixtures have set themselves."""
        return {place: value for place, value in self.state.items() if value != self._initial.get(place)}

    def replace(self, previous: Target) -> None:
        """Stores the state of the process in `previous`, and gives the process this target's."""
        previous.state = {}
        for (owner, name), initial in _places():
            present = previous.state[owner, name] = os.environ[name] if owner is None else vars(owner)[name]
            if (owner, name) not in self.state:
                self.state[owner, name] = self._initial[owner, name] = initial(self, present)
        for (owner, name), value in self.state.items():
            if owner is not None:
                setattr(owner, name, value)
            elif value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = str(value)


def _places() -> Iterator[tuple[Place, Callable[[Target, Any], object]]]:
    """Each place that exists now, with a function from a new target and the present value to its first value."""
    for name in list(os.environ):
        if name in ("KUBECONFIG", "KUBECACHEDIR") or chooses_cluster(name):
            yield (None, name), _nothing
    # Any module may hold a copy.
    for module in modules_with(_CONSTANT):
        yield (module, _CONSTANT), _location
    attributes: list[tuple[str, str, str, Callable[[Target, Any], object]]] = [
        ("kr8s._api", "Api", "_instances", lambda _target, _present: {}),
        ("lightkube.config.kubeconfig", "KubeConfig", "from_env", _from_env),
        ("pykube.config", "KubeConfig", "from_env", _from_env),
    ]
    for package in _GENERATED_CLIENTS:
        attributes.append((f"{package}.client.configuration", "Configuration", "_default", partial(_loaded, package)))
        attributes.append((f"{package}.client.api_client", "ApiClient", "_default", _nothing))
    for path, class_name, name, initial in attributes:
        owner = getattr(sys.modules.get(path), class_name, None)
        if isinstance(owner, type) and name in vars(owner):
            yield (owner, name), initial


def _nothing(_target: Target, _present: object) -> None:
    return None


def _location(target: Target, _present: object) -> object:
    return target.state.get((None, "KUBECONFIG")) or os.path.expanduser("~/.kube/config")


def _loaded(package: str, target: Target, _present: object) -> object:
    """A default configuration, for tests that rely on a `load_kube_config()` that ran earlier."""
    if not target.kubeconfig:
        return None
    configuration = import_module(f"{package}.client.configuration").Configuration()
    load = import_module(f"{package}.config.kube_config").load_kube_config
    loading = load(target.kubeconfig, client_configuration=configuration, persist_config=False)
    if inspect.iscoroutine(loading):
        # This thread's event loop belongs to the test.
        with ThreadPoolExecutor(1) as thread:
            thread.submit(asyncio.run, loading).result()
    return configuration


def _from_env(target: Target, present: object) -> object:
    """In a pod these clients choose the service account's files, and then fail on the removed variables."""
    original: Any = getattr(present, "original", present)
    if not target.kubeconfig:
        return original

    def from_env(cls: Any, /, *arguments: object, **keywords: object) -> object:  # noqa: ANN401
        # A test that sets them again wants the service account, and must not become an administrator.
        if "KUBERNETES_SERVICE_HOST" in os.environ or "PYKUBE_KUBERNETES_SERVICE_HOST" in os.environ:
            return original.__get__(None, cls)(*arguments, **keywords)
        return cls.from_file(os.environ.get("KUBECONFIG", target.kubeconfig))

    replacement: Any = classmethod(from_env)
    replacement.original = original
    return replacement
