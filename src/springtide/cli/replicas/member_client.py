"""Implementation of the commands that call a running member."""

import asyncio
import getpass
import sys
import time
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

import msgspec

from springtide.cli.exit_codes import DENIED, UNREACHABLE, USAGE, CommandError
from springtide.cli.output.formats import as_documents, as_json, as_yaml, format_json
from springtide.cli.output.terminal import standard_output
from springtide.cli.replicas.options import DEFAULT_URL, MemberConnection
from springtide.cli.replicas.table import members_table, status_lines
from springtide.edge.http import HttpError
from springtide.edge.http.callback_client import CallbackClient
from springtide.replicas.wire.sidecar_api import (
    ADMIN_SOCKET,
    MemberPage,
    OrderAsked,
    RecoveredAsked,
    ReleaseAsked,
    Said,
    ScheduleAsked,
    ShutdownAsked,
    StatusPage,
    ThawAsked,
)

FAILED: Final = 1
WATCH_S: Final = 1.0
WAIT_S: Final = 5.0
"""Added to the preStop timeout, so that the member responds first."""
_EXIT_CODES: Final = {
    400: USAGE,
    401: DENIED,
    403: DENIED,
    404: USAGE,
    409: FAILED,
    503: UNREACHABLE,
}


def show_status(connection: MemberConnection, *, output: str, watch: bool) -> None:
    try:
        asyncio.run(_show(connection, output, watch=watch))
    except KeyboardInterrupt:
        if not watch:
            raise


def show_members(connection: MemberConnection, *, output: str, service: str, mode: str) -> None:
    query = urlencode({"mode": mode, "service": service})
    body = _call(connection, "GET", f"/v1/members?{query}")
    members = msgspec.json.decode(body, type=list[MemberPage])
    if output == "table":
        _print(members_table(members, width=standard_output().width))
    else:
        _print_body(body, output)


def show_configuration(connection: MemberConnection, *, output: str = "json") -> None:
    _print_body(_call(connection, "GET", "/v1/configuration"), output)


def _print_body(body: bytes, output: str) -> None:
    is_json = output == "json"
    _print([format_json(body) if is_json else as_documents([msgspec.json.decode(body)], "yaml")])


def override(connection: MemberConnection, replicas: int | None, *, is_forced: bool) -> None:
    """Set a replica override, or clear it with None."""
    _post(connection, "/v1/replicas", OrderAsked(replicas=replicas, force=is_forced))


def postpone(
    connection: MemberConnection, *, start_s: float, end_s: float, scaling_s: float
) -> None:
    """Postpone the current round."""
    request = ScheduleAsked(start_seconds=start_s, end_seconds=end_s, scaling_seconds=scaling_s)
    _post(connection, "/v1/schedule", request)


def shutdown(connection: MemberConnection, *, in_s: float) -> None:
    _post(connection, "/v1/shutdown", ShutdownAsked(in_seconds=in_s))


def release(connection: MemberConnection, index: int, *, operator: str) -> None:
    """Remove scale-down protection from a member index."""
    name = operator or getpass.getuser()
    _post(connection, "/v1/release-protection", ReleaseAsked(index=index, operator=name))


def resume(connection: MemberConnection, *, operator: str) -> None:
    """Resume scale-down after a serving pod was deleted."""
    _post(connection, "/v1/thaw", ThawAsked(operator=operator or getpass.getuser()))


def recovered(connection: MemberConnection, *, holds_state: bool) -> None:
    _post(connection, "/v1/recovered", RecoveredAsked(holds_state=holds_state))


def prestop(connection: MemberConnection, *, timeout_s: float) -> None:
    """Drain the member and wait; exit with 1 on timeout."""
    extended = connection._replace(timeout_s=timeout_s + WAIT_S)
    status, body = _request(extended, "GET", f"/hpa/prestop?timeout={timeout_s:g}")
    text = body.decode("utf-8", "replace").strip()
    if status == 504:  # noqa: PLR2004
        raise CommandError(text, FAILED)
    _raise_for_status(status, text)
    if text != "drained":
        remedy = "To order a drain, run this in the sidecar's container, or pass --token-file."
        raise CommandError(f"{text} {remedy}", DENIED)
    _print([text])


async def _show(connection: MemberConnection, output: str, *, watch: bool) -> None:
    terminal = standard_output()
    previous: list[str] = []
    async with _client(connection) as client:
        while True:
            lines = await _status(client, connection, output, width=terminal.width)
            if not watch:
                terminal.write("\n".join(lines))
                return
            if terminal.width is not None:
                terminal.clear()
                terminal.write("\n".join([*lines, "", "Press Ctrl-C to exit."]))
            elif lines != previous:
                terminal.write("\n".join([*lines, ""]))
            previous = lines
            await asyncio.sleep(WATCH_S)


async def _status(
    client: CallbackClient, connection: MemberConnection, output: str, *, width: int | None
) -> list[str]:
    try:
        status, body = await client.request("GET", f"{connection.url.rstrip('/')}/v1/status")
    except HttpError as error:
        raise CommandError(_unreachable(connection, error), UNREACHABLE) from error
    _raise_for_status(status, body.decode("utf-8", "replace").strip())
    member_status = _decode_status(body, connection)
    if output == "json":
        return [as_json(member_status)]
    if output == "yaml":
        return [as_yaml(member_status)]
    return status_lines(member_status, now_s=time.time_ns() / 1e9, width=width)


def _decode_status(body: bytes, connection: MemberConnection) -> StatusPage:
    try:
        return msgspec.json.decode(body, type=StatusPage)
    except msgspec.DecodeError as error:
        raise CommandError(
            f"{connection.url} did not return a member status ({error}). Correct --url.",
            UNREACHABLE,
        ) from error


def _post(connection: MemberConnection, path: str, body: msgspec.Struct) -> None:
    response = _call(connection, "POST", path, msgspec.json.encode(body))
    _print([msgspec.json.decode(response, type=Said).message])


def _call(connection: MemberConnection, method: str, path: str, body: bytes = b"") -> bytes:
    status, response = _request(connection, method, path, body)
    _raise_for_status(status, response.decode("utf-8", "replace").strip())
    return response


def _request(
    connection: MemberConnection, method: str, path: str, body: bytes = b""
) -> tuple[int, bytes]:
    async def send() -> tuple[int, bytes]:
        async with _client(connection) as client:
            return await client.request(method, connection.url.rstrip("/") + path, body)

    try:
        return asyncio.run(send())
    except HttpError as error:
        raise CommandError(_unreachable(connection, error), UNREACHABLE) from error


def _client(connection: MemberConnection) -> CallbackClient:
    """The socket needs no token, and is there only in a container that mounts its volume."""
    if connection.url == DEFAULT_URL and Path(ADMIN_SOCKET).is_socket():
        return CallbackClient(timeout_s=connection.timeout_s, socket_path=ADMIN_SOCKET)
    return CallbackClient(timeout_s=connection.timeout_s, token_file=connection.token_file)


def _unreachable(connection: MemberConnection, error: HttpError) -> str:
    return (
        f"The member at {connection.url} cannot be reached: {error}. Start it, or correct --url. "
        "A sidecar in light mode has no admin API; see its log and /metrics."
    )


def _raise_for_status(status: int, text: str) -> None:
    if status != 200:  # noqa: PLR2004
        raise CommandError(
            text or f"The member returned HTTP {status}.", _EXIT_CODES.get(status, UNREACHABLE)
        )


def _print(lines: list[str]) -> None:
    standard_output().write("\n".join(lines))
    sys.stdout.flush()
