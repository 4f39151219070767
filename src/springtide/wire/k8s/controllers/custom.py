"""The desired state of a custom workload, evaluated from its row of the table."""

import math
import re
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.gang import GANG_SCHEDULER
from springtide.model.problem import Reach
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.desired import (
    Caveat,
    DesiredState,
    Milestone,
    WorkloadRole,
    as_written,
)
from springtide.wire.k8s.controllers.fields import ROOT, Field, When, merge, steps, to_field
from springtide.wire.k8s.controllers.kind import WORKER, Count, RoleRule, WorkloadKind
from springtide.wire.k8s.controllers.patterns import Filler, source_of
from springtide.wire.k8s.controllers.volcano_topology import volcano_job_topology
from springtide.wire.k8s.decode_cache import decode_typed, decode_untyped
from springtide.wire.k8s.workloads import namespace_of

_GANG_SCHEDULERS: Final = frozenset({"volcano", "scheduler-plugins-scheduler"})
_TEMPLATE: Final = msgspec.json.Decoder(schema.PodTemplate)
_POD_CONSTRAINTS: Final = (
    "affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution",
    "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution",
    "topologySpreadConstraints",
)
_UNSUPPORTED: Final = (
    "this placement setting is not modelled, so the pods are planned without it. "
    "Check the placement yourself, or remove the setting from the input."
)


def custom_state(
    resource: schema.CustomResource,
    row: WorkloadKind,
    runtimes: Sequence[schema.CustomResource],
    scheduler: str = GANG_SCHEDULER,
) -> DesiredState:
    """Return the roles and the gang of a workload, or raise MalformedObjectError."""
    root = to_field(resource)
    if row.is_idle(root):
        return DesiredState()
    unsupported = [test.path for test in row.unsupported if root.passes(test)]
    caveats = [Caveat(path, _UNSUPPORTED, reach=Reach(only_narrows=True)) for path in unsupported]
    caveats += row.keys.unknown_in(root["spec"])
    root = row.resolve(root, _visible(runtimes, resource, row), caveats)
    for gap in row.gaps:
        if root.passes(When(gap.path)):
            caveats.append(Caveat(gap.path, gap.message, hides_more_pods=True))
    roles = _with_order(tuple(_roles(root, row)), root, row)
    if not roles and row.needs_roles(root):
        path = row.roles[0].path.removesuffix(".*")
        raise MalformedObjectError(path, "this field is missing or empty; add the pod templates.")
    if row.other_labels:
        caveats += _unknown_selections(roles, row)
    # Volcano's own Jobs get a PodGroup whatever their scheduler.
    is_own = not row.scheduler and any(r.template.spec.scheduler_name == scheduler for r in roles)
    if is_own:
        # A role that another scheduler places cannot count towards the minimum.
        roles = tuple(
            role
            if role.template.spec.scheduler_name == scheduler
            else replace(role, joins_gang=False, gang_minimum=0)
            for role in roles
        )
    gangs, minimum = _gangs(root, row, roles, is_own=is_own)
    if any(r.waits and r.template.spec.scheduler_name in _GANG_SCHEDULERS for r in roles):
        roles = _with_deadlock(roles, minimum)
    return DesiredState(
        roles=roles,
        gangs=gangs,
        gang_minimum=minimum,
        queue=row.queue(root),
        is_suspended=root[row.suspend].typed(bool, default=False),
        caveats=tuple(caveats),
        is_self_grouped=is_own,
        is_staged=row.gang is not None and any(map(root.passes, row.gang.staged)),
        is_sequential=row.gang is not None and any(map(root.passes, row.gang.sequential)),
        topology=volcano_job_topology(root["spec"]) if row.has_volcano_spec else None,
        managed_by=_other_manager(root, row),
    )


