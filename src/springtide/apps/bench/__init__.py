"""Packing benchmark over policies, traces and arrival orders.

`run` creates one job per combination and builds the report; `worker` runs a job. `checks` and
`parity` compare the results with the `published` ones.
"""
