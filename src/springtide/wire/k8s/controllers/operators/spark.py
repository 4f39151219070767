"""Kubeflow's SparkApplication, whose sizes Spark turns into the resources of pods."""

import re
from typing import Any, ClassVar, Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.desired import Caveat
from springtide.wire.k8s.controllers.fields import Field, merge
from springtide.wire.k8s.controllers.kind import Runtimes, Words, WorkloadKind

_ROLES: Final = ("driver", "executor")
_MIB: Final = {"b": 2**-20, "k": 2**-10, "": 1, "m": 1, "g": 2**10, "t": 2**20, "p": 2**30}
_OVERHEAD_MIB_MIN: Final = 384
_UNREAD: Final = r"spark\.kubernetes\.(.*\.)?(podTemplateFile|volumes|scheduler)\b.*"
_SETTINGS: Final = (
    *(f"{role}.{key}" for role in _ROLES for key in ("cores", "memory", "memoryOverhead", "memoryOverheadFactor")),
    *(f"{role}.resource.gpu.{key}" for role in _ROLES for key in ("vendor", "amount")),
    *(f"kubernetes.{role}.{key}.cores" for role in _ROLES for key in ("request", "limit")),
    *(f"dynamicAllocation.{key}" for key in ("enabled", "initialExecutors", "minExecutors")),
    "executor.instances", "executor.pyspark.memory", "kubernetes.memoryOverheadFactor",
    "memory.offHeap.enabled", "memory.offHeap.size",
)  # fmt: skip


class SparkApplication(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "type", "Python", "R", "cores", "coreRequest", "coreLimit", "memory", "memoryLimit",
        "memoryOverhead", "memoryOverheadFactor", "dynamicAllocation.enabled", "initialExecutors",
        "minExecutors", *(f'sparkConf["spark.{key}"]' for key in _SETTINGS),
    )  # fmt: skip
    snapshot_names: ClassVar[Words] = tuple(f"spark-kubernetes-{role}" for role in _ROLES)

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Give the driver and the executors their `container` and `selector`, and the executors their number."""
        spec = root["spec"]
        if spec["driver"].value is None:
            raise MalformedObjectError("spec.driver", "required field is missing; add it.")
        for key in spec["sparkConf"].mapping():
            if re.fullmatch(_UNREAD, key):
                message = (
                    "this setting is not read. Use the field of the driver or executor instead."
                )
                caveats.append(Caveat(_setting(spec, "", key).path, message))
        patch: dict[str, Any] = {}
        for role in _ROLES:
            container = {"name": f"spark-kubernetes-{role}", "resources": _resources(spec, role)}
            patch[role] = {"container": container, "selector": _node_selector(spec, role)}
        patch["executor"]["instances"] = _executors(spec)
        return Field(merge(root.value, {"spec": patch}))


def _setting(spec: Field, path: str, *keys: str) -> Field:
    """Return a field of the spec, or else the first of these of Spark's own settings that is set."""
    fields = [
        spec[path],
        *(Field(spec["sparkConf"].mapping().get(key), f'spec.sparkConf["{key}"]') for key in keys),
    ]
    return next((field for field in fields if field.value is not None), Field(None))


def _number(field: Field, default: float) -> float:
    if field.value is None:
        return default
    if not re.fullmatch(r"[0-9]{0,9}\.?[0-9]{1,9}", str(field.value)):
        raise MalformedObjectError(field.path, "this is not a number; use one such as 2.")
    return float(field.value)


def _mib(field: Field, default: int = 0) -> int:
    if field.value is None:
        return default
    size = re.fullmatch(r"([0-9]{1,18})(?:([kmgtp])b?|(b?))", str(field.value).lower())
    if size is None:
        raise MalformedObjectError(field.path, "this is not a size of Spark's; use one such as 4g.")
    return int(int(size[1]) * _MIB[size[2] or size[3]])


def _node_selector(spec: Field, role: str) -> dict[str, Any]:
    selector = {}
    for prefix in ("spark.kubernetes.node.selector.", f"spark.kubernetes.{role}.node.selector."):
        for key, value in spec["sparkConf"].mapping().items():
            if key.startswith(prefix):
                selector[key.removeprefix(prefix)] = value
    return selector


def _executors(spec: Field) -> int:
    """As Spark's `getInitialTargetExecutorNumber`, after the operator's default of one."""
    instances = _setting(spec, "executor.instances", "spark.executor.instances")
    enabled, *starts = (
        _setting(spec, f"dynamicAllocation.{key}", f"spark.dynamicAllocation.{key}")
        for key in ("enabled", "initialExecutors", "minExecutors")
    )
    if enabled.value not in (True, "true"):
        return int(_number(instances, 1))
    return int(max(_number(field, 0) for field in (instances, *starts)))


def _resources(spec: Field, role: str) -> dict[str, Any]:
    """As Spark's `BasicDriverFeatureStep` and `BasicExecutorFeatureStep`."""
    own, pod = f"spark.{role}", f"spark.kubernetes.{role}"
    heap = _mib(_setting(spec, f"{role}.memory", f"{own}.memory"), 1024)
    shared = _setting(spec, "memoryOverheadFactor", "spark.kubernetes.memoryOverheadFactor")
    factor = _number(shared, 0.4 if spec["type"].value in ("Python", "R") else 0.1)
    factor = _number(_setting(spec, "", f"{own}.memoryOverheadFactor"), factor)
    overhead = max(_OVERHEAD_MIB_MIN, int(heap * factor))
    memory = heap + _mib(
        _setting(spec, f"{role}.memoryOverhead", f"{own}.memoryOverhead"), overhead
    )
    if role == "executor" and spec["type"].value == "Python":
        memory += _mib(_setting(spec, "", "spark.executor.pyspark.memory"))
    if role == "executor" and _setting(spec, "", "spark.memory.offHeap.enabled").value == "true":
        memory += _mib(_setting(spec, "", "spark.memory.offHeap.size"))
    cpu = _setting(spec, f"{role}.coreRequest", f"{pod}.request.cores").value
    cpu = cpu or _setting(spec, f"{role}.cores", f"{own}.cores").value or 1
    limits = {"memory": f"{_mib(spec[role]['memoryLimit'], memory)}Mi"}
    if cores := _setting(spec, f"{role}.coreLimit", f"{pod}.limit.cores").value:
        limits["cpu"] = cores
    if vendor := _setting(spec, "", f"{own}.resource.gpu.vendor").text():
        limits[f"{vendor}/gpu"] = _setting(spec, "", f"{own}.resource.gpu.amount").value or "0"
    return {"requests": {"cpu": cpu, "memory": f"{memory}Mi"}, "limits": limits}
