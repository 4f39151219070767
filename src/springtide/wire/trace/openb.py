"""Reads the node and pod lists of a trace.

Nodes need the columns `sn,cpu_milli,memory_mib,gpu,model`, and pods
`name,cpu_milli,memory_mib,num_gpu,gpu_milli`. Times and `gpu_spec` (models separated by `|`) are
optional. A pod requests no GPU, a fraction of one, or whole GPUs.
"""

from typing import Final

from springtide.model.trace import GPU_MILLI, TraceNode, TracePod
from springtide.wire.trace.csv_table import CsvRow, UniqueNames, read_rows

GPUS_MAX: Final = 64
_COLUMNS: Final = ("sn", "cpu_milli", "memory_mib", "gpu", "model")

_REQUIRED: Final = ("name", "cpu_milli", "memory_mib", "num_gpu", "gpu_milli")
_OPTIONAL: Final = (
    "gpu_spec",
    "qos",
    "pod_phase",
    "creation_time",
    "deletion_time",
    "scheduled_time",
)


def read_pods(data: bytes, *, source: str) -> tuple[TracePod, ...]:
    """Return the pods in the order of the file, or raise a DocumentError."""
    names = UniqueNames("name")
    table = read_rows(data, source=source, required=_REQUIRED, optional=_OPTIONAL)
    return tuple(_pod(row, names) for row in table)


def _pod(row: CsvRow, names: UniqueNames) -> TracePod:
    gpus = row.amount("num_gpu", at_most=GPUS_MAX)
    return TracePod(
        name=names.add(row),
        cpu_milli=row.amount("cpu_milli"),
        memory_mib=row.amount("memory_mib"),
        gpus=gpus,
        gpu_milli=_gpu_milli(row, gpus),
        models=_models(row),
        created_s=row.optional_amount("creation_time"),
        deleted_s=row.optional_amount("deletion_time"),
    )


def _gpu_milli(row: CsvRow, gpus: int) -> int:
    milli = row.amount("gpu_milli", at_most=GPU_MILLI)
    match gpus:
        case 0 if milli:
            reason = f"{milli} is requested without a GPU; set num_gpu to 1 or gpu_milli to 0."
        case 0:
            return milli
        case _ if not milli:
            reason = "the GPU request is empty; set gpu_milli to at least 1 or num_gpu to 0."
        case _ if gpus > 1 and milli < GPU_MILLI:
            reason = f"a pod with {gpus} GPUs must use whole GPUs; set gpu_milli to {GPU_MILLI}."
        case _:
            return milli
    raise row.error("gpu_milli", reason)


def _models(row: CsvRow) -> tuple[str, ...]:
    text = row.text("gpu_spec")
    if not text:
        return ()
    models = tuple(model.strip() for model in text.split("|"))
    if not all(models):
        reason = "a model name is empty; use a list such as T4|P100."
        raise row.error("gpu_spec", reason)
    return models


def read_nodes(data: bytes, *, source: str) -> tuple[TraceNode, ...]:
    """Return the nodes in file order, or raise a DocumentError."""
    names = UniqueNames("sn")
    return tuple(_node(row, names) for row in read_rows(data, source=source, required=_COLUMNS))


def _node(row: CsvRow, names: UniqueNames) -> TraceNode:
    return TraceNode(
        name=names.add(row),
        cpu_milli=row.amount("cpu_milli"),
        memory_mib=row.amount("memory_mib"),
        gpus=row.amount("gpu", at_most=GPUS_MAX),
        model=row.text("model"),
    )
