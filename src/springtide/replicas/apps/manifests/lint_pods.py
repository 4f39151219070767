"""Lints a pod template: grace period, hooks, environment, ports and reserved labels."""

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from springtide.replicas.apps.manifests.chart import path_of
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    ManifestOutput,
    check_error,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.options import (
    DEFAULT_ACCOUNTS,
    ManifestOptions,
    container_of,
)
from springtide.replicas.apps.manifests.patch import (
    ORDINALS_START,
    POD_NAME,
    POD_NAMESPACE,
    PRESTOP,
    drain_s,
    grace_s,
)
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.workload_schema import WorkloadContainer, WorkloadManifest
from springtide.replicas.wire.workloads import SourcedObject
from springtide.wire.validation import FieldPath, MapKey

OWN_LABELS: Final = (TARGET_LABEL, READY_LABEL)
_POD: Final[FieldPath] = ("spec", "template", "spec")
_ADD_SIDECAR: Final = (
    "add the sidecar with `springtide replicas inject`, or name it with --container."
)


def lint_pods(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    if not options.is_light:
        yield from _check_labels(target)
    yield from _check_grace_period(target, settings, options)
    yield from _check_service_account(target, options)
    pod = target.value.spec.template.spec
    container = container_of(target.value, options.container)
    if container is None:
        finding = _unknown_container(target, "--container", options.container, pod.long_running)
        if options.is_sidecar and pod.sidecar is None:
            reason = f'no container is named "{options.container}"; {_ADD_SIDECAR}'
            finding = replace(finding, reason=reason)
        yield finding
        return
    container_path = path_of(pod, container)
    yield from _check_hook(target, container, container_path)
    if not options.is_light:
        yield from _check_environment(target, container, (*container_path, "env"), options)
    # The leader reaches its peers by the number of the port.
    if not options.is_light and not settings.leader_scales:
        yield from _check_port(target, container, options)
    if options.is_sidecar and pod.sidecar is None and len(pod.long_running) == 1:
        reason = f"{container.name} does not seem to run `springtide replicas run`; {_ADD_SIDECAR}"
        yield lint_warning(target.origin, LintRule.CONTAINER, container_path, reason)
    others = {other.name: other for other in pod.containers if other is not container}
    for name in options.app_containers:
        if name in others:
            yield from _check_application_hook(target, others[name])
        else:
            yield _unknown_container(target, "--app-container", name, others.values())


def _unknown_container(
    target: SourcedObject[WorkloadManifest],
    option: str,
    name: str,
    candidates: Iterable[WorkloadContainer],
) -> LintFinding:
    names = ", ".join(container.name for container in candidates) or "no others"
    reason = f'{option}: no container is named "{name}"; found {names}.'
    return lint_error(target.origin, LintRule.CONTAINER, (*_POD, "containers"), reason)


def _check_application_hook(
    target: SourcedObject[WorkloadManifest], container: WorkloadContainer
) -> Iterator[LintFinding]:
    container_path = path_of(target.value.spec.template.spec, container)
    path: FieldPath = (*container_path, "lifecycle", "preStop")
    match container.lifecycle.pre_stop:
        case hook if not hook:
            reason = (
                f"{container.name} gets SIGTERM before the member has drained; call {PRESTOP} here."
            )
            yield lint_warning(
                target.origin, LintRule.PRESTOP, path, reason, fixed_by=ManifestOutput.PATCH
            )
        case {"httpGet": {"port": str(port)}} if all(
            declared.name != port for declared in container.ports
        ):
            reason = (
                f'{container.name} has no port named "{port}", so the hook fails; use the number.'
            )
            yield lint_warning(target.origin, LintRule.PRESTOP, (*path, "httpGet", "port"), reason)
        case _:
            yield from _check_hook(target, container, container_path)


def _check_labels(target: SourcedObject[WorkloadManifest]) -> Iterator[LintFinding]:
    spec = target.value.spec
    label_sets: tuple[tuple[FieldPath, list[str]], ...] = (
        (("spec", "selector", "matchLabels"), [*spec.selector.match_labels]),
        (("spec", "template", "metadata", "labels"), [*spec.template.metadata.labels]),
    )
    for path, labels in label_sets:
        for label in labels:
            if label in OWN_LABELS:
                reason = "members set this label on their own pods; remove it here."
                yield lint_error(target.origin, LintRule.LABELS, (*path, MapKey(label)), reason)
    for index, expression in enumerate(spec.selector.match_expressions):
        if expression.key in OWN_LABELS:
            yield lint_error(
                target.origin,
                LintRule.LABELS,
                ("spec", "selector", "matchExpressions", index),
                f"members set {expression.key} on their own pods; remove it here.",
            )


def _check_grace_period(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, options: ManifestOptions
) -> Iterator[LintFinding]:
    actual_s = target.value.spec.template.spec.termination_grace_period_seconds
    required_s = grace_s(settings, options)
    if actual_s < required_s:
        yield lint_error(
            target.origin,
            LintRule.GRACE,
            (*_POD, "terminationGracePeriodSeconds"),
            (
                f"a member is killed after {actual_s} s, but needs {drain_s(settings)} s to drain "
                f"and {options.stop_s} s to exit; use {required_s} or more."
            ),
            fixed_by=ManifestOutput.PATCH,
        )


def _check_service_account(
    target: SourcedObject[WorkloadManifest], options: ManifestOptions
) -> Iterator[LintFinding]:
    account = target.value.spec.template.spec.account
    if (account or "default") == options.service_account:
        return
    description = "the default service account" if account in DEFAULT_ACCOUNTS else f'"{account}"'
    yield lint_warning(
        target.origin,
        LintRule.ACCOUNT,
        (*_POD, "serviceAccountName"),
        (
            f"members run as {description}, but the role is bound to {options.service_account}; use "
            f"{options.service_account}."
        ),
        fixed_by=ManifestOutput.PATCH,
    )


def _check_hook(
    target: SourcedObject[WorkloadManifest], container: WorkloadContainer, container_path: FieldPath
) -> Iterator[LintFinding]:
    hook = container.lifecycle.pre_stop
    path: FieldPath = (*container_path, "lifecycle", "preStop")
    if not hook:
        yield lint_warning(
            target.origin,
            LintRule.PRESTOP,
            path,
            f"no hook drains the member before it is stopped; call {PRESTOP} here.",
            fixed_by=ManifestOutput.PATCH,
        )
    elif PRESTOP not in str(hook):
        yield lint_warning(
            target.origin,
            LintRule.PRESTOP,
            path,
            f"{container.name} gets SIGTERM when this hook ends, even if it has not drained; "
            f"remove the hook so that ours is added, or make it call {PRESTOP}?timeout=SECONDS.",
        )


def _check_environment(
    target: SourcedObject[WorkloadManifest],
    container: WorkloadContainer,
    path: FieldPath,
    options: ManifestOptions,
) -> Iterator[LintFinding]:
    env = {variable.name: variable.value for variable in container.env}
    if POD_NAME not in env:
        yield lint_warning(
            target.origin,
            LintRule.NAME,
            path,
            f"the member needs its pod name; add {POD_NAME} from metadata.name.",
            fixed_by=ManifestOutput.PATCH,
        )
    if POD_NAMESPACE not in env:
        yield lint_warning(
            target.origin,
            LintRule.NAMESPACE,
            path,
            (
                "load from a workload of the same name in another namespace would be counted; "
                f"add {POD_NAMESPACE} from metadata.namespace."
            ),
            fixed_by=ManifestOutput.PATCH,
        )
    start = options.ordinals_start or 0
    configured = env.get(ORDINALS_START, "") or "0"
    if configured != str(start):
        yield lint_error(
            target.origin,
            LintRule.ORDINALS,
            path,
            (
                f"ordinals start at {start}, but members assume {configured}, so every index is "
                f'wrong; set {ORDINALS_START} to "{start}".'
            ),
            fixed_by=ManifestOutput.PATCH,
        )


def _check_port(
    target: SourcedObject[WorkloadManifest], member: WorkloadContainer, options: ManifestOptions
) -> Iterator[LintFinding]:
    name, path = options.metrics_port, (*_POD, "containers")
    numbers = {
        container.name: port.container_port
        for container in target.value.spec.template.spec.long_running
        for port in container.ports
        if port.name == name
    }
    if member.name in numbers or options.metrics_number in numbers.values():
        return
    own = (port.name for port in member.ports if port.container_port == options.metrics_number)
    option = f"--metrics-port {next(own, '')}".strip()
    if not numbers:
        reason = (
            f'no port is named "{name}", so nothing is scraped; give the metrics port that name, '
            f"or pass {option}."
        )
        yield lint_warning(target.origin, LintRule.PORT, path, reason)
    elif options.is_sidecar:
        reason = (
            f'the port "{name}" belongs to {next(iter(numbers))}, so the member is not scraped; '
            f"give the name of the member's port with {option}."
        )
        yield check_error(target.origin, LintRule.PORT, path, reason)
