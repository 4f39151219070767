"""The pods that workload controllers would create.

`table` describes each custom workload kind, and `custom` evaluates a row with help from `trainer`
and `kserve`, whose templates come from runtime objects. `builtin` covers Kubernetes' own kinds.
`ownership` finds what exists already, `missing` what is left, and `expansion` creates it.
`unknown` detects workloads that none of these can read. Only `table` loads at start-up.
"""
