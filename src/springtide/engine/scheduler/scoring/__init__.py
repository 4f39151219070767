"""The score plugins of kube-scheduler 1.38, vectorized over ledger rows.

Each plugin returns raw scores and scores normalized to 0-100; `runner` weights and sums them. Pass
only feasible rows, because some scores are relative to the other rows.
"""
