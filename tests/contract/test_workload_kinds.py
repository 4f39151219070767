"""Every workload kind goes through the same life, and only its operator's module knows its name."""

import ast
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from springtide.apps import snapshot
from springtide.cli.main import run
from springtide.wire.documents import decode
from springtide.wire.k8s.api_resources import RESOURCES
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.k8s.controllers.status import (
    OperatorStatus,
    Phase,
    is_service,
    rolls_pods,
    runs_in_turns,
    status_of,
)
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.job_endings import ending_of
from springtide.wire.source import InputSource
from tests.support.builders.applied import Reports, job, node, service, stored, template
from tests.support.builders.workloads import (
    EXPECTED,
    MANIFESTS,
    REPLICATED,
    RUNTIMES,
    as_list,
    manifest,
    read,
)
from tools import kind_table

ROOT = Path(__file__).resolve().parents[2]
NVIDIA = stored(manifest("node.k8s.io/v1", "RuntimeClass", None, "nvidia")) | {"handler": "nvidia"}
CLUSTER = [node("a", 16), NVIDIA, *(stored(runtime, namespace="ml") for runtime in RUNTIMES)]


class Life(NamedTuple):
    """The statuses that an operator writes. A service has no end."""

    running: dict
    failed: dict | None = None
    succeeded: dict | None = None


def by_conditions(*types):
    return Life(*({"conditions": [{"type": name, "status": "True"}]} for name in types))


KUBEFLOW = ("AscendJob", "PyTorchJob", "TFJob", "MPIJob", "XGBoostJob", "PaddleJob", "JAXJob")
SERVING_KINDS = (
    *("LLMInferenceService", "NIMService", "NIMPipeline", "StormService", "RayClusterFleet"),
    *("VLLMRuntime", "DisaggregatedSet", "PodCliqueSet", "DynamoGraphDeployment", *REPLICATED),
    *("RoleBasedGroup", "ModelServing"),
)
LIVES = {
    "Job": Life(*(nest("state.phase", phase) for phase in ("Running", "Failed", "Completed"))),
    **dict.fromkeys(KUBEFLOW, by_conditions("Running", "Failed", "Succeeded")),
    "TrainJob": by_conditions("Created", "Failed", "Complete"),
    "JobSet": by_conditions("StartupPolicyCompleted", "Failed", "Completed"),
    "LeaderWorkerSet": by_conditions("Available"),
    "RayCluster": by_conditions("RayClusterProvisioned"),
    "RayJob": Life(
        {"jobDeploymentStatus": "Running", "jobStatus": "RUNNING"},
        {"jobDeploymentStatus": "Failed", "jobStatus": "FAILED"},
        {"jobDeploymentStatus": "Complete", "jobStatus": "SUCCEEDED"},
    ),
    "RayService": by_conditions("Ready"),
    "InferenceService": by_conditions("Ready"),
    **dict.fromkeys(SERVING_KINDS, by_conditions("Ready")),
    "SparkApplication": Life(
        *(nest("applicationState.state", state) for state in ("RUNNING", "FAILED", "COMPLETED"))
    ),
}
every_kind = pytest.mark.parametrize("row", TABLE, ids=lambda row: row.kind)


@pytest.fixture
def why(tmp_path, capsys):
    def ask(row, *objects):
        name = f"{row.typed_name}/ml/w"
        code, report = Reports(tmp_path, capsys).run("why", [*CLUSTER, *objects], (), name)
        return code, report["jobs"][0]

    return ask


def sample(row, status=None):
    return stored(MANIFESTS[row.kind], status, namespace="ml")


def entry_of(value):
    (entry,) = read(value).workloads.values()
    return entry


def anonymised_entry_of(value):
    source = InputSource("in.json", as_list([value]).encode())
    saved = snapshot.run([source], snapshot.SnapshotOptions(key=b"key"))
    (entry,) = decode([InputSource("saved.json", saved.data)]).workloads.values()
    return entry


