"""Draw the history.jsonl of a test in tests/e2e/tide as nodes over time."""

import argparse
import sys
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import pairwise
from pathlib import Path

import msgspec

from tests.e2e.support.tide.checker import check
from tests.e2e.support.tide.history import INFERENCE, SHARING, TRAINING, Kind, Phase, Record

PICTURE = Path(__file__).resolve().parent.parent / "docs/images/tide.svg"
REMEDY = "Record a tide as tools/controlplane/README.md describes."

WIDTH_PX, LEFT_PX, RIGHT_PX, TOP_PX = 880, 66, 864, 46
ROW_PX, GAP_PX, LINE_PX = 34, 5, 18
LETTER_PX = 6.5
"""An estimate, since the viewer chooses the font."""

# The hues are Okabe and Ito's, which colour-blind readers can tell apart. The background is opaque,
# because a page's theme need not be the browser's.
STYLE = """
text { fill: #1f2328 } path { stroke: #59636e } .note { fill: #59636e }
.card { fill: #fff; stroke: #d1d9e0 } .idle { fill: #eaeef2 } .starting { fill: #a5aeb8 }
.inference { fill: #0072b2 } .draining { fill: #9ad2f2 } .training { fill: #e69f00 }
.held { fill: #fbebc8 } .sharing { fill: #cc79a7 }
.on-inference { fill: #fff } .on-training, .on-draining { fill: #111 }
.phase, .event { font-size: 13px; font-weight: bold } .phase { text-anchor: middle }
.end { text-anchor: end }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } path { stroke: #9198a1 } .note { fill: #9198a1 }
  .card { fill: #0d1117; stroke: #3d444d } .idle { fill: #232a33 } .starting { fill: #656c76 }
  .held { fill: #4a3a14 }
}
"""


class State(StrEnum):
    STARTING = "starting"
    IDLE = "idle"
    HELD = "reserved for training"
    TRAINING = "training"
    INFERENCE = "inference"
    DRAINING = "draining"
    SHARING = "pods that take part of a GPU"


WORK = {TRAINING: State.TRAINING, INFERENCE: State.INFERENCE, SHARING: State.SHARING}
PHASES = {Phase.START: "Work arrives", Phase.PEAK: "Inference peaks", Phase.EBB: "Demand ebbs"}

Records = Sequence[Record]


class Bar(msgspec.Struct, frozen=True, kw_only=True):
    """A pod's bar is as high as its share of the node's devices, and `top` is a share too."""

    node: str
    state: State
    start_s: float
    end_s: float
    top: float = 0
    share: float = 1


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.tide_picture", description=__doc__)
    parser.add_argument("history", type=Path)
    parser.add_argument("--output", type=Path, default=PICTURE, help="default: %(default)s")
    options = parser.parse_args(arguments)
    try:
        records = read(options.history)
    except OSError as error:
        sys.exit(f"Cannot read {options.history}: {error.strerror}. {REMEDY}")
    except (msgspec.DecodeError, ValueError) as error:
        sys.exit(f"Cannot draw {options.history}: {error}. {REMEDY}")
    try:
        options.output.write_text("\n".join(draw(records)) + "\n", "utf-8")
    except OSError as error:
        sys.exit(f"Cannot write {options.output}: {error.strerror}. Choose another --output.")


def read(path: Path) -> Records:
    records = msgspec.json.Decoder(Record).decode_lines(path.read_bytes())
    if [record.name for record in _of(records, Kind.PHASE)] != list(Phase):
        raise ValueError("it does not have all phases of a tide")
    nodes = {record.name for record in _of(records, Kind.NODE_ADDED)}
    if not nodes or any(record.node and record.node not in nodes for record in records):
        raise ValueError("it lacks records of its nodes")
    for pod in _of(records, Kind.POD_BOUND):
        if pod.group not in WORK or not pod.devices:
            raise ValueError(f"{pod.name} is not one of the tide's GPU pods")
    # The labels rely on the promises, such as that ranks return and streams finish.
    for violations in check(records).values():
        if violations:
            raise ValueError(f"the tide failed, because {violations[0]}")
    return records


def bars(records: Records) -> list[Bar]:
    """Return the bars from back to front."""
    found = [*_node_bars(records), *_pod_bars(records)]
    return [bar for bar in found if bar.start_s < bar.end_s]


def _node_bars(records: Records) -> Iterator[Bar]:
    for node in _of(records, Kind.NODE_ADDED):
        ready_s = _next_s(records, node, Kind.NODE_READY, Kind.NODE_REMOVED)
        gone_s = _next_s(records, node, Kind.NODE_REMOVED)
        yield Bar(node=node.name, state=State.STARTING, start_s=node.time_s, end_s=ready_s)
        yield Bar(node=node.name, state=State.IDLE, start_s=ready_s, end_s=gone_s)
    for hold in _of(records, Kind.POD_NOMINATED):
        if hold.node and hold.group == TRAINING:
            end_s = _next_s(records, hold, Kind.POD_NOMINATED, Kind.POD_BOUND, Kind.POD_GONE)
            yield Bar(node=hold.node, state=State.HELD, start_s=hold.time_s, end_s=end_s)


def _pod_bars(records: Records) -> Iterator[Bar]:
    sizes = {node.name: sum(node.devices.values()) for node in _of(records, Kind.NODE_DEVICES)}
    placed: list[Bar] = []
    for pod in _of(records, Kind.POD_BOUND):
        share = sum(pod.devices.values()) / sizes[pod.node]
        # The pods that share a node in a tide have one size.
        taken = {bar.top for bar in placed if bar.node == pod.node and bar.end_s > pod.time_s}
        top = min({index * share for index in range(len(taken) + 1)} - taken)
        whole = Bar(
            node=pod.node,
            state=WORK[pod.group],
            start_s=pod.time_s,
            end_s=_next_s(records, pod, Kind.POD_GONE),
            top=top,
            share=share,
        )
        placed.append(whole)
        drain_s = _next_s(records, pod, Kind.POD_DRAINS, Kind.POD_GONE)
        yield msgspec.structs.replace(whole, end_s=drain_s)
        yield msgspec.structs.replace(whole, state=State.DRAINING, start_s=drain_s)


