"""Pure scaling logic for stateful workloads.

`queries` builds PromQL and `validity` checks the results; unknown is never treated as zero.
`evaluation` computes a replica count and `rounds` schedules the change, which members follow with
their `labels`. `protection` tracks which members hold state, and `leadership` elects the leader.
State machines have the form `step(state, event) -> (state, commands)`.
"""
