apiVersion: v2
name: springtide
description: Lets a GPU or NPU cluster on Kubernetes follow its load. Adds the right nodes for pods that share cards, returns evicted training jobs to their nodes, and scales services down without losing their sessions.
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.30.0-0"
keywords: [gpu, npu, scheduling, autoscaling, hami]
