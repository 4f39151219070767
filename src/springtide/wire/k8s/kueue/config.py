"""Converts Kueue's Configuration."""

from collections.abc import Mapping
from typing import Final

from springtide.base.durations import parse_duration_ns
from springtide.model.kueue import KueueConfig, Transformation
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.decode_cache import parse_resources
from springtide.wire.k8s.kueue import schema
from springtide.wire.k8s.kueue.fields import decode_part, to_matcher

# The integrations by their name in Kueue's Configuration. Other kinds are managed pod by pod.
FRAMEWORKS: Final = {
    ("apps", "Deployment"): "deployment",
    ("apps", "StatefulSet"): "statefulset",
    ("batch", "CronJob"): "batch/job",
    ("workload.codeflare.dev", "AppWrapper"): "workload.codeflare.dev/appwrapper",
    ("batch", "Job"): "batch/job",
    **{
        key: f"{row.group}/{row.kind.lower()}"
        for key, row in WORKLOAD_KINDS.items()
        if row.has_kueue_integration
    },
}
# Admission is modelled with these gates on, as they are by default.
GATES: Final = frozenset(
    {
        "FlavorFungibility",
        "HierarchicalCohorts",
        "LendingLimit",
        "LocalQueueDefaulting",
        "PartialAdmission",
        "PrioritySortingWithinCohort",
        "ReclaimablePods",
        "TopologyAwareScheduling",
    }
)
# The gates for claims and for extended resources: in Kueue 0.17, and from 0.18 on.
_OLD_CLAIMS, _OLD_EXTENDED = "DynamicResourceAllocation", "DRAExtendedResources"
_CLAIMS, _EXTENDED = "KueueDRAIntegration", "KueueDRAIntegrationExtendedResource"
DRA_GATES: Final = frozenset({_OLD_CLAIMS, _OLD_EXTENDED, _CLAIMS, _EXTENDED})


def merge_config(
    first: KueueConfig | None, data: bytes
) -> tuple[KueueConfig, MalformedObjectError | None]:
    """Return the configuration of an input that has this one too, and why it is unusable."""
    try:
        config = _to_config(data)
    except MalformedObjectError as malformed:
        error = malformed
    else:
        if first is None or first == config:
            return config, None
        error = MalformedObjectError("", "a second one differs. Pass only one.")
    return KueueConfig(problem=f"Kueue's Configuration is unusable: {error}"), error


def _to_config(data: bytes) -> KueueConfig:
    config = decode_part(data, schema.Configuration, "")
    is_v1beta1 = config.api_version.endswith("/v1beta1")

    def is_enabled(section: schema.Switch | None) -> bool:
        return section is not None and (bool(section.enable) or not is_v1beta1)

    wait = config.wait_for_pods_ready if is_enabled(config.wait_for_pods_ready) else None
    requeuing = wait.requeuing_strategy if wait else None
    selector = config.managed_jobs_namespace_selector
    disabled = sorted(name for name in GATES if not config.feature_gates.get(name, True))
    return KueueConfig(
        excluded_prefixes=config.resources.exclude_resource_prefixes,
        transformations={
            item.input: Transformation(
                outputs=parse_resources(item.outputs, f"resources.transformations[{i}].outputs"),
                multiply_by=item.multiply_by,
                replaces=item.strategy == "Replace",
            )
            for i, item in enumerate(config.resources.transformations)
        },
        device_resources=_device_resources(config),
        maps_extended=_maps_extended(config.feature_gates),
        ignores_undeclared=config.resources.quota_check_strategy == "IgnoreUndeclared",
        has_fair_sharing=is_enabled(config.fair_sharing),
        blocks_until_ready=wait is not None
        and (is_v1beta1 if wait.block_admission is None else wait.block_admission),
        limits_recovery=_limits_recovery(wait) if wait else None,
        requeues_by_creation=requeuing is not None and requeuing.timestamp == "Creation",
        manages_unlabelled=config.manage_jobs_without_queue_name,
        frameworks=frozenset(config.integrations.frameworks or ("batch/job",)),
        namespaces=None
        if selector is None
        else to_matcher(selector, "managedJobsNamespaceSelector"),
        problem=f"Kueue runs without the feature gate {disabled[0]}, which is not modelled."
        if disabled
        else "",
    )


def _limits_recovery(wait: schema.WaitForPodsReady) -> bool:
    """Without a `recoveryTimeout`, the `timeout` applies."""
    try:
        return wait.recovery_timeout is None or parse_duration_ns(wait.recovery_timeout) > 0
    except ValueError as error:
        reason = "it is not a duration; write one such as 30m."
        raise MalformedObjectError("waitForPodsReady.recoveryTimeout", reason) from error


def _device_resources(config: schema.Configuration) -> dict[str, str]:
    """Mappings are taken to be in force unless their gate is off. A flag may have turned it on."""
    gates = config.feature_gates
    if not (gates.get(_CLAIMS, True) and gates.get(_OLD_CLAIMS, True)):
        return {}
    return {
        name: "" if mapping.sources else mapping.name
        for mapping in config.resources.device_class_mappings
        for name in mapping.device_class_names
    }


def _maps_extended(gates: Mapping[str, bool]) -> bool:
    """The gate is off by default in Kueue 0.17, which its names reveal, and on from 0.19."""
    if _OLD_CLAIMS in gates or _OLD_EXTENDED in gates:
        return gates.get(_OLD_EXTENDED, False)
    return gates.get(_EXTENDED, True)
