"""What the autoscaler keeps of a group's devices for the next leader."""

import json

import pytest
from msgspec.structs import replace

from springtide.apps.autoscaler.stored_templates import TemplateStore
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.model.node_group import NodeGroup
from springtide.wire.errors import DocumentError
from tests.support.builders import dra_manifests as dra
from tests.support.builders.gpu_clusters import GPU
from tests.support.builders.node_groups import decoded, device_profile, node_group, node_groups
from tests.support.builders.records import node

COUNTERS = {"memory": {"value": "40Gi"}}
PARTITION = {
    "name": "mig",
    "attributes": {"shared": {"bool": False}, "index": {"int": 0}},
    "capacity": {
        "memory": {
            "value": "40Gi",
            "requestPolicy": {"default": "0", "validRange": {"min": "0", "step": "1Mi"}},
        },
        "cores": {"value": "100", "requestPolicy": {"default": "50", "validValues": ["50"]}},
    },
    "consumesCounters": [{"counterSet": "card", "counters": COUNTERS}],
    "allowMultipleAllocations": True,
    "bindsToNode": True,
    "bindingConditions": ["Attached"],
    "bindingFailureConditions": ["Failed"],
}
SLICE = dra.resource_slice(
    "a", [dra.gpu("a", 0), PARTITION], sharedCounters=[{"name": "card", "counters": COUNTERS}]
)
SEEN = replace(node(), device_slices=tuple(decoded(SLICE).device_objects.slices.values()))


def described(cpu="8"):
    template = {"capacity": {"cpu": cpu, GPU: 1}}
    return decoded(node_groups(node_group("gpu", {"pool": "gpu"}, template=template))).groups[0]


def learn(store, group, seen):
    store.learn(group, (), NodeTemplate(group=group, node=seen, source=TemplateSource.LIVE), {})


def restarted(group):
    before, after = TemplateStore(), TemplateStore()
    learn(before, group, SEEN)
    after.restore(before.encode())
    return after


@pytest.mark.parametrize("group", [described(), NodeGroup(name="gpu", max_size=1)])
def test_devices_survive_in_full_and_replace_the_described_ones(group):
    template = restarted(group).describe(group, ()).template

    (restored,), (seen,) = template.device_slices, SEEN.device_slices
    assert (restored.devices, restored.shared_counters) == (seen.devices, seen.shared_counters)
    assert GPU not in dict(template.capacity)


def test_changed_description_discards_what_was_learned():
    store = restarted(described())

    assert store.describe(described("16"), ()) == described("16")
    assert store.encode() is None


@pytest.mark.parametrize(("pool", "is_kept"), [("elsewhere", True), ("gpu", False)])
def test_only_its_own_profile_discards_what_a_group_has_learned(pool, is_kept):
    (labelled,) = decoded(node_groups(node_group("gpu", {"pool": "gpu"}))).groups
    store = restarted(labelled)

    group = store.describe(labelled, decoded(device_profile(pool)).profiles)

    assert (bool(group.template.device_slices), bool(store.encode())) == (is_kept, is_kept)


def test_template_of_release_0_2_0_is_used_and_stored_with_the_current_hash():
    current = restarted(described()).encode()
    (entry,) = json.loads(current)["objects"]
    store = TemplateStore()
    store.restore(current.replace(entry["source"], "83fdba265979"))

    group = store.describe(described(), decoded(device_profile("elsewhere")).profiles)

    assert group.template.device_slices
    assert store.encode() == current


def test_node_with_a_device_plugin_replaces_what_was_learned():
    store = restarted(described())

    learn(store, described(), node(others={GPU: 4}))

    template = store.describe(described(), ()).template
    assert (template.device_slices, dict(template.allocatable)[GPU].value()) == ((), 4)


def test_node_whose_driver_restarts_leaves_what_was_learned():
    store = restarted(described())
    text = store.encode()
    incomplete = replace(SEEN.device_slices[0], devices=(), slice_count=2)

    learn(store, described(), replace(SEEN, device_slices=(incomplete,)))
    learn(store, described(), node())

    assert store.encode() == text


@pytest.mark.parametrize("text", ["{", json.dumps({"version": 2}), '{"version":1,"objects":[{}]}'])
def test_unreadable_or_newer_data_is_an_error(text):
    with pytest.raises(DocumentError):
        TemplateStore().restore(text)
