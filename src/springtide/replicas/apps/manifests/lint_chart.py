"""Lints a workload against the objects that came with it: Services, accounts and policies."""

from collections.abc import Iterator

import msgspec

from springtide.replicas.apps.manifests.chart import POD, Chart, matcher
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    check_error,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.options import (
    DEFAULT_ACCOUNTS,
    Document,
    ManifestOptions,
    container_of,
)
from springtide.replicas.apps.manifests.patch import STARTED
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.wire.services import unchanged_services
from springtide.replicas.wire.workload_schema import NetworkRules, is_tcp
from springtide.wire.k8s.schema import LabelSelector
from springtide.wire.origin import Origin


def lint_chart(chart: Chart, options: ManifestOptions, config: Origin) -> Iterator[LintFinding]:
    if options.met_by:
        yield from _check_store_selector(chart, options, config)
    if options.mounts_token and not options.turns_token_off:
        reason = (
            "this or the service account turns the API token off, which the member needs; "
            "apply --patch, which mounts one in the member's container."
        )
        path = (*POD, "automountServiceAccountToken")
        yield check_error(chart.target.origin, LintRule.ACCOUNT, path, reason)
    yield from _check_services(chart, options)
    yield from _check_probe(chart, options)
    yield from _check_network(chart, options)


def check_unseen_account(chart: Chart) -> Iterator[LintFinding]:
    """The pods name an account that is not in the input, so it may or may not exist."""
    account = chart.pod.account
    if account in DEFAULT_ACCOUNTS or chart.find_account(account):
        return
    # Printing it may erase its IAM role, and after omitting it a tool that prunes may delete it.
    reason = (
        f"the input lacks the ServiceAccount {account}. If it is managed elsewhere, pass --without "
        f"ServiceAccount; to print a bare one, pass --service-account {account}."
    )
    yield lint_error(chart.target.origin, LintRule.ACCOUNT, (*POD, "serviceAccountName"), reason)


def _check_store_selector(
    chart: Chart, options: ManifestOptions, config: Origin
) -> Iterator[LintFinding]:
    selector = matcher(msgspec.convert(options.met_by, LabelSelector), config)
    path = ("store", "kubernetes", "selector")
    if not selector.matches(chart.labels):
        own = matcher(chart.target.value.spec.selector, chart.target.origin)
        reason = (
            f"{selector} matches no pod of {chart.name}, so it would have no members; use {own}."
        )
        yield check_error(config, LintRule.SELECTOR, path, reason)
        return
    for other in (workload.value for workload in chart.objects.workloads):
        is_other = (other.kind, other.metadata.name) != (chart.kind, chart.name)
        labels = other.spec.template.metadata.labels
        if is_other and chart.is_near(other.metadata) and selector.matches(labels):
            reason = (
                f"{selector} also matches the pods of {other.metadata.name}, which would count as "
                "members; set a selector that tells them apart."
            )
            yield lint_warning(config, LintRule.SELECTOR, path, reason)


def _check_services(chart: Chart, options: ManifestOptions) -> Iterator[LintFinding]:
    services = (service.value for service in chart.services)
    if options.leader_scales and not unchanged_services(services, chart.labels):
        return
    for service in chart.services:
        spec, name = service.value.spec, service.value.metadata.name
        has_labels = TARGET_LABEL in spec.selector or READY_LABEL in spec.selector
        if options.is_light and has_labels:
            reason = (
                f"the Service {name} selects labels that only the full mode sets, so it would be "
                "empty; remove them, or pass --target-load or --config."
            )
            yield lint_error(service.origin, LintRule.SERVICE, ("spec", "selector"), reason)
        elif has_labels or spec.cluster_ip == "None":
            continue
        elif not options.is_light:
            reason = (
                f"the Service {name} keeps sending requests to a pod that should drain; once all "
                f'pods have the labels {TARGET_LABEL}: "1" and {READY_LABEL}: "1", add them here, '
                "and to any router that selects the pods itself."
            )
            yield lint_warning(service.origin, LintRule.SERVICE, ("spec", "selector"), reason)
        elif spec.publish_not_ready_addresses:
            reason = f"the Service {name} keeps sending requests to a deleted pod; turn this off."
            path = ("spec", "publishNotReadyAddresses")
            yield lint_warning(service.origin, LintRule.SERVICE, path, reason)


