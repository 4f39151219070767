"""`why` reads an argument that is a path, as the other reports do."""

from pathlib import Path

import pytest

from springtide.apps.why import success
from springtide.cli.main import run
from springtide.cli.why import run as why_run

EXAMPLE = str(Path(__file__).resolve().parents[4] / "examples" / "card-memory")


@pytest.mark.exhaustive
def test_a_path_gives_the_same_report_as_with_the_option(
    capsys: pytest.CaptureFixture[str],
) -> None:
    direct = run(["why", EXAMPLE, "-o", "json"]), capsys.readouterr()

    assert direct == (run(["why", "-f", EXAMPLE, "-o", "json"]), capsys.readouterr())
    assert '"pods"' in direct[1].out


@pytest.mark.parametrize(
    ("line", "paths", "names"),
    [
        ("job/train", ("job/train",), ()),
        ("job/train team/pod", ("job/train",), ("team/pod",)),
        ("missing.yaml -", ("missing.yaml", "-"), ()),
        ("-n team job/train", (), ("job/train",)),
        ("-n team ./job/train job/ dump.json", ("./job/train", "job/", "dump.json"), ()),
        ("-n team pod.json", (), ("pod.json",)),
        ("job/train -f dump.json", ("dump.json",), ("job/train",)),
    ],
)
def test_an_argument_is_a_path_unless_it_may_name_something_in_the_selected_input(
    line: str,
    paths: tuple[str, ...],
    names: tuple[str, ...],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    (tmp_path / "job" / "train").mkdir(parents=True)
    (tmp_path / "dump.json").touch()
    monkeypatch.chdir(tmp_path)
    received: list[why_run.WhyFlags] = []
    monkeypatch.setattr(why_run, "execute", lambda flags, **_: received.append(flags))
    monkeypatch.setattr(success, "passes", lambda *_, **__: True)

    assert run(["why", *line.split()]) == 0
    assert [(flags.input.filenames, flags.pods) for flags in received] == [(paths, names)]
