"""KServe's InferenceService, whose components are merged with their runtime into pod templates."""

from collections.abc import Iterable, Mapping
from typing import Any, ClassVar, Final

from springtide.base import quantity
from springtide.wire.k8s.controllers.desired import Caveat, missing_runtime
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.kind import (
    OperatorStatus,
    Phase,
    Runtimes,
    Words,
    WorkloadKind,
    condition_status,
    find_condition,
    observed_generation,
    own_words,
)

FRAMEWORKS: Final = (
    "sklearn", "xgboost", "tensorflow", "pytorch", "triton", "onnx", "huggingface", "pmml",
    "lightgbm", "paddle",
)  # fmt: skip
EXPLAINERS: Final = ("art", "alibi", "aix")
CLAIM_SCHEME: Final = "pvc://"
_CONTAINER: Final = "kserve-container"
_GPUS: Final = ("nvidia.com/gpu", "amd.com/gpu", "intel.com/gpu", "habana.ai/gaudi")
_BACKEND: Final = 'annotations["multinode/executor-backend"]'
_DEFAULT_RESOURCES: Final = {key: {"cpu": "1", "memory": "2Gi"} for key in ("requests", "limits")}
_COMPONENTS: Final = ("Predictor", "Transformer", "Explainer")
_READY: Final = tuple(f"{name}Ready" for name in _COMPONENTS)
_CONFIGURED: Final = tuple(f"{name}ConfigurationReady" for name in _COMPONENTS)
_MODE: Final = 'metadata.annotations["serving.kserve.io/deploymentMode"]'
_RAW_MODES: Final = ("RawDeployment", "Standard")
_ROLLED_OUT: Final = "NewReplicaSetAvailable"
_FAILURES: Final = ("RevisionFailed", "ProgressDeadlineExceeded", "FailedCreate")
# Knative also calls a revision failed while its pod lacks a node or restarts. After these, it has
# no pod that could still recover.
_FINAL_PHRASES: Final = ("Initial scale was never achieved", "Unable to fetch image")


