"""No command writes over a file that it reads."""

import re
import shutil
import sys
from pathlib import Path

import click
import msgspec
import pytest

from springtide.cli.main import run
from tests.support.builders.bench_jobs import EXAMPLE, OPENB
from tests.support.builders.replica_manifests import configuration, workload
from tools.pages.commands import leaves

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"
BENCH = "bench openb --policy bestfit --workers 1"
ONE_RUN = f"{BENCH} --seeds 1 --pods pods.csv"
MANIFEST = "replicas manifest --config chat.json --service-account chat"
OUTPUTS = {
    ("ui", "--export"): ("ui -f", "cluster.yaml"),
    ("snapshot", "--output-file"): ("snapshot -f", "cluster.yaml"),
    ("headroom", "--svg"): ("headroom -f", "cluster.yaml"),
    ("gang simulate", "--svg"): ("gang simulate --days 1 -f", "tidal.yaml"),
    ("bench openb", "--json"): (f"{ONE_RUN} --nodes", "nodes.csv"),
    ("bench openb", "--curve"): (f"{ONE_RUN} --nodes", "nodes.csv"),
    ("bench openb", "--placements"): (f"{ONE_RUN} --nodes", "nodes.csv"),
    ("bench openb", "--plot"): (f"{ONE_RUN} --nodes", "nodes.csv"),
    ("replicas manifest", "--output-dir"): (f"{MANIFEST} --workload", "workload.json"),
}
"""For each output option: a command line that ends before an input, and a valid such input."""
Captured = pytest.CaptureFixture[str]


@pytest.fixture(autouse=True)
def _inputs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", "missing")
    for path in (
        EXAMPLES / "card-memory/cluster.yaml",
        EXAMPLE / "nodes.csv",
        EXAMPLE / "pods.csv",
    ):
        shutil.copy(path, ".")
    tidal = [path.read_text() for path in sorted(EXAMPLES.glob("tidal/*.yaml"))]
    Path("tidal.yaml").write_text("\n---\n".join(tidal))
    Path("chat.json").write_bytes(msgspec.json.encode(configuration()))
    Path("workload.json").write_bytes(msgspec.json.encode(workload()))
    Path("out").mkdir()


def contents() -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in Path().rglob("*")}


def refusal(line: str, capsys: Captured) -> str:
    """Return the error of a command line, which must fail and change no file."""
    before = contents()
    assert run(line.split()) == 2
    assert contents() == before
    return capsys.readouterr().err


def destination(option: str) -> tuple[str, Path]:
    """Return a value for the option, and a file that it then writes."""
    if option == "--output-dir":
        return "out", Path("out/rolebinding.yaml")
    return "out/result.svg", Path("out/result.svg")


@pytest.mark.parametrize(
    "spelling", ["same", "absolute", "link", "linked output", "linked folder", "hard link", "stdin"]
)
@pytest.mark.parametrize(("command", "option"), OUTPUTS)
def test_output_that_is_an_input_is_refused(
    command: str, option: str, spelling: str, capsys: Captured, monkeypatch: pytest.MonkeyPatch
) -> None:
    start, source = OUTPUTS[command, option]
    value, target = destination(option)
    shutil.copy(source, target)
    name = "alias"
    match spelling:
        case "same":
            name = str(target)
        case "absolute":
            name = str(target.absolute())
        case "link":
            Path(name).symlink_to(target)
        case "linked output":
            target.symlink_to(target.rename(name).absolute())
        case "linked folder":
            Path(name).symlink_to("out")
            name = f"alias/{target.name}"
        case "hard link":
            Path(name).hardlink_to(target)
        case "stdin":
            name = "-"

    with target.open() as stdin:
        monkeypatch.setattr(sys, "stdin", stdin)
        error = refusal(f"{start} {name} {option} {value}", capsys)

    assert f"{option} would overwrite {target}, which this command reads" in error
    assert "Choose another path." in error


