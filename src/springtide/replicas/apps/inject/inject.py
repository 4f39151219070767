"""Returns all manifests with the sidecar added to one workload. A second run changes nothing."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.replicas.apps.inject import container, hooks, proxy
from springtide.replicas.apps.inject.accounts import AccountPlan
from springtide.replicas.apps.inject.checks import check_injection
from springtide.replicas.apps.inject.choice import choose_workload
from springtide.replicas.apps.inject.mends import mend
from springtide.replicas.apps.inject.modes import OBSERVING, SidecarSetup, full_mode, light_mode
from springtide.replicas.apps.inject.next_steps import NextStep, next_steps
from springtide.replicas.apps.inject.outages import (
    ORDINARY_STOP_S,
    replica_range,
    update_stops_all_pods,
)
from springtide.replicas.apps.inject.patches import apply_patches
from springtide.replicas.apps.inject.port_names import with_named_targets
from springtide.replicas.apps.inject.proxy_ports import ProxyPlan, plan_proxy
from springtide.replicas.apps.inject.request import INJECTED, InjectRequest
from springtide.replicas.apps.inject.resources import check_resources
from springtide.replicas.apps.inject.server_checks import check_servers
from springtide.replicas.apps.inject.signal_hook import add_signals
from springtide.replicas.apps.manifests import LintFinding, compose, compose_patch, lint
from springtide.replicas.apps.manifests.chart import POD, Chart, fit_options, matcher
from springtide.replicas.apps.manifests.finding import (
    LintRule,
    ManifestOutput,
    lint_warning,
)
from springtide.replicas.apps.manifests.keda import SCALED_OBJECT
from springtide.replicas.apps.manifests.lint_count import computes_count
from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.apps.manifests.policy import (
    POLICY,
    POLICY_BINDING,
    policy_name,
    policy_notes,
)
from springtide.replicas.apps.manifests.rbac import has_policy
from springtide.replicas.wire.workloads import AUTOSCALER, Manifest, SourcedObject, scaling_objects
from springtide.wire import strict
from springtide.wire.k8s.controllers.fields import merge, nest
from springtide.wire.k8s.schema import ApiStruct, Metadata
from springtide.wire.validation import without_nulls

_SYNC_WAVE: Final = "argocd.argoproj.io/sync-wave"
_POLICY_KINDS: Final = (POLICY, POLICY_BINDING)
_BEFORE_WORKLOAD: Final = ("ServiceAccount", *_POLICY_KINDS, "Role", "RoleBinding", "ConfigMap")
"""Its pods need these. An autoscaler comes after it, because KEDA's webhook looks for its target."""
_SERVICE_WARNING: Final = (LintRule.SERVICE, ("spec", "selector"))
"""Every first installation has this warning. With `scaler: leader`, it is a step."""


class Injection(msgspec.Struct, frozen=True, kw_only=True):
    """`documents` must not be used if a finding is an error. `notes` say what was done."""

    documents: tuple[Document, ...]
    workload: str
    notes: tuple[str, ...]
    findings: tuple[LintFinding, ...]
    warnings: tuple[str, ...]
    steps: tuple[NextStep, ...]


class _Header(ApiStruct, frozen=True):
    api_version: str
    kind: str
    metadata: Metadata


def inject(manifests: Sequence[Manifest], request: InjectRequest) -> Injection:
    """If others would get the sidecar's rights, a sidecar that can work without them gets none."""
    injection = _inject(manifests, request)
    leaks = [f for f in injection.findings if f.is_fault and f.rule is LintRule.ACCOUNT]
    if not leaks or request.needs_role:
        return injection
    injection = _inject(manifests, replace(request, writes_cost=False))
    reason = f"no Role is added, so idle pods do not go first, because {leaks[0].reason}"
    warning = replace(leaks[0], reason=reason, is_fault=False)
    return replace(injection, findings=(*injection.findings, warning))


