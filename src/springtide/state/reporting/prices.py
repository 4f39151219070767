"""The hourly price of a node or group, and where it comes from.

In order of precedence: the group's `price`, the price file's most specific row for the group, its
row for the instance type, and the bundled list price.
An unknown price is None, with the reason.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Final, Self

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.templates.builder import NodeTemplate, group_nodes
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import INSTANCE_TYPE, OS, REGION, ZONE
from springtide.model.prices import (
    ON_DEMAND,
    RESERVED,
    SPOT,
    PriceSettings,
    capacity_type,
    is_prepaid,
)
from springtide.model.rejection import Rejection
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.group_names import GroupNames

_CLOUDS: Final = {"aws": ("AWS", "aws:"), "azure": ("Azure", "azure:"), "gcp": ("GCP", "gce:")}
"""The name of each cloud, and the scheme of its provider IDs."""
_ANONYMIZED: Final = "nobody:"
"""The scheme of every provider ID in an anonymized snapshot."""
_CLOUD_ZONE: Final = r"[a-z-]+-\d[a-z]|[a-z]+-[a-z]+\d+-[a-z]|[a-z]+\d?-\d"
"""Zones such as us-east-1a, us-central1-a and eastus-1, which add one character to the region."""
_ADD_TYPE: Final = "Add its price to a --prices file."
_ADD_GROUP: Final = "Set groups[].price in a NodeGroups file, or add the group to a --prices file."


class Price(msgspec.Struct, frozen=True):
    """An `hourly` price and its `source`. If it is None, `source` says why, and `remedy` what to do.

    A price that `is_listed` is the cloud's. The user may pay another, or have paid in advance.
    """

    hourly: float | None
    source: str
    remedy: str = ""
    is_listed: bool = False


NO_TYPE: Final = Price(None, "the instance type is unknown", _ADD_GROUP)
_NOT_LISTED: Final = Price(None, "the instance type has no list price", _ADD_TYPE)


class PriceList:
    """Prices the nodes and groups of one input. The bundled prices load when first needed."""

    def __init__(
        self, settings: PriceSettings, groups: Sequence[NodeGroup], nodes: Sequence[Node]
    ) -> None:
        self._settings = settings
        self._groups = {group.name: group for group in groups}
        self._nodes = nodes
        self._group_prices: dict[str, Price] = {}

    @classmethod
    def of(cls, decoded: DecodedInput) -> Self:
        """Return the prices of an input whose groups are resolved."""
        return cls(decoded.prices, decoded.groups, decoded.nodes)

    @property
    def currency(self) -> str:
        """Return that of the list prices, or '' if the user has set prices, which may be in any."""
        has_own = self._settings.source or any(g.price is not None for g in self._groups.values())
        return "" if has_own else "USD"

    def node_price(self, node: Node, group: NodeGroup | None = None) -> Price:
        """Return the price of an existing node, which belongs to `group`."""
        return (group and self._given_price(node, group)) or self._type_price(node, group)

    def prices_by_node(self) -> dict[str, float | None]:
        """Return the prices of the nodes in the groups that have rows, which may differ by zone."""
        prices = {}
        for name in self._rows:
            group = self._groups[name]
            for node in group_nodes(group, self._nodes):
                prices[node.name] = self.node_price(node, group).hourly
        return prices

    def group_price(self, name: str) -> Price:
        """Return the price of a new node of a group."""
        if name not in self._group_prices:
            self._group_prices[name] = self._new_node_price(self._groups[name])
        return self._group_prices[name]

    def priced_groups(self) -> tuple[NodeGroup, ...]:
        """Return the groups with every known price filled in."""
        return tuple(
            replace(group, price=self.group_price(name).hourly)
            for name, group in self._groups.items()
        )

    def without_unpriced(self, groups: Sequence[SizedGroup]) -> tuple[SizedGroup, ...]:
        """Block the groups that cannot be compared by cost.

        A written group with neither price nor instance type stays, so that it is reported as an error.
        """
        return tuple(
            replace(sized, blocked_by=self._rejection(sized.group.name))
            if self._is_left_out(sized)
            else sized
            for sized in groups
        )

    def left_out(self, groups: Sequence[SizedGroup]) -> list[str]:
        """Return the names of the groups that `without_unpriced` blocks."""
        return [sized.group.name for sized in groups if self._is_left_out(sized)]

    def explain_groups(self, opening: str, names: Iterable[str]) -> Iterator[str]:
        """Yield a sentence for each reason why some of these groups have no price."""
        return explain_unknown(opening, ((name, self.group_price(name)) for name in names))

    def missing_error(self, names: Iterable[str]) -> Exception:
        """Return the error that `--optimize cost` cannot do without the prices of these groups."""
        from springtide.engine.cost.supply import MissingPriceError  # noqa: PLC0415 - rarely needed

        opening = "--optimize cost needs a price for"
        return MissingPriceError(" ".join(self.explain_groups(opening, names)))

    def notes(self) -> Iterator[str]:
        """Yield a warning if the price file names groups or instance types that do not exist."""
        if names := sorted(row for row in self._settings.by_group if not self._names.nodes(row)):
            yield (
                f"{self._settings.source} prices group {join_truncated(names)}, which the input does "
                "not have; 'springtide groups' lists the names."
            )
        if names := self._unknown_types():
            yield (
                f"{self._settings.source} prices instance type {join_truncated(names)}, which "
                "neither the input nor the list prices have; check the spelling."
            )

    @cached_property
    def _names(self) -> GroupNames:
        from springtide.state.group_names import GroupNames  # noqa: PLC0415 - rarely needed

        return GroupNames(list(self._groups.values()), self._nodes)

    @cached_property
    def _rows(self) -> Mapping[str, Mapping[str, str]]:
        """Return, by group and node, the name of its row in the price file."""
        rows = self._settings.by_group
        return self._names.most_specific(rows) if rows else {}

    def _unknown_types(self) -> list[str]:
        names = {name for name, _, _ in self._settings.by_type}
        if not names:
            return []
        from springtide.wire.catalog.prices import list_price  # noqa: PLC0415 - keeps start-up fast

        nodes = (*self._nodes, *filter(None, (group.template for group in self._groups.values())))
        names -= {_instance_type(node).lower() for node in nodes}
        return sorted(name for name in names if list_price(name) is None)

    def _is_left_out(self, sized: SizedGroup) -> bool:
        group = sized.group
        if sized.blocked_by or not isinstance(sized.template, NodeTemplate):
            return False
        price = self.group_price(group.name)
        return price.hourly is None and (group.is_discovered or price is not NO_TYPE)

    def _rejection(self, name: str) -> Rejection:
        detail = self.group_price(name).source
        return Rejection(rule="price", reasons=("the group has no price",), detail=detail)

    def _given_price(self, node: Node, group: NodeGroup) -> Price | None:
        if group.price is not None:
            return Price(group.price, "the groups' own prices")
        row = self._rows.get(group.name, {}).get(node.name, group.name)
        hourly = self._settings.by_group.get(row)
        return None if hourly is None else Price(hourly, self._settings.source)

    def _new_node_price(self, group: NodeGroup) -> Price:
        nodes = group_nodes(group, self._nodes) or [group.template or Node(name="")]
        prices = [self.node_price(node, group) for node in nodes]
        amounts = {price.hourly for price in prices}
        if len(amounts) == 1:
            return prices[0]
        if None in amounts or group.name not in self._rows:
            return Price(None, "its nodes differ in price", _ADD_GROUP)
        # The cloud picks the zone, so a plan cannot count on a cheaper one.
        highest = max(prices, key=lambda price: price.hourly or 0.0)
        return replace(highest, source=f"{highest.source} (the highest in a new node's group)")

    def _type_price(self, node: Node, group: NodeGroup | None) -> Price:
        labels, settings = node.labels, self._settings
        name = _instance_type(node) or (group.instance_type if group else "")
        if not name:
            return NO_TYPE
        if labels.get(OS) == "windows" or _has_attached_gpus(name, node):
            extra = "Windows is" if labels.get(OS) == "windows" else "attached GPUs are"
            return Price(None, f"{extra} billed on top of the instance type", _ADD_GROUP)
        billing = billing_labels(node, group)
        capacity = capacity_type(billing)
        # A GKE reservation has the on-demand price, unless the user gives another.
        reserved = self._file_price(name, RESERVED, node) if is_prepaid(billing) else None
        if price := reserved or self._file_price(name, capacity, node):
            return price
        if capacity == ON_DEMAND:
            return _discounted(_list_price(name, node), settings.discount, "")
        if capacity == SPOT and settings.spot_discount is not None:
            full = self._file_price(name, ON_DEMAND, node) or _list_price(name, node)
            return _discounted(full, settings.spot_discount, " for spot nodes")
        remedy = f"add a row with capacity_type {capacity} to a --prices file."
        remedy = f"Estimate it with --spot-discount, or {remedy}" if capacity == SPOT else remedy
        return Price(None, f"{capacity} capacity has no list price", remedy[0].upper() + remedy[1:])

    def _file_price(self, name: str, capacity: str, node: Node) -> Price | None:
        rows = self._settings.by_type
        for region in (_region(node), "") if rows else ():
            if (hourly := rows.get((name.lower(), capacity, region))) is not None:
                return Price(hourly, self._settings.source)
        return None


def billing_labels(node: Node, group: NodeGroup | None) -> Mapping[str, str]:
    """Return the labels that say how a node is paid for."""
    # A pool's definition may say spot although its nodes have no such label.
    defined = group.template.labels if group and group.template else {}
    return {**defined, **node.labels} if defined else node.labels


def price_sources(prices: Iterable[Price]) -> tuple[str, ...]:
    """Return the distinct sources of the known prices."""
    return tuple(sorted({price.source for price in prices if price.hourly is not None}))


def explain_unknown(opening: str, prices: Iterable[tuple[str, Price]]) -> Iterator[str]:
    """Yield `opening`, the names, the reason and the remedy, for each reason of an unknown price."""
    names: defaultdict[Price, dict[str, None]] = defaultdict(dict)
    for name, price in prices:
        if price.hourly is None:
            names[price][name] = None
    for price, subjects in names.items():
        yield f"{opening} {join_truncated([*subjects])}: {price.source}. {price.remedy}"


def cloud_instance_type(node: Node) -> str:
    """Return the name under which the catalog may have a node's instance type, or ''."""
    name = _instance_type(node)
    return name if name and _is_in_cloud(name, node) else ""


