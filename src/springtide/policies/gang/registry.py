"""Selects a job's policy from its resource, annotations, labels and node selector."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.engine.gang_scheduler.cycle import GangScheduler, Purpose
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.session import GangPolicy, PolicyFactory
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Job
from springtide.model.npu import ASCEND_310, ASCEND_310P, ASCEND_950, CHIP_RESOURCES, NPU_CORE
from springtide.policies.gang import chips
from springtide.policies.gang.domains import DomainPolicy
from springtide.policies.gang.multilevel import multilevel
from springtide.policies.gang.ordinary import OrdinaryPolicy
from springtide.policies.gang.soft_share import SoftShare
from springtide.policies.gang.super_pod import SuperPods
from springtide.policies.gang.vnpu import dynamic_vnpu
from springtide.wire.ascend.keys import POLICY_ANNOTATION
from springtide.wire.ascend.pods import soft_quota
from springtide.wire.errors import MalformedObjectError


class NodeLevel(msgspec.Struct, frozen=True):
    """Builds the policy for a job that needs whole chips, and has no constraints between nodes.

    `distributed` replaces the layout for jobs of several pods. If the hardware `has_network`,
    such jobs avoid chips whose link is down.
    """

    layout: chips.Layout
    distributed: chips.Layout | None = None
    has_network: bool = True

    def __call__(self, job: Job, _config: GangConfig) -> GangPolicy:
        """Return the policy, or raise `InvalidJobError` if the hardware cannot serve a request."""
        layout = (job.is_distributed and self.distributed) or self.layout
        name, counts = policy_name(job), layout.counts
        for task in job.tasks:
            if task.count and task.count not in counts:
                is_range = isinstance(counts, range)
                allowed = f"1 to {len(counts)}" if is_range else ", ".join(map(str, counts))
                raise InvalidJobError(
                    f"pod {task.pod.name} requests {task.count} {job.resource}, but the policy "
                    f"{name} allows {allowed}; change the request or {POLICY_ANNOTATION}"
                )
        needs_network = self.has_network and job.is_distributed
        return OrdinaryPolicy(name, chips.WholeChips(layout, needs_network=needs_network))


def _soft_share(job: Job, _config: GangConfig) -> GangPolicy:
    return OrdinaryPolicy(policy_name(job), SoftShare(soft_quota(job.labels, "labels")))


def _static_vnpu(job: Job, _config: GangConfig) -> GangPolicy:
    if any(task.count > 1 for task in job.tasks):
        raise InvalidJobError(f"a pod can use only one vNPU; request 1 {job.resource}")
    return OrdinaryPolicy("vnpu-static")


_A3: Final = NodeLevel(
    chips.dies(16), msgspec.structs.replace(chips.dies(16), counts=tuple(range(2, 17, 2)))
)

POLICIES: Final[Mapping[str, PolicyFactory]] = {
    "chip1-node2": NodeLevel(chips.flat(8), has_network=False),
    "chip1-node8": NodeLevel(chips.flat(8), has_network=False),
    "chip1-node16": NodeLevel(chips.flat(16), has_network=False),
    "chip1-softShareDev": _soft_share,
    "chip2-node8": _A3,
    "chip2-node16": _A3,
    "module-a3-16": _A3,
    "chip4-node4": NodeLevel(chips.flat(4, counts=(1, 2, 4))),
    "chip4-node8": NodeLevel(chips.meshes(8)),
    "chip4-node16": NodeLevel(chips.meshes(16)),
    "chip8-node8": NodeLevel(chips.flat(8)),
    "chip8-node16": NodeLevel(chips.LINKED_RINGS_OF_8, chips.RINGS_OF_8),
    "chip2-node8-sp": SuperPods("chip2-node8-sp", chips.dies(8)),
    "chip2-node16-sp": SuperPods("chip2-node16-sp", chips.dies(16)),
    "chip8-node8-sp": SuperPods("chip8-node8-sp", chips.flat(8)),
    "chip8-node8-ra64-sp": SuperPods("chip8-node8-ra64-sp", chips.flat(8), has_racks=True),
    "multilevel": multilevel,
}
"""The values of the policy annotation."""

_IMPLIED: Final[Mapping[str, PolicyFactory]] = {
    "ordinary": lambda _job, _config: OrdinaryPolicy("ordinary"),
    "module-910-8": NodeLevel(chips.RINGS_OF_4),
    "310-card": NodeLevel(chips.CARDS_310, has_network=False),
    "310-chip": NodeLevel(chips.CHIPS_310, has_network=False),
    "310P": NodeLevel(chips.CHIPS_310P, has_network=False),
    "310P-duo-card": NodeLevel(chips.DUO_CARDS, has_network=False),
    "310P-duo-chip": NodeLevel(chips.DUO_CHIPS, has_network=False),
    "310P-duo-distributed": NodeLevel(chips.DUO_PAIRS, has_network=False),
    "vnpu-static": _static_vnpu,
    "vnpu-dynamic": lambda job, config: OrdinaryPolicy("vnpu-dynamic", dynamic_vnpu(job, config)),
}
_BY_ACCELERATOR_TYPE: Final = {
    "module": "module-910-8",
    "card": "chip1-node2",
    "half": "chip4-node4",
    "module-910b-8": "chip8-node8",
    "module-910b-16": "chip8-node16",
    "module-a3-16": "chip2-node16",
    "module-a3-16-super-pod": "chip2-node16-sp",
    "module-a3-8-super-pod": "chip2-node8-sp",
}


def build_scheduler(purpose: Purpose) -> GangScheduler:
    """Return the gang scheduler, as `gang run`, `gang volcano`, simulations and reports all use it."""
    return GangScheduler(policy_for, purpose)


def policy_for(job: Job, config: GangConfig) -> GangPolicy:
    """Return a job's policy, or raise `InvalidJobError`."""
    name = policy_name(job)
    factory = POLICIES.get(name) or _IMPLIED.get(name)
    if factory is None:
        raise _unknown(POLICY_ANNOTATION, name, POLICIES)
    try:
        policy = factory(job, config)
    except MalformedObjectError as error:
        raise InvalidJobError(str(error)) from error
    if job.topology is None:
        return policy
    if not policy.is_node_level:
        raise InvalidJobError(
            f"the policy {name} has a topology of its own; remove the job's other topology constraint"
        )
    return DomainPolicy(policy, job.topology)


