"""The doctor's API requests: reads, access reviews and one dry run. None of them stores anything."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from http import HTTPStatus
from typing import Final
from urllib.parse import quote

import msgspec

from springtide.apps.doctor.report import Finding
from springtide.edge.cluster import errors
from springtide.edge.kube.connection import KubeConnection
from springtide.edge.kube.pagination import list_pages
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import ApiRequest
from springtide.wire.k8s import installation
from springtide.wire.k8s.api_resources import ApiResource

HAMI_WEBHOOK: Final = "vgpu.hami.io"
SCALE_TARGET: Final = "springtide.io/scale-target"
"""The chart's annotation on an executor: the `namespace/name` of its StatefulSet."""
_WATCH: Final = ("list nodes", "watch nodes", "list pods", "watch pods")
_SCHEDULE: Final = (*_WATCH, "patch pods", "create pods/binding", "create events")
_RENEW_LEASE: Final = "update leases.coordination.k8s.io"
CORE_PERMISSIONS: Final = {
    "extender": (*_SCHEDULE, "patch nodes", "list resourcequotas", "watch resourcequotas"),
    "simulation": ("list deviceprofiles.springtide.io", "watch deviceprofiles.springtide.io"),
    "autoscaler": (*_WATCH, "patch nodes", "list daemonsets.apps", "list configmaps"),
    "gang": (*_SCHEDULE, "create pods/eviction", "list configmaps"),
    "replicas-adapter": (
        "list pods",
        "get statefulsets.apps/scale",
        "create subjectaccessreviews.authorization.k8s.io",
    ),
    "replicas-guard": ("list pods", "get statefulsets.apps", "get statefulsets.apps/scale"),
    "replicas-executor": (),
}
"""What each component needs in the whole cluster."""
_SCALE: Final = ("get statefulsets.apps/scale", "patch statefulsets.apps/scale")


