"""Every command reads the same settings of the gang scheduler, and rejects the same values."""

import json
from pathlib import Path

import pytest

from springtide.cli.gang import serve
from springtide.cli.main import run
from springtide.model.gang_config import GangConfig
from tests.support.harness.gang_cluster import GangCluster, config_map

ONE_GANG = Path(__file__).parents[4] / "examples/one-gang"
CONF = "volcano-scheduler.conf"


def init_params(arguments):
    return json.dumps({"configurations": [{"name": "init-params", "arguments": arguments}]})


@pytest.fixture
def stored(tmp_path):
    """Return a ConfigMap's data as a manifest, and as the folder in which a pod mounts it."""

    def store(data):
        data = {CONF: "", **data}
        manifest, folder = tmp_path / "settings.json", tmp_path / "config"
        manifest.write_text(json.dumps(config_map("kube-system", "springtide-gang", data)))
        (folder / "..data").mkdir(parents=True)
        for key, text in data.items():
            (folder / "..data" / key).write_text(text)
            (folder / key).symlink_to(f"..data/{key}")
        return manifest, folder

    return store


@pytest.fixture
def served(monkeypatch):
    """Return the settings with which a server would start."""

    def start(*arguments):
        started = []
        monkeypatch.setattr(serve, "run_server", started.append)
        assert run(["gang", *arguments]) == 0
        return started[0].args[1]

    return start


def test_a_flag_overrides_the_config_map_only_if_it_is_passed(stored, served):
    data = {CONF: init_params({"return-hold": "1m"}), "preempt": "false", "pre-pull-limit": "3"}
    option = f"--config={stored(data)[1]}"

    assert served("run", option) == GangConfig(return_hold_s=60, preempts=False, pre_pulls_max=3)
    assert served("run", option, "--preempt", "--pre-pull-limit=0") == GangConfig(return_hold_s=60)


def test_the_flags_work_without_a_file(served):
    flags = "--reclaim=false", "--enqueue", "--move-replicas", "--persist-cache=false"

    assert served("run") == served("volcano") == GangConfig()
    assert served("run", *flags) == GangConfig(
        reclaims=False, enqueues=True, moves_replicas=True, persists_cache=False
    )


def test_replicas_are_not_moved_behind_volcano(stored, capsys):
    _, folder = stored({"move-replicas": "true"})

    assert run(["gang", "volcano", f"--config={folder}"]) == 2
    assert "move-replicas works only with `gang run`" in capsys.readouterr().err


def test_a_key_that_is_not_text_is_an_error(stored, capsys):
    _, folder = stored({"preempt": ""})
    (folder / "preempt").write_bytes(b"\xff\xfe\x00")

    assert run(["gang", "run", f"--config={folder}"]) == 2
    assert "data.preempt" in capsys.readouterr().err


@pytest.mark.parametrize(("value", "evicts"), [("true", True), ("false", False)])
def test_simulate_evicts_only_as_the_settings_allow(stored, capsys, value, evicts):
    manifest, _ = stored({"preempt": value, "reclaim": value})

    run(["gang", "simulate", "--days=1", "-ojson", str(ONE_GANG / "cluster.yaml"), str(manifest)])

    assert bool(json.loads(capsys.readouterr().out)["total"]["preferred"]["evictions"]) == evicts


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("gang run", 2),
        ("gang volcano", 2),
        ("gang plan", 2),
        ("gang simulate", 2),
        ("why", 1),
    ],
)
@pytest.mark.parametrize(
    ("data", "error"),
    [
        ({CONF: init_params({"eviction-delay": "soon"})}, "eviction-delay: 'soon' is invalid; use"),
        ({CONF: init_params({"eviction-dealy": "1m"})}, "did you mean eviction-delay?"),
        ({CONF: "configuration: []"}, "expected init-params under `configurations`"),
        ({"preempt": "yes"}, "data.preempt: 'yes' is invalid; use one of true, false"),
    ],
)
def test_a_bad_setting_is_an_error_everywhere(
    stored, tmp_path, capsys, *, command, code, data, error
):
    manifest, folder = stored(data)
    cluster = GangCluster("a", resource="nvidia.com/gpu")
    cluster.add_job("train", spec={"schedulerName": "springtide-gang"})
    (tmp_path / "cluster.json").write_text(cluster.dump())
    inputs = [f"-f{manifest}", f"-f{tmp_path}/cluster.json"]
    if command in {"gang run", "gang volcano"}:
        inputs = [f"--config={folder}", f"--kubeconfig={tmp_path}/absent"]

    assert run([*command.split(), *inputs]) == code
    assert error in " ".join("".join(capsys.readouterr()).split())


def test_a_bad_setting_of_volcano_does_not_concern_a_pod_without_a_policy(tmp_path, capsys):
    cluster = GangCluster("a", resource="nvidia.com/gpu")
    data = {CONF: init_params({"super-pod-size": "many"})}
    cluster.others = {"config": config_map("volcano-system", "volcano-scheduler-configmap", data)}
    cluster.add_pod("web", 1, spec={"schedulerName": "default-scheduler"})
    (tmp_path / "cluster.json").write_text(cluster.dump())

    run(["why", f"-f{tmp_path}/cluster.json", "-ojson"])

    problems = json.loads(capsys.readouterr().out)["problems"]
    assert not any(problem["isBlocking"] for problem in problems)
