"""The pods of a manifest whose kind is not in the table: those of each template that it holds."""

from collections.abc import Callable, Iterator, Sequence
from itertools import starmap
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.desired import Caveat, DesiredState, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.keys import Keys
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

APP_WRAPPER: Final = ("workload.codeflare.dev", "AppWrapper")
_WRAPPER_KEYS: Final = Keys(
    read=("suspend",),
    harmless=("managedBy",),
    # Kueue writes `podSetInfos` when it admits the workload.
    below={
        "components.*": Keys(read=("template",), harmless=("annotations", "podSets", "podSetInfos"))
    },
)
_TEMPLATE: Final = msgspec.json.Decoder(schema.PodTemplate)
_DEPTH_MAX: Final = 16
_BUILT_IN: Final = {
    ("batch", "Job"): schema.Job,
    ("apps", "Deployment"): schema.Deployment,
    ("apps", "StatefulSet"): schema.StatefulSet,
}


def other_state(
    entry: WorkloadEntry, state_of: Callable[[WorkloadEntry], DesiredState]
) -> DesiredState:
    """Return the roles; `state_of` returns those of a known kind. Raises MalformedObjectError."""
    assert isinstance(entry.workload, schema.CustomResource)
    spec, kind = to_field(entry.workload)["spec"], entry.key[:2]
    if kind == APP_WRAPPER:
        return _unwrap(entry, spec, state_of)
    roles = tuple(starmap(_role, pod_templates(spec)))
    return _numbered(DesiredState(roles=roles, caveats=_unknown_count(entry.key.kind, roles)))


def pod_templates(field: Field, count: int = 1, depth: int = 0) -> Iterator[tuple[Field, int]]:
    """Yield the pod templates below a field, and the pod specs that are in none.

    Each comes with the product of the `replicas` above it, as a guess at its number of pods.
    """
    if not isinstance(field.value, dict | list) or depth > _DEPTH_MAX:
        return
    if isinstance(field.value, dict) and (
        _is_pod_spec(field.value) or _is_pod_spec(field.value.get("spec"))
    ):
        yield field, count
        return
    replicas = field.value.get("replicas") if isinstance(field.value, dict) else None
    if isinstance(replicas, int):
        count *= max(1, replicas)
    for entry in field.entries():
        yield from pod_templates(entry, count, depth + 1)


def _is_pod_spec(value: object) -> bool:
    containers = value.get("containers") if isinstance(value, dict) else None
    return isinstance(containers, list) and any(
        isinstance(item, dict) and item.keys() & {"name", "image"} for item in containers
    )


def _role(field: Field, count: int) -> WorkloadRole:
    value = field.mapping()
    template = {"spec": value} if _is_pod_spec(value) else value
    raw = msgspec.json.encode(
        {key: template[key] for key in ("metadata", "spec") if key in template}
    )
    decoded = decode_typed(raw, _TEMPLATE, path=field.path)
    return WorkloadRole(count=count, template=decoded, path=field.path, raw=msgspec.Raw(raw))


def _unwrap(
    entry: WorkloadEntry, spec: Field, state_of: Callable[[WorkloadEntry], DesiredState]
) -> DesiredState:
    roles: list[WorkloadRole] = []
    caveats = list(_WRAPPER_KEYS.unknown_in(spec))
    for component in spec.select("components.*.template"):
        kind = component["apiVersion"].text().rpartition("/")[0], component["kind"].text()
        if kind not in _BUILT_IN and kind not in WORKLOAD_KINDS:
            guessed = list(starmap(_role, pod_templates(component)))
            roles += guessed
            if guessed and kind != ("", "Pod"):
                caveats += _unknown_count(kind[1], guessed)
            continue
        raw = msgspec.json.encode(component.value)
        decoder: msgspec.json.Decoder[Any] = msgspec.json.Decoder(
            _BUILT_IN.get(kind, schema.CustomResource)
        )
        workload = decode_typed(raw, decoder, path=component.path)
        key = WorkloadKey(*kind, entry.key.namespace, workload.metadata.name)
        state = state_of(replace(entry, key=key, workload=workload))
        own = msgspec.Raw(msgspec.json.encode(component["spec.template"].value))
        roles += (
            replace(role, path=f"{component.path}.{role.path}", raw=role.raw or own)
            for role in state.roles
        )
        caveats += state.caveats
        if state.gangs:
            caveats.append(Caveat(component.path, "its gang is not modelled; pass it on its own."))
    is_suspended = spec["suspend"].typed(bool, default=False)
    state = DesiredState(roles=tuple(roles), caveats=tuple(caveats), is_suspended=is_suspended)
    return _numbered(state)


def _numbered(state: DesiredState) -> DesiredState:
    """Give several roles distinct names."""
    roles = (replace(role, name=f"part{index}") for index, role in enumerate(state.roles))
    return replace(state, roles=tuple(roles)) if state.roles[1:] else state


def _unknown_count(kind: str, roles: Sequence[WorkloadRole]) -> tuple[Caveat, ...]:
    message = (
        f"{kind} is not a known kind, so the number of its pods is unknown. "
        "To check them, pass them as a Job."
    )
    unknown = Caveat("kind", message, hides_more_pods=True)
    if all(role.count == 1 for role in roles):
        return (unknown,)
    # It may also have fewer pods, so not even a lack of room is certain.
    return unknown, Caveat(
        "spec", "each `replicas` is assumed to repeat the pod templates below it."
    )
