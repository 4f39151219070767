"""Finds the containers that run a known server, and reads that server's settings."""

import re
from contextlib import suppress
from functools import cached_property
from typing import Final

from springtide.base.errors import SpringtideError
from springtide.replicas.apps.inject.container_inputs import (
    has_unseen_variables,
    read_file,
    read_variables,
)
from springtide.replicas.apps.inject.launch import Launch
from springtide.replicas.apps.inject.servers import SERVERS, as_built, is_image_of
from springtide.replicas.apps.inject.shell import ASSIGNMENT, ShellCommand
from springtide.replicas.apps.manifests.chart import Chart, path_of
from springtide.replicas.wire.workload_schema import WorkloadContainer
from springtide.wire import yaml
from springtide.wire.validation import FieldPath

_REFERENCE: Final = re.compile(r"\$\((\w+)\)|\$(\w+)|\$\{(\w+)(?::?-([\w./-]*))?\}")
_EXPANDED_LENGTH_MAX: Final = 4096
"""A longer value is a prompt or a template, and holds no flag."""
_RANK_COUNT: Final = re.compile(r"[1-9][0-9]{0,2}")
_DECLARATIONS: Final = frozenset({"export", "local", "readonly", "declare", "set"})


class ServerContainer:
    """A container that is taken to run the server `name`."""

    def __init__(self, chart: Chart, container: WorkloadContainer, name: str) -> None:
        self.chart = chart
        self.container = container
        self.name = name
        self.known = as_built(name, container.image)
        self.launch = Launch(chart, container)
        self.commands = self.launch.commands_of(self.known)

    @property
    def path(self) -> FieldPath:
        return path_of(self.chart.pod, self.container)

    @property
    def is_recognized(self) -> bool:
        """A router or a cache may use the server's image with another command."""
        container = self.container
        return bool(
            self.commands
            or re.search(self.known.program, container.command_line)
            or (not container.command and is_image_of(container.image, self.known))
        )

    @property
    def has_unseen_settings(self) -> bool:
        """Whether a file or variables that are not in the input may set the port."""
        has_variable = not self.known.port_settings[-1].startswith("-")
        return self._config is None or (
            has_variable and has_unseen_variables(self.chart, self.container)
        )

    @property
    def has_metrics_on(self) -> bool:
        settings = self.known.metrics_on
        return not settings or any(
            self.sure_values(name) if name.startswith("-") else self.values(name)
            for name in settings
        )

    @property
    def has_rank_ports(self) -> bool:
        """Whether each rank has a port of its own."""
        return self.known.ranks is not None and self.has_any(self.known.ranks.flags)

    @property
    def rank_count(self) -> int | None:
        """The number of ports that serve requests, or None if the input does not tell it."""
        if not (self.known.ranks and self.has_rank_ports):
            return 1
        counts = {*next(filter(None, map(self.values, self.known.ranks.counts)), [])}
        count = counts.pop() if len(counts) == 1 else ""
        return int(count) if _RANK_COUNT.fullmatch(count) else None

    @property
    def supervisor_port(self) -> str:
        """The port of the ranks' supervisor, which need not be a number, or ''."""
        ranks = self.known.ranks
        if not (ranks and self.has_rank_ports):
            return ""
        return [str(ranks.supervisor_port), *self.values(ranks.supervisor_flag)][-1]

    def values(self, setting: str) -> list[str]:
        """Return what a flag or a variable may be set to."""
        if not setting.startswith("-"):
            return [self._variables[setting]] if setting in self._variables else []
        return self._values_in(" ".join(self._lines), setting) or _flag_values(self._extra, setting)

    def sure_values(self, flag: str) -> list[str]:
        """Return the flag's value in each of the server's commands, unless one may lack it."""
        # The script may set a variable on one branch only, so the flag must not come from there.
        variables = read_variables(self.chart, self.container) | {
            name: value if value.isdecimal() else "" for name, value in self._assigned.items()
        }
        found = [self._values_in(expand(line, variables), flag) for line in self._written]
        return [values[-1] for values in found] if all(found) else []

    def has_any(self, settings: tuple[str, ...]) -> bool:
        return any(map(self.values, settings))

    def _values_in(self, line: str, flag: str) -> list[str]:
        return _flag_values(line, flag) or _flag_values(self._config or "", flag)

    @cached_property
    def _written(self) -> list[str]:
        """Only the server's own commands count, because Ray and others have a `--port` too."""
        lines = [" ".join(command.words) for command in self.commands]
        stored = [word for word in self._declared if re.search(self.known.program, word)]
        return lines or [" ".join(self._declared) if stored else self.container.command_line]

    @cached_property
    def _lines(self) -> list[str]:
        return [expand(line, self._variables) for line in self._written]

    @cached_property
    def _extra(self) -> str:
        """What the variables that could not be expanded may stand for."""
        if "$" not in "".join(self._lines):
            return ""
        return expand(" ".join([*self._declared, *self.launch.script_arguments]), self._variables)

    @cached_property
    def _declared(self) -> list[str]:
        return [word for command in self.launch.commands for word in _declarations(command)]

    @cached_property
    def _variables(self) -> dict[str, str]:
        return read_variables(self.chart, self.container) | self._assigned

    @cached_property
    def _assigned(self) -> dict[str, str]:
        """The script's variables. One that is set twice or on a branch is unknown, and so empty."""
        variables = read_variables(self.chart, self.container)
        assigned: dict[str, str] = {}
        for command in self.launch.commands:
            for found in filter(None, map(ASSIGNMENT.match, _declarations(command))):
                name, value = found[1], expand(found[2].strip("\"'"), variables)
                is_unknown = name in assigned or command.is_in_branch
                variables[name] = assigned[name] = "" if is_unknown else value
        return assigned

    @cached_property
    def _config(self) -> str | None:
        """The server's configuration file as flags, or None if it is not in the input."""
        paths = _flag_values(" ".join(self._lines), self.known.config_flag)
        if not paths:
            return ""
        text = read_file(self.chart, self.container, paths[-1]) or ""
        with suppress(SpringtideError):
            for document in yaml.load_documents(text.encode(), paths[-1]):
                if isinstance(document.value, dict):
                    return " ".join(f"--{k}={v}" for k, v in document.value.items() if v)
        return None


