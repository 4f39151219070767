"""`usage` does not advise uncordoning a node whose driver the GPU Operator is upgrading."""

import pytest

from tests.support.builders import lives as life
from tests.support.builders.queued_jobs import pod_spec
from tests.support.harness.reports import Reports

LABEL = "nvidia.com/gpu-driver-upgrade-state"
PLUGIN, DRIVER = "nvidia-device-plugin-daemonset", "nvidia-driver-daemonset"


@pytest.fixture
def usage(tmp_path, capsys):
    def execute(state, *pods, is_cordoned=True):
        (node,) = life.nodes(1)
        node["metadata"]["labels"][LABEL] = state
        node["spec"] = {"unschedulable": is_cordoned}
        return " ".join(Reports(tmp_path, capsys).text("usage", [node, *pods])[1].split())

    return execute


def daemon(name, *, is_ready):
    owner = life.stored("apps/v1", "DaemonSet", name, {})
    status = life.running(life.LONG_AGO, is_ready=is_ready)
    spec = pod_spec(0, nodeName="n0")
    return life.stored(
        "v1", "Pod", f"{name}-x", spec, status=status, owner=owner, namespace="gpu-operator"
    )


@pytest.mark.parametrize(("has_driver", "named"), [(True, PLUGIN), (False, DRIVER)])
def test_upgrade_names_its_label_and_the_first_pod_that_is_not_ready(usage, has_driver, named):
    pods = daemon(PLUGIN, is_ready=False), daemon(DRIVER, is_ready=has_driver)

    text = usage("validation-required", *pods)

    assert f"({LABEL}=validation-required), and pod {named}-x is not ready." in text
    assert f"kubectl describe pod -n gpu-operator {named}-x" in text
    assert "Uncordon" not in text


def test_upgrade_whose_pods_are_ready_blames_none(usage):
    text = usage("drain-required", daemon(PLUGIN, is_ready=True))

    assert f"({LABEL}=drain-required). If that lasts, read the GPU Operator's log." in text


@pytest.mark.parametrize("state", ["", "upgrade-required", "upgrade-done"])
def test_cordon_outside_an_upgrade_is_somebody_elses(usage, state):
    assert "Uncordon or remove the node." in usage(state)


def test_label_on_an_open_node_is_no_problem(usage):
    assert LABEL not in usage("cordon-required", is_cordoned=False)
