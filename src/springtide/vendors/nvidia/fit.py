"""Exact placement of a pod on one node's cards.

Cards are tried in preference order, and each is picked or rejected by its first failing check. Too
few picks also count as a rejection reason.

Unlike in HAMi, the topology policy counts a MIG card once, so that instances spread across cards;
it counts instances only if too few cards remain. In strict mode every free instance is a candidate,
as in HAMi.

The kubelet passes the slots of an init container on to the next container that keeps running. With
`enablegetpreferredallocation`, HAMi's plugin then gives that container the slots' cards, whatever
the annotation says. So the two get the same cards where they fit, except in strict mode.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

from springtide.engine.devices import checks
from springtide.engine.devices.containers import place_containers
from springtide.engine.devices.order import MUTEX, TOPOLOGY_AWARE, has_token
from springtide.engine.devices.trial import PERCENT, charged_positions
from springtide.model.device import (
    Allocation,
    Device,
    DeviceGrant,
    DeviceUsage,
    DeviceView,
    Inventory,
)
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import mig, topology
from springtide.vendors.nvidia.cards import CardTrial, eligibility, requested_memory
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.vendors.nvidia.fast_filter import ceilings
from springtide.vendors.nvidia.geometries import uses_geometries
from springtide.vendors.nvidia.quota import PodQuotaTracker
from springtide.vendors.nvidia.request import GpuRequest, NvidiaPodRequest

Grants = tuple[DeviceGrant, ...]

_PICKS_MAX: Final = 4_096


def place(
    pod_request: NvidiaPodRequest, view: DeviceView, *, ranks: tuple[int, ...] = ()
) -> Allocation | Rejection:
    """Return the pod's allocation on this node, or the rejection."""
    kind = view.inventory if pod_request.reads_ids else view.cache_key
    if (
        len(pod_request.requests) == 1
        and pod_request.allowance is None
        and (request := pod_request.requests[0])
    ):
        picked = _picks_by_kind(pod_request, request, kind, view.usages, ranks)
        if picked is not None:
            devices = view.inventory.devices
            return _allocation(
                pod_request, (tuple([_shared_grant(request, devices[pos]) for pos in picked]),)
            )
    containers = _place_containers(pod_request, view, ranks, {})
    if isinstance(containers, Rejection):
        return containers
    if pod_request.init_count and not pod_request.is_strict:
        containers = _align_init_containers(pod_request, view, ranks, containers)
    return _allocation(pod_request, containers)


def _align_init_containers(
    pod_request: NvidiaPodRequest,
    view: DeviceView,
    ranks: tuple[int, ...],
    containers: tuple[Grants, ...],
) -> tuple[Grants, ...]:
    """Move init containers to the cards of their heirs, or else the heirs to theirs."""
    heirs = _heirs(pod_request)
    if eligibility(pod_request, view.inventory).has_mig or _are_aligned(containers, heirs):
        return containers
    for preferred in (
        {init: containers[heir] for init, heir in heirs.items()},
        {position: containers[init] for init, heir in heirs.items() for position in (init, heir)},
    ):
        moved = _place_containers(pod_request, view, ranks, preferred)
        if not isinstance(moved, Rejection) and _are_aligned(moved, heirs):
            return moved
    return containers


def _heirs(pod_request: NvidiaPodRequest) -> dict[int, int]:
    """Return, by init container, the long-running container that inherits its slots."""
    heirs: dict[int, int] = {}
    waiting: list[int] = []
    for position, request in enumerate(pod_request.requests):
        if request is None:
            continue
        if position < pod_request.init_count and position not in pod_request.sidecars:
            waiting.append(position)
        else:
            heirs |= dict.fromkeys(waiting, position)
            waiting.clear()
    return heirs


def _are_aligned(containers: Sequence[Grants], heirs: Mapping[int, int]) -> bool:
    cards = [{grant.device_id for grant in grants} for grants in containers]
    return all(
        cards[init] <= cards[heir] or cards[heir] <= cards[init] for init, heir in heirs.items()
    )


