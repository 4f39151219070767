"""Keeps the token of the account that gets the Role from all but the sidecar.

The server takes requests from strangers, so it must gain no right. An application that embeds the
library is the member itself, and needs the token.
"""

import re
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from springtide.replicas.apps.manifests.chart import POD, Chart, may_share_namespace
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    ManifestOutput,
    lint_error,
)
from springtide.replicas.apps.manifests.options import Document, ManifestOptions
from springtide.replicas.apps.manifests.patch import TOKEN_VOLUME
from springtide.wire.origin import Origin

BINDINGS: Final = ("RoleBinding", "ClusterRoleBinding")
_IDENTITY_MARKS: Final = (
    "gke-gcsfuse/volumes",
    "azure.workload.identity/use",
    "vault.hashicorp.com/agent-inject",
)
"""A pod with one of these signs in somewhere as its account."""


def signs_in(chart: Chart) -> bool:
    marks = {**chart.target.value.spec.template.metadata.annotations, **chart.labels}
    return "true" in map(marks.get, _IDENTITY_MARKS)


def has_grants(chart: Chart, name: str) -> bool:
    """Return whether the user's objects give the account a right: as itself, a user or a group."""
    kinds = (*BINDINGS, "SecurityContextConstraints")
    grants = [m.value for m in chart.objects.manifests if m.value.get("kind") in kinds]
    as_user = rf"system:serviceaccount(s\b|:[\w-]+:{re.escape(name)}(?![\w-]))"
    is_bound = any(subjects_of(chart, grant, name) for grant in grants)
    return is_bound or bool(re.search(as_user, str(grants)))


def subjects_of(chart: Chart, document: Document, name: str) -> list[Document]:
    """Return the account's entries in a binding of the user's."""
    if document["kind"] not in BINDINGS or not document.get("apiVersion", "").startswith("rbac."):
        return []
    metadata = document.get("metadata") or {}
    if metadata.get("name") in (f"{chart.name}-replicas", f"{chart.name}-replicas-hook"):
        return []
    home = metadata.get("namespace") or ""
    return [
        subject
        for subject in document.get("subjects") or ()
        if subject
        and (subject.get("kind", "ServiceAccount"), subject["name"]) == ("ServiceAccount", name)
        and may_share_namespace(subject.get("namespace") or home, chart.namespace)
    ]


def has_unused_token(chart: Chart, account: str) -> bool:
    """Return whether the application gets the token, and nothing suggests that it needs it."""
    if chart.pod.automount_service_account_token is not None or chart.turns_token_off(account):
        return False
    return not (has_grants(chart, account) or signs_in(chart))


def with_private_token(options: ManifestOptions, chart: Chart | None) -> ManifestOptions:
    """Return the options of a patch that leaves the token to the sidecar, where that is possible."""
    if not _protects_token(options, chart):
        return options
    if chart is not None and not has_unused_token(chart, options.service_account):
        return options
    has_mount = chart is not None and chart.mounts_token(options.container)
    return replace(options, turns_token_off=True, mounts_token=not has_mount)


def _protects_token(options: ManifestOptions, chart: Chart | None) -> bool:
    has_sidecar = options.is_sidecar or (chart is not None and chart.pod.sidecar is not None)
    return has_sidecar and options.grants_role


def check_default_account(options: ManifestOptions, config: Origin) -> Iterator[LintFinding]:
    """Without the workload, only the account's name can be checked."""
    if options.grants_role and options.service_account == "default":
        reason = (
            "every pod that names no account gets the token of the account default, and with it "
            "the sidecar's rights; pass another --service-account."
        )
        yield lint_error(config, LintRule.ACCOUNT, (), reason)


def check_token(chart: Chart, options: ManifestOptions) -> Iterator[LintFinding]:
    if not _protects_token(options, chart):
        return
    name = options.service_account
    account = chart.find_account(name)
    is_automatic = account is None or bool(account.automount_service_account_token)
    own_account = f"give the pods their own account with --service-account {chart.name}-replicas"
    holder, fixed_by = "the application", ManifestOutput.NOTHING
    if name == "default" and is_automatic:
        holder, remedy = "every pod that names no account", own_account
    elif other := _other_holder(chart, name, is_automatic=is_automatic):
        holder = other
        remedy = f"set automountServiceAccountToken: false in its pods, or {own_account}"
    elif volume := _shared_token_volume(chart, options.container):
        remedy = f"remove its mount of {volume}, or give that token an audience"
    elif chart.pod.share_process_namespace is True or chart.pod.host_pid is True:
        remedy = "it can read the sidecar's files, so remove shareProcessNamespace and hostPID"
    elif chart.turns_token_off(name):
        return
    elif not options.turns_token_off:
        remedy = (
            "unless it calls the Kubernetes API, set automountServiceAccountToken: false in the pod"
        )
    elif chart.pod.account == name:
        remedy, fixed_by = "apply --patch, which leaves it to the sidecar", ManifestOutput.PATCH
    else:
        # The patch that moves the pods to the account also turns the token off.
        return
    reason = (
        f"{holder} gets the token of the account {name}, and would get the sidecar's rights; "
        f"{remedy}."
    )
    path = (*POD, "serviceAccountName")
    yield lint_error(chart.target.origin, LintRule.ACCOUNT, path, reason, fixed_by=fixed_by)


def _other_holder(chart: Chart, account: str, *, is_automatic: bool) -> str:
    """Return another object of the input whose pods get the account's token."""
    for manifest in chart.objects.manifests:
        metadata = manifest.value.get("metadata")
        if manifest.origin is chart.target.origin or not isinstance(metadata, dict):
            continue
        if not may_share_namespace(metadata.get("namespace", ""), chart.namespace):
            continue
        for pod in _maps_with("containers", manifest.value):
            if (pod.get("serviceAccountName") or pod.get("serviceAccount") or "default") != account:
                continue
            is_mounted = pod.get("automountServiceAccountToken")
            if is_mounted is None:
                is_mounted = is_automatic
            if is_mounted or _projects_token(_application_volumes(pod)):
                return f"the {manifest.value.get('kind')} {metadata.get('name')}"
    return ""


def _application_volumes(pod: Document) -> list[Document]:
    """Another workload's sidecar may share the account."""
    volumes = _maps_with("projected", pod.get("volumes"))
    return [volume for volume in volumes if volume.get("name") != TOKEN_VOLUME["name"]]


def _shared_token_volume(chart: Chart, sidecar: str) -> str:
    pod = chart.pod
    tokens = {volume.name for volume in pod.volumes if _projects_token(volume.projected)}
    for container in (*pod.containers, *pod.init_containers):
        for mount in container.volume_mounts:
            if container.name != sidecar and mount.name in tokens:
                return mount.name
    return ""


def _projects_token(volumes: object) -> bool:
    """A token with an audience is taken to be for a cloud or a mesh, and not for the API server."""
    tokens = (
        source["serviceAccountToken"] for source in _maps_with("serviceAccountToken", volumes)
    )
    return any(isinstance(token, dict) and not token.get("audience") for token in tokens)


def _maps_with(key: str, value: object) -> Iterator[Document]:
    """Search at any depth, since each kind has its pod template in another place."""
    pending = [value]
    while pending:
        match pending.pop():
            case dict(fields) if key in fields:
                yield fields
            case dict(fields):
                pending.extend(fields.values())
            case list(items):
                pending.extend(items)
            case _:
                pass
