"""A member's configuration file: reading, reloading, and showing it without secrets."""

import asyncio
import io
import re
import sys
from collections.abc import Callable, Mapping
from copy import deepcopy
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.edge import files
from springtide.edge.json_log import Log, log_exception
from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.entries import ReplicasDocument
from springtide.replicas.wire.config.lint import lint
from springtide.replicas.wire.config.member import check_member
from springtide.replicas.wire.config.replicas import read_document, read_replicas
from springtide.wire.errors import DocumentError
from springtide.wire.origin import Origin

RELOAD_S: Final = 5.0
REDACTED: Final = "<redacted>"
_STDIN: Final = "-"
_READ_AT_START: Final = ("store", "prometheus", "application", "process", "controller.stopGrace")
_URL_CREDENTIALS: Final = re.compile(r"^(https?://)[^/]*@")


class MemberConfiguration(msgspec.Struct, frozen=True, kw_only=True):
    """A validated ReplicasConfiguration; `value` is the document as it was written."""

    origin: Origin
    value: Any
    document: ReplicasDocument
    settings: ReplicaSettings

    @property
    def grace_s(self) -> float | None:
        """Return how long a drain may take, or None if no limit is set."""
        text = self.document.controller.stop_grace
        return parse_ms(text, self.origin, ("controller", "stopGrace")) / 1000 if text else None

    def log_warnings(self, log: Log) -> None:
        """Log settings that are valid but probably unintended."""
        for warning in lint(self.document, origin=self.origin):
            log("configuration", is_fault=True, field=warning.field, message=warning.message)


def read_configuration(config: str) -> MemberConfiguration:
    """Read a file, or standard input for `-`; raises FileError or DocumentError."""
    stdin = sys.stdin.buffer if config == _STDIN else io.BytesIO()
    origin, value = files.read_one_document(config, stdin)
    return _validate(value, origin)


def _validate(value: Any, origin: Origin) -> MemberConfiguration:
    document = read_document(value, origin=origin)
    settings = read_replicas(value, origin=origin)
    check_member(document, origin)
    if document.prometheus is not None and _inherits_timeout(value):
        prometheus = replace(document.prometheus, timeout=document.metrics.pull_timeout)
        document = replace(document, prometheus=prometheus)
    return MemberConfiguration(origin=origin, value=value, document=document, settings=settings)


def _inherits_timeout(value: Mapping[str, Any]) -> bool:
    return bool(value.get("prometheus")) and not value["prometheus"].get("timeout")


async def watch_configuration(
    config: str,
    initial: MemberConfiguration,
    controller: ReplicaController,
    *,
    on_reload: Callable[[MemberConfiguration], None],
    log: Log,
) -> None:
    """Apply changes to the file until cancelled, and pass `on_reload` the values in use."""
    if config == _STDIN:
        return
    last_value, running, last_error = initial.value, initial, ""
    while True:
        await asyncio.sleep(RELOAD_S)
        try:
            desired = read_configuration(config)
            if desired.value != last_value:
                usable, pending = _without_restart(running, desired)
                if usable.settings != running.settings:
                    await controller.reload(usable.settings)
                last_value, running = desired.value, usable
                on_reload(running)
                if pending:
                    await controller.report(
                        f"Changes to {', '.join(pending)} were not applied; restart this member to apply them."
                    )
            last_error = ""
        except (DocumentError, files.FileError, ValueError) as error:
            if str(error) != last_error:
                last_error = str(error)
                log("configuration_not_taken", is_fault=True, message=last_error)
        except Exception as error:  # noqa: BLE001 - a failing setup hook must not end reloading
            log_exception(log, "reload", error)


def _without_restart(
    running: MemberConfiguration, desired: MemberConfiguration
) -> tuple[MemberConfiguration, list[str]]:
    """Return what a running member can use of `desired`, and the fields that need a restart."""
    # The short timers of a leader that scales would not be safe with an HPA.
    if desired.document.scaler != running.document.scaler:
        return running, ["scaler, and with it all other fields,"]
    value, pending = deepcopy(desired.value), []
    inherited = ("metrics.pullTimeout",) if _inherits_timeout(running.value) else ()
    for field in (*_READ_AT_START, *inherited):
        section, _, name = field.rpartition(".")
        old, new = (
            (document.get(section) or {}) if section else document
            for document in (running.value, value)
        )
        if old.get(name) == new.get(name):
            continue
        pending.append(field)
        new.pop(name, None)
        if name in old:
            new[name] = old[name]
        if section:
            value[section] = new
    return _validate(value, desired.origin), pending


def redact(value: object) -> object:
    """Return a document without header values and without credentials in URLs."""
    match value:
        case dict():
            return {
                key: dict.fromkeys(item, REDACTED)
                if key == "headers" and isinstance(item, dict)
                else redact(item)
                for key, item in value.items()
            }
        case list():
            return [redact(item) for item in value]
        case str():
            return _URL_CREDENTIALS.sub(rf"\1{REDACTED}@", value)
        case _:
            return value