def _place_containers(
    pod_request: NvidiaPodRequest,
    view: DeviceView,
    ranks: tuple[int, ...],
    preferred: Mapping[int, Grants],
) -> tuple[Grants, ...] | Rejection:
    """Place all containers; those in `preferred` try the cards of these grants first."""
    kind = view.inventory if pod_request.reads_ids else view.cache_key
    positions = (position for position, request in enumerate(pod_request.requests) if request)
    quota = (
        None
        if pod_request.allowance is None
        else PodQuotaTracker(pod_request, pod_request.allowance)
    )

    def new_trial() -> CardTrial:
        return CardTrial(view, pod_request, kind=kind, quota=quota, ranks=ranks)

    def fit(trial: CardTrial, request: GpuRequest) -> Grants | Rejection:
        ids = {grant.device_id for grant in preferred.get(next(positions), ())}
        trial.ranks = tuple(int(card.id not in ids) for card in trial.devices) if ids else ranks
        granted = fit_container(pod_request, request, trial)
        if quota is not None and not isinstance(granted, Rejection):
            quota.record(granted)
        return granted

    return place_containers(
        pod_request.requests,
        init_count=pod_request.init_count,
        new_trial=new_trial,
        fit=fit,
        sidecars=_additive_init(pod_request, kind),
    )


@lru_cache(maxsize=_PICKS_MAX)
def _picks_by_kind(
    pod_request: NvidiaPodRequest,
    request: GpuRequest,
    kind: Inventory,
    usages: tuple[DeviceUsage, ...],
    ranks: tuple[int, ...],
) -> Sequence[int] | None:
    """Return `_pick_fast` for a pod's only container. Nodes of one kind share the result."""
    view = DeviceView(inventory=kind, usages=usages)
    return _pick_fast(pod_request, request, CardTrial(view, pod_request, kind=kind, ranks=ranks))


def _allocation(pod_request: NvidiaPodRequest, containers: tuple[Grants, ...]) -> Allocation:
    return Allocation(
        family=FAMILY_NAME,
        containers=containers,
        init_count=pod_request.init_count,
        sidecars=pod_request.sidecars,
    )


def _additive_init(pod_request: NvidiaPodRequest, inventory: Inventory) -> Sequence[int]:
    """Return the positions of the init containers whose usage later containers must see."""
    # The kubelet allocates for all containers before it starts one, and applying another
    # geometry would destroy the instance of an init container.
    if pod_request.geometries and all(map(uses_geometries, inventory.devices)):
        return range(pod_request.init_count)
    return pod_request.sidecars


def fit_container(
    pod_request: NvidiaPodRequest, request: GpuRequest, trial: CardTrial
) -> Grants | Rejection:
    """Allocate one container's cards and charge them to the trial."""
    eligible = trial.eligible
    may_share_cards = eligible.has_mig and pod_request.accepts_mig
    if request.count > len(eligible.in_order) and not may_share_cards:
        return checks.node_short(FAMILY_NAME)
    return fit_cards(pod_request, request, trial)


def fit_cards(
    pod_request: NvidiaPodRequest, request: GpuRequest, trial: CardTrial
) -> Grants | Rejection:
    """Like `fit_container`, without the initial check of the card count."""
    picked = _pick_fast(pod_request, request, trial)
    if picked is not None:
        return _grant_all(picked, request, trial)
    search = _search(pod_request, request, trial)
    if len(search.picked) < request.count:
        total = len(trial.eligible.in_order)
        return checks.rejection_of(
            FAMILY_NAME, search.counts, picked=len(search.picked), total=total
        )
    return _grant_all(search.picked, request, trial)


