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
    reason = f'none is called "{name}", which {option} names; there are {known}.'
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
                reason = "each member writes this label of its own pod; remove it here."
                yield lint_error(target.origin, LintRule.LABELS, (*path, MapKey(label)), reason)
    for index, each in enumerate(spec.selector.match_expressions):
        if each.key in OWN_LABELS:
            yield lint_error(
                target.origin,
                LintRule.LABELS,
                ("spec", "selector", "matchExpressions", index),
                f"each member writes {each.key} of its own pod; remove it here.",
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
                f"after {given} s a member is killed, and it needs {drain_s(settings)} s to hand over and "
                f"{choices.stop_s} s to end; write {needed} or more."
            ),
            mended_by=ManifestOutput.PATCH,
        )


def _account(
    target: SourcedObject[WorkloadManifest], choices: ManifestOptions
) -> Iterator[LintFinding]:
    given = target.value.spec.template.spec.service_account_name
    if given == choices.service_account:
        return
    named = "the account of all pods" if given in DEFAULT_ACCOUNTS else f'"{given}"'
    yield lint_warning(
        target.origin,
        LintRule.ACCOUNT,
        (*_POD, "serviceAccountName"),
        (
            f"members run as {named}, and {choices.service_account} is given the rights; "
            f"write {choices.service_account}."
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
            f"nobody tells the member to hand over before it is stopped; ask {PRESTOP} here.",
            mended_by=ManifestOutput.PATCH,
        )
    elif PRESTOP not in str(hook):
        yield lint_warning(
            target.origin,
            LintRule.PRESTOP,
            path,
            f"this hook is left as it is; let it ask {PRESTOP} or wait until the member has handed over.",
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
            f"a member does not learn the name of its pod; add {POD_NAME} from metadata.name.",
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
                f"pods are counted from {start}, and members are told {configured}, so that every index is wrong; "
                f'add {ORDINALS_START} with "{start}".'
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
                f'no port is called "{choices.metrics_port}", so that nothing is scraped; name the one with '
                "the metrics so, or give --metrics-port."
            ),
        )
