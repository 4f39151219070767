"""The plugins that read Namespace annotations: PodNodeSelector and PodTolerationRestriction.

They are off by default, and on in AKS and OpenShift. Elsewhere only stored pods can show them.
"""

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import CPU, MEMORY, is_extended_resource
from springtide.base.taints import NO_EXECUTE, NO_SCHEDULE, Taint, Toleration, first_untolerated
from springtide.model.pod import Pod, PodSpec
from springtide.wire.k8s import platforms
from springtide.wire.k8s.admission_input import AdmissionObjects
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.pod_admission.field_validation import label_errors

_UNREACHABLE: Final = "node.kubernetes.io/unreachable"
_NOT_READY: Final = "node.kubernetes.io/not-ready"
_MEMORY_PRESSURE: Final = "node.kubernetes.io/memory-pressure"
_DEFAULT_SECONDS: Final = 300


class PolicyResult(NamedTuple):
    spec: PodSpec
    denial: str = ""
    unchecked: str = ""


class _TimedToleration(Toleration, frozen=True, kw_only=True):
    seconds: int | None = msgspec.field(default=None, name="tolerationseconds")


class NamespacePolicies:
    def __init__(self, objects: AdmissionObjects, stored_pods: Sequence[Pod]) -> None:
        self._annotations = objects.namespace_annotations
        self._platforms = objects.platforms
        self._stored_pods = stored_pods
        self._has_plugins = not objects.platforms.isdisjoint({platforms.AKS, platforms.OPENSHIFT})

    def apply(self, namespace: str, field: Field, spec: PodSpec) -> PolicyResult:
        """Return the outcome for `spec`, which is `field` with its defaults and classes."""
        selected = self._select_nodes(namespace, spec)
        tolerant = self._restrict_tolerations(namespace, field, selected.spec)
        return PolicyResult(
            tolerant.spec,
            selected.denial or tolerant.denial,
            selected.unchecked or tolerant.unchecked,
        )

    def _select_nodes(self, namespace: str, spec: PodSpec) -> PolicyResult:
        annotations = self._annotations.get(namespace, {})
        key = next((key for key in platforms.SELECTOR_KEYS if key in annotations), "")
        if not annotations.get(key):
            return PolicyResult(spec)
        source = f"the annotation {key} of namespace {namespace}"
        selector, own = parse_selector(annotations[key]), dict(spec.node_selector)
        if selector is None:
            result = PolicyResult(spec, f"{source} is invalid; use key=value,key=value")
        elif conflicts := [name for name, value in selector if own.get(name, value) != value]:
            path = f'nodeSelector["{conflicts[0]}"]'
            result = PolicyResult(spec, f"{path} conflicts with {source}; remove that entry")
        else:
            merged = tuple(sorted((dict(selector) | own).items()))
            result = PolicyResult(replace(spec, node_selector=merged))
        is_enabled = (
            platforms.OPENSHIFT in self._platforms
            or (self._has_plugins and key == platforms.NODE_SELECTOR)
            or (selector and self._common_selectors.get(namespace, set()).issuperset(selector))
        )
        if is_enabled or result == PolicyResult(spec):
            return result
        return PolicyResult(spec, unchecked=_unknown_plugin_message(source, "PodNodeSelector"))

    def _restrict_tolerations(self, namespace: str, field: Field, spec: PodSpec) -> PolicyResult:
        annotations = self._annotations.get(namespace, {})
        keys = [key for key in platforms.TOLERATION_KEYS if annotations.get(key)]
        if not keys or self._restricts_tolerations is False:
            return PolicyResult(spec)
        source = f"the annotation {' or '.join(keys)} of namespace {namespace}"
        try:
            defaults, allowed = (
                _timed(msgspec.json.decode(annotations.get(key) or "[]"))
                for key in platforms.TOLERATION_KEYS
            )
        except msgspec.DecodeError, RecursionError:
            result = PolicyResult(spec, f"{source} is invalid; use a JSON list of tolerations")
        else:
            result = self._with_tolerations(namespace, field, spec, defaults, allowed)
        if self._restricts_tolerations or result == PolicyResult(spec):
            return result
        return PolicyResult(
            spec, unchecked=_unknown_plugin_message(source, "PodTolerationRestriction")
        )

    def _with_tolerations(
        self,
        namespace: str,
        field: Field,
        spec: PodSpec,
        defaults: list[_TimedToleration],
        allowed: list[_TimedToleration],
    ) -> PolicyResult:
        source = f"the annotation {platforms.ALLOWED_TOLERATIONS} of namespace {namespace}"
        own = _timed(field["tolerations"].value)
        explicit = set(map(_untimed, own))
        from_class = _timed(msgspec.to_builtins([t for t in spec.tolerations if t not in explicit]))
        tolerations = [*own, *defaults, *from_class, *_automatic_tolerations(own, spec)]
        containers = (*spec.containers, *spec.init_containers)
        extended = [
            _TimedToleration(key=name, operator="Exists", effect=NO_SCHEDULE)
            for container in containers
            for name, _ in container.requests
            if is_extended_resource(name) and platforms.OPENSHIFT not in self._platforms
        ]
        for toleration in (*tolerations, *extended) if allowed else ():
            if any(_covers(entry, toleration) for entry in allowed):
                continue
            if toleration not in tolerations and platforms.AKS not in self._platforms:
                return PolicyResult(
                    spec, unchecked=_unknown_plugin_message(source, "ExtendedResourceToleration")
                )
            subject = f"the toleration of {toleration.key or 'all taints'}"
            remedy = "remove it, or add it there" if toleration in own else "add it there"
            return PolicyResult(spec, f"{source} does not allow {subject}; {remedy}")
        added = (t for t in map(_untimed, defaults) if t not in spec.tolerations)
        return PolicyResult(replace(spec, tolerations=(*spec.tolerations, *added)))

    @cached_property
    def _common_selectors(self) -> dict[str, set[tuple[str, str]]]:
        """Return the node selector that all stored pods of each namespace share."""
        common: dict[str, set[tuple[str, str]]] = {}
        for pod in self._stored_pods:
            selector = pod.spec.node_selector
            common.setdefault(pod.namespace, set(selector)).intersection_update(selector)
        return common

    @cached_property
    def _restricts_tolerations(self) -> bool | None:
        """Return whether PodTolerationRestriction runs, or None if nothing shows it.

        It lets each pod that is not BestEffort tolerate memory pressure, after the default tolerations.
        """
        if self._has_plugins:
            return True
        evidence = set()
        for spec in {pod.spec for pod in self._stored_pods if not (pod.is_daemon or pod.is_mirror)}:
            keys = [toleration.key for toleration in spec.tolerations]
            if _UNREACHABLE not in keys or _is_best_effort(spec):
                continue
            is_added = _MEMORY_PRESSURE in keys[keys.index(_UNREACHABLE) :]
            if is_added or first_untolerated([Taint(key=_MEMORY_PRESSURE)], spec.tolerations) == 0:
                evidence.add(is_added)
        return evidence.pop() if len(evidence) == 1 else None


