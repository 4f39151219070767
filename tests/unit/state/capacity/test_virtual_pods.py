"""Requests and buffers become the pods that their templates would, or an error of their own."""

import json

import pytest

from springtide.model.capacity_request import (
    CONSUME_ANNOTATIONS,
    RequestState,
    consumed_request,
    virtual_owner,
)
from springtide.model.resources import amounts
from springtide.state.capacity.virtual_pods import PodProjector
from springtide.state.cluster_state import build_cluster_state
from springtide.wire.documents import decode
from springtide.wire.k8s.capacity_requests import workload_template
from springtide.wire.source import InputSource
from tests.support.builders.capacity import SCRATCH, buffer, pod_template, request, template_of
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, hami_node, stored

SHAPE = pod_template({GPU: 2, "cpu": "500m"})
DEPLOYMENT = {"apiGroup": "apps", "kind": "Deployment", "name": "web"}
REQUIRED = "kueue.x-k8s.io/podset-required-topology"


def read(*objects):
    return decode([InputSource("input.json", json.dumps(objects).encode())])


def project(*objects, templates=()):
    decoded = read(*objects)
    [item] = (*decoded.provisioning_requests, *decoded.capacity_buffers)
    assert not decoded.problems
    selector = build_cluster_state(decoded).device_models
    return PodProjector(decoded, templates).project(item, selector)


def test_pod_sets_of_a_request_form_one_gang():
    result = project(SHAPE, request(1, 2))

    assert (result.gang.minimum, result.gang.pods) == (3, result.pods)
    assert len({pod.uid for pod in result.pods}) == 3
    assert set(map(virtual_owner, result.pods)) == {"ProvisioningRequest/default/train"}


def test_request_keeps_its_topology_and_loses_its_gates_and_own_gang():
    annotations = {REQUIRED: "rack", "kueue.x-k8s.io/workload": "w", "springtide.io/gang": "own"}
    gates = [{"name": "kueue.x-k8s.io/topology"}]
    shape = pod_template({GPU: 1}, metadata={"annotations": annotations}, schedulingGates=gates)

    gang = project(shape, request(2)).gang

    assert [block.level.name for block in gang.topology.blocks] == ["rack domain"]
    assert len(gang.pods) == gang.minimum == 2


def test_template_passes_the_admission_plugins_and_the_device_webhook():
    limits = {"limits": [{"type": "Container", "defaultRequest": {"cpu": "3"}}]}
    limit_range = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "l"}}
    share = pod_template({GPU_MEMORY: 4000})

    [pod] = project(hami_node("a-1", 1), limit_range | {"spec": limits}, share, request(1)).pods

    [container] = pod.spec.containers
    assert (amounts(container.requests)["cpu"], amounts(container.limits)[GPU]) == (3000, 1)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("spec", "size"),
    [
        ({"replicas": 3}, 3),
        ({"replicas": 0}, 0),
        ({"limits": {GPU: 7, "cpu": "4", "memory": "1Gi"}}, 3),
        ({"replicas": 10**9, "limits": {"cpu": "1"}}, 2),
        ({"scalableRef": DEPLOYMENT, "percentage": 21}, 3),
        ({"scalableRef": DEPLOYMENT, "percentage": 20, "replicas": 5}, 5),
        ({"scalableRef": DEPLOYMENT, "percentage": 200, "replicas": 5, "limits": {GPU: 8}}, 8),
    ],
)
def test_buffer_size(spec, size):
    web = {"metadata": {"name": "web"}, "spec": {"replicas": 10, "template": template_of({GPU: 1})}}
    templates = [workload_template("Deployment", json.dumps(web).encode())]

    result = project(SHAPE, buffer(**spec), templates=templates)

    assert (len(result.pods), result.gang, result.error) == (size, None, None)


