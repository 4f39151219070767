"""A naive reference for HAMi's NVIDIA fit: one card at a time, last card first.

The `topology-aware` policy is not covered.
"""

from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from typing import Any

import numpy as np

from springtide.model.device import DeviceView, MigPlacement
from springtide.vendors.nvidia import NvidiaPodRequest
from springtide.vendors.nvidia.request import GpuRequest

Card = dict[str, Any]
Picks = list[tuple[str, int, int]]
F = np.float32


def verdict(pod_request: NvidiaPodRequest, view: DeviceView) -> str | list[Picks]:
    """Return each container's (card ID, MiB, cores) picks, or the rejection reason."""
    by_container: list[Picks] = []
    running = cards_of(view)
    for index, request in enumerate(pod_request.requests):
        is_init = index < pod_request.init_count and index not in pod_request.sidecars
        trial = deepcopy(running) if is_init else running
        if request is None:
            by_container.append([])
            continue
        result = container(pod_request, request, trial, by_container)
        if isinstance(result, str):
            return result
        by_container.append(result)
    return by_container


def cards_of(view: DeviceView) -> list[Card]:
    """Return the node's cards with their usage."""
    return [
        {
            "device": device,
            "healthy": device.is_healthy and use.opaque == 0,
            "used": use.slots,
            "memory": use.memory_mib,
            "cores": use.cores,
            "occupied": list(use.occupied),
        }
        for device, use in zip(view.inventory.devices, view.usages, strict=True)
    ]


def container(
    pod_request: NvidiaPodRequest, request: GpuRequest, trial: list[Card], before: list[Picks]
) -> str | Picks:
    """Allocate and charge one container, or return the rejection reason."""
    ordered = trial[:] = sorted_cards(pod_request, request, trial)
    candidates = [card for card in ordered if "nvidia" in card["device"].type.lower()]
    has_mig = any(card["device"].mode == "mig" for card in candidates)
    by_instance = has_mig and (pod_request.vgpu_mode is None or "mig" in pod_request.vgpu_mode)
    if request.count > len(candidates) and not by_instance:
        return "NodeInsufficientDevice"
    picked, reasons = walk(pod_request, request, candidates, before)
    if picked is None:
        parts = (f"{count}/{len(candidates)} {reason}" for reason, count in reasons.items())
        return ", ".join(sorted(parts))
    return [charge(card, memory, cores) for card, memory, cores in picked]


def walk(
    pod_request: NvidiaPodRequest, request: GpuRequest, candidates: list[Card], before: list[Picks]
) -> tuple[list[tuple[Card, int, int]] | None, Counter[str]]:
    """Try candidates from the last; return the picks, or None and the reasons."""
    reasons: Counter[str] = Counter()
    picked: list[tuple[Card, int, int]] = []
    last_numa = -1
    position = len(candidates) - 1
    while position >= 0:
        card = candidates[position]
        device = card["device"]
        position -= 1
        early = early_rejection(pod_request, card)
        if early:
            reasons[early] += 1
            continue
        if pod_request.numa_bind and device.numa != last_numa:
            if picked:
                reasons["NumaNotFit"] += len(picked)
            picked, last_numa = [], device.numa
        cores = min(request.cores, 100)
        memory = request.memory_mib or device.memory_mib * (request.memory_pct or 0) // 100
        container_picks = [(pick["device"].id, mib, share) for pick, mib, share in picked]
        is_over_quota = exceeds_quota(
            pod_request, [*before, [*container_picks, (device.id, memory, cores)]]
        )
        late = late_rejection(pod_request, card, memory, cores, picked, is_over_quota=is_over_quota)
        if late:
            reasons[late] += 1
            continue
        picked.append((card, memory, cores))
        if len(picked) == request.count:
            return picked, reasons
        if device.mode == "mig":
            position += 1  # The same card may hold another instance.
    if picked:
        reasons["AllocatedCardsInsufficientRequest"] = len(picked)
    return None, reasons


def early_rejection(pod_request: NvidiaPodRequest, card: Card) -> str:
    """Run the checks that precede the NUMA check."""
    device = card["device"]
    if not card["healthy"]:
        return "CardNotHealth"
    if device.is_cordoned:
        return "CardCordoned"
    model = device.type.upper()
    if pod_request.use_types and not any(item.upper() in model for item in pod_request.use_types):
        return "CardTypeMismatch"
    if pod_request.avoid_types and any(item.upper() in model for item in pod_request.avoid_types):
        return "CardTypeMismatch"
    if pod_request.vgpu_mode is not None and device.mode not in pod_request.vgpu_mode:
        return "CardTypeMismatch"
    return ""


