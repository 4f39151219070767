# Preempt: priority decides between inference and training.
# Do not give training `preemptionPolicy: Never`: a team could then not reclaim its fair share.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: inference}
value: 1000
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: training}
value: 100
