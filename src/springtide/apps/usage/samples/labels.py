"""Reads from the labels of a series which device, node and pod it is about."""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from sys import intern
from typing import Final

import msgspec

from springtide.apps.usage.samples.exporters import LabelNames, is_exporter

Labels = Mapping[str, str]

FIGURE: Final = "figure"
"""The label by which a query tells its figures apart."""
SERIES_CACHED_MAX: Final = 1 << 16
_HOST: Final = ("Hostname", "hostname", "node", "nodeid", "kubernetes_node")
_CLUSTER: Final = "cluster"
_EXPORTED: Final = "exported_"
"""Prometheus adds this to a label that the scrape target has too, unless the job has honorLabels."""


class Series(msgspec.Struct, frozen=True, kw_only=True, eq=False, gc=False):
    """What the labels say. `device` is `card/instance` in lower case, or '' if they name none.

    One of the `pods` may hold it. `label` is the value of the pod label by which hours are divided.
    `hosts` are names of its node, or of the exporter's pod on it. Only for an exporter that names
    no host are `job` and `target` read, which are Prometheus's own labels.
    It is hashed by identity, because the decoder returns the same object in every slice.
    """

    figure: str = ""
    device: str = ""
    index: str = ""
    model: str = ""
    pods: tuple[str, ...] = ()
    label: str = ""
    hosts: tuple[str, ...] = ()
    job: str = ""
    target: str = ""
    cluster: str = ""


class LabelReader:
    """Lists the labels that a query must keep for some exporters, and reads them."""

    def __init__(self, rows: Iterable[LabelNames], pod_label: str) -> None:
        self._rows = rows = tuple(dict.fromkeys(rows))
        self._label = _series_label(pod_label)
        self.device = [name for row in rows for name in chain(*row.card, row.instance)]
        self.model = [name for row in rows for name in row.model]
        self.pod = _both_forms([name for row in rows for name in chain(*row.pod)])
        self.label = _both_forms([self._label] if pod_label else [])
        self.place = [*_HOST, _CLUSTER, *(row.index for row in rows if row.index)]
        if not all(row.has_host for row in rows):
            self.place += "job", "instance"

    def read(self, labels: Labels) -> Series:
        for row in self._rows:
            for names in row.card:
                if all(map(labels.get, names)):
                    return self._series(labels, row, "/".join(labels[name] for name in names))
        return Series(figure=labels.get(FIGURE, ""))

    def _series(self, labels: Labels, row: LabelNames, card: str) -> Series:
        hosts = _values(labels, _HOST)
        if is_exporter(labels.get("pod", "")):
            hosts.append(labels["pod"])
        pods = []
        for namespace_label, name_label in row.pod:
            name = _own(labels, name_label)
            # No pod's name has an underscore, as `not_displayed_for_multi_pod` does.
            if name and "_" not in name and (namespace := _own(labels, namespace_label)):
                pods.append(intern(f"{namespace}/{name}"))
        return Series(
            figure=labels.get(FIGURE, ""),
            device=intern(f"{card.lower()}/{''.join(_values(labels, row.instance)[:1])}"),
            index=labels.get(row.index, ""),
            model=" ".join(_values(labels, row.model)),
            pods=tuple(pods),
            label=self._label and _own(labels, self._label),
            hosts=tuple(hosts),
            job="" if row.has_host else labels.get("job", ""),
            target="" if row.has_host else labels.get("instance", ""),
            cluster=labels.get(_CLUSTER, ""),
        )


def _series_label(pod_label: str) -> str:
    """Return the name under which an exporter copies a pod's label to its series."""
    name = re.sub(r"[^a-zA-Z0-9_]", "_", pod_label)
    return f"_{name}" if name[:1].isdigit() else name


def _both_forms(names: Sequence[str]) -> list[str]:
    return [*names, *(_EXPORTED + name for name in names)]


def _own(labels: Labels, name: str) -> str:
    return labels.get(_EXPORTED + name) or labels.get(name, "")


def _values(labels: Labels, names: Iterable[str]) -> list[str]:
    return [labels[name] for name in names if name in labels]