def _inject(manifests: Sequence[Manifest], request: InjectRequest) -> Injection:
    headers = [_read_header(manifest) for manifest in manifests]
    chart = choose_workload(manifests, request)
    _check_template(chart)
    original = next(manifest for manifest in manifests if manifest.origin is chart.target.origin)
    # 1. Mend the application, and derive everything from the result.
    workload, notes = mend(proxy.restore_ports(original.value, chart, request), chart, request)
    chart = chart.with_workload(workload)
    proxied = plan_proxy(chart) if request.has_proxy else ProxyPlan()
    account = AccountPlan(chart, request)
    request = replace(request, writes_cost=account.has_role)
    setup = (
        full_mode(chart, request, request.config) if request.config else light_mode(chart, request)
    )
    is_set = request.drain_s or request.configures("controller", "stopGrace")
    plan = hooks.plan_hooks(
        chart, setup.options.grace_s_min, is_default=not is_set, has_proxy=request.has_proxy
    )
    # 2. Add the sidecar and its objects, and then the user's changes to them.
    workload = _add_sidecar(hooks.remove_hooks(workload, chart.pod, plan), chart, setup, request)
    workload, options = _patch(workload, chart, setup, account, plan)
    if request.has_proxy:
        workload = proxy.add_proxy(workload, chart, proxied.ports)
    earlier = [
        manifest.value
        for manifest, header in zip(manifests, headers, strict=True)
        if _is_from_earlier_run(header, chart, account.name)
    ]
    # An account of an earlier run stays, since it may have been given a role or pull secrets.
    added = _accounts(earlier)
    added += [_adopt(new, chart) for new in (*compose(setup.settings, options), *setup.objects)]
    workload, *added = apply_patches(
        [workload, *map(account.adjust, added)], request.patches, options.container
    )
    # 3. Check what will be printed.
    result = chart.with_workload(workload)
    # Only now is the strategy known, because a patch may change it.
    fewest, most = replica_range(result, setup)
    if not is_set and update_stops_all_pods(result, workload, most):
        drain_s = max(ORDINARY_STOP_S, plan.delay_s, setup.drain_s_min)
        return _inject_with_short_drain(manifests, request, drain_s)
    # A short drain would also cut the work of every scale-down, which is the greater loss.
    if not is_set and update_stops_all_pods(result, workload, fewest):
        note = (
            f"At a count of {fewest}, an update leaves no pod to serve during the drain. "
            "Raise the minimum, or shorten --drain-timeout."
        )
        notes = [*notes, note]
    steps: tuple[NextStep, ...] = ()
    if request.leader_scales:
        result = _with_objects(result, earlier, added)
        steps = tuple(next_steps(result, earlier))
    else:
        # An earlier run's autoscaler is checked against this run's, so only the account is replaced.
        result = _with_objects(result, _accounts(earlier), _accounts(added))
    findings = [
        *proxied.findings,
        *check_servers(chart, request),
        *account.findings(),
        *check_injection(result, setup, request),
        *check_resources(chart, result, options.container),
        *_lint(result, setup, options),
    ]
    # 4. Put it among the other objects.
    documents: list[Document] = []
    for manifest, header in zip(manifests, headers, strict=True):
        if manifest is original:
            documents += [new for new in added if new["kind"] in _BEFORE_WORKLOAD]
            if chart.kind not in request.options.without:
                documents.append(workload)
            documents += [new for new in added if new["kind"] not in _BEFORE_WORKLOAD]
        elif _is_from_earlier_run(header, chart, account.name):
            continue
        elif finding := _check_name(manifest, header, added, chart):
            findings.append(finding)
        else:
            documents.append(account.adjust(with_named_targets(manifest, proxied.targets)))
    account_notes = [*account.notes()]
    if has_policy(setup.settings, options):
        account_notes += policy_notes(chart.name, options, is_own_account=account.is_private)
    return Injection(
        documents=tuple(documents),
        workload=f"{chart.kind.lower()}/{chart.name}",
        notes=(
            *proxied.notes,
            *_notes(chart, setup, request),
            *notes,
            *plan.notes,
            *account_notes,
        ),
        findings=tuple(findings),
        warnings=setup.warnings,
        steps=steps,
    )


def _inject_with_short_drain(
    manifests: Sequence[Manifest], request: InjectRequest, drain_s: int
) -> Injection:
    """Inject for a workload whose drain is an outage, as if the user had asked for `drain_s`."""
    injection = _inject(manifests, replace(request, drain_s=drain_s))
    note = f"No pod is left to serve during an update, so --drain-timeout defaults to {drain_s}s."
    return replace(injection, notes=(*injection.notes, note))


def _accounts(documents: Sequence[Document]) -> list[Document]:
    return [document for document in documents if document["kind"] == "ServiceAccount"]


