"""A seeded workload for an autoscaler, and what the API server's watch history says about the run.

| Module | Job |
| --- | --- |
| `workload` | A seed becomes phases of objects |
| `history` | Watch events, and the cluster after each of them |
| `checker` | Five properties of a history |
| `costs` | Node time above the exact minimum, pending time and evictions |
| `runner` | Runs the phases on a control plane with an autoscaler |

Only `runner` imports the product, through the test harness.
"""