def recognized_servers(chart: Chart, *names: str) -> list[ServerContainer]:
    """Without names, this looks for all known servers."""
    candidates = (
        ServerContainer(chart, container, name)
        for name in names or SERVERS
        for container in chart.pod.applications
    )
    return [server for server in candidates if server.is_recognized]


def find_servers(chart: Chart, name: str) -> list[ServerContainer]:
    """Return the containers of `--server`. A pod's only one is taken on trust."""
    if not name:
        return []
    if len(applications := chart.pod.applications) == 1:
        return [ServerContainer(chart, applications[0], name)]
    return recognized_servers(chart, name)


def _declarations(command: ShellCommand) -> list[str]:
    return command.assignments + (command.words if command.name in _DECLARATIONS else [])


def _flag_values(line: str, flag: str) -> list[str]:
    """A flag may have underscores, as in vLLM. One letter counts only before a number."""
    if not flag:
        return []
    value = r"""[^\s"';)]*""" if len(flag) > len("-p") else r"\d+"
    return re.findall(
        rf"""(?<![\w-]){flag.replace("-", "[-_]")}(?![\w.-])[=\s"'\\]*({value})""", line
    )


def expand(text: str, variables: dict[str, str]) -> str:
    def value_of(found: re.Match[str]) -> str:
        value = variables.get(found[1] or found[2] or found[3], found[4])
        return value if value and len(value) <= _EXPANDED_LENGTH_MAX else found[0]

    return _REFERENCE.sub(value_of, text)