def _with_objects(chart: Chart, earlier: Sequence[Document], added: Sequence[Document]) -> Chart:
    """Return the chart with this run's objects in place of an earlier run's."""
    manifests = [manifest for manifest in chart.objects.manifests if manifest.value not in earlier]
    manifests += [SourcedObject(new, chart.target.origin) for new in added]
    return Chart(scaling_objects(manifests), chart.target, chart.namespace)


def _notes(chart: Chart, setup: SidecarSetup, request: InjectRequest) -> Iterator[str]:
    if (requests := setup.application.requests) and not request.has_proxy:
        yield from (f"It reads the load from {page}." for page in requests.urls)
    if setup.options.is_light and chart.kind == "StatefulSet":
        yield "A StatefulSet removes its highest pod, even if others are idle."
    if computes_count(setup.settings, setup.options):
        # Only the cluster shows that.
        yield (
            "If the manifest that you last applied had spec.replicas, first run `inject` on that "
            "one, for the step that keeps the count."
        )
    if chart.pod.host_network:
        yield f"The sidecar takes the node's port {setup.options.metrics_number}."


def _adopt(document: Document, chart: Chart) -> Document:
    """Mark an added object, and let it go wherever the workload does."""
    metadata, annotations = chart.target.value.metadata, {INJECTED: _mark(chart)}
    if wave := metadata.annotations.get(_SYNC_WAVE):
        # Argo CD would wait for pods whose account comes in a later wave.
        annotations[_SYNC_WAVE] = wave
    result: Document = merge(document, nest("metadata.annotations", annotations))
    if not metadata.namespace:
        for reference in (result["metadata"], *result.get("subjects", ())):
            reference.pop("namespace", None)
    return result


def _lint(result: Chart, setup: SidecarSetup, options: ManifestOptions) -> Iterator[LintFinding]:
    """Check the result as `replicas manifest --check` would."""
    options = fit_options(options, setup.settings, result)
    for finding in lint(
        result.objects, setup.settings, options, target=result.target, origin=setup.origin
    ):
        if options.leader_scales and (finding.rule, finding.path) == _SERVICE_WARNING:
            continue
        if not (options.autoscaler and finding.mended_by is ManifestOutput.OBJECTS):
            yield finding


def _add_sidecar(
    workload: Document, chart: Chart, setup: SidecarSetup, request: InjectRequest
) -> Document:
    pod, choices = chart.pod, setup.options
    port = container.port_name(pod, choices.metrics_number)
    arguments, mounts = [*setup.arguments], [*setup.mounts]
    if request.has_proxy:
        # It is no field of the configuration, which the old pods of an update read too.
        arguments.append(f"--proxy-socket={proxy.SOCKET}")
        mounts.append(proxy.SOCKET_MOUNT)
    sidecar = {
        "name": choices.container,
        "image": request.image,
        "args": ["replicas", "run", *arguments],
        "ports": [{"name": port, "containerPort": choices.metrics_number}],
        **({"volumeMounts": mounts} if mounts else {}),
    }
    workload = container.add_container(workload, chart, sidecar, setup.volumes)
    if setup.annotations:
        workload = merge(workload, nest("spec.template.metadata.annotations", setup.annotations))
        if OBSERVING not in setup.annotations:
            # An earlier run may have set it.
            workload["spec"]["template"]["metadata"]["annotations"].pop(OBSERVING, None)
    return workload


