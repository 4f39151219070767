"""Fragmentation: the idle GPU capacity that typical pods cannot use (Weng et al., 2023).

For each typical pod, a node's idle GPU milli falls into these categories:

- `q1`: insufficient GPUs and CPU
- `q2`: insufficient GPUs, or GPU remainders that are too small
- `q3`: usable
- `q4`: insufficient CPU
- `xl`, `xr`: the pod requests no GPU, and its CPU fits or does not
- `no_access`: the pod does not accept the GPU model

Fragmentation is the share-weighted sum of all but `q3`. Keep the summation order (by category, then
by pod): rounding decides some ties, and results are compared exactly.
"""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate
from typing import Final

import msgspec

from springtide.engine.trace.typical_pods import TypicalPod

LABELS: Final = ("q1", "q2", "q3", "q4", "xl", "xr", "no_access")
CACHE_ENTRIES_MAX: Final = 2**18


class _GpuRequest(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A typical pod: the index of its per-GPU amount, its GPU count and its share."""

    amount_index: int
    gpus: int
    share: float


class _PodCategories(msgspec.Struct, frozen=True, kw_only=True):
    """Typical pods grouped by CPU fit and GPU model; only shares where GPUs do not matter."""

    fitting: tuple[_GpuRequest, ...]
    short: tuple[_GpuRequest, ...]
    cpu_fitting: tuple[float, ...]
    cpu_short: tuple[float, ...]
    no_access: tuple[float, ...]


class FragmentationMeasure:
    """The measure for one list of typical pods.

    A node is described by its GPU model, its CPU `level` and its free milli per GPU in ascending
    order.
    """

    def __init__(
        self, typical: Sequence[TypicalPod], *, entries_max: int = CACHE_ENTRIES_MAX
    ) -> None:
        self._entries_max = entries_max
        self._typical = tuple(typical)
        self._gpu_amounts = sorted({pod.gpu_milli for pod in typical if pod.gpus})
        self._cpu_steps = sorted({pod.cpu_milli for pod in typical})
        self.levels = len(self._cpu_steps) + 1
        self._categories: dict[tuple[str, int], _PodCategories] = {}
        self._amounts: dict[tuple[str, int, tuple[int, ...]], float] = {}

    def level(self, cpu_milli: int) -> int:
        """Return how many distinct typical CPU requests fit in `cpu_milli`."""
        return bisect_right(self._cpu_steps, cpu_milli)

    def amount(self, model: str, level: int, gpus: tuple[int, ...]) -> float:
        """Return a node's fragmentation in GPU milli."""
        key = model, level, gpus
        amount = self._amounts.get(key)
        if amount is None:
            if len(self._amounts) >= self._entries_max:
                self._amounts.clear()
            q1, q2, _, q4, xl, xr, no_access = self.labels(model, level, gpus)
            amount = self._amounts[key] = q1 + q2 + q4 + xl + xr + no_access
        return amount

    def labels(self, model: str, level: int, gpus: tuple[int, ...]) -> tuple[float, ...]:
        """Return a node's idle GPU milli by category, in the order of `LABELS`."""
        pods = self._categories.get((model, level)) or self._categorize(model, level)
        total, counts, below = sum(gpus), *self._fit_by_amount(gpus)
        q1 = q2 = q3 = q4 = xl = xr = no_access = 0.0
        for request in pods.fitting:
            lost = (
                below[request.amount_index]
                if counts[request.amount_index] >= request.gpus
                else total
            )
            q2 += request.share * lost
            q3 += request.share * (total - lost)
        for request in pods.short:
            if counts[request.amount_index] >= request.gpus:
                q4 += request.share * total
            else:
                q1 += request.share * total
        for share in pods.cpu_fitting:
            xl += share * total
        for share in pods.cpu_short:
            xr += share * total
        for share in pods.no_access:
            no_access += share * total
        return q1, q2, q3, q4, xl, xr, no_access

    def _fit_by_amount(self, gpus: tuple[int, ...]) -> tuple[list[int], list[int]]:
        """For each per-GPU amount, count the GPUs that fit it and sum the others' free milli."""
        sums = [0, *accumulate(gpus)]
        indices = [bisect_right(gpus, amount - 1) for amount in self._gpu_amounts]
        return [len(gpus) - index for index in indices], [sums[index] for index in indices]

    def _categorize(self, model: str, level: int) -> _PodCategories:
        """Categorize the typical pods for a GPU model and CPU level, keeping their order."""
        cpu_free = self._cpu_steps[level - 1] if level else -1
        cpu_pods = [pod for pod in self._typical if not pod.gpus]
        gpu_pods = [pod for pod in self._typical if pod.gpus]
        allowed = [pod for pod in gpu_pods if not pod.models or model in pod.models]
        categories = self._categories[model, level] = _PodCategories(
            fitting=tuple(self._request(pod) for pod in allowed if pod.cpu_milli <= cpu_free),
            short=tuple(self._request(pod) for pod in allowed if pod.cpu_milli > cpu_free),
            cpu_fitting=tuple(pod.share for pod in cpu_pods if pod.cpu_milli <= cpu_free),
            cpu_short=tuple(pod.share for pod in cpu_pods if pod.cpu_milli > cpu_free),
            no_access=tuple(pod.share for pod in gpu_pods if pod not in allowed),
        )
        return categories

    def _request(self, pod: TypicalPod) -> _GpuRequest:
        return _GpuRequest(
            amount_index=self._gpu_amounts.index(pod.gpu_milli), gpus=pod.gpus, share=pod.share
        )
