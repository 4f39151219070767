"""Checks that only the sidecar gets the token of an account that may scale the workload."""

from collections.abc import Iterator

from springtide.replicas.apps.manifests.chart import POD, Chart, may_share_namespace
from springtide.replicas.apps.manifests.finding import LintFinding, LintRule, check_error
from springtide.replicas.apps.manifests.options import Document, ManifestOptions


def check_token(chart: Chart, options: ManifestOptions) -> Iterator[LintFinding]:
    name = options.service_account
    account = chart.find_account(name)
    is_automatic = account is None or bool(account.automount_service_account_token)
    own_account = f"give the pods their own account with --service-account {chart.name}-replicas"
    if name == "default" and is_automatic:
        holder, remedy = "every pod that names no account", own_account
    elif other := _other_holder(chart, name, is_automatic=is_automatic):
        holder = other
        remedy = f"set automountServiceAccountToken: false in its pods, or {own_account}"
    elif not chart.turns_token_off(name):
        holder = "the application"
        remedy = (
            "unless it calls the Kubernetes API, set automountServiceAccountToken: false in the pod"
        )
    elif volume := _shared_token_volume(chart, options.container):
        holder = "the application"
        remedy = f"remove its mount of {volume}, or give that token an audience"
    else:
        return
    reason = (
        f"{holder} gets the token of the account {name}, and could scale {chart.name}; {remedy}."
    )
    yield check_error(chart.target.origin, LintRule.ACCOUNT, (*POD, "serviceAccountName"), reason)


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
            if is_mounted or _projects_token(pod.get("volumes")):
                return f"the {manifest.value.get('kind')} {metadata.get('name')}"
    return ""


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
