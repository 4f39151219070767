"""Pod preferences and node images are decoded only on request."""

import json
from typing import Any

import pytest

from springtide.base.selectors import LabelSelectorRequirement, label_selector
from springtide.model.node import NodeImage
from springtide.model.pod import Pod
from springtide.model.pod_affinity import AffinityTerm
from springtide.model.preferences import Preferences, PreferredNodes, PreferredPods
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache, ObjectCollector, decode_node, decode_pod
from tests.support.builders.records import term

PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
SELECTOR = {"matchLabels": {"app": "db"}}
NEAR = {"topologyKey": "zone", "labelSelector": SELECTOR}
SPEC: dict[str, Any] = {
    "affinity": {
        "nodeAffinity": {
            PREFERRED: [
                {
                    "weight": 5,
                    "preference": {
                        "matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]
                    },
                }
            ]
        },
        "podAffinity": {PREFERRED: [{"weight": 7, "podAffinityTerm": NEAR}]},
        "podAntiAffinity": {
            PREFERRED: [{"weight": 9, "podAffinityTerm": {**NEAR, "namespaces": ["x"]}}]
        },
    },
    "initContainers": [{"name": "first", "image": "init:1"}],
    "containers": [{"name": "main", "image": "app:1"}, {"name": "bare"}],
    "volumes": [{"name": "model", "image": {"reference": "weights:2"}}, {"name": "none"}],
}
NODE = {
    "metadata": {"name": "n"},
    "status": {
        "images": [{"names": ["app@sha256:1", "app:1"], "sizeBytes": 5}, {"names": ["b:1"]}]
    },
}


def pod(cache: DecodeCache, name: str = "p") -> Pod:
    return decode_pod(json.dumps({"metadata": {"name": name}, "spec": SPEC}).encode(), cache)


def objects(*manifests: dict[str, Any], with_preferences: bool = True) -> ObjectCollector:
    collector = ObjectCollector(with_preferences=with_preferences)
    for obj in manifests:
        group = "apps" if obj["kind"] == "Deployment" else ""
        raw = json.dumps(obj).encode()
        collector.add_raw(raw, group=group, kind=obj["kind"], source="s", at="")
    collector.finish()
    return collector


def test_all_pod_preferences_are_decoded() -> None:
    db = label_selector({"app": "db"})

    parsed = pod(DecodeCache(with_preferences=True))

    assert parsed.preferences == Preferences(
        nodes=(PreferredNodes(5, term("zone", "In", "a")),),
        near=(PreferredPods(7, AffinityTerm(topology_key="zone", selector=db)),),
        away=(PreferredPods(9, AffinityTerm(topology_key="zone", selector=db, namespaces=("x",))),),
        images=("init:1", "app:1", "", "weights:2"),
    )


def test_equal_preferences_are_shared() -> None:
    cache = DecodeCache(with_preferences=True)

    assert pod(cache).preferences is pod(cache, "q").preferences


def test_specs_are_shared_despite_different_preferences() -> None:
    cache = DecodeCache(with_preferences=True)
    other = {**SPEC, "containers": [{"name": "main", "image": "app:2"}, {"name": "bare"}]}

    parsed = decode_pod(json.dumps({"metadata": {"name": "q"}, "spec": other}).encode(), cache)

    assert parsed.spec is pod(cache).spec
    assert parsed.preferences != pod(cache).preferences


def test_only_preferred_terms_are_decoded_by_default() -> None:
    cache = DecodeCache()

    assert pod(cache).preferences.nodes
    assert pod(cache).preferences.images == ()
    assert decode_node(json.dumps(NODE).encode(), cache).images == ()


def test_images_of_a_node_are_read() -> None:
    cache = DecodeCache(with_preferences=True)

    parsed = decode_node(json.dumps(NODE).encode(), cache)

    assert parsed.images == (NodeImage(("app@sha256:1", "app:1"), 5), NodeImage(("b:1",), 0))
    assert decode_node(json.dumps(NODE).encode(), cache).images is parsed.images


def test_malformed_node_image_is_reported_with_its_path() -> None:
    wrong = {"metadata": {"name": "n"}, "status": {"images": [{"sizeBytes": "big"}]}}

    with pytest.raises(MalformedObjectError) as caught:
        decode_node(json.dumps(wrong).encode(), DecodeCache(with_preferences=True))

    assert caught.value.field == "status.images[0].sizeBytes"


def test_label_keys_are_merged_for_manifests() -> None:
    keyed = {"weight": 7, "podAffinityTerm": {**NEAR, "matchLabelKeys": ["rev"]}}
    spec = {"affinity": {"podAffinity": {PREFERRED: [keyed]}}, "containers": [{"name": "c"}]}
    manifest = {"kind": "Pod", "metadata": {"name": "p", "labels": {"rev": "3"}}, "spec": spec}

    parsed = objects(manifest).manifests["default/p"]

    same = LabelSelectorRequirement(key="rev", operator="In", values=("3",))
    merged = AffinityTerm(topology_key="zone", selector=label_selector({"app": "db"}, [same]))
    assert parsed.preferences.near == (PreferredPods(7, merged),)


def test_workload_pods_inherit_the_template_preferences() -> None:
    deployment = {
        "kind": "Deployment", "apiVersion": "apps/v1", "metadata": {"name": "d"},
        "spec": {"replicas": 1, "template": {"spec": SPEC}},
    }  # fmt: skip

    (parsed,) = objects(deployment).manifests.values()

    assert parsed.preferences.images == ("init:1", "app:1", "", "weights:2")
