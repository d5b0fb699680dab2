"""Hands a server's log to the reports of the tests during which it was written."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import IO

import pytest


class ServerLog:
    """The file that a server writes to."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._shown_bytes = 0

    def whole(self) -> str:
        return _text(self._read_from(0))

    def new_lines(self) -> str:
        """The complete lines since the last call."""
        lines, line_feed, _unfinished = self._read_from(self._shown_bytes).rpartition(b"\n")
        self._shown_bytes += len(lines + line_feed)
        return _text(lines + line_feed)

    @contextmanager
    def in_each_report(self, config: pytest.Config) -> Iterator[None]:
        """Meanwhile, each phase of a test gets its new lines as a section, which pytest shows if the test fails."""
        config.pluginmanager.register(self)
        try:
            yield
        finally:
            config.pluginmanager.unregister(self)

    # It must run before pytest copies the sections into the report.
    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> None:
        item.add_report_section(call.when, "apiserver", self.new_lines())

    def _read_from(self, offset: int) -> bytes:
        # The server shares the file's position, so after a seek it would overwrite its own lines.
        descriptor = self._file.fileno()
        return os.pread(descriptor, os.fstat(descriptor).st_size - offset, offset)


def _text(log: bytes) -> str:
    return log.decode(errors="backslashreplace")