def late_rejection(
    pod_request: NvidiaPodRequest,
    card: Card,
    memory: int,
    cores: int,
    picked: list[tuple[Card, int, int]],
    *,
    is_over_quota: bool,
) -> str:
    """Run the checks that follow the NUMA check."""
    device = card["device"]
    if pod_request.use_ids and device.id not in pod_request.use_ids:
        return "CardUuidMismatch"
    if pod_request.avoid_ids and device.id in pod_request.avoid_ids:
        return "CardUuidMismatch"
    if device.slots <= card["used"]:
        return "CardTimeSlicingExhausted"
    if (
        "mutex" in [part.strip() for part in pod_request.device_policy.split(",")]
        and card["used"] > 0
    ):
        return "ExclusiveDeviceAllocateConflict"
    if is_over_quota:
        return "ResourceQuotaNotFit"
    if device.memory_mib - card["memory"] < memory:
        return "CardInsufficientMemory"
    if device.cores - card["cores"] < cores:
        return "CardInsufficientCore"
    if device.cores == 100 and cores == 100 and card["used"] > 0:
        return "ExclusiveDeviceAllocateConflict"
    if device.cores != 0 and card["cores"] == device.cores and cores == 0:
        return "CardComputeUnitsExhausted"
    if device.mode == "mig":
        occupied = list(card["occupied"])
        for other, earlier, _ in picked:
            if other is card:
                occupied.append(instance(card, occupied, earlier)[1])
        if instance(card, occupied, memory) is None:
            return "CardMigTopologyInfeasible"
    return ""


def exceeds_quota(pod_request: NvidiaPodRequest, containers: list[Picks]) -> bool:
    """Return whether these containers hold more than the namespace has left, init ones first."""
    allowance = pod_request.allowance
    if allowance is None:
        return False
    memory = [[(name, mib) for name, mib, _ in picks] for picks in containers]
    cores = [[(name, share) for name, _, share in picks] for picks in containers]
    for amounts, limit in ((memory, allowance.memory_mib), (cores, allowance.cores)):
        init: dict[str, int] = {}
        app: dict[str, int] = {}
        for index, picks in enumerate(amounts):
            for name, amount in picks:
                if index < pod_request.init_count and index not in pod_request.sidecars:
                    init[name] = max(init.get(name, 0), app.get(name, 0) + amount)
                else:
                    app[name] = app.get(name, 0) + amount
        total = sum(max(init.get(name, 0), app.get(name, 0)) for name in {*init, *app})
        if limit is not None and total > limit:
            return True
    return False


def instance(card: Card, occupied: list[MigPlacement], memory: int) -> Any:
    """Return the smallest profile with enough memory and a free placement, and that placement."""
    for profile in sorted(
        card["device"].mig_profiles, key=lambda item: (item.memory_mib, item.slices)
    ):
        if profile.memory_mib < memory:
            continue
        is_descending = profile.name.startswith(("1g.", "3g."))
        for placement in sorted(
            profile.placements, key=lambda item: item.start, reverse=is_descending
        ):
            if not any(placement.overlaps(other) for other in occupied):
                return profile, placement
    return None


def charge(card: Card, memory: int, cores: int) -> tuple[str, int, int]:
    """Charge one pick to the trial usage and return it as it is recorded."""
    if card["device"].mode == "mig":
        profile, placement = instance(card, card["occupied"], memory)
        card["occupied"].append(placement)
        memory, cores = profile.memory_mib, profile.cores
    card["used"] += 1
    card["memory"] += memory
    card["cores"] += cores
    return card["device"].id, memory, cores


def sorted_cards(
    pod_request: NvidiaPodRequest, request: GpuRequest, trial: list[Card]
) -> list[Card]:
    """Return the cards in policy order; the last one is tried first."""
    policy = pod_request.device_policy
    load = {id(card): score(pod_request, request, card) for card in trial}
    numa = {id(card): card["device"].numa for card in trial}
    if "," in policy or policy == "numa":
        parts = [part.strip() for part in policy.split(",")]
        keys = list(dict.fromkeys(k for k in parts if k in {"binpack", "spread", "numa"}))
        keys = keys or ["spread"]
        if pod_request.numa_bind and keys[0] != "numa":
            keys = ["numa", *(key for key in keys if key != "numa")]
        by: dict[str, Callable[[Card], Any]] = {
            "binpack": lambda card: load[id(card)],
            "spread": lambda card: -load[id(card)],
            "numa": lambda card: numa[id(card)],
        }
        return sorted(trial, key=lambda c: (*(by[key](c) for key in keys), c["device"].index))
    if policy == "mutex":
        return sorted(trial, key=lambda c: (-c["used"], numa[id(c)]))
    if policy == "binpack":
        if pod_request.numa_bind:
            return sorted(trial, key=lambda c: (-numa[id(c)], load[id(c)]))
        return sorted(trial, key=lambda c: (load[id(c)], numa[id(c)]))
    if pod_request.numa_bind:
        return sorted(trial, key=lambda c: (numa[id(c)], -load[id(c)]))
    return sorted(trial, key=lambda c: (-load[id(c)], numa[id(c)]))


def score(pod_request: NvidiaPodRequest, request: GpuRequest, card: Card) -> np.float32:
    """Return the card's load in single precision, operation by operation."""
    device = card["device"]
    if not device.slots or not device.cores or not device.memory_mib:
        return F(0)
    slots, cores, memory = card["used"], card["cores"], card["memory"]
    if device.type == "NVIDIA":
        slots += 1
        cores += request.cores
        pct = request.memory_pct or 0
        memory += device.memory_mib * pct // 100 if pct else request.memory_mib
    weights = pod_request.weights
    parts = (
        F(weights.slot) * (F(slots) / F(device.slots)),
        F(weights.core) * (F(cores) / F(device.cores)),
        F(weights.memory) * (F(memory) / F(device.memory_mib)),
    )
    return F(10) * ((parts[0] + parts[1]) + parts[2])