def _unknown_plugin_message(source: str, plugin: str) -> str:
    return (
        f"{source} changes or denies it if the cluster runs the {plugin} admission plugin, which "
        "the input does not show. Use --server-dry-run."
    )


def parse_selector(text: str) -> list[tuple[str, str]] | None:
    terms = [term.partition("=") for term in text.split(",")]
    selector = [(key.strip(), value.strip()) for key, _, value in terms]
    is_valid = all(sign for _, sign, _ in terms) and not any(label_errors(selector, ""))
    return list(dict(selector).items()) if is_valid else None


def _timed(value: object) -> list[_TimedToleration]:
    """Convert tolerations as Go's decoder does, ignoring the case of fields and null values."""
    entries = msgspec.convert([] if value is None else value, list[dict[str, Any]])
    lowered = [{k.lower(): v for k, v in entry.items() if v is not None} for entry in entries]
    return msgspec.convert(lowered, list[_TimedToleration])


def _untimed(timed: _TimedToleration) -> Toleration:
    return Toleration(
        key=timed.key, operator=timed.operator, value=timed.value, effect=timed.effect
    )


def _automatic_tolerations(
    own: list[_TimedToleration], spec: PodSpec
) -> Iterator[_TimedToleration]:
    for key in (_NOT_READY, _UNREACHABLE):
        if not any(t.key in {key, ""} and t.effect in {NO_EXECUTE, ""} for t in own):
            yield _TimedToleration(
                key=key, operator="Exists", effect=NO_EXECUTE, seconds=_DEFAULT_SECONDS
            )
    if not _is_best_effort(spec):
        yield _TimedToleration(key=_MEMORY_PRESSURE, operator="Exists", effect=NO_SCHEDULE)


def _is_best_effort(spec: PodSpec) -> bool:
    amounts = [*spec.requests, *spec.limits]
    for container in (*spec.containers, *spec.init_containers):
        amounts += (*container.requests, *container.limits)
    return not any(name in {CPU, MEMORY} and amount.nano for name, amount in amounts)


def _covers(allowed: _TimedToleration, toleration: _TimedToleration) -> bool:
    """Return whether a whitelist entry allows a toleration; only an equal one may omit `Equal`."""
    is_any_value = allowed.operator == "Exists"
    is_same_value = (toleration.operator, toleration.value) == ("Equal", allowed.value)
    is_longer = (
        allowed.effect == NO_EXECUTE
        and allowed.seconds is not None
        and (toleration.seconds is None or toleration.seconds > allowed.seconds)
    )
    return allowed == toleration or (
        (allowed.key == toleration.key or (is_any_value and not allowed.key))
        and allowed.effect in {toleration.effect, ""}
        and (is_any_value or (allowed.operator in {"Equal", ""} and is_same_value))
        and not is_longer
    )
