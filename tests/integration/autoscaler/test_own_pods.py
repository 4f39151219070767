"""The pods of Springtide's chart, and the pods that the autoscaler creates."""

import json
from unittest.mock import patch

import pytest

from springtide.apps.autoscaler.companion.placeholder_config import placeholder_config
from springtide.edge.cluster import ForbiddenError
from springtide.wire.errors import DocumentError
from tests.integration.autoscaler.test_autoscaler_companion import aks_pool, restart, serve, warm
from tests.support.builders.pools import GPU, node_groups, pods
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import POD_KIND, UNSCHEDULABLE, AutoscaledCluster
from tests.support.harness.companion import CONFIG_MAPS, SYSTEM, CompanionCluster
from tests.support.harness.reports import Reports

REFUSAL = "Springtide adds no node with accelerators for its own pods"


def pending(part_of):
    (pod,) = pods(1, {"cpu": "1"})
    pod["metadata"] |= {"labels": {"app.kubernetes.io/part-of": part_of}, "annotations": {}}
    return pod | {"status": {"phase": "Pending", "conditions": [UNSCHEDULABLE]}}


@pytest.mark.virtual_time
@pytest.mark.parametrize(("part_of", "bought"), [("springtide", 0), ("shop", 1)])
async def test_no_gpu_node_is_bought_for_our_own_pod(part_of, bought):
    cluster = AutoscaledCluster(gpu=Pool())
    cluster.store.create(POD_KIND, "kube-system", pending(part_of))

    cluster.start()
    await cluster.run(30)

    assert cluster.targets == {"gpu": bought}
    assert any(REFUSAL in text for text in cluster.events("NotTriggerScaleUp")) != bought


def test_our_own_pod_gets_a_node_without_accelerators(tmp_path, capsys):
    gpu, cpu = (
        {"name": name, "maxSize": 1, "template": {"capacity": {"memory": "8Gi", **amounts}}}
        for name, amounts in (("gpu", {"cpu": "2", GPU: "1"}), ("cpu", {"cpu": "64"}))
    )
    reports, pod = Reports(tmp_path, capsys), pending("springtide")

    _, both = reports.text("plan", [node_groups(gpu, cpu), pod], "-o", "name")
    _, alone = reports.text("why", [node_groups(gpu), pod])

    assert both.split() == ["nodegroup.springtide.io/cpu"]
    assert REFUSAL in " ".join(alone.split())


def test_a_users_cloud_config_keeps_the_charts_other_settings(tmp_path):
    (path := tmp_path / "config.yaml").write_text("image: own/pause")

    config = placeholder_config('{"image": "mirror/pause", "namespace": "apart"}', str(path))

    assert (config.image, config.namespace) == ("own/pause", "apart")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('{"namespace": "../a"}', "namespace"),
        ('{"labels": {"a": "b c"}}', "labels.a"),
        ('{"imagePullSecrets": ["A"]}', "imagePullSecrets"),
        ('{"runAsUser": 0}', "runAsUser"),
        ("image", "no JSON object"),
    ],
)
def test_an_invalid_setting_of_placeholders_is_named(text, message):
    with pytest.raises(DocumentError, match=message):
        placeholder_config(text, "")


@pytest.mark.virtual_time
@pytest.mark.parametrize(("code", "bought"), [("apiCallError", 1), ("placeholderRefused", 0)])
async def test_the_next_leader_does_not_wait_because_the_last_one_lost_its_role(code, bought):
    cluster = warm(CompanionCluster(aks_pool()))
    cluster.start()
    with patch.object(cluster.cluster, "create", side_effect=ForbiddenError("denied")):
        await serve(cluster, 4, seconds=10)
    (group,) = (item for item in cluster.status.node_groups if item.scale_up.backoff_info)
    assert cluster.status.backoffs == {}

    # Releases up to 0.5.0 store every backoff.
    backoff = {"until": cluster.wall_clock.unix_s() + 300, "seconds": 300, "errorCode": code}
    data = {"status": json.dumps({"backoffs": {group.name: backoff}})}
    cluster.store.merge(CONFIG_MAPS, SYSTEM, "springtide-autoscaler-status", {"data": data})
    await restart(cluster)
    await cluster.run(20)

    assert len(cluster.bought) == bought