def _check_probe(chart: Chart, options: ManifestOptions) -> Iterator[LintFinding]:
    """Our probe keeps a pod unready until its member is Ready. The user's own is never replaced."""
    member = container_of(chart.target.value, options.container)
    if member is None or options.is_light or not options.is_sidecar:
        return
    if member.readiness_probe and STARTED not in str(member.readiness_probe):
        reason = (
            f"{member.name} has its own readiness probe, so an update may delete the next pod "
            f"before this one serves; remove the probe so that ours is added, or make it call {STARTED}."
        )
        yield chart.warning(LintRule.UPDATE, POD, reason)
    elif chart.kind == "StatefulSet" and options.has_ready_url:
        yield from _check_peer_names(chart)


def _check_peer_names(chart: Chart) -> Iterator[LintFinding]:
    for service in chart.services:
        spec = service.value.spec
        is_for_clients = TARGET_LABEL in spec.selector or READY_LABEL in spec.selector
        if (
            spec.cluster_ip == "None"
            and not is_for_clients
            and not spec.publish_not_ready_addresses
        ):
            reason = (
                f"the Service {service.value.metadata.name} gives a pod its DNS name only once "
                "application.ready is true; if that needs the pods' names, turn this on."
            )
            path = ("spec", "publishNotReadyAddresses")
            yield lint_warning(service.origin, LintRule.SERVICE, path, reason)


def _check_network(chart: Chart, options: ManifestOptions) -> Iterator[LintFinding]:
    """The peers' addresses are unknown, so only a rule for all traffic is known to allow them."""
    needs = {"egress": "the sidecar to reach the API server"} if options.uses_token else {}
    if options.leader_scales:
        peers = f"each other on the port {options.metrics_number}"
        needs = {
            "egress": f"the pods to reach the API server, and {peers}",
            "ingress": f"the pods to reach {peers}",
        }
    elif not options.is_light:
        needs = {
            "egress": "the member to reach its store and Prometheus",
            "ingress": f"Prometheus to reach the port {options.metrics_number or options.metrics_port}",
        }
    for direction, need in needs.items():
        policies = [
            policy
            for policy in chart.objects.network_policies
            if chart.is_near(policy.value.metadata)
            and _restricts(policy.value.spec, direction)
            and chart.may_be_selected(policy.value.spec.pod_selector)
        ]
        rules = [rule for policy in policies for rule in getattr(policy.value.spec, direction)]
        is_for_peers = options.leader_scales and direction == "ingress"
        if is_for_peers and any(_admits_peers(rule, chart, options) for rule in rules):
            continue
        if policies and all(any(rule.values()) for rule in rules):
            reason = f"this NetworkPolicy restricts {chart.name}; check that it allows {need}."
            yield lint_warning(policies[0].origin, LintRule.NETWORK, ("spec", direction), reason)


def _admits_peers(rule: Document, chart: Chart, options: ManifestOptions) -> bool:
    """Return whether an ingress rule is known to open the sidecar's port to the workload's pods."""
    try:
        ports = msgspec.convert(rule.get("ports", []), list[Document])
        peers = msgspec.convert(rule.get("from", []), list[dict[str, LabelSelector]])
    except msgspec.ValidationError:
        return False
    ours = (None, options.metrics_number, options.metrics_port)
    if ports and not any(is_tcp(p.get("protocol")) and p.get("port") in ours for p in ports):
        return False
    # The input shows neither the labels of the namespace nor the pods' addresses.
    selectors = [peer["podSelector"] for peer in peers if peer.keys() == {"podSelector"}]
    return not peers or any(map(chart.may_be_selected, selectors))


def _restricts(policy: NetworkRules, direction: str) -> bool:
    if policy.policy_types:
        return direction.title() in policy.policy_types
    return direction == "ingress" or bool(policy.egress)