def ready_pods(row):
    owner = {"kind": row.kind, "name": "w", "uid": f"uid-{row.kind}-w", "controller": True}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    for pod in read(*CLUSTER, sample(row)).manifests:
        spec = template(EXPECTED[row.kind][pod.name], nodeName="a")["spec"]
        value = manifest("v1", "Pod", spec, pod.name, labels=dict(pod.labels))
        yield stored(value, status, namespace="ml", ownerReferences=[owner])


@every_kind
def test_pending_workload_has_its_pods_planned(row, why):
    code, answer = why(row, sample(row))

    assert (code, answer["verdict"]) == (0, "StartsNow")
    assert {pod.name for pod in read(*CLUSTER, sample(row)).manifests} == set(EXPECTED[row.kind])


@every_kind
def test_running_workload_lacks_no_pod_and_has_not_ended(row, why):
    value = sample(row, LIVES[row.kind].running)

    code, answer = why(row, value, *ready_pods(row))

    assert (code, answer["verdict"]) == (0, "Scheduled")
    assert ending_of(entry_of(value)) is None


@pytest.mark.parametrize("row", [row for row in TABLE if row.can_end], ids=lambda row: row.kind)
@pytest.mark.parametrize(("how", "expected"), [("failed", 1), ("succeeded", 0)])
def test_ended_job_says_how_and_needs_no_pod(row, how, expected, why):
    value = sample(row, getattr(LIVES[row.kind], how))

    code, answer = why(row, value)

    assert code == expected
    assert f"has {how}" in answer["answer"]
    assert not read(*CLUSTER, value).manifests
    assert ending_of(anonymised_entry_of(value)).how == how


@every_kind
def test_kind_either_ends_or_is_a_service(row):
    entry = entry_of(sample(row))

    assert row.can_end == (LIVES[row.kind].failed is not None) != is_service(entry)
    assert runs_in_turns(entry) == (row.kind == "JobSet")


@pytest.mark.parametrize("value", [job(), service(), service(kind="StatefulSet")])
def test_of_built_in_kinds_only_a_job_ends_and_runs_in_turns(value):
    entry = entry_of(stored(value))

    assert runs_in_turns(entry) == (value["kind"] == "Job") != is_service(entry)


SERVICES = {"LeaderWorkerSet", "RayService", "InferenceService", *SERVING_KINDS}
# The owner that a running operator gives its pods, if it is not the workload.
CHILD_KINDS = {
    "TrainJob": "Job",
    "JobSet": "Job",
    "LeaderWorkerSet": "StatefulSet",
    "RayJob": "RayCluster",
    "RayService": "RayCluster",
    "InferenceService": "ReplicaSet",
    "StormService": "RoleSet",
    "RayClusterFleet": "RayCluster",
    "PodCliqueSet": "PodClique",
    "RoleBasedGroup": "RoleInstance",
    "DynamoGraphDeployment": "PodClique",
}
SERVING = {"ray.io/serve": "true"}


def owned_by(kind, name):
    return [{"kind": kind, "name": name, "uid": f"uid-{kind}-{name}", "controller": True}]


def peak(owners, labels):
    """Return a full cluster, in which an urgent gang has its minimum and wants one more pod."""

    def pod(name, node_name, priority, **metadata):
        spec = template(schedulerName="springtide-gang", nodeName=node_name, priority=priority)
        status = {"phase": "Running" if node_name else "Pending"}
        return stored(manifest("v1", "Pod", spec["spec"], name), status, namespace="ml", **metadata)

    gang = {"springtide.io/gang": "w", "springtide.io/gang-min-size": "2"}
    metadata = {"ownerReferences": owners, "labels": labels, "annotations": gang}
    members = [
        pod(f"w-{index}", name, 1000, **metadata) for index, name in enumerate(("a", "a", ""))
    ]
    return [
        node("a", 3),
        pod("victim", "a", 1, ownerReferences=owned_by("Job", "victim")),
        *members,
    ]


@pytest.fixture
def evicted(tmp_path, capsys):
    def plan(objects):
        path = tmp_path / "peak.json"
        path.write_text(as_list(objects))
        run(["gang", "plan", "-o", "json", "-f", str(path)])
        report = json.loads(capsys.readouterr().out)
        assert report["jobs"]
        assert report["problems"] == []
        return [item["pod"] for item in report["evictions"]]

    return plan