class InferenceService(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        *FRAMEWORKS, *EXPLAINERS, _BACKEND, "model.modelFormat", "runtime", "protocolVersion",
        "protocolVersions", "disabled", "multiModel", "supportedModelFormats.autoSelect", "workerSpec",
        "pipelineParallelSize", "tensorParallelSize", "deploymentMode", "InvalidSpec",
        "modelStatus.transitionStatus", _ROLLED_OUT, *_READY, *_CONFIGURED, *_FAILURES,
    )  # fmt: skip
    snapshot_names: ClassVar[Words] = (*FRAMEWORKS, _CONTAINER, "mp", "ModelMesh", *_RAW_MODES)
    snapshot_phrases: ClassVar[Words] = _FINAL_PHRASES

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Return the service with `replicas` and a `template` for each component."""
        specs = {
            name: _with_defaults(component)
            for name in ("transformer", "explainer")
            for component in root["spec"].select(name)
        }
        predictor = root["spec.predictor"]
        specs["predictor"] = _predictor(predictor, runtimes, caveats)
        # A component that can scale to zero still starts with one pod.
        counts = {name: max(1, root["spec"][name]["minReplicas"].count(1)) for name in specs}
        if predictor["workerSpec"].value is not None:
            specs["predictor"], specs["worker"], workers = _multi_node(specs["predictor"])
            counts["worker"] = workers * counts["predictor"]
        components = {}
        for name, spec in specs.items():
            metadata = {key: spec[key].mapping() for key in ("labels", "annotations")}
            component = root["spec"]["predictor" if name == "worker" else name]
            # The other keys are those of a pod spec.
            pod = self.runtime_keys.others(spec)
            pod = self.keys.below["predictor"].others(Field(pod))
            pod = self.runtime_keys.below["workerSpec"].others(Field(pod))
            if claims := _model_claims(component):
                pod = pod | {
                    "volumes": [*(field.value for field in spec.select("volumes.*")), *claims]
                }
            inherited = {key: root["metadata"][key].value for key in metadata}
            template = {"metadata": merge(inherited, metadata), "spec": pod}
            components[name] = {"replicas": counts[name], "template": template}
        resolved = components | {"canary": root["spec.canary"].value}
        return Field({"metadata": root["metadata"].value, "spec": resolved})

    def role_of(self, labels: Mapping[str, str]) -> str:
        # Multi-node workers carry the predictor's component label.
        if labels.get("app", "").endswith("-worker"):
            return "worker"
        return super().role_of(labels)

    def status(self, root: Field, generation: int) -> OperatorStatus | None:
        """KServe copies `observedGeneration` from a child, which counts its own generations.

        A number that differs may do so for good. It is a reason for doubt, and never one to wait.
        """
        if any(map(root.passes, self.idle)):
            return None
        # An invalid spec reaches no child, so the conditions remain those of the spec before.
        model = root["status.modelStatus"]
        if model["transitionStatus"].value == "InvalidSpec":
            reason, message = "transitionStatus InvalidSpec", own_words(model["lastFailureInfo"])
            return OperatorStatus(phase=Phase.FAILING, reason=reason, message=message)
        ready, observed = find_condition(root, "Ready"), observed_generation(root, generation)
        if observed >= generation and (
            failure := _failure(root, is_current=observed == generation)
        ):
            return failure
        # Without Knative, False is also the state of a normal start.
        if ready["status"].value in ("False", "Unknown"):
            return condition_status(Phase.STARTING, ready)
        if ready["status"].value == "True" and observed >= generation and _is_rolled_out(root):
            return condition_status(Phase.RUNNING, ready)
        return None


def _failure(root: Field, *, is_current: bool) -> OperatorStatus | None:
    # Ready may only repeat a consequence, such as a route that lacks its revision.
    names = ["Ready"]
    for component in _COMPONENTS:
        if root["spec"][component.lower()].value is not None:
            names += (f"{component}Ready", f"{component}ConfigurationReady")
    for name in names:
        condition = find_condition(root, name)
        if condition["status"].value == "False" and condition["reason"].value in _FAILURES:
            message = condition["message"].text()
            is_final = is_current and any(phrase in message for phrase in _FINAL_PHRASES)
            return condition_status(Phase.FAILED if is_final else Phase.FAILING, condition)
    return None


def _is_rolled_out(root: Field) -> bool:
    """As `PropagateRawStatus`, in which a Deployment's old pods are enough for being ready."""
    if (root["status.deploymentMode"].text() or root[_MODE].text()) not in _RAW_MODES:
        return True
    conditions = [find_condition(root, name) for name in _READY]
    return {item["reason"].text() for item in conditions if item.value} == {_ROLLED_OUT}


def _model_claims(component: Field) -> list[dict[str, Any]]:
    """Return the volumes that KServe's webhook adds for the models that are on claims."""
    paths = [f"{key}.storageUri" for key in ("model", *FRAMEWORKS, *EXPLAINERS)]
    uris = [
        field.text() for path in (*paths, "storageUris.*.uri") for field in component.select(path)
    ]
    variables = component.select("containers.*.env.*")
    uris += [item["value"].text() for item in variables if item["name"].text() == "STORAGE_URI"]
    return claim_volumes(uris)


def claim_volumes(uris: Iterable[str]) -> list[dict[str, Any]]:
    """Return a volume for each claim that these addresses of models name."""
    names = {
        uri.removeprefix(CLAIM_SCHEME).partition("/")[0]
        for uri in uris
        if uri.startswith(CLAIM_SCHEME)
    }
    return [
        {"name": f"kserve-pvc-source-{index}", "persistentVolumeClaim": {"claimName": name}}
        for index, name in enumerate(sorted(names))
    ]


