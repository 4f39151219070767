"""NVIDIA's NIMService, and the NIMPipeline that creates several."""

from typing import Any, ClassVar, Final

from msgspec.structs import replace

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.desired import Caveat, missing_runtime
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.kind import Runtimes, Words, WorkloadKind

_GPU: Final = "nvidia.com/gpu"
_CACHE: Final = "NIMCache"
_STORES: Final = ("nimCache", "pvc", "emptyDir", "hostPath")
_PROFILE: Final = "its GPUs follow from this profile of its NIMCache. Set them in resources.limits."


class Nim(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "image", "scale.enabled", "hpa.minReplicas", "storage", "profile", "status.state", "Ready", *_STORES,
    )  # fmt: skip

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
        name, store = cache["name"].text(), _cache_claim(cache, runtimes, caveats)
    elif not any(spec["storage"].mapping().get(key) is not None for key in _STORES):
        raise MalformedObjectError(spec["storage"].path, f"set one of {', '.join(_STORES)}.")
    # As `addGPUResources`.
    has_gpus = any(
        spec[f"resources.{key}"].mapping().get(_GPU) is not None for key in ("requests", "limits")
    )
    if cache["profile"].text() and not (has_gpus or spec["draResources"].value):
        caveats.append(Caveat(cache["profile"].path, _PROFILE, hides_more_pods=True))
    claim_name = store["name"].text() or (f"{name}-pvc" if store["create"].value else "")
    added = {"replicas": replicas, "store": store.mapping() | {"name": claim_name}}
    return service.mapping() | added


def _cache_claim(reference: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
    """The operator creates the pods only once their cache is ready."""
    name = reference["name"].text()
    cache = runtimes.get((_CACHE, name))
    if cache is None:
        others = [other for _, other in runtimes]
        caveat = missing_runtime(
            reference.path, "nimcaches", has_resources=True, name=name, others=others, noun=_CACHE
        )
        caveats.append(replace(caveat, is_blocking=True))
        return Field(None)
    if (state := cache["status.state"].text()) == "Failed":
        message = f"its {_CACHE} {name} has failed. Mend that first."
        caveats.append(Caveat(reference.path, message, prevents_pods=True))
    elif state != "Ready":
        message = f"its pods are created only once its {_CACHE} {name} has fetched the model."
        caveats.append(Caveat(reference.path, message, is_blocking=False, prevents_pods=True))
    return cache["storage.pvc"]
