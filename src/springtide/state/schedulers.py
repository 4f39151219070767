"""Builds the filter framework for each scheduler name.

Without a KubeSchedulerConfiguration, all pods use the default plugins, and device resources are
left to the extender. With one, a pod uses the profile of its `schedulerName`, or else the default
plugins, with a note. A pod's device model can still have device resources counted.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Final

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.kubelet import kubelet_resources
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod
from springtide.model.pod_selectors import PodSelectors
from springtide.model.problem import InputProblem
from springtide.model.resource_claims import DraObjects
from springtide.model.storage import StorageObjects
from springtide.state.extenders.classification import classify_extenders
from springtide.wire.configurations import SCHEDULER_KIND, LoadedSchedulerConfig

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.pool_index import PoolIndex
    from springtide.engine.scheduler.dra.selectors import DeviceSelectors
    from springtide.engine.scheduler.scoring.config import ScoringConfig

NO_SELECTORS_NOTE: Final = (
    "The scheduler has default topology spread constraints, but the input has no Service, "
    "ReplicaSet, StatefulSet or Deployment to select pods; add them to apply the constraints."
)


class ClaimObjects(msgspec.Struct, frozen=True, kw_only=True):
    """The storage and DRA objects against which claims are evaluated."""

    storage: StorageObjects
    devices: DraObjects
    selectors: DeviceSelectors
    pools: PoolIndex | None = None

    def framework(self, config: FrameworkConfig) -> Framework:
        """Build a profile's framework over these objects."""
        return Framework(config, self.storage, self.devices, self.selectors, self.pools)


class SchedulerFrameworks(msgspec.Struct, frozen=True, kw_only=True):
    """The framework of each profile, and the default `framework`.

    `managed` are the extenders' resources, or None without a configuration.
    `default_spread_schedulers` are the profiles with hard default topology spread constraints.
    `scoring` has each profile's score plugins.
    """

    framework: Framework
    by_name: Mapping[str, Framework] = {}
    managed: frozenset[str] | None = None
    default_spread_schedulers: frozenset[str] = frozenset()
    scoring: Mapping[str, ScoringConfig] = {}
    problems: tuple[InputProblem, ...] = ()


def build_schedulers(
    config: LoadedSchedulerConfig | None,
    families: Mapping[str, DeviceFamily],
    objects: ClaimObjects,
) -> SchedulerFrameworks:
    """Build the frameworks; raise a document error if kube-scheduler would not start."""
    managed = [name for family in families.values() for name in family.resource_names()]
    if config is None:
        return SchedulerFrameworks(framework=default_framework(managed, objects))
    return _from_config(config, objects, managed, _extender_counts(config, families))


def _extender_counts(
    config: LoadedSchedulerConfig, families: Mapping[str, DeviceFamily]
) -> frozenset[str]:
    """Return the device counts that HAMi's extender manages.

    kube-scheduler may count them too. The kubelet's check gives the same result on a node, and it
    knows that a template lists its cards, or nothing, where the new node will advertise slots.
    """
    managed: set[str] = set()
    for _, extender in classify_extenders(config, families).simulated:
        managed.update(resource.name for resource in extender.managed_resources)
    return kubelet_resources(*families.values()) & managed


def _from_config(
    config: LoadedSchedulerConfig,
    objects: ClaimObjects,
    device_resources: Iterable[str],
    counts: frozenset[str],
) -> SchedulerFrameworks:
    # Imported late to keep start-up fast: few inputs have a scheduler configuration.
    from springtide.engine.scheduler.profiles import (  # noqa: PLC0415
        TOPOLOGY_SPREAD,
        SchedulerSetupError,
        build_scheduler,
    )
    from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS, startup_error  # noqa: PLC0415

    try:
        scheduler = build_scheduler(config.configuration, CONSTRUCTION_VALIDATORS)
    except SchedulerSetupError as error:
        raise startup_error(config, error.path, error.text) from error
    by_name = {}
    for profile in scheduler.profiles:
        ignored = profile.framework.ignored_resources | counts
        by_name[profile.name] = objects.framework(
            msgspec.structs.replace(profile.framework, ignored_resources=ignored)
        )
    return SchedulerFrameworks(
        framework=default_framework(
            (*device_resources, *config.configuration.ignored_by_scheduler), objects
        ),
        by_name=by_name,
        scoring={profile.name: profile.scoring for profile in scheduler.profiles},
        managed=frozenset(
            resource.name
            for extender in config.configuration.extenders
            for resource in extender.managed_resources
        ),
        default_spread_schedulers=frozenset(
            profile.name
            for profile in scheduler.profiles
            if any(constraint.is_hard for constraint in profile.framework.default_spread)
            and TOPOLOGY_SPREAD in (profile.framework.filters or (TOPOLOGY_SPREAD,))
        ),
        problems=tuple(
            _overridden_resources(config, index, profile.replaced)
            for index, profile in enumerate(scheduler.profiles)
            if profile.replaced
        ),
    )


def _overridden_resources(
    config: LoadedSchedulerConfig, index: int, names: Iterable[str]
) -> InputProblem:
    return InputProblem(
        source=config.origin.label,
        object=SCHEDULER_KIND,
        field=f"profiles[{index}].pluginConfig",
        message=f"ignoredResources of NodeResourcesFit has no effect for {', '.join(names)}, because "
        "kube-scheduler takes those of the extenders instead; add them to managedResources of an "
        "extender, or to ignoredResourceGroups.",
    )


def default_framework(ignored: Iterable[str], objects: ClaimObjects) -> Framework:
    """Return the default plugins, ignoring the resources that extenders manage."""
    return objects.framework(FrameworkConfig(ignored_resources=frozenset(ignored)))


def scheduler_notes(
    frameworks: SchedulerFrameworks, pods: Sequence[Pod], selectors: PodSelectors
) -> tuple[str, ...]:
    """Return notes on unknown scheduler names and missing objects for default spread."""
    unknown = Counter(
        pod.spec.scheduler_name
        for pod in pods
        if frameworks.by_name and pod.spec.scheduler_name not in frameworks.by_name
    )
    del unknown[GANG_SCHEDULER]  # It has no profiles, and applies just these plugins.
    notes = [_note(name, count) for name, count in sorted(unknown.items())]
    if (
        frameworks.default_spread_schedulers
        and not selectors.services
        and not selectors.controllers
    ):
        notes.append(NO_SELECTORS_NOTE)
    return tuple(notes)


def _note(name: str, count: int) -> str:
    subject, pronoun = ("1 pod uses", "it is") if count == 1 else (f"{count} pods use", "they are")
    return (
        f'{subject} the scheduler "{name}", which has no profile in the scheduler configuration; '
        f"{pronoun} evaluated with the default plugins."
    )
