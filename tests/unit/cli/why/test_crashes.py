"""Pods that crash: in the cluster's list, as a DRA driver, and in the last run of a CronJob."""

import pytest

from tests.support.builders import lives
from tests.support.builders.gpu_clusters import dra_node
from tests.support.builders.lives import LONG_AGO, job, nodes, pod, stored
from tests.support.builders.statuses import at
from tests.support.harness.reports import Reports

RESTARTS = {"lastState": lives.exited(at(-61), at(-60)), "restartCount": 9}
CRASHING = lives.waiting(LONG_AGO, "CrashLoopBackOff", phase="Running", **RESTARTS)
RECOVERED = lives.running(at(-59), **RESTARTS)
CLAIMS = [{"name": "gpu", "resourceClaimName": "card"}]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def requesting(item, resource="cpu", claims=()):
    item["spec"]["containers"][0]["resources"] = {"limits": {resource: "1"}}
    item["spec"]["resourceClaims"] = claims
    return item


@pytest.mark.parametrize("pending", [0, 2])
@pytest.mark.parametrize(
    ("resource", "claims", "status", "is_listed"),
    [
        ("nvidia.com/gpu", (), CRASHING, True),
        ("cpu", CLAIMS, CRASHING, True),
        ("nvidia.com/gpu", (), RECOVERED, False),
        ("vpc.amazonaws.com/pod-eni", (), CRASHING, False),
    ],
)
def test_a_pod_is_listed_while_it_crashes_on_devices(
    reports, *, resource, claims, status, is_listed, pending
):
    chat = requesting(pod("chat", None, status=status), resource, claims)
    new = [pod(f"p{n}", None, at(0), node="", status={"phase": "Pending"}) for n in range(pending)]

    code, text = reports.text("why", [*nodes(), chat, *new])

    assert (code, ") is not running on node n0" in text) == (int(is_listed), is_listed)


@pytest.mark.parametrize(
    ("status", "message", "is_named"),
    [
        (CRASHING, "1 cannot allocate all claims", True),
        (RECOVERED, "1 cannot allocate all claims", False),
        (CRASHING, "1 Insufficient cpu", False),
    ],
)
def test_a_dra_plugin_that_crashes_explains_missing_slices(reports, status, message, is_named):
    node, _, device_class = dra_node("n0", 1)
    daemon = stored("apps/v1", "DaemonSet", "nvidia-dra-driver", {})
    plugin = requesting(pod("nvidia-dra-driver-x", daemon, status=status))
    requests = [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]
    claim = stored(
        "resource.k8s.io/v1", "ResourceClaim", "card", {"devices": {"requests": requests}}
    )
    own = requesting(pod("p", None, node="", status=lives.rejected(at(-5), message)), claims=CLAIMS)

    code, report = reports.json("why", [node, device_class, plugin, claim, own], "ml/p")

    cause = "pod ml/nvidia-dra-driver-x is not ready (CrashLoopBackOff)"
    assert (code, cause in report["pods"][0]["answer"]) == (1, is_named)


@pytest.mark.parametrize(
    ("old", "new", "code"), [("Failed", "Complete", 0), ("Complete", "Failed", 1)]
)
def test_a_cron_job_between_two_runs_is_judged_by_its_newest_job(reports, old, new, code):
    cron = stored("batch/v1", "CronJob", "nightly", {})
    runs = []
    for name, since, ending in (("by-hand", at(-10), new), ("nightly-1", at(-99), old)):
        status = {"conditions": [lives.condition(ending, "True", since)]}
        runs.append(job(since, name=name, owner=cron, status=status))

    found, report = reports.json("why", [*nodes(), *runs], "-n", "ml", "cronjob/nightly")

    assert (found, report["jobs"][0]["job"]) == (code, "Job/ml/by-hand")
