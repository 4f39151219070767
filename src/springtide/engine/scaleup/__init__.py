"""Scale-up planning, modelled on Cluster Autoscaler's estimator and orchestrator.

`batches` groups equivalent pods, `estimator` computes how many new nodes they need, and `decision`
chooses a node group with expanders. `planner` repeats this until no group helps, and
`unschedulable` explains the remaining pods.
"""
