"""Lints a pod template: grace period, hooks, environment, ports and reserved labels."""

from collections.abc import Iterable, Iterator
from typing import Final

from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    ManifestOutput,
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


def lint_pods(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, choices: ManifestOptions
) -> Iterator[LintFinding]:
    yield from _labels(target)
    yield from _grace(target, settings, choices)
    yield from _account(target, choices)
    pod = target.value.spec.template.spec
    container = container_of(target.value, choices.container)
    if container is None:
        yield _unknown_container(target, "--container", choices.container, pod.long_running)
        return
    place: FieldPath
    if container in pod.containers:
        place = (*_POD, "containers", pod.containers.index(container))
    else:
        place = (*_POD, "initContainers", pod.init_containers.index(container))
    yield from _hook(target, container, place)
    yield from _environment(target, container, (*place, "env"), choices)
    yield from _port(target, choices)
    others = {each.name: each for each in pod.containers if each is not container}
    for name in choices.app_containers:
        if name in others:
            yield from _application_hook(target, others[name])
        else:
            yield _unknown_container(target, "--app-container", name, others.values())


def _unknown_container(
    target: SourcedObject[WorkloadManifest],
    option: str,
    name: str,
    candidates: Iterable[WorkloadContainer],
) -> LintFinding:
    known = ", ".join(each.name for each in candidates) or "no others"
    reason = f'{option}: no container is named "{name}"; found {known}.'
    return lint_error(target.origin, LintRule.CONTAINER, (*_POD, "containers"), reason)


def _application_hook(
    target: SourcedObject[WorkloadManifest], container: WorkloadContainer
) -> Iterator[LintFinding]:
    place: FieldPath = (
        *_POD,
        "containers",
        target.value.spec.template.spec.containers.index(container),
    )
    path: FieldPath = (*place, "lifecycle", "preStop")
    match container.lifecycle.pre_stop:
        case hook if not hook:
            reason = (
                f"{container.name} gets SIGTERM before the member has drained; call {PRESTOP} here."
            )
            yield lint_warning(
                target.origin, LintRule.PRESTOP, path, reason, mended_by=ManifestOutput.PATCH
            )
        case {"httpGet": {"port": str(port)}} if all(each.name != port for each in container.ports):
            reason = (
                f'{container.name} has no port named "{port}", so the hook fails; use the number.'
            )
            yield lint_warning(target.origin, LintRule.PRESTOP, (*path, "httpGet", "port"), reason)
        case _:
            yield from _hook(target, container, place)


def _labels(target: SourcedObject[WorkloadManifest]) -> Iterator[LintFinding]:
    spec = target.value.spec
    places: tuple[tuple[FieldPath, list[str]], ...] = (
        (("spec", "selector", "matchLabels"), [*spec.selector.match_labels]),
        (("spec", "template", "metadata", "labels"), [*spec.template.metadata.labels]),
    )
    for path, labels in places:
        for label in labels:
            if label in OWN_LABELS:
                reason = "members set this label on their own pods; remove it here."
                yield lint_error(target.origin, LintRule.LABELS, (*path, MapKey(label)), reason)
    for index, each in enumerate(spec.selector.match_expressions):
        if each.key in OWN_LABELS:
            yield lint_error(
                target.origin,
                LintRule.LABELS,
                ("spec", "selector", "matchExpressions", index),
                f"members set {each.key} on their own pods; remove it here.",
            )


def _grace(
    target: SourcedObject[WorkloadManifest], settings: ReplicaSettings, choices: ManifestOptions
) -> Iterator[LintFinding]:
    given = target.value.spec.template.spec.termination_grace_period_seconds
    needed = grace_s(settings, choices)
    if given < needed:
        yield lint_error(
            target.origin,
            LintRule.GRACE,
            (*_POD, "terminationGracePeriodSeconds"),
            (
                f"a member is killed after {given} s, but needs {drain_s(settings)} s to drain "
                f"and {choices.stop_s} s to exit; use {needed} or more."
            ),
            mended_by=ManifestOutput.PATCH,
        )


def _account(
    target: SourcedObject[WorkloadManifest], choices: ManifestOptions
) -> Iterator[LintFinding]:
    given = target.value.spec.template.spec.service_account_name
    if given == choices.service_account:
        return
    named = "the default service account" if given in DEFAULT_ACCOUNTS else f'"{given}"'
    yield lint_warning(
        target.origin,
        LintRule.ACCOUNT,
        (*_POD, "serviceAccountName"),
        (
            f"members run as {named}, but the role is bound to {choices.service_account}; use "
            f"{choices.service_account}."
        ),
        mended_by=ManifestOutput.PATCH,
    )


def _hook(
    target: SourcedObject[WorkloadManifest], container: WorkloadContainer, place: FieldPath
) -> Iterator[LintFinding]:
    hook = container.lifecycle.pre_stop
    path: FieldPath = (*place, "lifecycle", "preStop")
    if not hook:
        yield lint_warning(
            target.origin,
            LintRule.PRESTOP,
            path,
            f"no hook drains the member before it is stopped; call {PRESTOP} here.",
            mended_by=ManifestOutput.PATCH,
        )
    elif PRESTOP not in str(hook):
        yield lint_warning(
            target.origin,
            LintRule.PRESTOP,
            path,
            f"this hook is left unchanged; make it call {PRESTOP} or wait until the member has "
            "drained.",
        )


def _environment(
    target: SourcedObject[WorkloadManifest],
    container: WorkloadContainer,
    path: FieldPath,
    choices: ManifestOptions,
) -> Iterator[LintFinding]:
    given = {each.name: each.value for each in container.env}
    if POD_NAME not in given:
        yield lint_warning(
            target.origin,
            LintRule.NAME,
            path,
            f"the member needs its pod name; add {POD_NAME} from metadata.name.",
            mended_by=ManifestOutput.PATCH,
        )
    if POD_NAMESPACE not in given:
        yield lint_warning(
            target.origin,
            LintRule.NAMESPACE,
            path,
            (
                "load from a workload of the same name in another namespace would be counted; "
                f"add {POD_NAMESPACE} from metadata.namespace."
            ),
            mended_by=ManifestOutput.PATCH,
        )
    start = choices.ordinals_start or 0
    configured = given.get(ORDINALS_START, "") or "0"
    if configured != str(start):
        yield lint_error(
            target.origin,
            LintRule.ORDINALS,
            path,
            (
                f"ordinals start at {start}, but members assume {configured}, so every index is "
                f'wrong; set {ORDINALS_START} to "{start}".'
            ),
            mended_by=ManifestOutput.PATCH,
        )


def _port(
    target: SourcedObject[WorkloadManifest], choices: ManifestOptions
) -> Iterator[LintFinding]:
    containers = target.value.spec.template.spec.long_running
    if all(port.name != choices.metrics_port for each in containers for port in each.ports):
        yield lint_warning(
            target.origin,
            LintRule.PORT,
            (*_POD, "containers"),
            (
                f'no port is named "{choices.metrics_port}", so nothing is scraped; give the '
                "metrics port that name, or pass --metrics-port."
            ),
        )
