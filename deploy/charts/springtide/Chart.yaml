apiVersion: v2
name: springtide
description: Device sharing, gang scheduling and autoscaling for GPU and NPU clusters on Kubernetes
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
keywords: [gpu, npu, scheduling, autoscaling, hami]
