"""`doctor` warns of a rolling update only if its surge pod would evict a gang."""

import msgspec
import pytest

from springtide.apps.doctor.surge_checks import check_surges
from springtide.wire.k8s.installation import Deployment
from tests.support.builders.applied import job, manifest, node, running, service, stored, template
from tests.support.builders.workloads import read

SIDECAR = service(pods={"spec": {"containers": [{"args": ["gang", "volcano"]}]}})
SIDECAR["metadata"]["name"] = "volcano-scheduler"


def findings(*more, scheduler="springtide-gang", strategy=None, minimum=2, others=(), **spec):
    """One replica and a gang of two fill three nodes."""
    pods = template(**{"schedulerName": scheduler, "priority": 1000} | spec)
    inference = service(pods=pods, strategy=strategy or {})
    training = job(name="train", parallelism=2)
    training["spec"]["template"]["spec"] |= {"schedulerName": scheduler, "priority": 1}
    gang = {"springtide.io/gang": "train", "springtide.io/gang-min-size": str(minimum)}
    training["spec"]["template"]["metadata"] = {"annotations": gang}
    decoded = read(*map(node, "abc"), *running(inference, "a"), *running(training, "bc"), *more)
    deployments = [msgspec.convert(stored(item), Deployment) for item in (inference, *others)]
    return list(check_surges(decoded, deployments, now_s=0))


@pytest.mark.parametrize("options", [{}, {"scheduler": "volcano", "others": [SIDECAR]}])
def test_default_strategy_on_a_full_cluster_is_reported(options):
    (finding,) = findings(**options)

    assert finding.object == "Deployment/default/w"
    assert "evict the gang default/train (2 pods) for the extra pod of maxSurge." in finding.message
    assert "maxUnavailable: 1" in finding.remedy


@pytest.mark.parametrize(
    "options",
    [
        {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}},
        {"strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}}},
        {"strategy": {"rollingUpdate": {"maxSurge": "0%"}}},
        {"strategy": {"type": "Recreate"}},
        {"priority": 1},
        {"preemptionPolicy": "Never"},
        {"nodeSelector": {"kubernetes.io/hostname": "a"}},
        {"gpus": 0},
        {"minimum": 1},
        {"scheduler": "default-scheduler"},
        {"scheduler": "volcano"},
    ],
    ids=str,
)
def test_update_that_stops_no_gang_is_not_reported(options):
    assert findings(**options) == []


def test_update_with_a_free_node_is_not_blamed_for_another_pending_pod():
    urgent = manifest("v1", "Pod", template(schedulerName="springtide-gang", priority=9)["spec"])

    assert findings(node("d"), stored(urgent, {"phase": "Pending"})) == []
