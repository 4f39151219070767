"""Placement, queues and reports count the devices of a pod's claims alike."""

import pytest
from msgspec.structs import replace

from springtide.apps.why.wording.demand import main_request, wanted_resource
from springtide.base.resource_names import IMPLICIT_PREFIX
from springtide.engine.placement.account import Account, class_size, pod_amounts
from springtide.engine.placement.demand import accelerator_demand
from springtide.model.resource_claims import ClaimTemplate
from springtide.model.resource_slices import DeviceClass
from springtide.state.cluster_state import build_cluster_state
from tests.support.builders import dra_manifests as dra
from tests.support.builders.dra import claim, content, first_of, objects, pod_with_claims, request
from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.builders.plain_pods import decoded

NVIDIA = dra.DRIVER
TWO_GPUS = content(request(count=2, class_name=NVIDIA))


@pytest.mark.parametrize(
    ("requests", "amounts"),
    [
        ([request(count=2, class_name=NVIDIA), request("s", class_name=NVIDIA)], {GPU: 3}),
        ([request(count=2, class_name="backed")], {"example.com/card": 2}),
        ([request(class_name="mig.nvidia.com")], {f"{IMPLICIT_PREFIX}mig.nvidia.com": 1}),
        ([first_of(request("a", 4, class_name=NVIDIA), request("b", 8))], {GPU: 4}),
        ([request(class_name="compute-domain-default-channel.nvidia.com")], {}),
        ([request(class_name=NVIDIA, admin=True)], {}),
    ],
    ids=["sum", "backed", "other class", "alternatives", "channel", "admin"],
)
def test_claimed_accelerators_count_under_the_resource_of_their_class(requests, amounts):
    backed = DeviceClass(name="backed", extended_resource="example.com/card")
    known = objects(claim("mine", content(*requests)), backed)

    assert pod_amounts(pod_with_claims("mine"), known) == amounts


@pytest.mark.parametrize(
    ("pod", "source"),
    [
        (pod_with_claims("mine"), replace(claim("mine", TWO_GPUS), is_terminating=True)),
        (pod_with_claims("mine", "missing"), claim("mine", TWO_GPUS)),
        (
            replace(pod_with_claims(template="t"), made_claims=(("t", "deleted"),)),
            ClaimTemplate(namespace="default", name="t", content=TWO_GPUS),
        ),
    ],
    ids=["terminating claim", "second claim is missing", "claim of an ended pod"],
)
def test_a_pod_that_cannot_be_scheduled_still_asks_for_its_devices(pod, source):
    known = objects(source)

    assert pod_amounts(pod, known) == {GPU: 2}
    assert accelerator_demand(pod, known) == main_request(pod, known) == (GPU, 2)


def test_a_claim_for_all_devices_counts_as_the_largest_node_but_needs_no_number():
    template = dra.claim_template("all", allocationMode="All")
    del template["spec"]["spec"]["devices"]["requests"][0]["exactly"]["count"]
    items = [dra.device_class(), template, dra.claiming_pod("p", "all")]
    for name, count in {"small": 2, "large": 4}.items():
        cards = [dra.gpu(name, index) for index in range(count)]
        items += [plain_node(name), dra.resource_slice(name, cards)]
    found = decoded(*items)
    state, known, (pod,) = build_cluster_state(found), found.device_objects, found.pods
    pod_class = state.classifier.classify(pod)

    assert accelerator_demand(pod, known) == (GPU, 4)
    assert pod_amounts(pod, known)[GPU] == class_size(pod_class)[0] == 4
    assert wanted_resource(pod, known) == GPU
    assert GPU not in Account(state.tables, pod_class).requested
    assert main_request(pod, known) == ("resourceClaims", 1)


@pytest.mark.parametrize(
    ("driver", "demand"), [(NVIDIA, (GPU, 2)), ("fpga.example.com", ("", 0))], ids=["gpu", "fpga"]
)
def test_an_own_class_is_placed_by_its_name_and_queued_by_its_accelerator(driver, demand):
    own = DeviceClass(name="own", selectors=(f"device.driver == '{driver}'",))
    known = objects(claim("mine", content(request(count=2, class_name="own"))), own)

    assert pod_amounts(pod_with_claims("mine"), known) == {f"{IMPLICIT_PREFIX}own": 2}
    assert accelerator_demand(pod_with_claims("mine"), known) == demand
