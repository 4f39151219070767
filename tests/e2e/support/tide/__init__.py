"""One tide of `examples/shared-cluster` on a real control plane, with all servers of the chart.

`scenario` draws a tide from a seed, `bed` starts its cluster, and `runner` plays it. `history` turns
watch events into records, which `checker` judges and `narration` prints.
"""
