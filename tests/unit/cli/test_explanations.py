"""`plan` and `why` name the cause, and read what older peers write."""

import json
import shutil
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.builders.gpu_clusters import GPU, plain_node, stored
from tests.support.builders.scale_down import invoke

CASES = Path(__file__).resolve().parents[2] / "cases"


@pytest.fixture
def edited(tmp_path):
    """Return a function that copies a case and replaces text in its files."""

    def edit(case, replacements):
        folder = shutil.copytree(CASES / case, tmp_path / case)
        for old, new in replacements.items():
            paths = [path for path in folder.iterdir() if old in path.read_text()]
            assert paths, old
            for path in paths:
                path.write_text(path.read_text().replace(old, new))
        return folder

    return edit


@pytest.fixture
def plan(capsys):
    def call(case, *flags):
        code = run(["plan", str(CASES / case), *flags, "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    return call


@pytest.fixture
def why(capsys):
    def call(case, *flags):
        code = run(["why", "-f", str(CASES / case), *flags, "-o", "json"])
        return code, json.loads(capsys.readouterr().out)["pods"][0]

    return call


def test_plan_names_unhealthy_devices():
    faulty = plain_node("gpu-1", {GPU: 7})
    faulty["status"]["capacity"] = faulty["status"]["allocatable"] | {GPU: "8"}

    output = invoke("plan", [faulty, stored("train", {GPU: 8})]).stdout

    assert f"1 of 8 {GPU} on gpu-1 is unhealthy" in output


def by_node(pod, field):
    return {node: verdict[field] for verdict in pod["verdicts"] for node in verdict["nodes"]}


def test_why_explains_a_tainted_gpu_node_next_to_a_cpu_node(why):
    code, pod = why("why-missing-toleration")

    sentences = by_node(pod, "sentence")
    assert code == 1
    assert sentences["gpu-1"] == "not tolerated: nvidia.com/gpu=present:NoSchedule"
    assert sentences["cpu-1"].startswith("no NVIDIA device is registered")
    assert pod["changes"][0]["text"] == "tolerate the taint nvidia.com/gpu=present:NoSchedule"


def test_text_registrations_with_seven_and_nine_fields_are_read(plan, why):
    code, report = plan("text-registration")

    assert (code, report["fitting"]) == (0, [{"pod": "ml/infer", "node": "gpu-1"}])
    assert by_node(why("text-registration")[1], "fits") == {"gpu-1": True, "gpu-2": True}


def test_why_names_the_node_annotation_and_error_of_a_malformed_registration(why, edited):
    code, pod = why(edited("text-registration", {"GPU-0,10": "GPU-0,ten", "GPU-9": "[GPU-9"}))

    reasons = by_node(pod, "reason")
    assert code == 1
    assert "hami.io/node-nvidia-register: invalid count field" in reasons["gpu-1"]
    assert "hami.io/node-nvidia-register: not a JSON document" in reasons["gpu-2"]


def sizes(report):
    return {group["name"]: (group["sizeBefore"], group["sizeAfter"]) for group in report["groups"]}


def nodes(report):
    return sorted(entry["node"] for entry in report["fitting"])


def test_the_row_of_a_group_names_its_taint(capsys, why):
    assert run(["plan", str(CASES / "taint-not-named")]) == 1

    lines = capsys.readouterr().out.splitlines()
    cause = "not tolerated: dedicated=research:NoSchedule"
    assert next(line for line in lines if line.startswith("gpu ")).endswith(cause)
    assert f"  On node gpu-1: {cause}." in lines
    assert why("taint-not-named")[1]["groups"][0]["detail"] == cause


@pytest.mark.parametrize(
    ("constraint", "cause"),
    [
        ("nodeSelector: {pool: gpus}", "the pod requires pool=gpus; the node's label is gpu"),
        (
            (
                "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
                "{nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [a]}]}]}}}"
            ),
            "the labels match no term of the required node affinity: pool In (a)",
        ),
        (
            (
                "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "
                "[{topologyKey: pool, labelSelector: {matchLabels: {app: db}}}]}}"
            ),
            "the pod needs a pod matching app=db in the same pool",
        ),
    ],
)
def test_a_selector_that_matches_nothing_is_named(plan, why, edited, constraint, cause):
    spec = f"  tolerations: [{{operator: Exists}}]\n  {constraint}\n  containers:"
    case = edited("taint-not-named", {"  containers:": spec})

    (stuck,) = plan(case)[1]["stuck"]
    assert stuck["closest"]["detail"] == cause
    assert stuck["causes"] == [f"On node gpu-1: {cause}."]
    assert by_node(why(case)[1], "sentence") == {"gpu-1": cause}


PLAIN_DEVICE = {
    "nvidia.com/gpu: '10'": "example.com/fpga: '1'",
    "nvidia.com/gpu: '1', nvidia.com/gpucores: '100'": "example.com/fpga: '1'",
}


@pytest.mark.parametrize("replacements", [{}, PLAIN_DEVICE], ids=["hami", "plain"])
def test_a_holder_of_equal_priority_is_named_but_not_stopped_if_it_is_of_the_same_job(
    plan, why, edited, replacements
):
    case = edited("rollout-holds-the-card", replacements)

    code, pod = why(case, "ml/llm-7c9b4-b")

    assert code == 1
    assert by_node(pod, "sentence")["gpu-1"].endswith("; devices used by ml/llm-5d8f7-a")
    changes = [(change["kind"], change["after"], change["pods"]) for change in pod["changes"]]
    sharing = [] if replacements else [("ShareDevices", "12288", [])]
    assert changes == [*sharing, ("RaiseMaxSize", "2", [])]
    assert plan(case)[1]["stuck"][0]["causes"] == ["On node gpu-1: devices used by ml/llm-5d8f7-a."]


def test_holders_are_not_blamed_if_the_card_is_too_small_anyway(why, edited):
    _, pod = why(edited("rollout-holds-the-card", {"gpucores: '100'": "gpumem: '30000'"}))

    assert "used by" not in pod["chain"]
    assert pod["changes"] == []


@pytest.mark.parametrize("message", ["", "0/1 nodes are available: something else."])
def test_only_a_real_condition_is_quoted_as_the_schedulers(capsys, edited, message):
    case = edited("rollout-holds-the-card", {"reason:": f"message: '{message}', reason:"})

    run(["why", "-f", str(case), "-o", "wide"])

    lines = capsys.readouterr().out.splitlines()
    quoted = [line for line in lines if "Scheduler message" in line]
    assert quoted == ([f"  Scheduler message: {message}"] if message else [])
    assert any(line.startswith("  Predicted scheduler message: 0/1") for line in lines)


def test_a_gang_goes_to_the_zone_that_takes_all_of_it(plan, why):
    code, report = plan("gang-in-one-zone")

    assert (code, nodes(report)) == (0, ["west-1", "west-1", "west-2"])
    assert why("gang-in-one-zone")[0] == 0


def test_a_gang_that_fits_no_zone_is_measured_in_the_best_one(plan, why, edited):
    case = edited("gang-in-one-zone", {"replicas: 3": "replicas: 5"})

    assert plan(case)[1]["gangs"][0]["running"] == 4
    assert why(case)[1]["gang"]["shortBy"] == 1


def test_a_native_sidecar_holds_memory_in_addition_to_the_app(plan, why):
    code, report = plan("native-sidecar-memory")

    assert (code, nodes(report), sizes(report)) == (0, [], {"gpu": (1, 2)})
    (verdict,) = why("native-sidecar-memory", "--all-nodes")[1]["verdicts"]
    assert verdict["reason"] == "1/1 CardInsufficientMemory"
    assert verdict["devices"][0]["devices"][0]["memoryFreeMiB"] == 24576 - 20000
    assert nodes(plan("native-sidecar-memory", "--strict-hami")[1]) == ["gpu-1"]


@pytest.mark.parametrize(
    ("flags", "node"),
    [(["binpack"], "npu-a"), (["spread"], "npu-a"), (["spread", "--strict-hami"], "npu-b")],
)
def test_one_npu_network_is_preferred_under_both_policies(plan, flags, node):
    assert nodes(plan("npu-spread-splits-networks", "--node-policy", *flags)[1]) == [node]


def test_910c_chips_go_in_pairs_only_in_a_super_pod(plan):
    assert nodes(plan("npu-unpaired-odd-count")[1]) == ["npu-1"]
    assert plan("npu-unpaired-odd-count", "--strict-hami")[0] == 1


@pytest.mark.parametrize("version", ["v1beta2", "v1beta3"])
def test_older_scheduler_configurations_are_read(plan, edited, version):
    code, report = plan(edited("scheduler-config-v1beta2", {"v1beta2": version}))

    assert (code, nodes(report)) == (0, ["gpu-1"])


def test_an_older_configuration_applies_despite_removed_fields_and_plugins(plan, edited):
    profile = """schedulerName: hami-scheduler
      plugins: {filter: {enabled: [{name: EBSLimits}]}, score: {enabled: [{name: SelectorSpread}]}}
      pluginConfig:
      - name: NodeAffinity
        args:
          apiVersion: kubescheduler.config.k8s.io/v1beta2
          addedAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms: [{matchExpressions: [{key: absent, operator: Exists}]}]
    healthzBindAddress: ''"""

    _, report = plan(
        edited("scheduler-config-v1beta2", {"{schedulerName: hami-scheduler}": profile})
    )

    assert "scheduler-enforced node affinity" in report["stuck"][0]["message"]


MIG_CARD = {'"mode":"hami-core"': '"mode":"mig"', "GPU-0,NVIDIA": "GPU-0[0-0],NVIDIA"}


def test_mig_without_geometries_names_the_missing_configuration(plan, why, edited):
    case = edited("rollout-holds-the-card", MIG_CARD | {"phase: Running": "phase: Succeeded"})

    code, report = plan(case)

    assert code != 0
    assert "knownMigGeometries" in report["problems"][0]["message"]
    assert "knownMigGeometries" in report["stuck"][0]["closest"]["detail"]
    assert "knownMigGeometries" in by_node(why(case)[1], "sentence")["gpu-1"]


def test_configured_geometries_apply_to_existing_and_new_nodes(plan, edited):
    case = edited("rollout-holds-the-card", MIG_CARD | {"maxSize: 1": "maxSize: 2"})
    geometries = [{"models": ["A10"], "allowedGeometries": [[{"memory": 24576, "count": 1}]]}]
    config = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "hami-scheduler-device", "namespace": "kube-system"},
        "data": {"device-config.yaml": json.dumps({"nvidia": {"knownMigGeometries": geometries}})},
    }
    (case / "config.json").write_text(json.dumps(config))

    code, report = plan(case)

    assert (code, nodes(report), sizes(report)) == (0, [], {"gpu": (1, 2)})
