"""Chooses the workload that gets the sidecar."""

from collections.abc import Sequence
from typing import Final

from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.inject.server_container import recognized_servers
from springtide.replicas.apps.manifests.chart import Chart, may_share_namespace
from springtide.replicas.apps.manifests.validation import unsupported_kind
from springtide.replicas.wire.workloads import WORKLOADS, Manifest, scaling_objects
from springtide.wire.k8s.controllers.table import TABLE

_SHORT_KINDS: Final = {"deploy": "deployment", "sts": "statefulset"}
# A kind with runtimes has no pod template that could be meant.
_OTHER_WORKLOADS: Final = (
    "Rollout",
    *(row.kind for row in TABLE if row.is_service and not row.runtimes and row.listing != "never"),
)
_PLAIN_HOOK: Final = 'give the pods the plain hook of the page "Do I need it?" in the manual'
_NAMES_SHOWN: Final = 10


def choose_workload(manifests: Sequence[Manifest], request: InjectRequest) -> Chart:
    """Return the named workload, or else the only one that can be meant."""
    objects, namespace = scaling_objects(manifests), request.options.namespace
    charts = [
        Chart(objects, workload, namespace)
        for workload in objects.workloads
        if may_share_namespace(workload.value.metadata.namespace, namespace)
    ]
    others = [manifest for manifest in manifests if manifest.value["kind"] in _OTHER_WORKLOADS]
    if wanted := request.workload or _configured_name(request):
        found = [chart for chart in charts if _is_named(chart.kind, chart.name, wanted)]
        others = [
            o for o in others if _is_named(o.value["kind"], o.value["metadata"].get("name"), wanted)
        ]
    else:
        found = _likely(charts, request, has_others=bool(others))
    if len(found) == 1:
        return found[0]
    if others and not found:
        hint = " If another workload is meant, name it after `inject`." if charts else ""
        reason = f"{unsupported_kind(others[0].value['kind'])} Or {_PLAIN_HOOK}.{hint}"
        raise others[0].origin.error(("kind",), reason)
    if not charts:
        raise InjectError(_no_workload(manifests, namespace))
    if wanted and found:
        raise InjectError(
            f"{wanted} is in the input {len(found)} times: add its kind, or --namespace."
        )
    problem = f"The input has no {wanted}" if wanted else "It is not clear which workload is meant"
    names = [f"\n  {chart.kind.lower()}/{chart.name}" for chart in found or charts]
    more = f"\n  and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    raise InjectError(f"{problem}. Name one after `inject`:{''.join(names[:_NAMES_SHOWN])}{more}")


def _no_workload(manifests: Sequence[Manifest], namespace: str) -> str:
    kinds = [*dict.fromkeys(manifest.value["kind"] for manifest in manifests)]
    problem = "The input has no Deployment or StatefulSet"
    if not kinds:
        return f"{problem}: pass the manifests with -f."
    if set(kinds) & set(WORKLOADS):
        return f"{problem} in the namespace {namespace}: correct --namespace."
    return (
        f"{problem}, only {', '.join(kinds[:_NAMES_SHOWN])}. If an operator creates the workload, "
        f"it would remove the sidecar: {_PLAIN_HOOK}."
    )


def _likely(charts: list[Chart], request: InjectRequest, *, has_others: bool) -> list[Chart]:
    if request.server:
        found = [chart for chart in charts if recognized_servers(chart, request.server)]
    else:
        found = [chart for chart in charts if chart.autoscalers or recognized_servers(chart)]
    # Beside a server that spans nodes, the only Deployment is its router.
    return found or ([] if has_others else charts)


def _configured_name(request: InjectRequest) -> str:
    match request.config and request.config.value:
        case {"workload": {"name": str(name)} as workload}:
            return f"{workload.get('kind') or ''}/{name}".lstrip("/")
        case _:
            return ""


def _is_named(kind: str, name: object, wanted: str) -> bool:
    """Accept kubectl's spellings, such as deploy/chat and deployments.apps/chat."""
    prefix, _, wanted_name = wanted.rpartition("/")
    prefix = prefix.lower().partition(".")[0]
    wanted_kind = _SHORT_KINDS.get(prefix, prefix.removesuffix("s"))
    return name == wanted_name and wanted_kind in {"", kind.lower()}
