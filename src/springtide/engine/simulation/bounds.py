"""Limits on the memory and work that simulation clients can cause."""

import msgspec

MINUTE_S = 60.0


class SimulationBounds(msgspec.Struct, frozen=True, kw_only=True):
    """Limits on stateless requests, sessions and estimates.

    A session caches up to `operations_max` responses, `responses_bytes_max` in total. Its open
    forks hold up to `changes_max` changes. Results older than `log_max` row changes are recomputed.
    `estimate_pairs_max` limits pods times templates.
    """

    nodes_max: int = 20_000
    sessions_max: int = 64
    sessions_per_client_max: int = 16
    session_nodes_max: int = 20_000
    sessions_nodes_max: int = 200_000
    session_pods_max: int = 200_000
    batch_max: int = 10_000
    fork_depth_max: int = 64
    changes_max: int = 1_000_000
    log_max: int = 1 << 18
    operations_max: int = 4_096
    responses_bytes_max: int = 16 << 20
    ended_max: int = 4_096
    lease_s: float = MINUTE_S
    lease_s_max: float = 15 * MINUTE_S
    estimate_templates_max: int = 200
    estimate_pods_max: int = 200_000
    estimate_nodes_max: int = 20_000
    estimate_pairs_max: int = 4_000_000
    estimate_s_max: float = 10.0
