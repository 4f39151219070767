apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Node
  metadata:
    name: general-1
    labels:
      example.com/node-group: general
      kubernetes.io/hostname: general-1
  spec:
    providerID: cloud:///zone-1/general/i-01
  status:
    allocatable:
      cpu: "8"
      ephemeral-storage: 90Gi
      memory: 32Gi
      pods: "110"
    capacity:
      cpu: "8"
      ephemeral-storage: 90Gi
      memory: 32Gi
      pods: "110"
    conditions:
    - type: Ready
      status: "True"
- apiVersion: v1
  kind: Pod
  metadata:
    name: api-0
    namespace: shop
    uid: 00000000-0000-4000-8000-000000000001
  spec:
    nodeName: general-1
    schedulerName: default-scheduler
    containers:
    - name: main
      image: registry.example/shop/api:3
      resources:
        requests:
          cpu: "6"
          memory: 8Gi
  status:
    phase: Running
- apiVersion: v1
  kind: Pod
  metadata:
    name: api-1
    namespace: shop
    uid: 00000000-0000-4000-8000-000000000002
  spec:
    schedulerName: default-scheduler
    containers:
    - name: main
      image: registry.example/shop/api:3
      resources:
        requests:
          cpu: "6"
          memory: 8Gi
  status:
    phase: Pending
- apiVersion: v1
  kind: Pod
  metadata:
    name: nightly-0
    namespace: shop
    uid: 00000000-0000-4000-8000-000000000003
  spec:
    schedulerName: batch
    containers:
    - name: main
      image: registry.example/shop/nightly:1
      resources:
        requests:
          cpu: "6"
          memory: 8Gi
  status:
    phase: Pending
- apiVersion: v1
  kind: Pod
  metadata:
    name: licensed-0
    namespace: shop
    uid: 00000000-0000-4000-8000-000000000004
  spec:
    schedulerName: batch
    containers:
    - name: main
      image: registry.example/shop/licensed:1
      resources:
        limits:
          example.com/licence: "1"
        requests:
          cpu: "1"
          memory: 1Gi
          example.com/licence: "1"
  status:
    phase: Pending
