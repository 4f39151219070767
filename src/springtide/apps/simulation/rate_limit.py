"""A token bucket rate limiter per client."""

import msgspec


class _Bucket(msgspec.Struct):
    tokens: float
    refilled_s: float


class RateLimiter:
    """Buckets are never evicted, because the configuration bounds the set of clients."""

    def __init__(self, *, per_s: float, burst: int) -> None:
        self._per_s = per_s
        self._burst = float(burst)
        self._buckets: dict[str, _Bucket] = {}

    def wait_s(self, client: str, now_s: float) -> float:
        """Take a token and return 0.0, or return the time until one is available."""
        bucket = self._buckets.setdefault(client, _Bucket(self._burst, now_s))
        refill = (now_s - bucket.refilled_s) * self._per_s
        bucket.tokens = min(self._burst, bucket.tokens + refill)
        bucket.refilled_s = now_s
        if bucket.tokens < 1.0:
            return (1.0 - bucket.tokens) / self._per_s
        bucket.tokens -= 1.0
        return 0.0
