"""The guide's commands remove every mark of the autoscaler, and nothing of the user's."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from springtide.base.annotations import AVOIDED_CARDS, BOOKING_LABEL, PROTECTED_WITH, RETRY_AT
from springtide.base.taints import CANDIDATE_TAINT, DELETION_TAINT, HELD_TAINT
from springtide.edge.providers.companion import OWNED_LABEL
from springtide.edge.providers.karpenter import DO_NOT_DISRUPT
from springtide.edge.providers.placeholder import SCALE_DOWN_DISABLED
from springtide.engine.scaledown.backoff import BACKOFF_ANNOTATION
from springtide.engine.scaledown.drainability import HANDOVER_TAINT
from springtide.model.placement_hint import HINT_ANNOTATION
from springtide.vendors.nvidia.request import AVOID_TYPES
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.objects import NODES, PODS, a_pod
from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl

GUIDE = Path(__file__).parents[3] / "docs" / "guides" / "autoscaler.md"
USERS = {DO_NOT_DISRUPT: "true"}


def node(name, annotations, taints=(), labels=None):
    taints = [{"key": key, "value": "1", "effect": "PreferNoSchedule"} for key in taints]
    metadata = {"name": name, "annotations": annotations, "labels": labels}
    return {"metadata": metadata, "spec": {"taints": taints}}


def test_the_uninstall_steps_remove_every_mark(planes, tmp_path):
    kubectl, plane = find_kubectl() or pytest.skip(KUBECTL_MISSING), planes(PlaneOptions())
    for item in (
        node("a-user", USERS, ["example.com/own"]),
        node("booked", {RETRY_AT: "1"}, [HELD_TAINT.key, CANDIDATE_TAINT], {BOOKING_LABEL: "v1-7"}),
        node("draining", {BACKOFF_ANNOTATION: "{}"}, [DELETION_TAINT, HANDOVER_TAINT]),
        *(
            node(f"protected-{index}", {key: "true", PROTECTED_WITH: key})
            for index, key in enumerate((DO_NOT_DISRUPT, SCALE_DOWN_DISABLED))
        ),
    ):
        plane.create(NODES, item)
    hinted, placeholder = a_pod("hinted"), a_pod("placeholder")
    hinted["metadata"]["annotations"] = {
        HINT_ANNOTATION: "v1",
        AVOIDED_CARDS: "v1/1/Tesla T4",
        AVOID_TYPES: "Tesla T4",
    }
    choosy = a_pod("choosy")
    choosy["metadata"]["annotations"] = {AVOIDED_CARDS: "v1/1/A100,T4", AVOID_TYPES: "L4,A100,T4"}
    placeholder["metadata"]["labels"] = {OWNED_LABEL: "true"}
    for pod in (hinted, placeholder, choosy):
        plane.create(PODS, pod)
    (script,) = re.findall(r"## Uninstall.*?```sh\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    (tmp_path / "kubectl").symlink_to(kubectl)
    path, config = f"{tmp_path}:{os.environ['PATH']}", str(plane.kubeconfig("admin"))

    subprocess.run(
        ["sh", "-c", script],
        env={"PATH": path, "HOME": str(tmp_path), "KUBECONFIG": config},
        check=True,
    )

    marks = {
        name: {
            *item["metadata"].get("annotations", ()),
            *item["metadata"].get("labels", ()),
            *(taint["key"] for taint in item["spec"].get("taints", ())),
        }
        - {"node.kubernetes.io/not-ready"}
        for name, item in (by_name(plane, NODES) | by_name(plane, PODS)).items()
    }
    assert "placeholder" not in marks
    assert {name: keys for name, keys in marks.items() if keys} == {
        "a-user": {DO_NOT_DISRUPT, "example.com/own"},
        "choosy": {AVOID_TYPES},
    }
    assert by_name(plane, PODS)["choosy"]["metadata"]["annotations"] == {AVOID_TYPES: "L4"}
