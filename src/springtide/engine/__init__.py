"""Scheduling decisions as pure functions over the model.

`scheduler` ports kube-scheduler, `devices` defines device families, and `placement` combines the
two. Scale-up, gangs, the extender and simulation build on `placement`. The engine has no vendor
code, wire formats or I/O, and receives the time from its caller.
"""