@every_kind
def test_only_a_service_evicts_beyond_its_minimum_when_only_pods_are_seen(row, evicted):
    planned = read(*CLUSTER, sample(row)).manifests[0]
    labels = dict(planned.labels) | (SERVING if row.kind == "RayService" else {})

    victims = evicted(peak(owned_by(CHILD_KINDS.get(row.kind, row.kind), "w"), labels))

    assert victims == (["ml/victim"] if row.kind in SERVICES else [])
    assert planned.facts.is_service == (row.kind in SERVICES)


@pytest.mark.parametrize(("kind", "victims"), [("RayService", ["ml/victim"]), ("RayJob", [])])
def test_ray_cluster_takes_the_answer_of_its_stored_parent(kind, victims, evicted):
    parent = stored(MANIFESTS[kind], LIVES[kind].running, namespace="ml")

    assert evicted([parent, *peak(owned_by("RayCluster", "w-abcde"), {})]) == victims


def test_unknown_kind_evicts_nothing_beyond_its_minimum(evicted):
    assert evicted(peak(owned_by("Novel", "w"), SERVING)) == []


def test_pods_of_a_ray_service_stay_a_service_in_an_anonymised_snapshot():
    source = InputSource("in.json", as_list(peak(owned_by("RayCluster", "w"), SERVING)).encode())

    saved = snapshot.run([source], snapshot.SnapshotOptions(key=b"key"))

    pods = decode([InputSource("saved.json", saved.data)]).pods
    assert [pod.facts.is_service for pod in pods if pod.gang_links] == [True] * 3


def condition(status, reason="", message="", name="Ready"):
    return {"type": name, "status": status, "reason": reason, "message": message}


def ray_job(state, job_status=""):
    return "RayJob", {"jobDeploymentStatus": state, "jobStatus": job_status}


def ray_service(*conditions, observed=2, **clusters):
    status = {"conditions": list(conditions), "observedGeneration": observed}
    for name, states in clusters.items():
        applications = {f"acme{i}": {"status": state} for i, state in enumerate(states.split())}
        status[f"{name}ServiceStatus"] = {
            "rayClusterName": name,
            "applicationStatuses": applications,
        }
    return "RayService", status


def inference(*conditions, observed=2, **status):
    status |= {"conditions": list(conditions), "observedGeneration": observed}
    return "InferenceService", status


def raw_inference(reason):
    return inference(
        READY, condition("True", reason, name="PredictorReady"), deploymentMode="Standard"
    )


READY = condition("True")
UPGRADING = condition("True", name="UpgradeInProgress")
INVALID = condition("False", "ValidationFailed")
NO_IMAGE = condition("False", "RevisionFailed", 'Unable to fetch image "acme"')
NOT_CONFIGURED = NO_IMAGE | {"type": "PredictorConfigurationReady"}


