"""Trace file parsing and errors."""

import pytest

from springtide.model.trace import TraceNode, TracePod
from springtide.wire.errors import DocumentError
from springtide.wire.trace import (
    TraceArrival,
    TracePlacement,
    read_arrivals,
    read_nodes,
    read_placements,
    read_pods,
    read_ranks,
)
from tests.support.builders.traces import openb_nodes, openb_placements, openb_pods

NODES = "sn,cpu_milli,memory_mib,gpu,model\n"
PODS = "name,cpu_milli,memory_mib,num_gpu,gpu_milli\n"
FULL = PODS.rstrip() + ",gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time\n"


def pods(text: str) -> tuple[TracePod, ...]:
    return read_pods(text.encode(), source="pods.csv")


def nodes(text: str) -> tuple[TraceNode, ...]:
    return read_nodes(text.encode(), source="nodes.csv")


def error_of(text: str | bytes) -> str:
    data = text if isinstance(text, bytes) else text.encode()
    with pytest.raises(DocumentError) as caught:
        read_pods(data, source="pods.csv")
    return str(caught.value)


@pytest.mark.exhaustive
def test_the_public_trace_is_read_whole() -> None:
    lists = {name: openb_pods(name) for name in ("default", "multigpu50", "gpuspec33")}

    assert sum(node.gpus for node in openb_nodes()) == 6212
    assert {name: len(pods) for name, pods in lists.items()} == {
        "default": 8152,
        "multigpu50": 9061,
        "gpuspec33": 8152,
    }
    assert sum(bool(pod.models) for pod in lists["gpuspec33"]) == 2388


def test_pod_is_parsed_from_its_row() -> None:
    parsed = pods(FULL + "p,1500,0,1,470,V100M16|V100M32|V100M32,LS,Pending,7,19,\n")

    assert parsed == (
        TracePod(
            name="p",
            cpu_milli=1500,
            memory_mib=0,
            gpus=1,
            gpu_milli=470,
            models=("V100M16", "V100M32", "V100M32"),
            created_s=7,
            deleted_s=19,
        ),
    )


def test_five_columns_are_enough_in_any_order() -> None:
    parsed = pods("gpu_milli,num_gpu,memory_mib,cpu_milli,name\n1000,8,3,1,p\n")

    assert parsed == (TracePod(name="p", cpu_milli=1, memory_mib=3, gpus=8, gpu_milli=1000),)


def test_a_node_without_gpus_has_no_model() -> None:
    parsed = nodes(NODES + "n,32000,262144,0,\n")

    assert parsed == (TraceNode(name="n", cpu_milli=32000, memory_mib=262144, gpus=0, model=""),)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n"])
def test_spreadsheet_encodings_and_line_endings_are_accepted(encoding: str, end: str) -> None:
    text = (PODS + "\np,1,2,0,0\n\n").replace("\n", end)

    parsed = read_pods(text.encode(encoding), source="pods.csv")

    assert [pod.name for pod in parsed] == ["p"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "pods.csv, line 1: name: the column is missing; the first line must name name,"),
        (PODS, "pods.csv, line 1: the table has no rows; check whether the file is truncated."),
        ("name,cpu_milli,memory_mib,num_gpu\np,1,1,0\n", "line 1: gpu_milli: the column is miss"),
        (PODS.replace("\n", ",gpuspec\n"), "line 1: 'gpuspec': unknown column; remove it"),
        (PODS.replace("\n", ",name\n"), "line 1: name: duplicate column; remove one"),
        (PODS + "p,1,1,0\n", "line 2: the row has 4 cells for 5 columns; separate cells with"),
        (PODS + "\np,1.5,1,0,0\n", "line 3: cpu_milli: '1.5' is not an integer from 0 to 1,099,"),
        (PODS + "p,1,,0,0\n", "line 2: memory_mib: '' is not an integer"),
        (PODS + "p,-1,1,0,0\n", "line 2: cpu_milli: '-1' is not an integer"),
        (PODS + "p,9999999999999,1,0,0\n", "line 2: cpu_milli: '9999999999999' is not an integer"),
        (PODS + "p," + "9" * 5000 + ",1,0,0\n", "9999…' is not an integer"),
        (PODS + "p,1,1,1,1001\n", "line 2: gpu_milli: '1001' is not an integer from 0 to 1,000;"),
        (PODS + "p,1,1,65,1000\n", "line 2: num_gpu: '65' is not an integer from 0 to 64;"),
        (
            PODS + "p,1,1,2,500\n",
            "line 2: gpu_milli: a pod with 2 GPUs must use whole GPUs; set gpu_milli",
        ),
        (
            PODS + "p,1,1,1,0\n",
            "line 2: gpu_milli: the GPU request is empty; set gpu_milli to at lea",
        ),
        (PODS + "p,1,1,0,500\n", "line 2: gpu_milli: 500 is requested without a GPU; set"),
        (PODS + " ,1,1,0,0\n", "line 2: name: the cell is empty; enter a name."),
        (PODS + "p,1,1,0,0\np,1,1,0,0\n", "line 3: name: 'p' already appears on line 2; rename"),
        (FULL + "p,1,1,1,5,T4|,,,,,\n", "line 2: gpu_spec: a model name is empty;"),
        (FULL + "p,1,1,1,5,,,,x,,\n", "line 2: creation_time: 'x' is not an integer"),
        (PODS + '"p,1,1,0,0\n', "line 2: invalid CSV: unexpected end of data; close all quotes"),
    ],
)
def test_error_names_file_line_column_and_remedy(text: str, message: str) -> None:
    assert message in error_of(text)


