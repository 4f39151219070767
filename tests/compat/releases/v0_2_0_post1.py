"""The stored data of 0.2.0.post1. The kinds of causes and advice are not held."""

from tests.compat.checks.reports import planned_nodes, verdicts
from tests.compat.harness.autoscaler import pool_sizes, run_autoscaler, settle
from tests.compat.harness.clock import until
from tests.compat.harness.fake_cluster import fake_cluster
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.metrics import metrics_of, sample
from tests.compat.harness.objects import GPU, claim_pod, pending_pod, pod_for_pool
from tests.compat.harness.release import Release, job
from tests.compat.harness.servers import run_server
from tests.compat.harness.stored_clusters import stored_objects

FIXTURES = fixtures_of("0.2.0.post1")
VERDICTS = (
    # The cause is in a Warning event.
    "why -f stored/event.json.gz",
    # An InferenceService has its model in a claim.
    "why -f stored/model-claim.json.gz",
    # The NodePool allows only the type whose launch failed.
    "why -f stored/launch-failed.json.gz",
    "why -f stored/launch-failed.anonymised.json.gz",
    # Karpenter's nodes have a discovered label, or time-sliced GPUs.
    "why -f stored/label.anonymised.json.gz",
    "why -f stored/slices.anonymised.json.gz",
    # The device plugin is missing.
    "why -f stored/no-plugin.anonymised.json.gz",
    # Volcano's fair share decides.
    "why -f stored/volcano.anonymised.json.gz",
)


def ssd_pod(pool):
    """Its key in `scaleUpChecks` is a hash of all this."""
    term = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    toleration = {"key": "dedicated", "operator": "Equal", "value": "ml", "effect": "NoSchedule"}
    return pending_pod(
        f"needs-{pool}",
        {GPU: "2", "memory": "1Gi"},
        owner=pool,
        nodeSelector={"pool": pool},
        priority=5,
        tolerations=[toleration],
        affinity={"nodeAffinity": required},
    )


def learned(workspace):
    """As in 0.2.0, but with hashes of version 2.

    That of `wrong` covers a taint, an ignored taint and a profile.
    """
    items = stored_objects(FIXTURES, "learned")
    items += [claim_pod(), ssd_pod("wrong"), pod_for_pool("idle")]
    with (
        fake_cluster(workspace, items) as cluster,
        run_autoscaler(workspace, FIXTURES, cluster, "kwok") as autoscaler,
    ):
        settle(autoscaler, lambda: {"idle", "dra"} <= set(pool_sizes(cluster)))
        sizes = pool_sizes(cluster)
    return {
        "stored: a template with a hash of version 2 serves a claim": sizes.get("dra"),
        "stored: a mismatch with a hash of version 2 prevents a second purchase": {
            "wrong": sizes.get("wrong"),
            "idle": sizes.get("idle"),
        },
    }


def unjudged_node(workspace):
    """`late` has just got a node that lacks its label `disk`.

    The autoscaler stopped before it judged the node. Only the stored key says for which pod it
    was added.
    """
    metric = "springtide_autoscaler_template_mismatches_total"
    flag = "--max-node-startup-time=1s"
    with (
        fake_cluster(workspace, stored_objects(FIXTURES, "learned")) as cluster,
        run_autoscaler(workspace, FIXTURES, cluster, "kwok", flag) as autoscaler,
    ):
        is_judged = until(lambda: sample(autoscaler, metric, "late"))
    return {"stored: a new node is checked against the workload that it was added for": is_judged}


def member(workspace):
    metric = "hpa_policy_never_scales_down"
    with (
        fake_cluster(workspace, stored_objects(fixtures_of("0.2.0"), "replicas")) as cluster,
        run_server(workspace, FIXTURES, "member", KUBECONFIG=cluster.kubeconfig) as (_, pages),
    ):
        until(lambda: sample(pages, metric))
        return {
            "config: a member starts with quietTime": True,
            "metrics: a policy that never scales down": {
                metric: metrics_of(pages).get(metric),
                "value": sample(pages, metric, "queue"),
            },
        }


RELEASE = Release(
    version="0.2.0.post1",
    jobs=[
        job(learned),
        job(unjudged_node),
        job(member),
        *(job(verdicts, FIXTURES, case) for case in VERDICTS),
        # The cluster with time slices, and the NodeOverlay of inputs/overlay.yaml.
        job(planned_nodes, FIXTURES, "plan stored/overlay.json.gz"),
    ],
)