@pytest.mark.parametrize(
    ("case", "phase"),
    [
        (ray_job("Initializing"), Phase.STARTING),
        (ray_job("Running"), Phase.STARTING),
        (ray_job("Running", "PENDING"), Phase.STARTING),
        (ray_job("Running", "RUNNING"), Phase.RUNNING),
        (ray_job("Running", "FAILED"), Phase.FAILING),
        (ray_job("Retrying", "FAILED"), Phase.FAILING),
        (ray_job("Running", "NOVEL"), None),
        (ray_job("Waiting"), None),
        (ray_job(["malformed"]), None),
        (ray_service(READY, active="RUNNING"), Phase.RUNNING),
        (ray_service(READY, active="RUNNING", observed=1), Phase.STARTING),
        (ray_service(active="RUNNING", observed=1), None),
        (ray_service(READY, active="RUNNING NOVEL"), None),
        (ray_service(READY, active="RUNNING DEPLOYING"), Phase.STARTING),
        (ray_service(READY, active="UNHEALTHY"), Phase.FAILING),
        (ray_service(READY, active="DEPLOYING DEPLOY_FAILED"), Phase.FAILED),
        (ray_service(READY, active="DEPLOY_FAILED", observed=1), Phase.STARTING),
        (ray_service(READY, UPGRADING, active="DEPLOY_FAILED", pending=""), Phase.STARTING),
        (ray_service(READY, UPGRADING, active="RUNNING", pending="DEPLOY_FAILED"), Phase.FAILED),
        (ray_service(condition("False", "Initializing"), pending=""), Phase.STARTING),
        (ray_service(condition("False", "InitializingTimeout"), observed=1), Phase.FAILED),
        (ray_service(INVALID, observed=1), Phase.FAILING),
        (ray_service(INVALID), Phase.STARTING),
        (inference(READY), Phase.RUNNING),
        (inference(READY, observed=1), None),
        (inference(READY, modelStatus={"transitionStatus": "InvalidSpec"}), Phase.FAILING),
        (inference(READY, modelStatus={"transitionStatus": "UpToDate"}), Phase.RUNNING),
        (inference(condition("Unknown")), Phase.STARTING),
        (inference(NO_IMAGE), Phase.FAILED),
        (inference(NO_IMAGE, observed=1), Phase.STARTING),
        (inference(NO_IMAGE, observed=3), Phase.FAILING),
        (inference(condition("False", "RevisionMissing"), NOT_CONFIGURED), Phase.FAILED),
        (inference(condition("False", "RevisionFailed", "0/1 nodes are available")), Phase.FAILING),
        (inference(condition("False", "MinimumReplicasUnavailable")), Phase.STARTING),
        (inference(condition("False", "ProgressDeadlineExceeded")), Phase.FAILING),
        (raw_inference("MinimumReplicasAvailable"), None),
        (raw_inference("NewReplicaSetAvailable"), Phase.RUNNING),
        (("LeaderWorkerSet", {"observedGeneration": 1}), Phase.STARTING),
        (("LeaderWorkerSet", {"observedGeneration": 2}), None),
        (("RayCluster", {"observedGeneration": 1}), None),
        (("PyTorchJob", LIVES["PyTorchJob"].running), None),
    ],
)
def test_status_has_its_phase_also_in_an_anonymised_snapshot(case, phase):
    kind, status = case
    value = stored(MANIFESTS[kind], status, generation=2)

    plain, anonymised = status_of(entry_of(value)), status_of(anonymised_entry_of(value))

    assert (plain and plain.phase) == (anonymised and anonymised.phase) == phase
    assert b"acme" not in bytes(anonymised_entry_of(value).workload.status)


def test_status_quotes_the_operator():
    time = "2026-03-01T10:00:00Z"
    status = {"conditions": [INVALID | {"message": "no head", "lastTransitionTime": time}]}

    assert status_of(
        entry_of(stored(MANIFESTS["RayService"], status, generation=1))
    ) == OperatorStatus(
        phase=Phase.FAILED, reason="Ready=False", message="ValidationFailed: no head", time=time
    )


@pytest.mark.parametrize(
    ("kind", "patch"),
    [
        ("RayService", nest("spec.suspend", value=True)),
        ("InferenceService", nest("metadata.annotations", {"serving.kserve.io/stop": "true"})),
    ],
)
def test_stopped_service_is_not_starting(kind, patch):
    value = stored(merge(MANIFESTS[kind], patch), {"conditions": [condition("False")]})

    assert status_of(entry_of(value)) is None


@pytest.mark.parametrize("job_status", ["FAILED", "SUCCEEDED", "STOPPED"])
def test_complete_ray_job_has_failed_only_if_rays_job_has(job_status):
    kind, status = ray_job("Complete", job_status)

    ending = ending_of(entry_of(stored(MANIFESTS[kind], status)))

    assert ending.has_failed == (job_status == "FAILED")


