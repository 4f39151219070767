"""`doctor` names the user's taints for a gang scheduler that is gone, and only then."""

import pytest

from springtide.base.taints import SCHEDULER_TAINT
from springtide.edge.cluster.errors import ForbiddenError
from springtide.model.gang import GANG_SCHEDULER
from tests.integration.doctor.test_doctor import Cluster, respond
from tests.integration.doctor.test_left_marks import CURRENT, STALE, config_map, findings


class Fenced(Cluster):
    """It has a tainted node for each value, and honors the selection of a ConfigMap by its name."""

    def __init__(self, *values, effect="NoSchedule"):
        super().__init__()
        self.hidden = ""
        for index, value in enumerate(values):
            taints = [{"key": SCHEDULER_TAINT, "value": value, "effect": effect}]
            self.nodes.append({"metadata": {"name": f"gpu-{index}"}, "spec": {"taints": taints}})

    def add_status(self, scheduler, time):
        self.configmaps.append(config_map(f"{scheduler}-status", {"time": time}))

    async def get(self, path, query):
        name = dict(query).get("fieldSelector", "").removeprefix("metadata.name=")
        if self.hidden in (path.rpartition("/")[2], name or None):
            raise ForbiddenError("forbidden")
        if path.endswith("/configmaps") and name:
            items = [item for item in self.configmaps if item["metadata"]["name"] == name]
            return respond({"kind": "List", "apiVersion": "v1", "metadata": {}, "items": items})
        return await super().get(path, query)


@pytest.mark.parametrize("value", [GANG_SCHEDULER, ""])
def test_taint_without_its_scheduler_is_a_finding(value):
    (finding,) = findings(Fenced(value, value))

    assert finding.message == (
        "The scheduler springtide-gang is gone, but your taint springtide.io/scheduler still "
        "keeps pods off 2 nodes (gpu-0, gpu-1)."
    )
    assert finding.remedy.endswith("kubectl taint nodes gpu-0 gpu-1 springtide.io/scheduler-`.")


@pytest.mark.parametrize(("others", "target"), [([], "--all"), (["volcano"], "NODE")])
def test_command_for_many_nodes_is_short_and_spares_other_schedulers(others, target):
    (finding,) = findings(Fenced(*[GANG_SCHEDULER] * 4, *others))

    assert f"`kubectl taint nodes {target} springtide.io/scheduler-`" in finding.remedy


@pytest.mark.parametrize("replicas", [0, 1])
@pytest.mark.parametrize("deployment", [("springtide-gang",), ("volcano", "gang", "volcano")])
def test_installed_scheduler_that_is_paused_or_restarts_keeps_its_nodes(deployment, replicas):
    cluster = Fenced(GANG_SCHEDULER)
    cluster.add_status(GANG_SCHEDULER, STALE)
    cluster.add_deployment(*deployment)
    cluster.deployments[-1]["spec"]["replicas"] = replicas

    assert findings(cluster) == []


@pytest.mark.parametrize(
    ("value", "writer", "time", "count"),
    [
        (GANG_SCHEDULER, GANG_SCHEDULER, CURRENT, 0),
        (GANG_SCHEDULER, GANG_SCHEDULER, STALE, 1),
        (GANG_SCHEDULER, "volcano", CURRENT, 0),
        ("batch", "batch", CURRENT, 0),
        ("batch", "batch", STALE, 1),
        ("kai-scheduler", GANG_SCHEDULER, STALE, 0),
        ("volcano", "volcano", STALE, 0),
    ],
)
def test_status_tells_whether_a_scheduler_was_ours_and_still_runs(value, writer, time, count):
    cluster = Fenced(value)
    cluster.add_status(writer, time)

    assert len(findings(cluster)) == count


@pytest.mark.parametrize("hidden", ["deployments", "springtide-gang-status"])
def test_doctor_that_cannot_see_the_scheduler_names_no_taint(hidden):
    cluster = Fenced(GANG_SCHEDULER)
    cluster.hidden = hidden

    assert findings(cluster) == []


def test_taint_that_keeps_no_pod_off_is_no_finding():
    assert findings(Fenced(GANG_SCHEDULER, effect="PreferNoSchedule")) == []
