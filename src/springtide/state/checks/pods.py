"""Decides whether a pod's placement can be predicted from the input.

A pod passes only if its scheduler, queue, gang, topology constraint, claims and way of sharing a
device are modelled, and the objects that they need were read. A bound pod is checked as its
replacement would be.
"""

import re
from collections.abc import Collection, Container, Hashable, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Final

from springtide.base import kueue_keys
from springtide.base.kueue_keys import HARD_ANNOTATIONS, PREFERRED, UNCONSTRAINED
from springtide.base.resource_names import is_extended_resource
from springtide.engine.devices.unknown_registrations import UNKNOWN, UnknownRegistrations
from springtide.engine.placement.demand import Demands
from springtide.engine.scheduler.dra.extended_resources import extended_names
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import (
    DRIVER_RESOURCES,
    HAMI_DRIVER,
    NVIDIA_DRIVER,
    VOLCANO_PREFIXES,
)
from springtide.model.admission import AdmissionState
from springtide.model.gang import GANG_SCHEDULER, KAI_SCHEDULER, VOLCANO_SCHEDULER, GangApi
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resources import lookup
from springtide.state.checks.gap import Gap
from springtide.state.checks.volumes import VolumeChecks
from springtide.state.devices.config_keys import REMEDY, unsupported_resources
from springtide.state.extenders.classification import classify_extenders
from springtide.state.gang_evictions import is_volcano
from springtide.state.gangs.definition import GangDefinition, define_gangs
from springtide.state.pod_owners import PodOwners
from springtide.state.pods import template_key
from springtide.state.queues.admission import AdmittedState, describe_admission
from springtide.state.timeline.scheduler_activity import SchedulerActivity
from springtide.state.unknown_fields import REMEDY as UNKNOWN_FIELD_REMEDY
from springtide.state.unknown_fields import UnknownFields, describe_unknown
from springtide.vendors.nvidia.codec import REGISTER
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION
from springtide.wire.k8s.kai import WHOLE_GPUS_MARK
from springtide.wire.k8s.unevaluated import CLAIM_VOLUMES, RESOURCE_CLAIMS

if TYPE_CHECKING:
    from springtide.state.checks.topology import TopologyChecks

# Pod field -> its description, and the resources needed to evaluate it.
_CLAIMS: Final = {
    CLAIM_VOLUMES: ("volume claims", ("pvc", "pv", "storageclasses", "csinodes")),
    RESOURCE_CLAIMS: (
        "device claims",
        ("resourceclaims", "resourceclaimtemplates", "resourceslices", "deviceclasses"),
    ),
}
# Annotations that request a share of a GPU, which the pod's resources do not show.
_SHARING: Final = {
    "gpu-fraction": "KAI Scheduler or Run:ai",
    "gpu-memory": "KAI Scheduler or Run:ai",
    "tensor-fusion.ai/vram-request": "TensorFusion",
}
# Well-known schedulers with queues of their own, which no profile of kube-scheduler describes.
_OWN_RULES: Final = frozenset({"kai-scheduler", "runai-scheduler", "yunikorn", "koord-scheduler"})
# Extended resources that stand for a part of a card, so that a node's total says too little.
_PART_OF_CARD: Final = re.compile(r"/.*(gpu|cuda).*(mem|core|ratio|percent)|^gpu\..*/m(emory|illi)")
# Node labels of the sharing modes in which a container gets at most one replica of a GPU.
_ONE_SHARE: Final = (
    ("nvidia.com/gpu.sharing-strategy", "mps"),
    ("cloud.google.com/gke-gpu-sharing-strategy", "time-sharing"),
)
_REPLICATED: Final = frozenset({"nvidia.com/gpu", "nvidia.com/gpu.shared"})
_VOLCANO_TIER: Final = "volcano.sh/network-topology-highest-tier"
# Annotations that confine a group of pods to one rack, block or other domain.
_TOPOLOGY: Final = (
    *sorted(HARD_ANNOTATIONS),
    "kai.scheduler/topology-required-placement",
    _VOLCANO_TIER,
)
# Kueue pins such a pod to its assigned node, and its replacement too.
_KUEUE_PLACED: Final = (PREFERRED, UNCONSTRAINED)
_ANNOTATIONS: Final = frozenset({*_SHARING, *_TOPOLOGY, *_KUEUE_PLACED, QUEUE_ANNOTATION})
_LABELS: Final = frozenset({kueue_keys.MANAGED_LABEL})