def labels(records: Records) -> list[tuple[Record, str]]:
    """Return the events that are worth a label, in the order of time."""
    peak = records.index(_of(records, Kind.PHASE)[1])
    before, after = records[:peak], records[peak:]
    returns = [pod for pod in _of(after, Kind.POD_BOUND) if pod.group == TRAINING]
    events = [
        (_of(before, Kind.NODE_ADDED)[-1:], "nodes added"),
        (_of(after, Kind.NODE_ADDED), "nodes added"),
        (_of(after, Kind.POD_EVICTED), "training evicted"),
        (_of(after, Kind.POD_DRAINS), "replicas finish their streams"),
        (returns, "training returns to its nodes"),
        (_of(after, Kind.NODE_REMOVED), "nodes removed"),
    ]
    found = [(matches[0], text) for matches, text in events if matches]
    return sorted(found, key=lambda label: label[0].time_s)


def draw(records: Records) -> Iterator[str]:
    nodes = [record.name for record in _of(records, Kind.NODE_ADDED)]
    rows = {node: TOP_PX + index * (ROW_PX + GAP_PX) for index, node in enumerate(nodes)}
    bottom = max(rows.values()) + ROW_PX
    height = bottom + 54
    yield (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH_PX} {height}" '
        f'width="{WIDTH_PX}" height="{height}" role="img" '
        'font-family="Helvetica, Arial, sans-serif" font-size="12">'
    )
    yield f"<title>Nodes over time: {', '.join(text for _, text in labels(records))}</title>"
    yield f"<style>{STYLE}</style>"
    yield _rect("card", 0.5, 0.5, WIDTH_PX - 1, height - 1)
    yield from _draw_phases(records)
    for number, y in enumerate(rows.values(), start=1):
        yield _text("note", 16, y + ROW_PX / 2, f"node {number}")
    yield from _draw_bars(records, rows)
    yield from _draw_labels(records, rows, bottom)
    for offset_px, state in ((0, State.STARTING), (74, State.IDLE), (126, State.HELD)):
        x = LEFT_PX + offset_px
        yield _rect(state.name.lower(), x, height - 22, 12, 12)
        yield _text("note", x + 17, height - 16, state)
    yield "</svg>"


def _draw_phases(records: Records) -> Iterator[str]:
    for phase, following in pairwise(_of(records, Kind.PHASE)):
        left, right = _x(records, phase.time_s), _x(records, following.time_s)
        yield f'<path d="M{left + 0.5} {TOP_PX - 6}v-6H{right - 3.5}v6" fill="none"/>'
        yield _text("phase", (left + right) / 2, 21, PHASES[Phase(phase.name)])
    yield _text("note", 16, 21, "time →")
    yield _text("note end", RIGHT_PX - 3, 21, f"{records[-1].time_s:.0f} s")


def _draw_bars(records: Records, rows: dict[str, int]) -> Iterator[str]:
    for bar in bars(records):
        left, right = _x(records, bar.start_s), _x(records, bar.end_s)
        y, height = rows[bar.node] + bar.top * ROW_PX, bar.share * ROW_PX - 1
        style = bar.state.name.lower()
        yield _rect(style, left, y, right - left, height)
        if bar.state in {State.STARTING, State.IDLE}:
            continue
        if bar.state is State.SHARING:
            # These bars are too thin for a text, so the first has it below.
            if bar.top == 0:
                yield _text("note", left + 6, y + height + 11, bar.state)
        elif len(bar.state) * LETTER_PX + 6 < right - left:
            # Pods fill a node from the top, so the lower half of a hold stays visible.
            middle = 0.75 if bar.state is State.HELD else 0.5
            yield _text(f"on-{style}", left + 6, y + height * middle, bar.state)


def _draw_labels(records: Records, rows: dict[str, int], bottom: int) -> Iterator[str]:
    """A label ends at its line, and goes below the previous one if it would run into that."""
    previous_x, y = 0, bottom
    for record, text in labels(records):
        x = _x(records, record.time_s)
        if x - len(text) * LETTER_PX * 1.15 < previous_x:
            y += LINE_PX
        else:
            y = bottom + LINE_PX
        start_y = rows[record.node or record.name]
        yield f'<path d="M{x - 0.5} {start_y}V{y + 6}"/>'
        yield _text("event end", x - 6, y, text)
        previous_x = x


def _of(records: Records, kind: Kind) -> list[Record]:
    return [record for record in records if record.kind is kind]


def _next_s(records: Records, start: Record, *kinds: Kind) -> float:
    """Return when the same pod or node next has one of these records, or else the end."""
    for record in records[records.index(start) + 1 :]:
        if record.uid == start.uid and record.kind in kinds:
            return record.time_s
    return records[-1].time_s


def _x(records: Records, time_s: float) -> int:
    return round(LEFT_PX + (RIGHT_PX - LEFT_PX) * time_s / records[-1].time_s)


def _rect(style: str, x: float, y: float, width: float, height: float) -> str:
    return (
        f'<rect class="{style}" x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}" rx="2"/>'
    )


def _text(style: str, x: float, middle_y: float, text: str) -> str:
    return f'<text class="{style}" x="{x:g}" y="{middle_y + 4:.0f}">{text}</text>'


if __name__ == "__main__":
    main()
