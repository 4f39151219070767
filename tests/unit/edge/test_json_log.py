"""Unexpected exceptions are logged as one JSON line with a traceback."""

import io
import json
import logging

import pytest

from springtide.edge.json_log import JsonLogger, JsonLogHandler, log_exception
from springtide.edge.machine import MachineWallClock


def test_own_and_library_exceptions_are_logged_with_tracebacks() -> None:
    stream = io.StringIO()
    log = JsonLogger(MachineWallClock(), stream)
    with pytest.raises(ValueError, match="invalid literal") as raised:
        int("many")

    log_exception(log, "/filter", raised.value)
    JsonLogHandler(log).emit(
        logging.makeLogRecord(
            {"levelno": logging.ERROR, "exc_info": (raised.type, raised.value, raised.tb)}
        )
    )

    lines = [json.loads(line) for line in stream.getvalue().splitlines()]
    assert [line["event"] for line in lines] == ["bug", "library"]
    assert all('int("many")' in line["traceback"] for line in lines)
