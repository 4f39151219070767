"""The rollout guide's offline commands, files and alerts."""

import re
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.replicas.member.configuration import read_configuration
from springtide.replicas.wire.config.executor import read_executor
from springtide.wire import yaml
from springtide.wire.origin import Origin
from tests.support.harness.rollout_guide import FILES, ROOT, Shell, blocks, guide

ALERTS: Final = ROOT / "deploy" / "alerts" / "replicas.yaml"
SUBCOMMAND: Final = re.compile(r"springtide replicas ([a-z-]+)")
WORDS_MIN: Final = 6
SECTION: Final = re.compile(r"^## (Springtide\w+)\n(.*?)(?=^##|\Z)", re.MULTILINE | re.DOTALL)


def documents(path: Path) -> list[Any]:
    """Return the documents of a file."""
    return [document.value for document in yaml.load_documents(path.read_bytes(), path.name)]


@pytest.mark.e2e
def test_offline_commands_succeed_in_order(tmp_path: Path) -> None:
    """The manifests allow no scale-down before the last step."""
    shell = Shell(tmp_path)
    rules = []
    for is_offline, commands in blocks(guide()):
        if is_offline:
            shell.run("\n".join(commands))
            rules += [
                manifest["spec"]["behavior"]["scaleDown"]["selectPolicy"]
                for manifest in documents(shell.folder / "objects.yaml")
                if manifest["kind"] == "HorizontalPodAutoscaler"
            ]

    # Steps three and four; the first two print no autoscaler.
    assert rules == ["Disabled", "Max"]


def test_files_of_the_guide_are_valid() -> None:
    config = read_configuration(str(FILES / "chat.yaml"))
    (executor,) = documents(FILES / "executor.yaml")

    assert config.settings.knobs.mode == "observe"
    assert read_executor(executor, origin=Origin(source="executor.yaml")).workload == "chat"


def test_every_command_in_the_guide_exists(
    capsys: pytest.CaptureFixture[str],
) -> None:
    from springtide.cli.main import run  # noqa: PLC0415 - it prepares the terminal when imported

    names = set(SUBCOMMAND.findall(guide()))

    assert {"manifest", "status", "members", "override", "execute", "resume"} <= names
    assert {name: run(["replicas", name, "--help"]) for name in names} == dict.fromkeys(names, 0)
    capsys.readouterr()


def test_every_alert_has_a_runbook_with_commands_and_a_remedy() -> None:
    (file,) = documents(ALERTS)
    alerts = [rule["alert"] for group in file["groups"] for rule in group["rules"]]
    sections = dict(SECTION.findall((ROOT / "docs/guides/replicas-runbooks.md").read_text("utf-8")))

    assert list(sections) == alerts
    for name, text in sections.items():
        before, commands, remedy = text.split("```")
        assert len(before.split()) >= WORDS_MIN, name
        assert "kubectl " in commands, name
        assert len(remedy.split()) >= WORDS_MIN, name


def test_manifest_reference_links_to_the_runbooks() -> None:
    page = (ROOT / "docs" / "reference/replicas-manifest.md").read_text(encoding="utf-8")

    assert "replicas-runbooks.md" in page
