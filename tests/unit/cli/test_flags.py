"""Flags records are built from click's options, and none of these is dropped."""

import pytest

from springtide.cli.flags import Flags
from springtide.cli.gang import serve
from springtide.cli.main import run


class Group(Flags, frozen=True):
    output: str
    verbosity: int = 0


class Command(Flags, frozen=True):
    group: Group
    seed: int


def test_a_group_takes_its_fields_from_the_same_options() -> None:
    flags = Command.from_options({"seed": 7, "output": "json"})

    assert flags == Command(group=Group(output="json", verbosity=0), seed=7)


def test_an_option_without_a_field_is_an_error() -> None:
    with pytest.raises(AssertionError, match="Command has no field for limit"):
        Command.from_options({"seed": 7, "output": "json", "limit": 1})


def test_a_required_field_without_an_option_is_an_error() -> None:
    with pytest.raises(TypeError, match="seed"):
        Command.from_options({"output": "json"})


@pytest.mark.parametrize(
    ("command", "function"), [("run", "run_standalone"), ("volcano", "run_volcano")]
)
def test_gang_servers_receive_their_flags(
    command: str, function: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    received: list[serve.ServerFlags] = []
    monkeypatch.setattr(serve, function, received.append)

    assert run(["gang", command, "-n", "batch", "--persist-cache=false"]) == 0

    assert [(flags.namespace, flags.settings) for flags in received] == [
        ("batch", {"persist-cache": "false"})
    ]
