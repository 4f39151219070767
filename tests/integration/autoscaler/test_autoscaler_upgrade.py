"""The autoscaler on AWS starts on the status ConfigMap that an earlier release has left.

Each file in `stored_status` was written by the release of its name, for the groups of `configure`.
It had learned the DRA devices of `entry` and `tags` from their last nodes, and had found that a
node of `wrong` lacks the label that its entry promises.
"""

import asyncio
import json
from pathlib import Path

import pytest

from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import stored
from tests.support.harness.autoscaler import POD_KIND, UNSCHEDULABLE
from tests.support.harness.aws_cluster import TAG, ZONE, aws_cluster

pytestmark = pytest.mark.virtual_time

RELEASES = ("0.2.0.post1", "0.3.0")
releases = pytest.mark.parametrize("release", RELEASES)

STATUS_KIND = ("", "configmaps")
GROUPS = {"entry": {}, "tags": {"zones": ("us-east-1a", "us-east-1b")}, "wrong": {}}
RESERVED = {"reserved": "x"}


def configure(cluster, cpu="32"):
    capacity = {"cpu": cpu, "memory": "128Gi"}
    cluster.entries["entry"]["template"] = {"labels": {"pool": "entry"}, "capacity": capacity}
    cluster.entries["wrong"]["template"] = {"labels": RESERVED, "capacity": capacity}
    cluster.account.groups["tags"].tags[f"{TAG}label/{ZONE}"] = "us-east-1b"
    del cluster.documents[1:]
    cluster.add_watched(dra.device_class())
    claim = dra.claim_template("card")
    cluster.add_watched(claim | {"kind": "ResourceClaim", "spec": claim["spec"]["spec"]})


def add_pending(cluster, name, **spec):
    pod = stored(name, {"cpu": 1}, **spec)
    pod["status"] = {"phase": "Pending", "conditions": [UNSCHEDULABLE]}
    cluster.store.create(POD_KIND, "default", pod)


def add_claiming(cluster, pool):
    claims = [{"name": "gpu", "resourceClaimName": "card"}]
    add_pending(cluster, "claiming", nodeSelector={"pool": pool}, resourceClaims=claims)


async def upgrade(cluster, release):
    data = json.loads((Path(__file__).parent / "stored_status" / f"{release}.json").read_text())
    status = {"metadata": {"name": "cluster-autoscaler-status"}, "data": data}
    cluster.store.create(STATUS_KIND, "kube-system", status)
    cluster.start()
    await asyncio.sleep(5)


def sources(cluster):
    (status,) = cluster.store.list_objects(STATUS_KIND)
    templates = json.loads(status["data"].get("templates", "{}"))
    return {item["group"]: item["source"] for item in templates.get("objects", ())}


@releases
@pytest.mark.parametrize("pool", ["entry", "tags"])
async def test_an_empty_group_still_serves_a_claim(release, pool):
    with aws_cluster(**GROUPS) as cluster:
        configure(cluster)
        await upgrade(cluster, release)

        add_claiming(cluster, pool)
        await asyncio.sleep(5)

        assert cluster.account.launched == [pool]


async def test_the_earlier_hashes_are_replaced_by_the_current_ones():
    found = []
    for release in RELEASES:
        with aws_cluster(**GROUPS) as cluster:
            configure(cluster)
            await upgrade(cluster, release)
            cluster.process.cancel()
            found.append(sources(cluster))

    assert found[0] == found[1]
    assert found[0].keys() == {"entry", "tags"}


@releases
@pytest.mark.parametrize(("cpu", "is_kept"), [("32", True), ("16", False)])
async def test_what_was_learned_lasts_for_as_long_as_its_entry(release, cpu, is_kept):
    with aws_cluster(**GROUPS) as cluster:
        configure(cluster, cpu)
        add_pending(cluster, "picky", nodeSelector=RESERVED)

        await upgrade(cluster, release)

        assert ("entry" in sources(cluster)) == is_kept
        assert cluster.account.launched == ([] if is_kept else ["wrong"])
