"""Replays kube-scheduler in many orders at once, with the order as one more array dimension.

`problem` compiles pods and nodes to small arrays, or declines if they use anything that the arrays
do not model. `orders` draws the orders, and `replay` places one pod of each order per step. The
replay of `prediction` is the reference, and takes over what is declined.

Array shapes use O for orders, P for pods, W for workloads, N for nodes and D for topology domains.
"""