def _is_in_cloud(instance_type: str, node: Node) -> bool:
    """Private clouds name their own machine types after those of the public ones."""
    return not node.provider_id or node.provider_id.startswith(
        (_scheme(instance_type), _ANONYMIZED)
    )


@lru_cache(maxsize=1024)
def _scheme(instance_type: str) -> str:
    from springtide.wire.catalog import cloud_of  # noqa: PLC0415 - keeps start-up fast

    return _CLOUDS[cloud_of(instance_type)][1]


def _list_price(name: str, node: Node) -> Price:
    return _price_in_region(name, _region(node)) if _is_in_cloud(name, node) else _NOT_LISTED


@lru_cache(maxsize=4096)
def _price_in_region(name: str, region: str) -> Price:
    from springtide.wire.catalog import cloud_of, prices  # noqa: PLC0415 - keeps start-up fast

    if (hourly := prices.list_price(name)) is None:
        return _NOT_LISTED
    cloud = cloud_of(name)
    (title, _), listed = _CLOUDS[cloud], prices.list_prices(cloud)
    source = f"{title} on-demand list prices in USD for {listed.region} on {listed.date}"
    if region not in {"", listed.region}:
        source += f" (the nodes are in {region}, where they may differ)"
    return Price(hourly, source, is_listed=True)


def _discounted(price: Price, percent: float, scope: str) -> Price:
    if price.hourly is None or not (percent or scope):
        return price
    hourly = round(price.hourly * (1 - percent / 100), 6)
    return Price(hourly, f"{price.source}, less {percent:g}%{scope}")


def _instance_type(node: Node) -> str:
    return node.labels.get(INSTANCE_TYPE) or node.labels.get("beta.kubernetes.io/instance-type", "")


def _has_attached_gpus(name: str, node: Node) -> bool:
    """Return whether a node is of GCP's N1 family, to which GPUs are added at their own price."""
    return name.startswith(("n1-", "custom-")) and (
        "cloud.google.com/gke-accelerator" in node.labels
        or any(resource.startswith("nvidia.com/") for resource, _ in node.capacity)
    )


def _region(node: Node) -> str:
    if region := node.labels.get(REGION):
        return region.lower()
    zone = node.labels.get(ZONE, "").lower()
    return zone[:-1].removesuffix("-") if re.fullmatch(_CLOUD_ZONE, zone) else ""
