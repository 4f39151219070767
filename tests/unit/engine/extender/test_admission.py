"""Admission: scheduler selection, defaults and denials."""

from collections.abc import Mapping

import pytest
from msgspec.structs import replace

from springtide.base.quantity import parse
from springtide.engine.extender import (
    AdmissionDecision,
    DeviceScheduler,
    DeviceSchedulerSettings,
    SubmittedPod,
)
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.quotas import NamespaceQuota
from springtide.model.resources import lookup
from springtide.vendors.ascend import Ascend
from springtide.vendors.ascend.config import AscendConfig, Chip
from springtide.vendors.nvidia import Nvidia
from springtide.vendors.nvidia.config import NvidiaConfig
from tests.support.builders.records import pod, resources
from tests.support.harness.device_scheduler import both_families

NAMED = DeviceSchedulerSettings(scheduler_name="hami-scheduler")
UNFORCED = DeviceSchedulerSettings(scheduler_name="hami-scheduler", forces_default_scheduler=False)
SHARED = pod("p", gpu=1, gpumem=1000)


def admit(
    new_pod: Pod,
    *,
    settings: DeviceSchedulerSettings = NAMED,
    scheduler_name: str = "",
    **fields: object,
) -> AdmissionDecision:
    submitted = SubmittedPod(pod=new_pod, scheduler_name=scheduler_name)
    return DeviceScheduler(both_families(), settings).admit(replace(submitted, **fields))


@pytest.mark.parametrize(
    "annotations",
    [
        {"hami.io/vgpu-devices-allocated": "GPU-a,NVIDIA,1,0:;", "hami.io/vgpu-node": "n1"},
        {"hami.io/vgpu-devices-to-allocate": "GPU-a,NVIDIA,1,0:;"},
        {"huawei.com/Ascend910A": "[]"},
        {"hami.io/bind-phase": "success"},
    ],
)
@pytest.mark.parametrize("scheduler_name", ["", "some-other-scheduler"])
def test_users_may_not_bring_their_own_allocations(
    annotations: Mapping[str, str], scheduler_name: str
) -> None:
    decision = admit(replace(SHARED, annotations=annotations), scheduler_name=scheduler_name)

    assert (decision.is_allowed, decision.code) == (False, 403)
    assert min(annotations) in decision.message


@pytest.mark.parametrize(("value", "is_allowed"), [("strict", False), ("best-effort", True)])
def test_pod_that_depends_on_a_refit_is_denied(value: str, *, is_allowed: bool) -> None:
    decision = admit(replace(SHARED, annotations={"hami.io/numa-alignment": value}))

    assert decision.is_allowed is is_allowed
    assert "hami.io/numa-alignment" in (decision.message or decision.warnings[0])


def test_unreserved_annotations_are_allowed() -> None:
    decision = admit(replace(SHARED, annotations={"team": "blue", "nvidia.com/use-gputype": "A10"}))

    assert decision.is_allowed


@pytest.mark.parametrize(
    ("settings", "before", "after"),
    [
        pytest.param(UNFORCED, "", "hami-scheduler", id="empty name"),
        pytest.param(UNFORCED, "default-scheduler", "", id="default name, not forced"),
        pytest.param(NAMED, "default-scheduler", "hami-scheduler", id="default name, forced"),
        pytest.param(NAMED, "batch-scheduler", "", id="foreign"),
        pytest.param(NAMED, "hami-scheduler", "hami-scheduler", id="own name"),
        pytest.param(DeviceSchedulerSettings(), "", "", id="no name of its own"),
    ],
)
def test_pods_of_other_schedulers_are_unchanged(
    settings: DeviceSchedulerSettings, before: str, after: str
) -> None:
    decision = admit(pod("p", gpu=1), settings=settings, scheduler_name=before)

    is_foreign = before not in {"", "hami-scheduler"} and not after
    assert decision.is_allowed
    assert decision.scheduler_name == after
    assert (decision.spec is None) is is_foreign
    assert (decision.message == "pod already has different scheduler assigned") is is_foreign


def test_a_pod_without_devices_keeps_its_scheduler() -> None:
    assert admit(pod("p", cpu=1)) == AdmissionDecision(is_allowed=True)


