"""KServe's LLMInferenceService, which its controller merges with presets."""

from collections.abc import Iterator
from functools import reduce
from typing import Any, ClassVar, Final

from msgspec.structs import replace

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.desired import Caveat, missing_runtime
from springtide.wire.k8s.controllers.fields import Field, When, merge, nest
from springtide.wire.k8s.controllers.kind import Runtimes, Words, WorkloadKind
from springtide.wire.k8s.controllers.operators.kserve import claim_volumes

_CONFIG: Final = "LLMInferenceServiceConfig"
_PREFIX: Final = "kserve-config-llm-"
_SCHEDULER: Final = "router.scheduler"
_PLUGINS: Final = f"{_SCHEDULER}.config.inline.plugins.*.type"
_TOKENIZING: Final = When(_PLUGINS, ("token-producer", "precise-prefix-cache-scorer"))
_PREDICTING: Final = When(_PLUGINS, ("predicted-latency-producer",))


def _container(name: str, cpu: str, memory: str, cpu_max: str, memory_max: str) -> object:
    requests, limits = {"cpu": cpu, "memory": memory}, {"cpu": cpu_max, "memory": memory_max}
    return {"name": name, "resources": {"requests": requests, "limits": limits}}


# The presets of KServe's chart. Those for the model's own pods ask for no resources.
_ROUTER: Final = f"{_SCHEDULER}.template.containers"
_SHIPPED: Final = {
    "scheduler": nest(_ROUTER, [_container("main", "1", "2Gi", "6", "16Gi")]),
    "tokenizer": nest(
        f"{_SCHEDULER}.tokenizer.template.containers", [_container("main", "1", "4Gi", "4", "12Gi")]
    ),
    "scheduler-latency-predictor": nest(
        _ROUTER,
        [
            _container("training-server", "2", "4Gi", "4", "8Gi"),
            _container("prediction-server", "8", "4Gi", "28", "8Gi"),
        ],
    ),
}


class LlmInferenceService(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "baseRefs",
        "model.uri",
        "lora.adapters",
        "storageInitializer.enabled",
        _PLUGINS,
    )
    snapshot_names: ClassVar[Words] = (
        "kserve", *map(str, _TOKENIZING.values + _PREDICTING.values),
        *(_PREFIX + name for name in _SHIPPED),
        *(f"{_PREFIX}{part}{shape}" for part in ("", "prefill-", "decode-")
          for shape in ("template", "worker-data-parallel", "worker-pipeline-parallel")),
    )  # fmt: skip

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """As `combineBaseRefsConfig`. `storage` is the pod that loads the model."""
        spec, bases = root["spec"], []
        has_resources = bool(spec.select("template.containers.*.resources"))

        def lack(field: str, name: str, others: list[str]) -> Caveat:
            return missing_runtime(
                field,
                f"{_CONFIG.lower()}s",
                has_resources=has_resources,
                name=name,
                others=others,
                noun="preset",
            )

        # 1. The presets that it names may add parts, and each part has a preset of its own.
        for reference in spec.select("baseRefs.*.name"):
            if base := runtimes.get((_CONFIG, reference.text())):
                bases.append(base.value)
                caveats += self._unknown_in(base)
            else:
                caveat = lack(reference.path, reference.text(), [name for _, name in runtimes])
                caveats.append(replace(caveat, is_blocking=True))
        named = Field(reduce(merge, bases, spec.mapping()), spec.path)
        if not (named["model"].value is not None or spec["baseRefs"].value):
            raise MalformedObjectError("spec.model", "required field is missing; add it.")
        has_resources = bool(named.select("template.containers.*.resources"))
        presets = []
        for name in _preset_names(named):
            preset = runtimes.get((_CONFIG, _PREFIX + name))
            presets.append(preset.value if preset else _SHIPPED.get(name))
            if preset:
                caveats += self._unknown_in(preset)
            # The chart has no preset for pipelines.
            if preset is None and name.endswith("pipeline-parallel"):
                caveats.append(replace(lack("spec", _PREFIX + name, []), is_blocking=True))
            elif preset is None and not (has_resources or caveats or name in _SHIPPED):
                caveats.append(lack("spec", _PREFIX + name, []))

        # 2. Its own fields count most.
        merged = Field(reduce(merge, (*presets, *bases, spec.mapping())), spec.path)
        return Field(root.mapping() | {"spec": merged.value, "storage": _storage(merged)})

    def _unknown_in(self, preset: Field) -> Iterator[Caveat]:
        """A preset has the keys of a service, and its `status` beside them."""
        return replace(self.keys, harmless=(*self.keys.harmless, "status")).unknown_in(preset)


def _preset_names(spec: Field) -> Iterator[str]:
    parts = {"": spec}
    if spec["prefill"].value is not None:
        parts = {"prefill-": spec["prefill"], "decode-": spec}
    for prefix, part in parts.items():
        if part["worker"].value is None:
            yield f"{prefix}template"
        elif part["parallelism.data"].value or part["parallelism.dataLocal"].value:
            yield f"{prefix}worker-data-parallel"
        else:
            yield f"{prefix}worker-pipeline-parallel"
    if spec[_SCHEDULER].value is not None:
        yield "scheduler"
    if spec[f"{_SCHEDULER}.tokenizer"].value is not None or spec.passes(_TOKENIZING):
        yield "tokenizer"
    if spec.passes(_PREDICTING):
        yield "scheduler-latency-predictor"


def _storage(spec: Field) -> dict[str, Any]:
    """As `attachModelArtifacts`. A snapshot omits the address of a model that is not on a claim."""
    pod: dict[str, Any] = {"containers": [{"name": "main"}]}
    if spec["storageInitializer.enabled"].value is False:
        return pod
    uris = [model["uri"].text() for model in (spec["model"], *spec.select("model.lora.adapters.*"))]
    has_download = not all(uri.startswith(("pvc:", "oci")) for uri in uris)
    if has_download:
        pod["initContainers"] = [_container("storage-initializer", "100m", "100Mi", "1", "1Gi")]
    if uris[0].startswith("oci:"):
        pod["containers"].append(_container("modelcar", "10m", "15Mi", "10m", "15Mi"))
    return pod | {"volumes": claim_volumes(uris)}
