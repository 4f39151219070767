"""Moves a server to another port, so that the proxy can take the number that its clients know."""

import re
from typing import Final

from springtide.replicas.apps.inject.container_inputs import read_variables
from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.pages import find_port
from springtide.replicas.apps.inject.server_container import (
    ServerContainer,
    expand,
    recognized_servers,
)
from springtide.replicas.apps.inject.servers import OLLAMA, TRITON, TRITON_PORTS, KnownServer
from springtide.replicas.apps.manifests.chart import Chart
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import WorkloadContainer

_FLAG: Final = (
    r"--?(?:(?:http|grpc|listen|server|rest_api)[-_.])?port|--bind|--listen|-b(?=.[\w.:\[\]]*:)"
)
"""Not every flag that ends in `port`: it may be an upstream's, or one that is announced to a router."""
_VARIABLES: Final[tuple[str, ...]] = ("PORT", "HTTP_PORT", "GRPC_PORT", "SERVER_PORT")
_VALUE: Final = r"""[=\s\0"'\\]+(?:[\w.:\[\]]*:)?)(\d+\b(?!\.)|\$\(\w+\)|\$\w+|\$\{[^}]*\})"""


def move_port(chart: Chart, container: WorkloadContainer, old: int, new: int) -> Document:
    """Return the container's fields that move it, or none if the template does not show how."""
    for server in recognized_servers(chart):
        # One flag would move the ports of all ranks.
        if server.container is container and server.has_rank_ports:
            return {}
        if server.container is container and find_port(server).number == str(old):
            return _move_known(server, old, new)
    if fields := _replace_flag(chart, container, _FLAG, old, new):
        return fields
    launch = Launch(chart, container)
    if runs(launch, TRITON):
        return _move_triton(launch, old, new)
    variables, names = read_variables(chart, container), _VARIABLES
    if runs(launch, OLLAMA):
        # The image sets it to this host, and it may lack the port.
        host = variables.get("OLLAMA_HOST", "0.0.0.0")  # noqa: S104
        if host and not re.search(r":\d+$", host):
            host = f"{host}:{OLLAMA.port}"
        variables["OLLAMA_HOST"], names = host, OLLAMA.port_settings
    elif re.search(rf"(?<!localhost:)\b{old}\b", launch.text):
        # An unknown flag has the number, and would win over a variable.
        return {}
    changed = {}
    for name in names:
        host, colon, port = variables.get(name, "").rpartition(":")
        if port == str(old):
            changed[name] = f"{host}{colon}{new}"
    return _set_variables(launch, changed)


def runs(launch: Launch, server: KnownServer) -> bool:
    container = launch.container
    is_image = not container.command and re.search(server.image, container.image)
    return bool(is_image or launch.commands_of(server))


def _move_triton(launch: Launch, old: int, new: int) -> Document:
    flag = TRITON_PORTS.get(old)
    # mpirun puts a colon between its ranks, and a flag at the end would reach only the last.
    has_ranks = any(":" in command.words for command in launch.commands_of(TRITON))
    if flag is None or flag in launch.text or has_ranks:
        return {}
    return launch.with_flag(TRITON, f"{flag}={new}")


def _move_known(server: ServerContainer, old: int, new: int) -> Document:
    container, known = server.container, server.known
    flags = [name for name in known.port_settings if name.startswith("-")]
    variables = [name for name in known.port_settings if name not in flags]
    is_guessed = find_port(server).doubt and not server.has_any(known.port_settings)
    may_be_overridden = known.port_override not in variables and server.values(known.port_override)
    if is_guessed or may_be_overridden:
        return {}
    if fields := _replace_flag(server.chart, container, "|".join(flags), old, new):
        return fields
    if not variables:
        # The last flag counts, also before a configuration file.
        if not server.commands and not container.command and _starts_server(server):
            return {"args": [*container.args, f"--port={new}"]}
        return server.launch.with_flag(known, f"--port={new}")
    if server.has_any(tuple(flags)):
        return {}
    return _set_variables(server.launch, dict.fromkeys(variables, str(new)))


def _starts_server(server: ServerContainer) -> bool:
    """Whether the image's entry point is the server. Arguments would replace any other's command."""
    container = server.container
    is_official = "vllm-openai" in container.image
    return not server.launch.has_shell and (is_official or container.command_line.startswith("--"))


def _replace_flag(
    chart: Chart, container: WorkloadContainer, flag: str, old: int, new: int
) -> Document:
    variables = read_variables(chart, container)

    def replacement(found: re.Match[str]) -> str:
        return f"{found[1]}{new}" if expand(found[2], variables) == str(old) else found[0]

    # A flag and its value may be one word, two words, or a part of a script.
    before = [str(word) for word in (*container.command, *container.args)]
    after = re.sub(rf"(?<![\w-])((?:{flag}){_VALUE}", replacement, "\0".join(before)).split("\0")
    if len(after) != len(before):
        return {}
    fields, length = {}, len(container.command)
    if after[:length] != before[:length]:
        fields["command"] = after[:length]
    if after[length:] != before[length:]:
        fields["args"] = after[length:]
    return fields


def _set_variables(launch: Launch, values: dict[str, str]) -> Document:
    # A script that sets the variable itself would override ours.
    if not values or any(re.search(rf"\b{name}=", launch.text) for name in values):
        return {}
    return {"env": [{"name": name, "value": value} for name, value in values.items()]}
