"""What `doctor` says of a workload's Services, and of the events of a leader that sets the count."""

import json

import pytest

from springtide.base.annotations import REPLICA
from springtide.base.timestamps import format_timestamp
from springtide.edge.kube import ApiResponse
from springtide.model.event import REPLICAS_COMPONENT
from springtide.replicas.model.scaling_events import BlockReason
from springtide.replicas.wire.services import patch_command
from tests.integration.doctor.test_doctor import EXTERNAL, NOW, Cluster, register
from tests.support.builders.charts import CONFIG, LABELS, service

SERVING = LABELS | {"hpa_scaling_target": "1", "hpa_scaling_ready": "1"}
THROUGH_HPA = {"scaler": "external", "prometheus": CONFIG["prometheus"]}
PATCH = patch_command("chat", "game")


class ScaledCluster(Cluster):
    """Also has the healthy StatefulSet game/chat, whose leader sets the count."""

    def __init__(self, **fields):
        super().__init__()
        self.events, self.services = [], [service(selector=SERVING)]
        config = CONFIG | {
            "scaler": "leader",
            "prometheus": None,
            "workload": {"name": "chat", "kind": "StatefulSet"},
            "controller": {"enabled": True},
            "metrics": {"enabled": True},
            "store": {"kubernetes": {"selector": "app=chat"}},
        }
        self.files["chat"] = {"configuration.json": json.dumps(config | fields)}
        self.add_replica("chat-0", labels=SERVING, annotations={REPLICA: ""})

    def add_replica(self, name, **metadata):
        owner = {"kind": "StatefulSet", "name": "chat", "uid": "1", "controller": True}
        metadata |= {"name": name, "namespace": "game", "ownerReferences": [owner]}
        volume = {"name": "config", "configMap": {"name": "chat"}}
        spec = {"nodeName": "a", "containers": [{"name": "c"}], "volumes": [volume]}
        self.pods.append({"metadata": metadata, "spec": spec, "status": {"phase": "Running"}})

    def record(self, reason, age_s=0, name="chat", component=REPLICAS_COMPONENT):
        self.events.append({
            "involvedObject": {"kind": "StatefulSet", "namespace": "game", "name": name},
            "source": {"component": component},
            "reason": reason,
            "message": "It waits. 10.0.0.1 is silent. Open the port 9399.",
            "firstTimestamp": format_timestamp(NOW.timestamp() - 3000),
            "lastTimestamp": format_timestamp(NOW.timestamp() - age_s),
        })  # fmt: skip

    async def get(self, path, query):
        if path.rpartition("/")[2] in self.forbidden:
            return ApiResponse(status=403, body=b"{}")
        return await super().get(path, query)

    def counts(self):
        report = self.report()
        return len(report.findings), len(report.notes)


@pytest.mark.parametrize("reason", sorted({*BlockReason} - {BlockReason.SERVICE_UNCHANGED}))
def test_block_is_a_finding_if_it_is_a_fault_and_otherwise_a_note(reason):
    cluster = ScaledCluster()
    cluster.record(reason)
    assert cluster.counts() == ((1, 0) if reason.is_fault else (0, 1))


def test_finding_has_the_reason_and_the_message_of_the_block():
    cluster = ScaledCluster()
    cluster.record("LoadUnknown")

    (finding,) = cluster.report().findings

    assert finding.object == "StatefulSet/game/chat"
    assert finding.message == "Its scaling is blocked (LoadUnknown)."
    assert finding.remedy == "It waits. 10.0.0.1 is silent. Open the port 9399."


@pytest.mark.parametrize(
    ("events", "counts"),
    [
        ([], (0, 0)),
        ([("LoadUnknown", 180)], (1, 0)),
        ([("LoadUnknown", 181)], (0, 0)),
        ([("ScalingResumed", 9), ("LoadUnknown", 9)], (0, 0)),
        ([("LoadUnknown", 9), ("ScalingResumed", 90)], (1, 0)),
        ([("LoadUnknown", 9), ("ScaledUp", 1)], (1, 0)),
        ([("Draining", 9), ("LoadUnknown", 70)], (0, 1)),
        ([("LoadUnknown", 0, "web")], (0, 0)),
        ([("FailedScale", 0, "chat", "other-operator")], (0, 0)),
    ],
)
def test_only_the_current_block_of_the_workload_counts(events, counts):
    cluster = ScaledCluster()
    for event in events:
        cluster.record(*event)
    assert cluster.counts() == counts


@pytest.mark.parametrize(
    ("ages_s", "findings"), [([60], 0), ([60, 2400], 1), ([1900, 2400], 0)], ids=str
)
def test_count_that_keeps_being_reset_is_a_finding(ages_s, findings):
    cluster = ScaledCluster()
    for age_s in ages_s:
        cluster.record("CountReset", age_s)
    cluster.record("ScaledUp")

    report = cluster.report()

    assert len(report.findings) == findings
    for finding in report.findings:
        assert "lowered its count 2 times" in finding.message
        assert "spec.replicas" in finding.remedy


def test_unchanged_service_is_one_finding_until_it_is_changed():
    cluster = ScaledCluster()
    cluster.record("ServiceUnchanged")
    assert cluster.counts() == (0, 0)

    cluster.services = [service()]

    (finding,) = cluster.report().findings
    assert PATCH in finding.remedy


def test_service_is_not_named_during_the_first_rollout():
    cluster = ScaledCluster()
    cluster.services = [service()]
    cluster.record("ServiceUnchanged")
    cluster.add_replica("chat-1", labels=LABELS)
    assert cluster.counts() == (0, 0)


def test_service_of_one_pod_is_not_named():
    cluster, own = ScaledCluster(), {"statefulset.kubernetes.io/pod-name": "chat-0"}
    cluster.pods[-1]["metadata"]["labels"] = SERVING | own
    cluster.services = [service(selector=own)]
    assert cluster.counts() == (0, 0)


@pytest.mark.parametrize(("fields", "notes"), [(THROUGH_HPA, 1), ({"mode": "observe"}, 0)])
def test_unchanged_service_is_no_finding_unless_a_leader_scales(fields, notes):
    cluster = ScaledCluster(**fields)
    cluster.services = [service()]
    assert cluster.counts() == (0, notes)


@pytest.mark.parametrize(
    ("fields", "plural", "findings"),
    [
        ({}, "events", ["incomplete"]),
        ({}, "services", ["autoscaler", "incomplete"]),
        (THROUGH_HPA, "services", []),
    ],
)
def test_forbidden_list_is_reported_as_not_checked(fields, plural, findings):
    cluster = ScaledCluster(**fields)
    cluster.record("ServiceUnchanged")
    cluster.forbidden.add(plural)

    report = cluster.report()

    assert [finding.check for finding in report.findings] == findings
    assert "not checked" in report.notes[0]


def test_configuration_without_a_source_of_the_load_is_a_finding():
    (finding,) = ScaledCluster(scaler="external").report().findings
    assert "The load of chat can never be known" in finding.message
    assert ScaledCluster(**THROUGH_HPA).counts() == (0, 0)


@pytest.mark.parametrize(("fields", "is_advised"), [({}, False), (THROUGH_HPA, True)])
def test_executor_is_not_advised_if_the_leader_scales(fields, is_advised):
    cluster = ScaledCluster(**fields)
    register(cluster, EXTERNAL, "keda")
    assert any("replicasExecutor" in note for note in cluster.report().notes) == is_advised