def _unknown_selections(roles: Sequence[WorkloadRole], row: WorkloadKind) -> Iterator[Caveat]:
    """Report the constraints that depend on labels which the operator adds and the row does not."""
    for role in roles:
        spec = Field(decode_untyped(role.raw))["spec"]
        constraints = msgspec.json.encode([spec[path].value for path in _POD_CONSTRAINTS])
        for key in re.findall(r'"([^"]+)"', constraints.decode()):
            is_known = any(key in other.template.metadata.labels for other in roles)
            if key.startswith(row.other_labels) and not is_known:
                message = f"its pods select each other by the label {key}, which is not modelled."
                yield Caveat(as_written(role.path, role.origins), message)


def _other_manager(root: Field, row: WorkloadKind) -> str:
    """An operator's own name for `managedBy` is in the domain of its API group."""
    name = root[row.suspend.replace("suspend", "managedBy")].text()
    domain = name.partition("/")[0]
    return "" if domain in {row.group, row.group.replace("x-k8s", "sigs.k8s")} else name


def _with_deadlock(roles: tuple[WorkloadRole, ...], minimum: int) -> tuple[WorkloadRole, ...]:
    """Mark the roles that wait for others, if the gang cannot start without them."""
    first = [role for role in roles if not role.waits]
    enough = sum(role.gang_minimum for role in first)
    # The minimum of each role counts only if the gang's is at least their sum.
    needs_each = minimum >= sum(role.gang_minimum for role in roles) > enough
    if minimum <= sum(role.count for role in first) and not needs_each:
        return roles
    text = (
        f"is created only once other tasks run (dependsOn), and those wait for a gang of {minimum}; "
        f"set spec.minAvailable to {enough}"
    )
    return tuple(replace(role, deadlock=text) if role.waits else role for role in roles)


def _with_order(
    roles: Sequence[WorkloadRole], root: Field, row: WorkloadKind
) -> tuple[WorkloadRole, ...]:
    """Return the roles with their preconditions."""
    after: dict[str, tuple[tuple[str, Milestone], ...]] = {}
    for name, earlier, milestone in row.preconditions(root, roles):
        after[name.lower()] = (*after.get(name.lower(), ()), (earlier.lower(), milestone))
    return tuple(replace(role, after=after.get(role.name, ())) for role in roles)


def _visible(
    runtimes: Sequence[schema.CustomResource], resource: schema.CustomResource, row: WorkloadKind
) -> dict[tuple[str, str], Field]:
    """Return the specs of the runtimes that the workload may use, by kind and name."""
    visible: dict[tuple[str, str], Field] = {}
    for runtime in runtimes:
        kind, name, namespace = runtime.kind, runtime.metadata.name, namespace_of(runtime.metadata)
        is_own = namespace == namespace_of(resource.metadata) or kind in row.runtimes[1:]
        is_shared = namespace == row.runtime_namespace and (kind, name) not in visible
        if kind in row.runtimes and (is_own or is_shared):
            root = to_field(runtime)
            status = {"status": root["status"].value} if root["status"].value else {}
            visible[kind, name] = Field(root["spec"].mapping() | status, f"{kind}/{name} spec")
    return visible


def _roles(root: Field, row: WorkloadKind) -> Iterator[WorkloadRole]:
    for rule in row.roles:
        for index, field in enumerate(root.select(rule.path)):
            entry = Field(field.mapping() | {ROOT: root.value}, field.path)
            is_wanted = rule.only_if is None or entry.passes(rule.only_if)
            if is_wanted and not (rule.unless and entry.passes(rule.unless)):
                yield _role(entry, rule, row, _role_name(entry, rule, index))