def test_invalid_utf8_is_reported_with_its_line() -> None:
    assert error_of(PODS.encode() + b"p,1,1,0,0\n\xff,1,1,0,0\n") == (
        "pods.csv, line 3: the text is not UTF-8; save the file as UTF-8."
    )


def test_a_recorded_replay_is_read() -> None:
    arrivals = read_arrivals(b"seq,pod,clone\n0,a,0\n1,a,1\n", source="s")
    ranks = read_ranks(b"rank,sn\n0,m\n1,n\n", source="s")
    placements = read_placements(b"seq,fgd,dotprod\n0,n:0-3,m\n1,-,m:7\n", source="s")

    assert arrivals == (TraceArrival("a", is_clone=False), TraceArrival("a", is_clone=True))
    assert ranks == ("m", "n")
    assert placements == {
        "fgd": (TracePlacement("n", (0, 3)), None),
        "dotprod": (TracePlacement("m"), TracePlacement("m", (7,))),
    }


@pytest.mark.exhaustive
def test_the_recorded_placements_of_the_public_trace_are_read_whole() -> None:
    placements = openb_placements("default", "gpu_packing")

    assert len(placements) == 10866
    assert sum(placement is None for placement in placements) == 2794


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("seq,fgd\n0,n\n2,n\n", "line 3: seq: expected 1, got 2; restore the row order."),
        ("seq,fgd\n0,\n", "line 2: fgd: '' is not a placement; use node, node:0-3, or -"),
        ("seq,fgd\n0,n:x\n", "line 2: fgd: 'n:x' is not a placement"),
        ("seq,best\n0,n\n", "line 1: 'best': unknown column; remove it, or use one"),
    ],
)
def test_malformed_recording_is_reported_with_its_position(text: str, message: str) -> None:
    with pytest.raises(DocumentError) as caught:
        read_placements(text.encode(), source="golden.csv")

    assert message in str(caught.value)


def test_duplicate_node_in_ranks_is_rejected() -> None:
    with pytest.raises(DocumentError) as caught:
        read_ranks(b"rank,sn\n0,n\n1,n\n", source="ranks.csv")

    assert str(caught.value) == (
        "ranks.csv, line 3: sn: 'n' already appears on line 2; rename one of them."
    )


@pytest.mark.parametrize("delimiter", [",", ";", "\t", "|", ", "])
@pytest.mark.parametrize(
    "text",
    [
        "Name,CPU Milli,memory-MiB , num_gpu,GPU_MILLI\n p ,1,2,0,0\n",
        f"sep=,\nPods in May\n,,,,\n{PODS}# comment\np,1,2,0,0\n,,,,\n{PODS}",
        f"```csv\nremarks,{PODS}fine,p,1e+00,2.0E+00,0,0\n```\n",
        f",{PODS}0,p,1.0,2.00,0,0,\n",
    ],
)
def test_spreadsheet_and_pandas_exports_are_read(text: str, delimiter: str) -> None:
    assert pods(text.replace(",", delimiter)) == pods(PODS + "p,1,2,0,0\n")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"Title\n{PODS}p,1.000,2,0,0\n", "line 3: cpu_milli: '1.000' is not an integer"),
        (f"{PODS}p,1,000,2,0,0\n", "line 2: the row has 6 cells for 5 columns"),
        (f"{PODS}p,1,2,0,0\nTotal,1,2,0,0\n", "line 3: name: this looks like a row of totals"),
        (f"a,1,2,0,0\n{PODS}p,1,2,0,0\n", "line 1: a row comes before the header"),
    ],
)
def test_ambiguous_rows_are_rejected(text: str, message: str) -> None:
    assert message in error_of(text)