class PodChecks:
    """The checks of one input, with their results cached for equivalent pods."""

    def __init__(self, decoded: DecodedInput, state: AdmittedState) -> None:
        self._decoded = decoded
        self._state = state
        self._owners = PodOwners(decoded)
        self._volumes = VolumeChecks(decoded, state)
        self._schedulers = SchedulerActivity(decoded, state)
        self._extenders = classify_extenders(decoded.scheduler, state.families)
        self._unknown_fields = UnknownFields(state)
        self._cache: dict[Hashable, tuple[Gap, ...]] = {}
        self._blockers: dict[Hashable, Gap | None] = {}
        self._missing: dict[Hashable, tuple[Pod, tuple[Gap, ...]]] = {}

    def gaps(self, pod: Pod) -> tuple[Gap, ...]:
        """Return what keeps the pod from being evaluated; nothing for nearly all pods."""
        is_marked = (
            pod.uid in self._state.admissions
            or not _ANNOTATIONS.isdisjoint(pod.annotations)
            or not _LABELS.isdisjoint(pod.labels)
        )
        if is_marked:
            return tuple(self._check(pod))
        state = bool(pod.node_name), self._owners.is_manifest(pod)
        # Each replica has a claim of its own.
        claims = pod.made_claims if pod.made_claims and self._unknown_fields.exist else ()
        key = pod.spec, pod.namespace, pod.owner, pod.gang_links, state, claims
        gaps = self._cache.get(key)
        if gaps is None:
            gaps = self._cache[key] = tuple(self._check(pod))
        return gaps

    def blocker(self, pod: Pod) -> Gap | None:
        """Return what is certain to keep an unscheduled pod from starting."""
        key = pod.spec, pod.namespace, pod.owner
        if key not in self._blockers:
            gaps = (*self._volumes.gaps(pod), *self._multi_share_gaps(pod))
            certain = (gap for gap in gaps if gap.is_certain)
            self._blockers[key] = min(certain, key=lambda gap: gap.passes, default=None)
        return self._blockers[key]

    def queue_gaps(self, pod: Pod) -> tuple[Gap, ...]:
        """Return the gaps that matter while a queue holds the pod back."""
        key = template_key(pod), pod.gang_links
        if key not in self._missing:
            # The entry keeps the pod alive, on which its key depends.
            self._missing[key] = pod, tuple(gap for gap in self.gaps(pod) if gap.resources)
        return tuple(dict.fromkeys((*self._admission_gaps(pod), *self._missing[key][1])))

    def sharing_gaps(self, pod: Pod) -> Iterator[Gap]:
        """Yield a gap if the pod shares a device in a way that is not modelled."""
        for key, product in _SHARING.items():
            if key in pod.annotations and WHOLE_GPUS_MARK not in pod.annotations:
                message = (
                    f"it shares a GPU through the annotation {key} ({product}), which is not "
                    "modelled. Check the pod's scheduling events."
                )
                yield Gap(message)
        selector = self._state.device_models
        if selector.option == "plain":
            return
        requested = {name for name, amount in pod_requests(pod.spec).items() if amount}
        names = sorted(requested - selector.device_resources(pod.spec))
        if volcano := [name for name in names if name.startswith(VOLCANO_PREFIXES)]:
            yield _counted_only("Volcano vGPU", volcano)
        elif selector.calls_hami(pod.spec) and (hami := sorted(selector.managed & {*names})):
            yield _counted_only("These HAMi", hami)
        elif unknown := self._unknown_device_gap(pod, requested):
            yield unknown
        elif self._state.extenders.chain is None and (
            parts := [name for name in names if _PART_OF_CARD.search(name)]
        ):
            yield _counted_only("These shared", parts)

    def _unknown_device_gap(self, pod: Pod, requested: set[str]) -> Gap | None:
        """Return the part of HAMi's input that is not understood and bears on these resources."""
        for resource, section in self._unsupported_resources.items():
            if resource in requested and not self._state.device_models.select(pod).is_plain:
                return Gap(
                    f"its devices depend on the unknown key {section} of HAMi's device configuration.",
                    remedy=REMEDY,
                )
        extended = [name for name in sorted(requested) if is_extended_resource(name)]
        if name := next((name for name in extended if name in self._unknown_registrations), ""):
            return Gap(
                f"its {name} may count shares instead of devices: "
                f"{self._unknown_registrations[name]} {UNKNOWN}.",
                remedy="Check HAMi's device configuration, or pass --device-model plain to accept counting.",
            )
        return None

    @cached_property
    def _unsupported_resources(self) -> dict[str, str]:
        return unsupported_resources(self._decoded.device_config)

    @cached_property
    def _unknown_registrations(self) -> dict[str, str]:
        families = self._state.families.values()
        unknown = UnknownRegistrations(families)
        known = {name for family in families for name in family.resource_names()}
        pairs = (pair for node in self._decoded.nodes for pair in unknown.resources_on(node))
        return {name: key for name, key in pairs if name not in known}

    def _check(self, pod: Pod) -> Iterator[Gap]:
        yield from _field_gaps(pod)
        if pod.spec.volumes and not pod.node_name:
            yield from self._volumes.gaps(pod)
        yield from self.sharing_gaps(pod)
        if self._unknown_fields.exist and (field := self._unknown_fields.of(pod)):
            yield Gap(
                f"{describe_unknown(field)}.",
                remedy=UNKNOWN_FIELD_REMEDY,
                only_hides_room=field.kind in {"ResourceSlice", "DeviceTaintRule"},
            )
        if pod.spec.neighbours.spread or pod.spec.requests or pod.spec.limits:
            from springtide.state.checks.releases import release_gaps  # noqa: PLC0415 - rare

            newest = self._state.snapshot.ledger.kubernetes_minor
            yield from release_gaps(
                pod, self._decoded, newest, is_new=self._owners.is_manifest(pod)
            )
        yield from self._hami_dra_gaps(pod)
        yield from self._volcano_dra_gaps(pod)
        yield from self._multi_share_gaps(pod)
        yield from self._ignored_share_gaps(pod)
        yield from self._scheduler_gaps(pod)
        yield from self._admission_gaps(pod)
        yield from _replacement_gaps(pod)
        yield from self._gang_gaps(pod)
        yield from self._topology_gaps(pod)
        yield from self._namespace_selector_gaps(pod)

    def _hami_dra_gaps(self, pod: Pod) -> Iterator[Gap]:
        """A stored pod that HAMi-DRA's webhook has seen has its claim, and no longer the request."""
        if HAMI_DRIVER not in self._decoded.device_objects.classes or not self._owners.is_manifest(
            pod
        ):
            return
        resource = DRIVER_RESOURCES[NVIDIA_DRIVER]
        if pod_requests(pod.spec).get(resource) and not self._has_hami_gpus:
            yield Gap(
                f"HAMi-DRA turns its request for {resource} into a ResourceClaim, which is not modelled.",
                remedy="Ask again once the pod exists, or write the claim into the manifest.",
            )

    def _volcano_dra_gaps(self, pod: Pod) -> Iterator[Gap]:
        """This is not certain, because the input may lack the status of a `gang run` with that name."""
        if pod.spec.scheduler_name != VOLCANO_SCHEDULER or pod.node_name:
            return
        names = extended_names(pod.spec).intersection(self._without_plugin)
        if names and self._has_volcano:
            yield Gap(
                f"only a DeviceClass supplies its {min(names)}, and Volcano starts no such pod.",
                remedy="Let it name a ResourceClaimTemplate instead.",
            )

    @cached_property
    def _has_volcano(self) -> bool:
        return is_volcano(self._decoded, VOLCANO_SCHEDULER)

    @cached_property
    def _without_plugin(self) -> Collection[str]:
        return Demands(self._decoded.device_objects).without_plugin(self._decoded.nodes)

    @cached_property
    def _has_hami_gpus(self) -> bool:
        return any(REGISTER in node.annotations for node in self._decoded.nodes)

    def _ignored_share_gaps(self, pod: Pod) -> Iterator[Gap]:
        """HAMi's extender accepts every node for a pod without a count. No webhook mends a stored one."""
        if self._owners.is_manifest(pod):
            return
        if shares := self._state.device_models.ignored_shares(pod):
            yield Gap(
                f"it requests {' and '.join(shares)} but no number of devices, so HAMi gives it no "
                "device, and may bind it to a node that has none.",
                remedy="Request the number too.",
            )

    def _multi_share_gaps(self, pod: Pod) -> Iterator[Gap]:
        """Yield a gap if the pod may land where a device plugin grants one share per container."""
        containers = (*pod.spec.containers, *pod.spec.init_containers)
        requests = [pair for container in containers for pair in container.requests]
        name = next((n for n, amount in requests if n in _REPLICATED and amount.value() > 1), "")
        if not name or not self._has_single_shares:
            return
        snapshot, tables = self._state.snapshot, self._state.tables
        rows = tables.candidates(self._state.classifier.classify(pod)).tolist()
        nodes = [snapshot.ledger.nodes[row] for row in rows] or self._templates
        labels = [
            next((pair for pair in _ONE_SHARE if pair in node.labels.items()), None)
            for node in nodes
            if lookup(node.allocatable, name)
        ]
        if label := next(filter(None, labels), None):
            yield Gap(
                f"a container requests several {name}, which the device plugin rejects on "
                f"nodes with {'='.join(label)}.",
                remedy="Request 1, or exclude those nodes.",
                is_certain=bool(rows) and all(labels),
            )

    @cached_property
    def _templates(self) -> list[Node]:
        templates = (group.template for group in self._state.snapshot.groups)
        return [template.node for template in templates if isinstance(template, NodeTemplate)]

    @cached_property
    def _has_single_shares(self) -> bool:
        nodes = (*self._decoded.nodes, *self._templates)
        return any(label in node.labels.items() for node in nodes for label in _ONE_SHARE)

    def _scheduler_gaps(self, pod: Pod) -> Iterator[Gap]:
        name, schedulers = pod.spec.scheduler_name, self._schedulers
        is_queued = name == KAI_SCHEDULER and pod.uid in self._state.admissions
        if not (is_queued or schedulers.is_modelled(name)):
            yield Gap(
                f'the rules of its scheduler "{name}" are not known, so kube-scheduler\'s defaults '
                f"were applied. {self._unknown_scheduler_advice(name)}"
            )
        elif self._owners.is_manifest(pod) and schedulers.is_absent(name):
            yield Gap(
                f'nothing in the input shows that its scheduler "{name}" is installed. '
                "Check that it runs, or remove spec.schedulerName."
            )
        if self._state.extenders.chain is None:
            for _, extender in self._extenders.external:
                if self._extenders.is_interested(extender, pod.spec):
                    yield Gap(
                        f"the scheduler extender {extender.url_prefix} may reject nodes, but was "
                        "not called. `springtide plan --call-extenders` calls it."
                    )

    def _unknown_scheduler_advice(self, name: str) -> str:
        if name in _OWN_RULES:
            return "Its queues may hold the pod back; see the pod's events."
        profile = (
            "For a profile of kube-scheduler, add its KubeSchedulerConfiguration to the input."
        )
        return profile if self._schedulers.has_trace(name) else f"Check the name. {profile}"

    def _admission_gaps(self, pod: Pod) -> Iterator[Gap]:
        admission = self._state.admissions.get(pod.uid)
        if admission and admission.state is AdmissionState.UNKNOWN:
            message = f"it {describe_admission(admission)}. {admission.remedy}".rstrip()
            yield Gap(message, admission.missing_kinds)
        elif admission and admission.caveat:
            yield Gap(admission.caveat)

    def _gang_gaps(self, pod: Pod) -> Iterator[Gap]:
        gang = self._gang(pod)
        for problem in gang.problems if gang else ():
            yield Gap(problem.message, problem.resources)
        group = gang.group if gang else None
        queue = (group and group.queue) or pod.annotations.get(QUEUE_ANNOTATION, "")
        if queue not in {"", "default"} and not pod.node_name and self._lacks_queues(pod):
            message = f"its Volcano queue {queue} is not in the input."
            yield Gap(message, (f"queues.{GangApi.VOLCANO}",))

    def _lacks_queues(self, pod: Pod) -> bool:
        """For the gang scheduler, any name is a queue in a cluster without Queue objects."""
        decoded = self._decoded
        is_read = decoded.is_live and "Queue" not in decoded.forbidden_kinds
        has_none = is_read or "Queue" in decoded.listed_kinds
        return not (decoded.queues or (has_none and pod.spec.scheduler_name == GANG_SCHEDULER))

    def _topology_gaps(self, pod: Pod) -> Iterator[Gap]:
        applied: Container[str] = (
            HARD_ANNOTATIONS if pod.nominated_node and not pod.node_name else ()
        )
        if self._topology is not None and (gang := self._topology.gangs.get(pod.uid)):
            yield from map(Gap, self._topology.problems(pod))
            own = self._gang(pod)
            is_stated = own and own.key == gang.identity and own.group and own.group.topology
            applied = (_VOLCANO_TIER,) if is_stated else HARD_ANNOTATIONS
        for key in (*_TOPOLOGY, *(_KUEUE_PLACED if pod.node_name else ())):
            # Kueue releases a pod only after it has added the selector of the pod's domain.
            is_released = key.startswith(kueue_keys.GROUP) and not (
                pod.node_name or pod.spec.scheduling_gates or self._owners.is_manifest(pod)
            )
            if key in pod.annotations and key not in applied and not is_released:
                yield Gap(
                    f"its topology constraint {key}: {pod.annotations[key]} is not evaluated, so "
                    "the pods may not all fit where they are allowed to."
                )

    def _namespace_selector_gaps(self, pod: Pod) -> Iterator[Gap]:
        constraints = pod.spec.neighbours
        selectors = (
            term.namespace_selector for term in (*constraints.affinity, *constraints.anti_affinity)
        )
        if not self._decoded.namespaces and any(
            selector is not None and (selector.match_labels or selector.match_expressions)
            for selector in selectors
        ):
            yield Gap("its pod affinity selects namespaces by their labels.", ("namespaces",))

    def _gang(self, pod: Pod) -> GangDefinition | None:
        if not pod.gang_links:
            return None
        if gang := self._gangs.get((pod.namespace, pod.gang_links)):
            return gang
        # The pod is hypothetical, such as a shape whose headroom is counted.
        return next(iter(self._define_gangs([pod])), None)

    def _define_gangs(self, pods: Sequence[Pod]) -> list[GangDefinition]:
        groups, hyper_nodes = self._decoded.pod_groups, self._decoded.hyper_nodes
        return define_gangs(pods, groups, allows_missing_groups=True, hyper_nodes=hyper_nodes)

    @cached_property
    def _topology(self) -> TopologyChecks | None:
        if not any(gang.topology for gang in self._state.snapshot.gangs):
            return None
        # Imported late to keep start-up fast.
        from springtide.state.checks.topology import TopologyChecks  # noqa: PLC0415

        return TopologyChecks(self._decoded, self._state)

    @cached_property
    def _gangs(self) -> dict[Hashable, GangDefinition]:
        gangs = self._define_gangs((*self._decoded.pods, *self._decoded.manifests))
        return {(pod.namespace, pod.gang_links): gang for gang in gangs for pod in gang.pods}