def test_stored_object_may_have_the_fields_of_a_newer_crd():
    spare = buffer(replicas=1, refill="Always")
    spare["metadata"]["uid"] = "stored"

    assert len(project(SHAPE, spare).pods) == 1


SIZED_SET = {"podSets": [{"podTemplateRef": {"name": "shape"}, "count": 1, "resources": {}}]}
# fmt: off
INVALID = [
    ([SHAPE, request()], "spec.podSets: there are 0 pod sets; list 1 to 32"),
    ([SHAPE, request(1, 0)], "spec.podSets[1].count: use 1 or more"),
    ([SHAPE, request("many")], "spec.podSets[0].count"),
    ([SHAPE, request(16_384, 1)], "spec.podSets: 16,385 pods are more than the limit of 16,384"),
    ([request(1)], "spec.podSets[0].podTemplateRef: PodTemplate default/shape is not in the input"),
    ([pod_template({GPU: "lots"}), request(1)], "template.spec.containers[0].resources.limits"),
    ([pod_template({GPU: "0.5"}), request(1)], "its pods would be denied at admission"),
    ([SHAPE | {"template": {}}, request(1)], "there is no container; add one"),
    ([pod_template({}, metadata={"annotations": {REQUIRED: ""}}), request(1)], "name a node label"),
    ([pod_template({}, volumes=[{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": 1}}}]), request(1)], "volumeClaimTemplate"),
    ([pod_template({}, volumes=[SCRATCH]), request(256, 1)], "at most 256 pods may have volume claims"),
    ([SHAPE, request(1) | {"spec": SIZED_SET}], "spec.podSets[0].resources: unknown field"),
    ([SHAPE, buffer(replicas=1, limit={})], 'spec.limit: unknown field; did you mean "limits"?'),
    ([SHAPE, buffer()], "spec: it has no size"),
    ([SHAPE, buffer(replicas=-1)], "spec.replicas: it is negative"),
    ([SHAPE, buffer(replicas=2**31 - 1)], "spec.replicas: 2,147,483,647 pods are more than"),
    ([SHAPE, buffer(limits={"cpu": "1e9"})], "spec.limits: 2,000,000,000 pods are more than"),
    ([SHAPE, buffer(limits={"memory": "1Gi"})], "spec.limits: its pods request none of these"),
    ([SHAPE, buffer(percentage=10)], "spec.percentage: it refers to the replicas of a scalableRef"),
    ([SHAPE, buffer(replicas=1, provisioningStrategy="standby")], "spec.provisioningStrategy"),
    ([buffer(replicas=1, scalableRef=DEPLOYMENT, podTemplateRef={"name": "a"})], "exactly one of"),
    ([buffer(replicas=1, scalableRef=DEPLOYMENT | {"apiGroup": "x.io"})], "use a podTemplateRef"),
]
# fmt: on


@pytest.mark.parametrize(("objects", "message"), INVALID)
def test_invalid_object_names_the_field_and_has_no_pods(objects, message):
    result = project(*objects)

    assert message in str(result.error)
    assert result.error.is_missing == ("not in the input" in message)
    assert not result.pods


@pytest.mark.parametrize(
    ("met", "state"),
    [
        (("Accepted",), RequestState.PENDING),
        (("Accepted", "Provisioned"), RequestState.BOOKED),
        (("Provisioned", "BookingExpired"), RequestState.EXPIRED),
        (("Provisioned", "BookingExpired", "Failed"), RequestState.FAILED),
        (("Provisioned", "CapacityRevoked"), RequestState.FAILED),
    ],
)
def test_conditions_give_the_state_of_a_request(met, state):
    assert read(request(1, met=met)).provisioning_requests[0].state is state


@pytest.mark.parametrize("key", CONSUME_ANNOTATIONS)
def test_pod_names_its_request_under_either_prefix(key):
    pod = stored("worker", {GPU: 1})
    pod["metadata"]["annotations"] = {key: "train"}

    assert consumed_request(read(pod).pods[0]) == "train"
