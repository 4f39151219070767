"""NVIDIA's NIMService, and the NIMPipeline that creates several."""

from typing import Any, ClassVar, Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.desired import Caveat, missing_runtime
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.kind import Runtimes, Words, WorkloadKind

_GPU: Final = "nvidia.com/gpu"
_CACHE: Final = "NIMCache"
_PROFILE: Final = "its GPUs follow from this profile of its NIMCache. Set them in resources.limits."


class Nim(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "image",
        "scale.enabled",
        "hpa.minReplicas",
        "storage.pvc",
        "nimCache.profile",
    )

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        if self.kind == "NIMService":
            return Field(_resolved(root, root["metadata.name"].text(), runtimes, caveats))
        services = []
        for service in root.select("spec.services.*"):
            if service["enabled"].typed(bool, default=False):
                services.append(_resolved(service, service["name"].text(), runtimes, caveats))
            else:
                services.append(service.mapping() | {"replicas": 0, "spec": None})
        return Field(root.mapping() | {"spec": {"services": services}})


def _resolved(service: Field, name: str, runtimes: Runtimes, caveats: list[Caveat]) -> Any:
    """Return a service with its first replicas, and with the claim that is its model's `store`."""
    spec = service["spec"]
    if spec["image"].value is None:
        raise MalformedObjectError(spec["image"].path, "required field is missing; add it.")
    replicas = spec["scale.hpa.minReplicas" if spec["scale.enabled"].value else "replicas"].count(1)
    store, cache = spec["storage.pvc"], spec["storage.nimCache"]
    if cache["name"].text():
        name = cache["name"].text()
        found = runtimes.get((_CACHE, name))
        store = (found or Field(None))["storage.pvc"]
        if found is None:
            others = [other for _, other in runtimes]
            caveats.append(
                missing_runtime(
                    cache.path,
                    "nimcaches",
                    has_resources=True,
                    name=name,
                    others=others,
                    noun=_CACHE,
                )
            )
    # As `addGPUResources`.
    has_gpus = any(
        spec[f"resources.{key}"].mapping().get(_GPU) is not None for key in ("requests", "limits")
    )
    if cache["profile"].text() and not (has_gpus or spec["draResources"].value):
        caveats.append(Caveat(cache["profile"].path, _PROFILE, hides_more_pods=True))
    claim_name = store["name"].text() or (f"{name}-pvc" if store["create"].value else "")
    added = {"replicas": replicas, "store": store.mapping() | {"name": claim_name}}
    return service.mapping() | added