def _with_defaults(component: Field) -> Field:
    """Return the pod spec of a component that has no runtime."""
    # An explainer is a container beside settings of its own, which are no fields of a pod.
    filled: list[Any] = [
        {"resources": explainer["resources"].requirements()}
        for name in EXPLAINERS
        for explainer in component.select(name)
    ]
    for container in component.select("containers.*"):
        filled.append(container.mapping() | {"resources": container["resources"].requirements()})
    if filled:
        filled[0] = merge({"name": _CONTAINER, "resources": _DEFAULT_RESOURCES}, filled[0])
    return Field(component.mapping() | {"containers": filled}, component.path)


def _predictor(predictor: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
    key = next((name for name in ("model", *FRAMEWORKS) if predictor.select(name)), None)
    if key is None:
        return _with_defaults(predictor)
    model = predictor[key]
    resources = model["resources"].requirements()
    runtime = _select_runtime(predictor, key, runtimes)
    if runtime is None:
        runtime = Field({})
        plurals = "clusterservingruntimes,servingruntimes"
        name, others = model["runtime"].text(), [other for _, other in runtimes]
        caveats.append(
            missing_runtime(
                model.path, plurals, has_resources=bool(resources), name=name, others=others
            )
        )
    spec = merge(runtime.mapping(), {"containers": [{"name": _CONTAINER, "resources": resources}]})
    return Field(merge(spec, predictor.mapping()), predictor.path)


def _select_runtime(predictor: Field, key: str, runtimes: Runtimes) -> Field | None:
    """Return the named runtime, else the best for the model format; namespaced ones come first."""
    model = predictor[key]
    if name := model["runtime"].text():
        return runtimes.get(("ServingRuntime", name), runtimes.get(("ClusterServingRuntime", name)))
    protocol = model["protocolVersion"].text()
    ranked = [
        (kind != "ServingRuntime", -supported["priority"].count(0), kind, name)
        for (kind, name), spec in runtimes.items()
        if not spec["disabled"].value and not spec["multiModel"].value
        if bool(spec.select("workerSpec")) == bool(predictor.select("workerSpec"))
        if not protocol or protocol in spec["protocolVersions"].typed(list[str], [protocol])
        for supported in spec.select("supportedModelFormats.*")
        if supported["autoSelect"].value
        if supported["name"].text() == (model["modelFormat.name"].text() or key)
    ]
    return runtimes[min(ranked)[2:]] if ranked else None


def _multi_node(head: Field) -> tuple[Field, Field, int]:
    """Return the head, the worker and the number of workers that the parallel sizes need."""
    worker = head["workerSpec"]
    pipeline, tensor = (
        worker["pipelineParallelSize"].count(1),
        worker["tensorParallelSize"].count(1),
    )
    total = pipeline * tensor
    (head_name, head_gpus), (worker_name, worker_gpus) = _gpus(head), _gpus(worker)
    if head[_BACKEND].text() == "mp":
        workers, head_gpus, worker_gpus = pipeline - 1, tensor, tensor
    elif worker_gpus:
        workers = 0 if head_gpus >= total else (total - 1) // worker_gpus
        head_gpus = (head_gpus or total - workers * worker_gpus) if workers else total
    else:
        head_gpus, worker_gpus = head_gpus or 1, 1
        workers = total - head_gpus
    return (
        _with_gpus(head, {head_name: head_gpus}),
        _with_gpus(worker, {worker_name: worker_gpus}),
        max(0, workers),
    )


def _gpus(spec: Field) -> tuple[str, int]:
    """Return the GPU resource that the first container requests, and its amount."""
    for container in spec.select("containers.*")[:1]:
        for name, amount in container["resources"].requirements().get("requests", {}).items():
            if name in _GPUS:
                return name, quantity.from_json(amount).value()
    return _GPUS[0], 0


def _with_gpus(spec: Field, gpus: dict[str, int]) -> Field:
    containers: list[Any] = [field.value for field in spec.select("containers.*")] or [{}]
    containers[0] = merge(containers[0], nest("resources", {"requests": gpus, "limits": gpus}))
    return Field(spec.mapping() | {"containers": containers}, spec.path)