def _pick_fast(
    pod_request: NvidiaPodRequest, request: GpuRequest, trial: CardTrial
) -> Sequence[int] | None:
    """Pick cards if the picks are independent; return None if a search is needed."""
    if (
        pod_request.numa_bind
        or trial.eligible.has_mig
        or has_token(pod_request.device_policy, TOPOLOGY_AWARE)
    ):
        return None
    if trial.quota is not None:
        return None
    feasible = trial.serving(ceilings(pod_request, request, trial.kind))
    if len(feasible) < request.count:
        return None
    if len(pod_request.requests) - pod_request.requests.count(None) > 1:
        # The order of all cards breaks the next container's ties.
        feasible = [
            pos for pos in trial.ordered_candidates(pod_request, request) if pos in feasible
        ]
        return feasible[: request.count]
    if ranks := trial.ranks:
        # Ranks decide first, so the cards with worse ranks need no order.
        worst = sorted([ranks[pos] for pos in feasible])[request.count - 1]
        feasible = [pos for pos in feasible if ranks[pos] <= worst]
    if len(feasible) > 1:
        feasible = trial.ordered_candidates(pod_request, request, among=feasible)
    return feasible[: request.count]


def _search(pod_request: NvidiaPodRequest, request: GpuRequest, trial: CardTrial) -> _CardSearch:
    order = trial.ordered_candidates(pod_request, request)
    if has_token(pod_request.device_policy, TOPOLOGY_AWARE):
        search = _CardSearch(pod_request, request, trial, collect_all=True)
        search.run(order)
        if len(search.picked) >= request.count:
            scores = pair_scores(trial.inventory, search.picked)
            selected = topology.select_cards(
                scores, request.count, is_repeat=_repeats(search.picked)
            )
            search.picked = [search.picked[index] for index in selected]
            return search
        if pod_request.is_strict or not trial.eligible.has_mig:
            return search
    search = _CardSearch(pod_request, request, trial, collect_all=False)
    search.run(order)
    return search


class _CardSearch:
    """One pass over the cards for a request, recording picks and rejection counts."""

    __slots__ = (
        "_collect_all",
        "_cores",
        "_is_mutex",
        "_is_strict",
        "_numa_bind",
        "_request",
        "_trial",
        "counts",
        "picked",
    )

    def __init__(
        self,
        pod_request: NvidiaPodRequest,
        request: GpuRequest,
        trial: CardTrial,
        *,
        collect_all: bool,
    ) -> None:
        self._request = request
        self._trial = trial
        self._collect_all = collect_all
        self._numa_bind = pod_request.numa_bind
        self._is_mutex = has_token(pod_request.device_policy, MUTEX)
        self._is_strict = pod_request.is_strict
        self._cores = min(request.cores, PERCENT)
        self.counts: dict[int, int] = {}
        self.picked: list[int] = []

    def run(self, order: Sequence[int]) -> None:
        """Try the cards in order, stopping when there are enough unless `collect_all`."""
        trial = self._trial
        numa = -1
        for position in order:
            code = trial.eligible.codes[position]
            if trial.opaque[position] and code != checks.UNHEALTHY:
                code = checks.OPAQUE
            if self._numa_bind and code not in checks.BEFORE_NUMA:
                if trial.devices[position].numa != numa:
                    self._discard_picks()
                numa = trial.devices[position].numa
            if code:
                self._count(code)
            elif self._try(position):
                return

    def _try(self, position: int) -> bool:
        """Pick this card, repeatedly for MIG; return whether the request is satisfied."""
        is_mig = self._trial.devices[position].mode == mig.MODE
        while True:
            code = self._check(position, is_mig=is_mig)
            if code:
                self._count(code)
                return False
            self.picked.append(position)
            if self._collect_all and not (self._is_strict and is_mig):
                return False
            if len(self.picked) == self._request.count and not self._collect_all:
                return True
            if not is_mig:
                return False

    def _check(self, position: int, *, is_mig: bool) -> int:
        """Return the code of the first failing usage check, or 0."""
        trial = self._trial
        device = trial.devices[position]
        memory_mib = requested_memory(self._request, device)
        code = (
            trial.check_slots(position, is_mutex=self._is_mutex)
            or self._check_quota(position)
            or trial.check_memory(position, memory_mib)
            or trial.check_cores(position, self._cores, total=device.cores)
        )
        if code or not is_mig:
            return code
        queued = [memory_mib] * self.picked.count(position)
        instance = trial.instance(position, queued, memory_mib=memory_mib)
        return checks.MIG_INFEASIBLE if instance is None else 0

    def _check_quota(self, position: int) -> int:
        """Check the namespace quota across all of the pod's cards; return the code or 0."""
        trial = self._trial
        if trial.quota is None:
            return 0
        grants = [
            _shared_grant(self._request, trial.devices[pos]) for pos in (*self.picked, position)
        ]
        return 0 if trial.quota.allows(grants) else checks.QUOTA_EXCEEDED

    def _count(self, code: int, number: int = 1) -> None:
        self.counts[code] = self.counts.get(code, 0) + number

    def _discard_picks(self) -> None:
        # When collecting all cards, HAMi drops picks on another NUMA node without a reason.
        if self.picked and not self._collect_all:
            self._count(checks.NUMA_LEFT, len(self.picked))
        self.picked.clear()


