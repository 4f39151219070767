"""The pods that workload controllers would create.

`kind` says what can be asked of a custom workload kind, `table.yaml` has the answers, and
`operators` those that need code. These load at start-up, with the records of `fields` and `desired`.
`pod_facts` puts their answers on each pod, for the engine.
`custom` evaluates a row, with its `patterns`, and `status` says how a workload runs. `ownership` finds the existing pods,
`missing` computes the rest, and `expansion` creates them. `appliers` and `apply` merge a manifest
into its stored workload for `applied`, `autoscaled` sets its replicas, and `updates` and `rollouts`
say what that does to the pods. `cron` and `other_kinds` read manifests of kinds outside the table.
"""
