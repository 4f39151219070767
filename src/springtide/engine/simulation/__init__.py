"""Simulated device placement on nodes supplied by the caller.

`stateless` evaluates self-contained requests: `inventory` resolves each node's devices and
`node_pods` adds its pods. A `session` keeps nodes and pods between requests. Both use `evaluator`,
so they give the same results.
"""