def pair_scores(inventory: Inventory, positions: Sequence[int]) -> list[list[int]]:
    """Return the link scores between these cards, 0 where the node publishes none."""
    ids = [inventory.devices[position].id for position in positions]
    links = [dict(inventory.devices[position].links) for position in positions]
    return [[scores.get(other, 0) for other in ids] for scores in links]


def _repeats(picked: Sequence[int]) -> list[bool]:
    """Mark the picks that are on the same card as the previous pick."""
    return [index > 0 and picked[index - 1] == position for index, position in enumerate(picked)]


def _grant_all(picked: Sequence[int], request: GpuRequest, trial: CardTrial) -> Grants | Rejection:
    grants: list[DeviceGrant] = []
    for position in picked:
        grant = _grant(position, request, trial)
        if isinstance(grant, Rejection):
            return grant
        grants.append(grant)
    return tuple(grants)


def _grant(position: int, request: GpuRequest, trial: CardTrial) -> DeviceGrant | Rejection:
    charged = charged_positions(trial.inventory)[position]
    memory_mib = requested_memory(request, trial.devices[position])
    device = trial.devices[charged]
    if device.mode == mig.MODE:
        return _instance_grant(charged, memory_mib, trial)
    cores = min(request.cores, PERCENT)
    trial.charge(charged, memory_mib=memory_mib, cores=cores)
    return DeviceGrant(device_id=device.id, type=FAMILY_NAME, memory_mib=memory_mib, cores=cores)


def _shared_grant(request: GpuRequest, device: Device) -> DeviceGrant:
    """Return the grant on this card, before rounding up to a MIG profile."""
    return DeviceGrant(
        device_id=device.id,
        type=FAMILY_NAME,
        memory_mib=requested_memory(request, device),
        cores=min(request.cores, PERCENT),
    )


def _instance_grant(position: int, memory_mib: int, trial: CardTrial) -> DeviceGrant | Rejection:
    device = trial.devices[position]
    instance = trial.instance(position, (), memory_mib=memory_mib)
    if instance is None:
        error = "MIG profile and placement allocation failed"
        reason = f"AddResourceUsage failed for device {device.id}: {error}"
        return Rejection(rule=FAMILY_NAME, reasons=(reason,))
    profile = instance.profile
    trial.charge(position, memory_mib=profile.memory_mib, cores=profile.cores)
    trial.occupy(position, instance.placement)
    return DeviceGrant(
        device_id=device.id,
        type=FAMILY_NAME,
        memory_mib=profile.memory_mib,
        cores=profile.cores,
        profile="" if instance.placement.is_in_geometry else profile.name,
        mig_placement=instance.placement,
    )