def _role(entry: Field, rule: RoleRule, row: WorkloadKind, name: str) -> WorkloadRole:
    root, filler = entry[ROOT], Filler()
    value = name + rule.suffix if rule.label_value is None else rule.label_value
    path = (source_of(rule.pod, entry) or entry).path or "spec"
    template = Field(filler.fill(rule.pod, entry, path), path)
    merged = merge(_defaults(root, rule, row, value), template.mapping())
    claims = Field(
        filler.fill(rule.claims, entry), (source_of(rule.claims, entry) or entry).path
    ).entries()
    claims += row.claim_templates(root, template)
    if claims and rule.claim_suffix:
        # A claim takes the place of the volume that is named after its template.
        names = {claim["metadata.name"].text() for claim in claims}
        volumes = template.select("spec.volumes.*")
        merged["spec"]["volumes"] = [v.value for v in volumes if v["name"].text() not in names]
    raw = msgspec.json.encode(merged)
    try:
        decoded = decode_typed(raw, _TEMPLATE, path=template.path)
    except MalformedObjectError as error:
        raise MalformedObjectError(as_written(error.field, filler.origins), error.reason) from error
    factors = [_count(entry, factor) for factor in rule.counts]
    count = math.prod(factors)
    # Pods that run in waves cannot need each other, and the last wave may be smaller.
    joins_gang = rule.joins_gang and not any(
        factor.has_waves and entry[factor.at_most].count(0) > _count(entry, factor)
        for factor in rule.counts
    )
    return WorkloadRole(
        name=name.lower() + rule.suffix,
        label_value=value.lower(),
        count=count,
        template=decoded,
        path=template.path,
        origins=filler.origins,
        raw=msgspec.Raw(raw),
        gang_minimum=entry[rule.gang_minimum].count(count) if joins_gang else 0,
        joins_gang=joins_gang,
        waits=bool(count and entry[rule.depends_on].value),
        child_size=factors[-1] if factors[1:] else 1,
        own_labels=rule.own_labels,
        claims=tuple(claims),
        claim_suffix=rule.claim_suffix,
    )


def _defaults(root: Field, rule: RoleRule, row: WorkloadKind, role: str) -> dict[str, object]:
    """Return the labels and the inherited fields that the operator gives a role's template."""
    workload = root["metadata.name"].text()
    inherited = {"schedulerName": row.scheduler} if row.scheduler else {}
    inherited |= {key: value for key in row.inherited if (value := root["spec"][key].text())}
    labels = dict.fromkeys(row.name_labels, workload) | dict([row.mark] if row.mark else ())
    labels |= {key: text or f"{workload[:50]}-new" for key, text in rule.added_labels}
    if row.rank_labels and rule.suffix == WORKER:
        role, labels[row.rank_labels[0]] = role.removesuffix(WORKER), "1"
    elif row.leader_label and rule.suffix == WORKER:
        role = role.removesuffix(WORKER)
    elif row.leader_label:
        labels.update([row.leader_label])
    if role and row.role_labels:
        labels[row.role_labels[0]] = role.lower() if row.has_fixed_roles else role
    return {"metadata": {"labels": labels}, "spec": inherited}


def _role_name(entry: Field, rule: RoleRule, index: int) -> str:
    if rule.name_path:
        return entry[rule.name_path].text() or f"default{index}"
    return steps(entry.path)[-1] if rule.name is None else rule.name


def _count(entry: Field, rule: Count) -> int:
    default = rule.default if isinstance(rule.default, int) else _count(entry, rule.default)
    number = entry[rule.path].count(default) // max(1, entry[rule.divisor].count(1))
    if parts := rule.parts and entry.select(rule.parts):
        number = sum(part["replicas"].count(1) for part in parts)
    number = max(number, entry[rule.at_least].count(0))
    return max(0, min(number, entry[rule.at_most].count(number)) - rule.minus)


def _gangs(
    root: Field, row: WorkloadKind, roles: Sequence[WorkloadRole], *, is_own: bool
) -> tuple[int, int]:
    """Return the number of gangs and the minimum size of each."""
    rule = row.gang
    has_scheduler = any(role.template.spec.scheduler_name in _GANG_SCHEDULERS for role in roles)
    if rule is None or not (
        is_own or (rule.has_pod_groups and (has_scheduler or any(map(root.passes, rule.when))))
    ):
        return 0, 0
    gangs = root[rule.replicas].count(1)
    default = sum(role.gang_minimum for role in roles) // max(1, gangs)
    return gangs, root[rule.minimum].count(0) or default
