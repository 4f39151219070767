"""The rollout guide's offline commands, files and alerts."""

import re
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.cli.main import run
from springtide.replicas.wire.config.executor import read_executor
from springtide.wire import yaml
from springtide.wire.origin import Origin
from tests.support.harness.rollout_guide import FILES, HPA_GUIDE, ROOT, STATE_GUIDE, blocks, guide

ALERTS: Final = ROOT / "deploy" / "alerts" / "replicas.yaml"
SUBCOMMAND: Final = re.compile(r"springtide replicas ([a-z-]+)")
WORDS_MIN: Final = 6
SECTION: Final = re.compile(r"^## (Springtide\w+)\n(.*?)(?=^##|\Z)", re.MULTILINE | re.DOTALL)


def documents(path: Path) -> list[Any]:
    """Return the documents of a file."""
    return [document.value for document in yaml.load_documents(path.read_bytes(), path.name)]


def test_only_the_fourth_step_allows_a_scale_down(capsys, monkeypatch) -> None:
    monkeypatch.chdir(FILES)
    rules = []
    for arguments in re.findall(r"(?m)^springtide (.*) \| kubectl apply", guide()):
        assert run(arguments.split()) == 0
        # An HPA has the rule for scaling up first.
        rules.append(re.findall(r"selectPolicy: (\w+)", capsys.readouterr().out)[1:])

    assert rules == [[], [], ["Disabled"], ["Max"], []]


def test_the_shared_cluster_leaves_the_injected_server_to_its_executor(capsys, monkeypatch) -> None:
    example = ROOT / "examples/shared-cluster"
    monkeypatch.chdir(example)
    text = (ROOT / "docs/guides/share-a-cluster.md").read_text("utf-8").replace("\\\n", "")
    (arguments,) = re.findall(r"(?m)^springtide (replicas inject .*) \| kubectl apply", text)

    assert run(arguments.split()) == 0

    printed = yaml.load_documents(capsys.readouterr().out.encode(), "output")
    objects = {document.value["kind"]: document.value for document in printed}
    (values,) = documents(example / "values.yaml")
    workload = objects["StatefulSet"]
    executed = values["replicasExecutor"]["workloads"][workload["metadata"]["name"]]
    assert executed["namespace"] == workload["metadata"]["namespace"]
    assert workload["spec"]["template"]["spec"]["schedulerName"] == "springtide-gang"
    assert not {"HorizontalPodAutoscaler", "ScaledObject"} & objects.keys()


@pytest.mark.parametrize(("page", "file"), [(STATE_GUIDE, "events.yaml"), (HPA_GUIDE, "chat.yaml")])
def test_guide_quotes_its_configuration(page: Path, file: str) -> None:
    _, lines = blocks(page.read_text("utf-8"))[0]

    assert "\n".join(lines) in (FILES / file).read_text()


def test_files_of_the_guide_are_valid() -> None:
    (config,) = documents(FILES / "chat.yaml")
    (executor,) = documents(FILES / "executor.yaml")

    assert config["mode"] == "observe"
    assert read_executor(executor, origin=Origin(source="executor.yaml")).workload == "chat"


def test_every_command_in_the_guide_exists(
    capsys: pytest.CaptureFixture[str],
) -> None:
    executors = STATE_GUIDE.with_name("replicas-executors.md")
    text = "".join(page.read_text("utf-8") for page in (STATE_GUIDE, HPA_GUIDE, executors))
    names = set(SUBCOMMAND.findall(text))

    assert {"inject", "manifest", "status", "members", "override", "execute", "resume"} <= names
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