def test_pod_with_a_node_name_is_denied() -> None:
    decision = admit(replace(SHARED, node_name="n1"))

    assert not decision.is_allowed
    assert decision.message.startswith("pod has node assigned; ")
    assert "kubernetes.io/hostname" in decision.message


def test_a_pod_without_containers_is_denied() -> None:
    decision = admit(replace(SHARED, spec=PodSpec()))

    assert (decision.code, decision.message) == (403, "pod has no containers")


def test_a_pod_of_another_scheduler_is_not_changed() -> None:
    decision = admit(pod("p", gpu=1), scheduler_name="other")

    assert decision == AdmissionDecision(
        is_allowed=True, message="pod already has different scheduler assigned"
    )


def test_a_privileged_container_may_not_have_a_share() -> None:
    denied = admit(SHARED, privileged="main")
    allowed = admit(pod("p", cpu=1), privileged="main")

    assert denied.message.startswith("container main is privileged; remove securityContext")
    assert allowed.is_allowed


def test_whole_card_request_defaults_to_all_cores() -> None:
    decision = admit(pod("p", gpu=1))

    assert decision.spec is not None
    assert lookup(decision.spec.containers[0].limits, "nvidia.com/gpucores") == parse("100")


def test_a_family_that_cannot_admit_a_pod_is_an_error() -> None:
    decision = admit(pod("p", others={"nvidia.com/gpu": 1, "nvidia.com/gpumem-percentage": 150}))

    assert decision.code == 500
    assert decision.message.startswith("invalid nvidia.com/gpumem-percentage value 150")


def test_invalid_request_is_denied_with_the_remedy() -> None:
    decision = admit(pod("p", others={"nvidia.com/gpu": 1, "nvidia.com/gpumem": "16Gi"}))

    assert decision.code == 403
    assert decision.message.endswith("the unit is MiB; use 16384")


def test_a_quota_that_would_be_exceeded_denies_a_pod() -> None:
    scheduler = DeviceScheduler(both_families(), NAMED)
    limits = (("nvidia.com/gpumem", parse("999")),)
    scheduler.update_quota(NamespaceQuota(namespace="default", name="q", limits=limits))

    decision = scheduler.admit(SubmittedPod(pod=SHARED))

    assert (decision.code, decision.message) == (403, "exceeding resource quota")


def test_configured_env_vars_and_runtime_class_are_added() -> None:
    nvidia = Nvidia(NvidiaConfig(hides_cards=True, core_policy="force", runtime_class="nvidia"))
    chip = Chip(
        common_word="X", count_name="huawei.com/X", hides_chips=True, runtime_class="ascend"
    )
    ascend = Ascend(AscendConfig(chips=(chip,)))
    scheduler = DeviceScheduler({nvidia.name: nvidia, ascend.name: ascend}, NAMED)
    limits = resources({"nvidia.com/gpu": 1, "nvidia.com/priority": 1})
    containers = (Container(name="main", limits=limits), Container(name="side"))
    new_pod = replace(SHARED, spec=PodSpec(containers=containers))

    decision = scheduler.admit(SubmittedPod(pod=new_pod))
    with_own_class = scheduler.admit(SubmittedPod(pod=new_pod, has_runtime_class=True))

    assert decision.runtime_class == "nvidia"
    assert with_own_class.runtime_class == ""
    assert decision.environment == (
        ("main", "CUDA_TASK_PRIORITY", "1"),
        ("main", "GPU_CORE_UTILIZATION_POLICY", "force"),
        ("side", "GPU_CORE_UTILIZATION_POLICY", "force"),
        ("side", "NVIDIA_VISIBLE_DEVICES", "none"),
        ("main", "ASCEND_VISIBLE_DEVICES", ""),
        ("side", "ASCEND_VISIBLE_DEVICES", ""),
    )


@pytest.mark.parametrize(
    ("gpu", "annotation", "is_allowed"),
    [(0, "predicate-time", True), (1, "predicate-time", False), (0, "hami.io/vgpu-node", False)],
)
def test_a_pod_without_devices_may_have_annotations_that_other_schedulers_use(
    gpu: int, annotation: str, *, is_allowed: bool
) -> None:
    new_pod = pod("p", gpu=gpu, annotations={annotation: "1"})

    assert admit(new_pod, scheduler_name="volcano").is_allowed is is_allowed