@pytest.mark.sampled
@pytest.mark.parametrize(("command", "option"), OUTPUTS)
def test_earlier_output_is_replaced(command: str, option: str) -> None:
    start, source = OUTPUTS[command, option]
    value, target = destination(option)
    target.write_text("earlier")

    assert run(f"{start} {source} {option} {value}".split()) == 0
    assert target.read_text() != "earlier"


@pytest.mark.parametrize(
    ("line", "path"),
    [
        ("ui {} --export {}", "dump"),
        ("ui out --export {}", "out/deep/dump.JSON.gz"),
        ("ui cluster.yaml --groups {} --export {}", "groups"),
        ("ui cluster.yaml --previous out --export {}", "out/old.yaml"),
        ("ui cluster.yaml --prices {} --export {}", "prices"),
        ("ui cluster.yaml --prometheus-token-file {} --export {}", "token"),
        ("ui cluster.yaml --prometheus-headers-file {} --export {}", "headers"),
        ("ui cluster.yaml --prometheus invalid --export {}", "ca.pem"),
        ("headroom cluster.yaml --manifest {} --svg {}", "job"),
        ("snapshot --kubeconfig {} --output-file {}", "config"),
        ("snapshot -A --output-file {}", ".kube/config"),
        (f"{BENCH} --nodes nodes.csv --pods {{}} --json {{}}", "list"),
        ("replicas manifest --config {} -n a -l a=b --output-dir out", "out/role.yaml"),
        (
            "replicas manifest --config {} -n a -l a=b -o json --output-dir new/../out",
            "out/patch/statefulset.json",
        ),
    ],
)
def test_every_kind_of_input_is_kept(
    line: str, path: str, capsys: Captured, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("KUBECONFIG")
    monkeypatch.setenv("HOME", str(Path.cwd()))
    monkeypatch.setenv("SSL_CERT_FILE", "ca.pem")
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    shutil.copy("chat.json", path)

    assert f"{path}, which this command reads" in refusal(line.replace("{}", path), capsys)


def test_every_file_of_the_kubeconfig_variable_is_kept(
    capsys: Captured, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", "missing:chat.json")

    assert "would overwrite chat.json" in refusal("snapshot -A --output-file chat.json", capsys)


@pytest.mark.parametrize("part", ["arrivals", "noderank", "placements"])
def test_files_of_a_replay_are_kept(part: str, capsys: Captured) -> None:
    shutil.copytree(OPENB / "golden", "golden")
    prefix = "golden/default_t13_s42"

    error = refusal(f"{BENCH} --replay {prefix} --check --curve {prefix}_{part}.csv", capsys)

    assert f"--curve would overwrite {prefix}_{part}.csv" in error


@pytest.mark.parametrize("name", ["report.html", ".hidden.json"])
def test_file_that_an_input_directory_skips_is_replaced(name: str) -> None:
    shutil.copy("cluster.yaml", "out")
    Path("out", name).write_text("earlier")

    assert run(["ui", "out", "--export", f"out/{name}"]) == 0
    assert Path("out", name).read_text() != "earlier"


def test_two_outputs_cannot_share_a_file(capsys: Captured) -> None:
    error = refusal(f"{ONE_RUN} --nodes nodes.csv --json a --curve ./a", capsys)

    assert "--json and --curve both write ./a. Choose another path." in error


@pytest.mark.parametrize(
    ("command", "option"), [key for key in OUTPUTS if key[0] not in {"ui", "snapshot"}]
)
def test_dash_is_refused_where_it_is_not_standard_output(
    command: str, option: str, capsys: Captured
) -> None:
    start, source = OUTPUTS[command, option]

    assert "'-'" in refusal(f"{start} {source} {option} -", capsys)


def test_every_output_option_is_tested() -> None:
    """An output is an option whose help speaks of writing or plotting to a file or directory."""
    found = set()
    for name, command in leaves().items():
        for param in command.params:
            text = (param.help or "") if isinstance(param, click.Option) else ""
            is_path = isinstance(param.type, click.Path) or re.search(r"(?i)\b(file|dir)\b", text)
            if is_path and re.search(r"(?i)\b(write|plot|save)\b", text):
                found.add((name, param.opts[-1]))

    assert found == set(OUTPUTS)
