"""Converts Kueue's Configuration."""

from typing import Final

from springtide.base.durations import parse_duration_ns
from springtide.model.kueue import KueueConfig, Transformation
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.decode_cache import decode_untyped, parse_resources
from springtide.wire.k8s.kueue import gates, schema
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
# By section, the keys that are read or cannot change an admission.
_KNOWN_KEYS: Final = {
    "": """
        apiVersion kind metadata admissionFairSharing clientConnection controller fairSharing
        featureGates health inadmissibleWorkloadRequeuer integrations internalCertManagement
        leaderElection managedJobsNamespaceSelector manageJobsWithoutQueueName metrics multiKueue
        namespace objectRetentionPolicies pprofBindAddress resources tls visibilityServer
        waitForPodsReady webhook
    """,
    "resources": "deviceClassMappings excludeResourcePrefixes quotaCheckStrategy transformations",
    "integrations": "annotationKeysToCopy externalFrameworks frameworks labelKeysToCopy",
    "fairSharing": "enable preemptionStrategies",
    "waitForPodsReady": """
        blockAdmission enable maxTimeoutOnWorkload recoveryTimeout requeuingStrategy timeout
        unscheduledTimeout
    """,
}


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

    switches = config.feature_gates
    wait = config.wait_for_pods_ready
    if switches.get(gates.NO_WAIT_FOR_PODS) or (is_v1beta1 and not is_enabled(wait)):
        wait = None
    elif wait is None:
        wait = schema.WaitForPodsReady()
    requeuing = wait.requeuing_strategy if wait else None
    selector = config.managed_jobs_namespace_selector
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
        accepts_claims=switches.get(gates.CLAIMS, True),
        maps_extended=switches.get(gates.CLAIMS, True)
        and switches.get(gates.EXTENDED_RESOURCES, True),
        gives_default_priority=switches.get(gates.DEFAULT_PRIORITY, True),
        ignores_undeclared=config.resources.quota_check_strategy == "IgnoreUndeclared",
        has_fair_sharing=is_enabled(config.fair_sharing),
        blocks_until_ready=wait is not None
        and (is_v1beta1 if wait.block_admission is None else wait.block_admission),
        limits_recovery=wait is not None and _limits_recovery(wait),
        requeues_by_creation=requeuing is not None and requeuing.timestamp == "Creation",
        manages_unlabelled=config.manage_jobs_without_queue_name,
        frameworks=frozenset(config.integrations.frameworks or ("batch/job",)),
        namespaces=None
        if selector is None
        else to_matcher(selector, "managedJobsNamespaceSelector"),
        problem=gates.unmodelled_gate(switches) or _unmodelled_key(data),
    )


def _unmodelled_key(data: bytes) -> str:
    """Return a sentence on the first key that may change what Kueue admits, or ''."""
    document = decode_untyped(data)
    for section, known in _KNOWN_KEYS.items():
        values = (document.get(section) or {}) if section else document
        for key in sorted(values.keys() - known.split()):
            if values[key] is not None:
                path = f"{section}.{key}" if section else key
                return f"Kueue's Configuration sets {path}, which is not modelled."
    return ""


def _limits_recovery(wait: schema.WaitForPodsReady) -> bool:
    """Without a `recoveryTimeout`, the `timeout` applies."""
    try:
        return wait.recovery_timeout is None or parse_duration_ns(wait.recovery_timeout) > 0
    except ValueError as error:
        reason = "it is not a duration; write one such as 30m."
        raise MalformedObjectError("waitForPodsReady.recoveryTimeout", reason) from error


def _device_resources(config: schema.Configuration) -> dict[str, str]:
    return {
        name: "" if mapping.sources else mapping.name
        for mapping in config.resources.device_class_mappings
        for name in mapping.device_class_names
    }