def _patch(
    workload: Document,
    chart: Chart,
    setup: SidecarSetup,
    account: AccountPlan,
    plan: hooks.HookPlan,
) -> tuple[Document, ManifestOptions]:
    """Apply the patch of `replicas manifest`, and return its options too."""
    pod, choices = chart.pod, setup.options
    without = (
        # The input may be a part of what is installed, and so lack a budget.
        "PodDisruptionBudget",
        *([] if account.is_created else ["ServiceAccount"]),
        *([] if account.has_role else ["Role", "RoleBinding"]),
    )
    queries = dict(plan.queries)
    if choices.is_light and plan.delay_s:
        # A light sidecar exits on SIGTERM, which could come before the application's hook calls.
        queries[choices.container] = f"&delay={plan.delay_s}"
    choices = replace(
        choices,
        service_account=account.name or "default",
        without=choices.without + without,
        mounts_token=True,
        has_private_token=account.is_private,
        turns_token_off=account.turns_token_off,
        metrics_port=container.port_name(pod, choices.metrics_number),
        hook_queries=queries,
        # The application keeps its own time to exit, even after a hook that has timed out.
        stop_s=hooks.own_grace_s(pod),
        grace_s_min=max(choices.grace_s_min, plan.timeout_s_min) + hooks.own_grace_s(pod),
    )
    options = fit_options(choices, setup.settings, chart.with_workload(workload))
    spec = compose_patch(setup.settings, options)["spec"]
    if account.name != pod.account:
        # The API server copies the name to this deprecated field, and back. Unless both are in the
        # manifest, a rollback leaves the pods with an account that it has deleted.
        spec["template"]["spec"]["serviceAccount"] = account.name
    elif not account.name:
        del spec["template"]["spec"]["serviceAccountName"]
    workload = add_signals(merge(workload, {"spec": spec}), plan.signalled)
    return hooks.keep_times(workload, pod), options


def _mark(chart: Chart) -> str:
    return f"v1/{chart.kind}/{chart.name}"


def _is_from_earlier_run(header: _Header, chart: Chart, account: str) -> bool:
    """An account that the pods leave is not replaced, because the old pods still need it."""
    is_ours = header.metadata.annotations.get(INJECTED) == _mark(chart)
    if header.kind in _POLICY_KINDS and chart.namespace:
        # Only its name tells it from the policy of a namesake in another namespace.
        names = (policy_name(chart.name, chart.namespace), policy_name(chart.name, ""))
        return is_ours and header.metadata.name in names
    is_left = header.kind == "ServiceAccount" and header.metadata.name != account
    return is_ours and chart.is_near(header.metadata) and not is_left


def _read_header(manifest: Manifest) -> _Header:
    """kubectl would apply the other objects before it fails on such a document."""
    return strict.read(without_nulls(manifest.value), _Header, origin=manifest.origin)


def _check_template(chart: Chart) -> None:
    """Refuse a template that cannot take the sidecar. Its lists are merged by name."""
    pod, origin = chart.pod, chart.target.origin
    if not chart.name:
        raise origin.error(("metadata", "name"), "the workload has no name; add one.")
    if not pod.applications:
        raise origin.error((*POD, "containers"), "the pod has no application; add its container.")
    if "windows" in (pod.os.get("name"), pod.node_selector.get("kubernetes.io/os")):
        raise origin.error(POD, "the sidecar does not run on Windows; use a plain preStop hook.")
    if matcher(chart.target.value.spec.selector, origin).is_empty:
        raise origin.error(("spec", "selector"), "a selector is required; add the pods' labels.")
    for field, entries in (
        ("containers", (*pod.containers, *pod.init_containers)),
        ("volumes", pod.volumes),
    ):
        for name, times in Counter(entry.name for entry in entries).items():
            if times > 1 or not name:
                raise origin.error(
                    (*POD, field), f'"{name}" is not a unique name; give each entry one.'
                )
    if pod.sidecar is not None and pod.sidecar.args[:2] != ("replicas", "run"):
        reason = f"{pod.sidecar.name} starts the sidecar in its command; move that to `args`, or remove it."
        raise origin.error((*POD, "containers"), reason)


def _check_name(
    manifest: Manifest, header: _Header, added: Sequence[Document], chart: Chart
) -> LintFinding | None:
    """Return a finding if an added object takes the place of this one."""
    name, path = header.metadata.name, ("metadata", "name")
    kinds = {new["kind"] for new in added if new["metadata"]["name"] == name}
    # KEDA takes over the HPA with its ScaledObject's name.
    is_taken = header.kind in kinds or (header.kind == AUTOSCALER and SCALED_OBJECT in kinds)
    if not is_taken or not chart.is_near(header.metadata):
        return None
    if any(autoscaler.origin is manifest.origin for autoscaler in chart.autoscalers):
        # A chart whose autoscaler is turned off would set `spec.replicas` at every release.
        reason = (
            f"the {header.kind} {name} is replaced, so that Springtide's count applies; to keep "
            "it, omit --config."
        )
        return lint_warning(manifest.origin, LintRule.TWO, path, reason)
    reason = f"the sidecar's {header.kind} has this name too; rename or remove this one."
    raise manifest.origin.error(path, reason)
