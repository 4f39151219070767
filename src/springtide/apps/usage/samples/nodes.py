"""Finds the node of each measured card, and the cards that are not this cluster's."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from springtide.apps.usage.samples.exporters import is_exporter
from springtide.apps.usage.samples.history import History, MeasuredCard
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod
from springtide.state.usage.records import CountedDevice


class CardsByNode(msgspec.Struct, frozen=True):
    """`foreign` cards are on hosts that the input lacks. Nothing says where `unplaced` ones are."""

    nodes: Mapping[str, Sequence[MeasuredCard]]
    foreign: Sequence[MeasuredCard]
    unplaced: Sequence[MeasuredCard]


def cards_by_node(
    history: History,
    nodes: Sequence[Node],
    devices: Mapping[str, Sequence[CountedDevice]],
    pods: Iterable[Pod],
    *,
    is_custom: bool,
) -> CardsByNode:
    """Place each card by its UUID, or else by its host, or else by the pods that it names."""
    by_uuid = {each.uuid.lower(): node for node, own in devices.items() for each in own}
    by_pod = {s.pod: node for node, own in devices.items() for each in own for s in each.shares}
    by_host = _host_names(nodes, pods)
    placed, unplaced = defaultdict(list), []
    has_known_hosts = False
    for card in history.cards.values():
        hosts = {by_host[host] for host in card.hosts if host in by_host}
        has_known_hosts |= bool(hosts)
        # Ascend's manual has a scrape job whose label is the node's name.
        if name := by_uuid.get(card.uuid) or min(hosts, default="") or by_host.get(card.job):
            placed[name].append(card)
        else:
            unplaced.append(card)
    # If no host is a node, either the hosts go by other names, or this is another cluster's store.
    named = {pod for card in unplaced for pod in card.pods}
    is_other_store = not is_custom and 2 * len(named & by_pod.keys()) <= len(named)
    by_target = defaultdict[str, set[str]](set)
    for card in unplaced:
        by_target[card.target or card.device] |= {by_pod[pod] for pod in card.pods if pod in by_pod}
    clusters = {card.cluster for cards in placed.values() for card in cards} - {""}
    foreign, lost = [], []
    for card in unplaced:
        has_host = not all(map(is_exporter, card.hosts))
        # A free card is on the node of the others that its exporter reports.
        names = {by_pod[pod] for pod in card.pods if pod in by_pod} or by_target[card.target]
        is_other_cluster = card.cluster and clusters and card.cluster not in clusters
        if is_other_cluster or (has_host and (has_known_hosts or is_other_store)):
            # One that has no samples now was on a node that has been removed.
            foreign += [card] if card.is_present else []
        elif len(names) == 1:
            placed[min(names)].append(card)
        elif card.is_present and not card.pods:
            lost.append(card)
    return CardsByNode(placed, foreign, lost)


def _host_names(nodes: Sequence[Node], pods: Iterable[Pod]) -> dict[str, str]:
    """Return the node of each name under which an exporter may report it."""
    by_short_name = defaultdict(list)
    for node in nodes:
        by_short_name[node.name.partition(".")[0]].append(node.name)
    names = {short: full[0] for short, full in by_short_name.items() if len(full) == 1}
    # Without NODE_NAME, the exporter takes the name of its pod for that of its host.
    known = {node.name for node in nodes}
    names |= {p.name: p.node_name for p in pods if p.node_name in known and is_exporter(p.name)}
    names |= {node.labels.get(HOSTNAME_LABEL, node.name): node.name for node in nodes}
    return names | {node.name: node.name for node in nodes}