def policy_name(job: Job) -> str:
    """Return the name of a job's policy, or raise `InvalidJobError`."""
    annotated = job.annotations.get(POLICY_ANNOTATION, "")
    if annotated and annotated not in POLICIES:
        raise _unknown(POLICY_ANNOTATION, annotated, POLICIES)
    if not job.is_npu:
        if job.resource and annotated not in {"", "multilevel"}:
            raise InvalidJobError(
                f"the policy {annotated} needs NPUs that MindCluster manages, not {job.resource}; "
                f"set {POLICY_ANNOTATION} to multilevel or remove it"
            )
        return (job.resource and annotated) or "ordinary"
    if job.resource not in CHIP_RESOURCES:
        return "vnpu-dynamic" if job.resource == NPU_CORE else "vnpu-static"
    if job.resource in {ASCEND_310, ASCEND_310P}:
        return _inference_card_policy(job)
    return annotated or _training_policy(job)


def _training_policy(job: Job) -> str:
    if job.resource == ASCEND_950:
        raise InvalidJobError(f"{ASCEND_950} has no default policy; set {POLICY_ANNOTATION}")
    selector = next((task.pod.spec.node_selector for task in job.tasks if task.count), ())
    kind = dict(selector).get("accelerator-type", "module")
    if "sp-block" in job.annotations:
        return "chip2-node8-sp" if kind == "module-a3-8-super-pod" else "chip2-node16-sp"
    name = _BY_ACCELERATOR_TYPE.get("card" if "card" in kind else kind)
    if name is None:
        raise _unknown("the node selector accelerator-type", kind, _BY_ACCELERATOR_TYPE)
    return name


def _inference_card_policy(job: Job) -> str:
    unit = job.labels.get("npu-310-strategy", "chip")
    if unit not in {"card", "chip"}:
        raise InvalidJobError(f"the label npu-310-strategy is {unit!r}; use card or chip")
    if job.resource == ASCEND_310:
        return f"310-{unit}"
    if job.labels.get("duo") != "true":
        return "310P"
    if job.labels.get("distributed") != "true":
        return f"310P-duo-{unit}"
    if job.is_distributed:
        raise InvalidJobError("distributed=true allows one NPU pod per job; remove the label")
    return "310P-duo-card" if unit == "card" else "310P-duo-distributed"


def _unknown(field: str, value: str, choices: Mapping[str, object]) -> InvalidJobError:
    return InvalidJobError(f"{field} is {value!r}; use one of {', '.join(choices)}")
