"""A vectorized port of kube-scheduler: filters, scores, preemption and DRA."""
