"""`doctor` finds the set-ups beside Kueue that fail at a load peak, and passes their healthy twins."""

import msgspec
import pytest

from springtide.apps.doctor.kueue_checks import check_kueue
from springtide.wire.k8s.installation import Deployment
from tests.support.builders import kueue
from tests.support.builders.applied import job, node, running, service, stored, template
from tests.support.builders.workloads import read

OURS = {"schedulerName": "springtide-gang"}
RECLAIMS = {"preemption": {"reclaimWithinCohort": "Any"}}
WAITS = {"waitForPodsReady": {"timeout": "30m"}}
NO_WAIT = {"featureGates": {"DisableWaitForPodsReady": True}}
IGNORE = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}


def fail_job(operator, *codes):
    return {"action": "FailJob", "onExitCodes": {"operator": operator, "values": codes}}


def controller(replicas, available):
    labels = {"app.kubernetes.io/name": "kueue", "control-plane": "controller-manager"}
    deployment = service(replicas) | {"metadata": {"name": "kueue", "labels": labels}}
    return stored(deployment, {"availableReplicas": available})


def admitted(owner, queue, conditions=()):
    workload = kueue.running(owner["metadata"]["name"], queue, "gpu", kind=owner["kind"])
    workload["metadata"]["namespace"] = "default"
    workload["metadata"]["ownerReferences"][0]["uid"] = owner["metadata"]["uid"]
    workload["status"]["conditions"] += [{"type": name, "status": "True"} for name in conditions]
    return workload


def diagnose(
    *more, inside=True, quotas=(2, 0), serving=RECLAIMS, config=(), deployments=(), **parts
):
    """A replica and a job run on a node each. `parts` change `chat`, `train` or its `conditions`."""
    chat = running(service(pods=template(**OURS | {"priority": 1000} | parts.get("chat", {}))), "a")
    training = job(name="train", **parts.get("train", {}))
    training["spec"]["template"]["spec"] |= OURS | {"priority": 100}
    train = running(training, "b")
    objects = [
        *(node(name, pool="gpu") for name in "ab"),
        kueue.flavor("gpu"),
        *kueue.queue("serving", {"gpu": quotas[0]}, cohortName="all", **serving),
        *kueue.queue("team", {"gpu": quotas[1]}, cohortName="all"),
        admitted(train[0], "team", parts.get("conditions", ())),
        *([admitted(chat[-1], "serving")] if inside else ()),
        *([] if config is None else [kueue.configuration(**dict(config))]),
    ]
    listed, notes = [msgspec.convert(item, Deployment) for item in deployments], []
    findings = check_kueue(read(*objects, *chat, *train, *more), listed, notes)
    return {item.object: item.message for item in findings}, notes


@pytest.mark.parametrize(
    ("options", "name", "text"),
    [
        (
            {"quotas": (1, 1)},
            "ClusterQueue/serving",
            "owns 1 nvidia.com/gpu of flavor gpu, and its cohort has 2",
        ),
        ({"serving": {}}, "ClusterQueue/serving", "to team, and never takes them back"),
        ({"deployments": [controller(1, 1)]}, "Deployment/default/kueue", "It has one replica"),
        (
            {"deployments": [controller(2, 0)]},
            "Deployment/default/kueue",
            "No replica is available",
        ),
        (
            {"train": {"podFailurePolicy": {"rules": [IGNORE, fail_job("NotIn", 0)]}}},
            "Job/default/train",
            "can end it when Kueue suspends it",
        ),
        ({"inside": False}, "Deployment/default/w", "may evict Job/default/train"),
        ({"inside": False, "config": WAITS}, "Deployment/default/w", "may evict Job/default/train"),
        (
            {"inside": False, "conditions": ["PodsReady"]},
            "Deployment/default/w",
            "time such a job out",
        ),
    ],
)
def test_a_trap_is_found(options, name, text):
    findings, _ = diagnose(**options)

    assert list(findings) == [name]
    assert text in findings[name]


@pytest.mark.parametrize(
    "options",
    [
        {"config": WAITS, "deployments": [controller(2, 1)]},
        {"quotas": ({"nominalQuota": 1, "borrowingLimit": 0}, 1)},
        {"quotas": ({"nominalQuota": 2, "lendingLimit": 0}, 0), "serving": {}},
        {"quotas": (1, 1), "chat": {"schedulerName": "default-scheduler"}},
        {"quotas": (1, 1), "serving": RECLAIMS | {"newField": 1}},
        {"train": {"podFailurePolicy": {"rules": [IGNORE, fail_job("In", 42)]}}},
        {"inside": False, "config": NO_WAIT, "quotas": (1, 1), "deployments": [controller(1, 1)]},
        {
            "inside": False,
            "config": NO_WAIT,
            "train": {"podFailurePolicy": {"rules": [IGNORE, fail_job("NotIn", 0)]}},
        },
        {
            "inside": False,
            "conditions": ["PodsReady"],
            "config": {"waitForPodsReady": {"timeout": "30m", "recoveryTimeout": "0s"}},
        },
        {"inside": False, "config": WAITS, "chat": {"priority": 100}},
        {"inside": False, "config": WAITS, "chat": {"preemptionPolicy": "Never"}},
        {"inside": False, "config": WAITS, "chat": {"nodeSelector": {"pool": "other"}}},
    ],
    ids=str,
)
def test_a_healthy_twin_is_not_reported(options):
    assert diagnose(**options) == ({}, [])


def test_the_quota_of_a_service_without_replicas_is_not_taken_for_a_teams():
    idle = service(0) | {"metadata": {"name": "idle", "namespace": "ml"}}
    idle["metadata"]["labels"] = {f"{kueue.GROUP}/queue-name": "team"}

    assert diagnose(quotas=(1, 1), deployments=[idle]) == ({}, [])


def test_a_timeout_that_cannot_be_read_is_only_a_note():
    findings, (note,) = diagnose(inside=False, conditions=["PodsReady"], config=None)

    assert (findings, "it is not known" in note) == ({}, True)


def test_a_job_that_our_own_eviction_may_end_gets_a_note():
    findings, (note,) = diagnose(train={"activeDeadlineSeconds": 600})

    assert (findings, "may end Job/default/train for good" in note) == ({}, True)
