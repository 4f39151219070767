"""The picture of a tide shows what its history records."""

from xml.etree import ElementTree as ET

import msgspec
import pytest

from tests.e2e.support.tide.history import GPU, Kind, Phase, Record
from tools.tide_picture import State, bars, labels, main


def life(name: str, uid: str, gpus: int, **times_s: float) -> list[Record]:
    fields = {"name": name, "uid": uid, "group": name.partition("-")[0], "devices": {GPU: gpus}}
    return [
        Record(time_s=time_s, kind=Kind(kind), node="a", **fields)
        for kind, time_s in times_s.items()
    ]


def tide(drain_s: float = 31) -> list[Record]:
    records = [
        Record(time_s=time_s, kind=Kind.PHASE, name=phase)
        for time_s, phase in zip((0, 10, 30, 50), Phase, strict=True)
    ]
    records += life("a", "1", 8, node_added=1, node_devices=1, node_ready=2)
    records += life("train-0", "2", 8, pod_bound=3, pod_evicted=11, pod_gone=12)
    records += life("llm-0", "3", 4, pod_bound=13, pod_drains=drain_s, pod_gone=39)
    records += life("llm-1", "4", 4, pod_bound=14, pod_gone=38)
    records += life("train-0", "5", 8, pod_bound=40)
    return sorted(records, key=lambda record: record.time_s)


def encode(records: list[Record]) -> bytes:
    return msgspec.json.Encoder().encode_lines(records)


@pytest.mark.parametrize("drain_s", [31, 35])
def test_bars_and_labels_follow_the_history(drain_s):
    records = tide(drain_s)

    assert [(bar.state, bar.start_s, bar.end_s, bar.top, bar.share) for bar in bars(records)] == [
        (State.STARTING, 1, 2, 0, 1),
        (State.IDLE, 2, 50, 0, 1),
        (State.TRAINING, 3, 12, 0, 1),
        (State.INFERENCE, 13, drain_s, 0, 0.5),
        (State.DRAINING, drain_s, 39, 0, 0.5),
        (State.INFERENCE, 14, 38, 0.5, 0.5),
        (State.TRAINING, 40, 50, 0, 1),
    ]
    assert [(record.time_s, text) for record, text in labels(records)] == [
        (1, "nodes added"),
        (11, "training evicted"),
        (drain_s, "replicas finish their streams"),
        (40, "training returns to its nodes"),
    ]


def test_drain_of_half_the_time_is_drawn_half_as_wide(tmp_path):
    history, picture = tmp_path / "history.jsonl", tmp_path / "tide.svg"
    widths = []
    for drain_s in (31, 35):
        history.write_bytes(encode(tide(drain_s)))
        main([str(history), f"--output={picture}"])
        widths.append(int(ET.parse(picture).find("*[@class='draining']").get("width")))

    assert widths[1] == pytest.approx(widths[0] / 2, abs=1)


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (None, "No such file"),
        (b"a log", "malformed"),
        (b"{}", "missing required field"),
        (encode(tide()[:-1]), "all phases"),
        (encode([record for record in tide() if record.name != "a"]), "its nodes"),
        (encode(tide() + life("web", "6", 1, pod_bound=50)), "web is not"),
        (encode(tide() + life("llm-0", "3", 4, stream_cut=50)), "a stream of llm-0 was cut"),
    ],
    ids=["missing", "text", "other-json", "unfinished", "no-nodes", "other-pod", "failed"],
)
def test_unusable_history_is_an_error_and_draws_nothing(content, problem, tmp_path):
    history, picture = tmp_path / "history.jsonl", tmp_path / "tide.svg"
    if content is not None:
        history.write_bytes(content)

    with pytest.raises(SystemExit, match=rf"history\.jsonl: .*{problem}.*Record a tide"):
        main([str(history), f"--output={picture}"])

    assert not picture.exists()
