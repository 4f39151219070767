"""The pods that workload controllers would create.

`table` describes each custom workload kind, and `custom` evaluates a row with help from `trainer`
and `kserve`, whose templates come from runtime objects. `ownership` finds the existing pods,
`missing` computes the rest, and `expansion` creates them. `updates` and `rollouts` say what a manifest
does to a stored workload, and `cron` and `other_kinds` read manifests of kinds outside the table.
Only `table` loads at start-up.
"""
