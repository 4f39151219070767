"""The fields of Deployments, webhook configurations and APIServices that describe an installation."""

from typing import Final

import msgspec

from springtide.model.own_pods import component_of, is_own
from springtide.wire.k8s.api_resources import ApiResource

DEPLOYMENTS: Final = ApiResource(kind="Deployment", plural="deployments", group="apps")
API_SERVICES: Final = ApiResource(
    kind="APIService", plural="apiservices", group="apiregistration.k8s.io"
)
WEBHOOK_CONFIGURATIONS: Final = tuple(
    ApiResource(kind=kind, plural=f"{kind.lower()}s", group="admissionregistration.k8s.io")
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
)
INSTALLATION_RESOURCES: Final = (DEPLOYMENTS, API_SERVICES, *WEBHOOK_CONFIGURATIONS)


class _Object(msgspec.Struct, frozen=True, rename="camel"):
    pass


class ListPage[T](_Object, frozen=True):
    items: tuple[T, ...] | None = None


class ServerVersion(_Object, frozen=True):
    git_version: str


class _Metadata(_Object, frozen=True):
    name: str = ""
    namespace: str = ""
    deletion_timestamp: str | None = None
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    annotations: dict[str, str] = msgspec.field(default_factory=dict)


class _Container(_Object, frozen=True):
    name: str = ""
    image: str = ""
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()


class _VolumeSource(_Object, frozen=True):
    config_map: _Metadata | None = None


class _Projected(_Object, frozen=True):
    sources: tuple[_VolumeSource, ...] | None = None


class _Volume(_VolumeSource, frozen=True):
    projected: _Projected = _Projected()


class _PodSpec(_Object, frozen=True):
    containers: tuple[_Container, ...] = ()
    volumes: tuple[_Volume, ...] = ()
    service_account_name: str = "default"
    scheduler_name: str = ""


class PodTemplate(_Object, frozen=True):
    spec: _PodSpec

    @property
    def config_maps(self) -> list[str]:
        """Return the names of the ConfigMaps in its volumes."""
        volumes = self.spec.volumes
        sources = (
            *volumes,
            *(item for volume in volumes for item in volume.projected.sources or ()),
        )
        return sorted({source.config_map.name for source in sources if source.config_map})


class ConfigMapData(_Object, frozen=True):
    data: dict[str, str] = msgspec.field(default_factory=dict)


class _Condition(_Object, frozen=True):
    type: str
    status: str
    message: str = ""
    reason: str = ""


class _Status(_Object, frozen=True):
    available_replicas: int = 0
    conditions: tuple[_Condition, ...] = ()
    allowed: bool = False


class AccessReview(_Object, frozen=True):
    status: _Status


class _Selector(_Object, frozen=True):
    match_labels: dict[str, str] = msgspec.field(default_factory=dict)


class _DeploymentSpec(_Object, frozen=True):
    template: PodTemplate
    replicas: int = 1
    strategy: dict[str, object] = msgspec.field(default_factory=dict)
    selector: _Selector = msgspec.field(default_factory=_Selector)


class Deployment(_Object, frozen=True):
    metadata: _Metadata
    spec: _DeploymentSpec
    status: _Status = _Status()

    @property
    def label(self) -> str:
        return f"Deployment/{self.metadata.namespace}/{self.metadata.name}"

    @property
    def containers(self) -> tuple[_Container, ...]:
        return self.spec.template.spec.containers

    @property
    def arguments(self) -> str:
        """Return the commands and arguments of all containers, separated by spaces."""
        return " ".join(word for item in self.containers for word in (*item.command, *item.args))

    @property
    def component(self) -> str:
        return component_of(self.metadata.labels)

    @property
    def is_stock_hami(self) -> bool:
        """HAMi's chart gives the same labels to HAMi's scheduler and to our image in its place."""
        is_our_image = any("springtide" in container.image for container in self.containers)
        return self.component == "extender" and not (is_own(self.metadata.labels) or is_our_image)


class ClientConfig(_Object, frozen=True):
    service: _Metadata | None = None
    ca_bundle: bytes = b""
    insecure: bool = msgspec.field(default=False, name="insecureSkipTLSVerify")


class Webhook(_Object, frozen=True):
    name: str
    client_config: ClientConfig


class WebhookConfiguration(_Object, frozen=True):
    webhooks: tuple[Webhook, ...] = ()


class ApiService(_Object, frozen=True):
    metadata: _Metadata
    spec: ClientConfig
    status: _Status = _Status()

    @property
    def label(self) -> str:
        return f"APIService/{self.metadata.name}"

    @property
    def group(self) -> str:
        return self.metadata.name.partition(".")[2]

    @property
    def server(self) -> str:
        """Return what serves the API, as the subject of a sentence."""
        service = self.spec.service
        return f"The Service {service.namespace}/{service.name}" if service else "The API server"