class ClusterProbes:
    """Collects `findings`, including one for each check that the user is not allowed to run."""

    def __init__(self, transport: KubeConnection, backoff: ApiBackoff) -> None:
        self._transport = transport
        self._backoff = backoff
        self.findings: list[Finding] = []

    async def version(self) -> str:
        request = ApiRequest(method="GET", path="/version")
        return (await self._send(request, installation.ServerVersion)).git_version

    async def pages(self, resource: ApiResource, *, is_required: bool = True) -> list[bytes] | None:
        """Return the list pages, or None if an inessential resource is forbidden.

        That is a finding if the resource `is_required`.
        """
        listing = list_pages(self._transport.get, resource, backoff=self._backoff)
        if resource.is_essential:
            return await listing
        with self._requiring(f"list {resource.name}", is_required=is_required):
            return await listing
        return None

    async def items[T](
        self,
        resource: ApiResource,
        page_type: type[installation.ListPage[T]],
        *,
        is_required: bool = True,
    ) -> list[T] | None:
        pages = await self.pages(resource, is_required=is_required)
        if pages is None:
            return None
        return [item for page in pages for item in _decode(page, page_type).items or ()]

    async def read[T](self, namespace: str, plural: str, name: str, body_type: type[T]) -> T | None:
        """Return an object of the core API, or None if it is gone or forbidden."""
        path = f"/api/v1/namespaces/{quote(namespace, safe='')}/{plural}/{quote(name, safe='')}"
        with self._requiring(f"get {plural}"), suppress(errors.NotFoundError):
            return await self._send(ApiRequest(method="GET", path=path), body_type)
        return None

    async def mounted_files(
        self, namespace: str, pod: installation.PodTemplate
    ) -> list[tuple[str, str]]:
        """Return the text of each file in the pod's ConfigMaps, after the ConfigMap's label."""
        files: list[tuple[str, str]] = []
        for name in pod.config_maps:
            if found := await self.read(namespace, "configmaps", name, installation.ConfigMapData):
                files += ((f"ConfigMap/{namespace}/{name}", text) for text in found.data.values())
        return files

    async def check_permissions(self, deployment: installation.Deployment, lease: str) -> None:
        """Check the core permissions, and that to renew the `lease` in its namespace, if any."""
        namespace = deployment.metadata.namespace
        account = deployment.spec.template.spec.service_account_name
        with self._requiring("create subjectaccessreviews"):
            missing = [
                permission
                for permission in CORE_PERMISSIONS[deployment.component]
                if not await self._is_allowed(namespace, account, permission)
            ]
            own_lease = f"{namespace}/{lease}"
            if lease and not await self._is_allowed(namespace, account, _RENEW_LEASE, on=own_lease):
                missing.append(f"update the Lease {own_lease}, so no replica can lead")
            if target := deployment.metadata.annotations.get(SCALE_TARGET):
                missing += [
                    f"{permission} of {target}"
                    for permission in _SCALE
                    if not await self._is_allowed(namespace, account, permission, on=target)
                ]
            if missing:
                message = f"Its service account {account} may not {', '.join(missing)}."
                remedy = "Restore its roles and bindings, for example with helm upgrade."
                self.findings.append(Finding("permissions", deployment.label, message, remedy))

    async def check_admission(self, namespace: str, resource: str) -> None:
        """Submit a device pod as a dry run, which tests the Service, network and certificate at once."""
        request = ApiRequest(
            method="POST",
            path=f"/api/v1/namespaces/{namespace}/pods",
            query=(("dryRun", "All"),),
            body=_device_pod(resource),
        )
        try:
            pod = await self._send(request, installation.PodTemplate)
        except errors.ApiServerError as error:
            message = str(error)
        except (errors.ForbiddenError, errors.InvalidObjectError, errors.NotFoundError) as error:
            remedy = "Pass a --namespace in which you may create device pods."
            self.findings.append(Finding("incomplete", "webhook dry run", str(error), remedy))
            return
        else:
            if pod.spec.scheduler_name != "default-scheduler":
                return
            message = (
                f"A dry-run pod in {namespace} that requests {resource} kept default-scheduler."
            )
        remedy = (
            "Check that the webhook's Service has an endpoint that the API server can reach, that "
            "its certificate is current and signed by caBundle, and that it selects this namespace."
        )
        self.findings.append(Finding("webhook", f"Webhook/{HAMI_WEBHOOK}", message, remedy))

    async def _is_allowed(
        self, namespace: str, account: str, permission: str, *, on: str = ""
    ) -> bool:
        """Ask for a permission in the whole cluster, or `on` the object `namespace/name`."""
        object_namespace, _, name = on.partition("/")
        verb, target = permission.split()
        qualified, _, subresource = target.partition("/")
        resource, _, group = qualified.partition(".")
        accounts = "system:serviceaccounts"
        spec = {
            "user": f"system:serviceaccount:{namespace}:{account}",
            "groups": [accounts, f"{accounts}:{namespace}", "system:authenticated"],
            "resourceAttributes": {
                "verb": verb,
                "group": group,
                "resource": resource,
                "subresource": subresource,
                **({"namespace": object_namespace, "name": name} if name else {}),
            },
        }
        path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        request = ApiRequest(method="POST", path=path, body={"spec": spec})
        return (await self._send(request, installation.AccessReview)).status.allowed

    async def _send[T](self, request: ApiRequest, response_type: type[T]) -> T:
        response = await self._transport.send(request)
        if response.status not in (HTTPStatus.OK, HTTPStatus.CREATED):
            raise object_error(response, request.path)
        return _decode(response.body, response_type)

    @contextmanager
    def _requiring(self, permission: str, *, is_required: bool = True) -> Iterator[None]:
        try:
            yield
        except errors.UnauthorizedError:
            raise
        except errors.ForbiddenError:
            if not is_required:
                return
            message = "You lack this permission, so some checks were skipped."
            remedy = "Run the command as a user who has it for the whole cluster."
            self.findings.append(Finding("incomplete", permission, message, remedy))


def _decode[T](body: bytes, response_type: type[T]) -> T:
    try:
        return msgspec.json.decode(body, type=response_type)
    except msgspec.DecodeError as error:
        raise errors.MalformedApiResponseError(
            f"Invalid response ({error}). Check that the kubeconfig names a Kubernetes API server."
        ) from error


def _device_pod(resource: str) -> Mapping[str, object]:
    """Return a pod that passes restricted pod security and quotas that require limits."""
    container = {
        "name": "probe",
        "image": "springtide",
        "resources": {"limits": {resource: "1", "cpu": "100m", "memory": "64Mi"}},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "runAsNonRoot": True,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    return {"metadata": {"generateName": "springtide-doctor-"}, "spec": {"containers": [container]}}
