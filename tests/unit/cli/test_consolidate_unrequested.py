"""A pod that sees GPUs through NVIDIA_VISIBLE_DEVICES keeps its node, in snapshots too."""

import json

import pytest

from springtide.wire.snapshot.anonymizer import anonymize_objects
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from springtide.wire.snapshot.redaction import redact_object
from tests.support.builders.gpu_clusters import GPU, dra_node, node_groups, plain_node
from tests.support.builders.scale_down import report_of, running_pod

NAME = "NVIDIA_VISIBLE_DEVICES"
HELD = "DevicesUsedWithoutRequest"


def variable(value):
    return {"name": NAME, "value": value}


def cluster(*env, source=None, resources=None, owner=None):
    pod = running_pod("infer", "a-1", resources or {"cpu": 1})
    pod["spec"]["containers"][0]["env"] = list(env)
    if owner:
        pod["metadata"]["ownerReferences"][0]["kind"] = owner
    nodes = source or [plain_node("a-1", {GPU: 4})]
    return [node_groups(a={}), *nodes, plain_node("b-1", {GPU: 4}), pod]


def reasons(objects):
    return [node["reason"] for node in report_of("consolidate", objects)["kept"]]


def is_removed(objects):
    return [node["name"] for node in report_of("consolidate", objects)["removable"]] == ["a-1"]


@pytest.mark.parametrize(
    "env",
    [
        [variable("all")],
        [variable("0")],
        [variable("GPU-1,GPU-2")],
        [variable("void"), variable("all")],
        [{"name": NAME, "valueFrom": {"configMapKeyRef": {"name": "gpus", "key": "visible"}}}],
    ],
)
def test_gpu_node_stays_for_a_pod_that_sees_its_cards(env):
    node = report_of("consolidate", cluster(*env))["kept"][0]

    assert (node["reason"], node["blockingPod"]) == (HELD, "default/infer")
    assert f"request them, or set its {NAME} to void" in node["message"]


@pytest.mark.parametrize(
    "env",
    [
        [variable("void")],
        [variable("none")],
        [variable("")],
        [variable("0,none")],
        [{"name": NAME}],
        [variable("all"), variable("void")],
        [{"name": "NOTE", "value": NAME}, NAME],
    ],
)
def test_gpu_node_is_removed_if_the_variable_hides_the_cards(env):
    assert is_removed(cluster(*env))


def test_request_of_zero_gpus_is_no_request():
    assert HELD in reasons(cluster(variable("all"), resources={GPU: 0}))


def test_node_with_dra_cards_stays():
    assert HELD in reasons(cluster(variable("all"), source=dra_node("a-1", 4)))


@pytest.mark.parametrize(
    "change", [{"source": [plain_node("a-1")]}, {"resources": {GPU: 1}}, {"owner": "DaemonSet"}]
)
def test_variable_holds_nothing_without_cards_or_with_a_request_or_in_a_daemon(change):
    assert is_removed(cluster(variable("all"), **change))


@pytest.mark.parametrize("value", ["GPU-secret", "void"])
def test_snapshots_keep_only_whether_the_variable_names_cards(value):
    objects = cluster({"name": "TOKEN", "value": "secret"}, variable(value))
    redacted = [redact_object(item) for item in objects]
    anonymized = list(anonymize_objects(redacted, Pseudonyms(b"key")))

    for snapshot in (redacted, anonymized):
        assert (HELD in reasons(snapshot)) == (value != "void")
        assert "secret" not in json.dumps(snapshot)
    assert "TOKEN" not in json.dumps(anonymized)