@pytest.mark.parametrize(
    ("value", "rolls"),
    [
        (service(), True),
        (service(kind="ReplicaSet"), False),
        (service(kind="StatefulSet"), True),
        (service(kind="StatefulSet", updateStrategy={"type": "OnDelete"}), False),
        (MANIFESTS["LeaderWorkerSet"], True),
        (MANIFESTS["InferenceService"], True),
        (MANIFESTS["RayJob"], False),
        (MANIFESTS["RayCluster"], False),
        (merge(MANIFESTS["RayCluster"], nest("spec.upgradeStrategy.type", "Recreate")), True),
        (MANIFESTS["RayService"], True),
        (merge(MANIFESTS["RayService"], nest("spec.upgradeStrategy.type", "None")), False),
    ],
)
def test_changed_template_replaces_pods_by_kind_and_strategy(value, rolls):
    assert rolls_pods(entry_of(stored(value))) == rolls


OPERATORS = "wire/k8s/controllers/operators/"


def literals(text):
    """Yield the strings of a module, without its docstrings."""
    nodes = list(ast.walk(ast.parse(text)))
    docstrings = {item.value for item in nodes if isinstance(item, ast.Expr)}
    for item in nodes:
        if (
            isinstance(item, ast.Constant)
            and isinstance(item.value, str)
            and item not in docstrings
        ):
            yield item.value


def test_only_its_operators_module_names_a_kind():
    # These names also mean other things.
    names = [row.kind for row in TABLE if row.kind not in {"Job", "Rollout", "Notebook"}]
    pattern = re.compile(rf"\b({'|'.join(names)})\b")
    source, found = ROOT / "src/springtide", []
    for path in source.rglob("*.py"):
        relative, text = path.relative_to(source).as_posix(), path.read_text()
        if not relative.startswith(OPERATORS) and any(name in text for name in names):
            found += [(relative, value) for value in literals(text) if pattern.search(value)]

    assert found == []


def test_engine_names_no_label_of_an_operator():
    keys = {key for row in TABLE for key in (*row.name_labels, *row.role_labels) if "/" in key}
    # Volcano is also a scheduler, whose own keys the engine honours. The others are no operator's own.
    domains = {key.partition("/")[0] for key in keys} - {
        "volcano.sh",
        "app.kubernetes.io",
        "nvidia.com",
    }
    texts = {path: path.read_text() for path in (ROOT / "src/springtide/engine").rglob("*.py")}

    assert [path for path in texts if any(f'"{name}/' in texts[path] for name in domains)] == []


def test_table_is_loaded_as_it_is_written():
    assert kind_table.TARGET.read_text() == kind_table.table_json(), "Run `make chart`."


def test_no_operator_is_missed_in_a_cluster_that_lacks_it():
    kinds = {(row.group, row.kind) for row in TABLE}

    assert all(api.is_optional for api in RESOURCES if (api.group, api.kind) in kinds)


@every_kind
def test_row_names_the_source_from_which_it_was_read(row):
    assert re.search(r"\d", row.source)


# The table is built on import, so the new row must join it in a process of its own.
WITH_NEW_KIND = """
import json, pathlib, sys, yaml

def read_bytes(path, original=pathlib.Path.read_bytes):
    if path.name != "table.json":
        return original(path)
    return json.dumps(json.loads(original(path)) + yaml.safe_load(sys.argv[1])).encode()

pathlib.Path.read_bytes = read_bytes
from springtide.cli.main import run
sys.exit(run(["why", "tunejob/w", "-o", "json", "-f", "-"]))
"""


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("phase", "code", "words"),
    [("Pending", 0, "starts now"), ("Failed", 1, "has failed"), ("Succeeded", 0, "has succeeded")],
)
def test_row_in_the_guide_is_enough_for_a_new_kind(phase, code, words):
    guide = (ROOT / "docs/development/extending.md").read_text()
    row = re.search(r"## Add an operator.*?```yaml(.*?)```", guide, re.DOTALL)[1]
    value = manifest("example.org/v1", "TuneJob", {"replicas": 1, "template": template()})

    done = subprocess.run(
        [sys.executable, "-c", WITH_NEW_KIND, row],
        input=as_list([node("a"), stored(value, {"phase": phase})]),
        capture_output=True,
        check=False,
        text=True,
    )

    assert done.returncode == code, done.stderr
    assert words in json.loads(done.stdout)["jobs"][0]["answer"]
