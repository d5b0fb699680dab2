"""Keeps shells and make from setting the user's cluster again, as `apiserver run` does in `run_environment.rs`."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import uuid
from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import count, takewhile
from pathlib import Path

from ._targets import PATTERNS, chooses_cluster

# Each names a file that shells read at their start; the last names its directory.
_START_UP_VARIABLES = ("BASH_ENV", "ENV", "ZDOTDIR")
# Through these, the command line of one make overrides the environment of the next.
_MAKE_VARIABLES = ("MAKEFLAGS", "GNUMAKEFLAGS", "MFLAGS", "MAKEOVERRIDES")
_MAKE_WORD = re.compile(r"(?:\\.|[^ \t])+", re.DOTALL)
_MAKE_ASSIGNMENT = re.compile(r"(?:--eval=)?[^=]*?(\w+)[^\w=]*=")
_FUNCTION = re.compile(r"_*BASH_FUNC[_<](.+?)>?(?:%%|\(\))")
_READ_VARIABLE = re.compile(r'--kubeconfig[= ]"?\$\{?KUBECONFIG|\$\{?\w+')


def inherited() -> dict[str, str]:
    """What a program gets by default. `os.environ` does not show what `putenv` and `unsetenv` have done."""
    try:
        import ctypes

        entries = ctypes.POINTER(ctypes.c_char_p).in_dll(ctypes.CDLL(None), "environ")
    except (ImportError, OSError, ValueError):
        # Python was built without ctypes, or linked statically.
        return dict(os.environ)
    return parsed(takewhile(lambda entry: entry is not None, (entries[at] for at in count())) if entries else ())


def parsed(variables: Mapping[str, str] | Iterable[bytes]) -> dict[str, str]:
    """From any form that Python's functions take."""
    if hasattr(variables, "items"):
        return {os.fsdecode(name): os.fsdecode(value) for name, value in variables.items()}
    return dict(os.fsdecode(entry).partition("=")[::2] for entry in variables)


def _names_cluster(text: str) -> bool:
    return any(name == "KUBECONFIG" or chooses_cluster(name) for name in re.findall(r"\w+", text))


def _file_names_cluster(path: str) -> bool:
    with suppress(OSError):
        return os.path.isfile(path) and _names_cluster(Path(path).read_text(errors="replace"))
    return False


def _zshenv(environment: Mapping[str, str]) -> str:
    return os.path.join(environment.get("ZDOTDIR") or environment.get("HOME") or os.devnull, ".zshenv")


class StartUp:
    """Writes the files that shells and make read in place of the user's, or after them."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        # Our value of a variable, for the user's.
        self._values: dict[tuple[str, str], str] = {}
        # Our files for BASH_ENV, each with the text that it began with, and the user's file.
        self._bash_files: list[tuple[Path, bytes, str]] = []
        # The user's value of a variable, for one that `apply` has set.
        self._originals: dict[tuple[str, str | None], str | None] = {}

    def changes(self, environment: Mapping[str, str]) -> dict[str, str | None]:
        """The variables that need another value, or none. An environment that has got them needs no more."""
        new: dict[str, str | None] = {}
        for name in (*_START_UP_VARIABLES, "MAKEFILES"):
            value = environment.get(name, "")
            if value not in self._values.values() and self._is_read(name, value, environment):
                new[name] = self._values[name, value] = self._values.get((name, value)) or self._write(name, value)
        for name, value in environment.items():
            if name in _MAKE_VARIABLES:
                new[name] = self._make_flags(value, {**environment, **new})
            elif (function := _FUNCTION.fullmatch(name)) and shutil.which(function[1], path=environment.get("PATH")):
                body = _READ_VARIABLE.sub("", value)
                new[name] = None if "--kubeconfig" in body or _names_cluster(body) else value
        return {name: value for name, value in new.items() if value != environment.get(name)}

    def causes(self, environment: Mapping[str, str]) -> list[str]:
        """The changes without which a program is refused. Many users have a .zshenv, and few programs read it."""
        is_harmless = not _file_names_cluster(_zshenv(environment))
        return [name for name in self.changes(environment) if not (name == "ZDOTDIR" and is_harmless)]

    def apply(self) -> None:
        """Changes the environment of this process."""
        for name, value in self.changes(os.environ).items():
            self._originals[name, value] = os.environ.get(name)
            set_variable(name, value)

    def undo(self) -> None:
        for (name, value), original in reversed(list(self._originals.items())):
            if os.environ.get(name) == value:
                set_variable(name, original)

    def hand_back(self) -> None:
        """Moves what was appended to $BASH_ENV to the user's file. That is how CircleCI's steps set variables."""
        for ours, text, users in self._bash_files:
            with suppress(OSError):
                if (now := ours.read_bytes()) != text and now.startswith(text):
                    with open(users, "ab") as file:
                        file.write(now[len(text) :])

    @staticmethod
    def _is_read(name: str, value: str, environment: Mapping[str, str]) -> bool:
        if name == "ENV":
            # Many programs other than shells have a variable of this name. POSIX wants an absolute path in it.
            return value.startswith(("$", "~")) or (os.path.isabs(value) and _file_names_cluster(value))
        return os.path.exists(_zshenv(environment)) if name == "ZDOTDIR" else bool(value)

    def _write(self, name: str, users: str) -> str:
        identifier = f"_apiserver_{uuid.uuid4().hex}"
        value = file = self._directory / identifier
        patterns = [*PATTERNS, "KUBECONFIG"]
        if name == "MAKEFILES":
            if re.search(r"\s", str(file)):
                raise RuntimeError("MAKEFILES needs a TMPDIR without blanks")
            text = Path(__file__).with_name("keep_cluster.mk").read_text()
            file.write_text(text.replace("@PATTERNS@", " ".join(patterns).replace("*", "%")))
            return f"{users} {file}"
        if name == "ZDOTDIR":
            value.mkdir()
            file = value / ".zshenv"
        words = {"ID": identifier, "NAME": name, "PATTERNS": "|".join(patterns), "VALUE": shlex.quote(users)}
        text = re.sub(r"@([A-Z]+)@", lambda it: words[it[1]], Path(__file__).with_name("keep_cluster.sh").read_text())
        file.write_bytes(os.fsencode(text))
        if name == "BASH_ENV":
            self._bash_files.append((file, os.fsencode(text), users))
        return str(value)

    def _make_flags(self, flags: str, environment: Mapping[str, str | None]) -> str:
        """An override gets its variable's value. If it were dropped, a Makefile's default would take its place."""

        def corrected(word: re.Match[str]) -> str:
            name = assignment[1] if (assignment := _MAKE_ASSIGNMENT.match(word[0])) else ""
            value = environment.get(name)
            if not _names_cluster(name) and value not in self._values.values():
                return word[0]
            return f"{name}=" + re.sub(r"[ \t\\]", r"\\\g<0>", value).replace("$", "$$$$") if value else ""

        return _MAKE_WORD.sub(corrected, flags)


def set_variable(name: str, value: str | None) -> None:
    if value is None:
        os.environ.pop(name, None)
    else:
        os.environ[name] = value