def has_hidden_request(pod: Pod) -> bool:
    """Return whether a pod needs devices that the filters cannot see, and looks like a CPU pod."""
    is_shared = not _SHARING.keys().isdisjoint(pod.annotations)
    is_hidden = is_shared and WHOLE_GPUS_MARK not in pod.annotations
    return is_hidden or RESOURCE_CLAIMS in pod.spec.fields


def _replacement_gaps(pod: Pod) -> Iterator[Gap]:
    if pod.node_name and kueue_keys.MANAGED_LABEL in pod.labels:
        queue = (
            f"{pod.namespace}/{pod.labels.get(kueue_keys.QUEUE_LABEL, kueue_keys.DEFAULT_QUEUE)}"
        )
        yield Gap(
            f"Kueue's queue {queue} would have to admit its replacement, which is not evaluated."
        )


def _field_gaps(pod: Pod) -> Iterator[Gap]:
    """Yield a gap for each field that can rule out nodes and that the filters did not see."""
    for field in pod.spec.fields:
        if field in _CLAIMS:
            claims, resources = _CLAIMS[field]
            message = f"its {claims} were not evaluated, because objects are missing."
            yield Gap(message, resources)
        elif not field.endswith(".preferred"):
            yield Gap(f"its field {field} can rule out nodes, but is not evaluated.")
    for field in pod.spec.unknown_fields:
        yield Gap(
            f"Springtide does not know its field spec.{field}, which may rule out nodes.",
            remedy=UNKNOWN_FIELD_REMEDY,
        )


def _counted_only(vendor: str, resources: list[str]) -> Gap:
    return Gap(
        f"{vendor} devices are not supported: requests for {', '.join(resources)} were "
        "only counted against each node's allocatable, so the result may be wrong. Check the pod's "
        "scheduling events, or pass --device-model plain to accept counting."
    )
