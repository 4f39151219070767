"""The pods that workload controllers would create.

`table` describes each custom workload kind, and `custom` evaluates a row with help from `trainer`
and `kserve`, whose templates come from runtime objects. `ownership` finds the existing pods,
`missing` computes the rest, and `expansion` creates them. `appliers` and `apply` merge a manifest into its stored
workload for `applied`, `autoscaled` sets its replicas, `updates` and `rollouts` say what that does to the pods, and `cron` and `other_kinds` read manifests of kinds outside the table.
`operator_rules` and `custom_updates` have what an operator refuses or ignores. Only `table` loads at start-up.
"""
