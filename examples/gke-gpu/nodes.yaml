# kubectl get nodes -o yaml, reduced to the fields that matter for scheduling.
apiVersion: v1
kind: Node
metadata:
  name: gke-demo-default-pool-1a2b3c4d-x7k2
  labels:
    kubernetes.io/hostname: gke-demo-default-pool-1a2b3c4d-x7k2
    cloud.google.com/gke-nodepool: default-pool
    node.kubernetes.io/instance-type: e2-standard-4
    topology.kubernetes.io/region: us-central1
    topology.kubernetes.io/zone: us-central1-a
status:
  allocatable: {cpu: 3920m, ephemeral-storage: 90Gi, memory: 13Gi, pods: "110"}
  capacity: {cpu: "4", ephemeral-storage: 90Gi, memory: 16Gi, pods: "110"}
  conditions:
  - {type: Ready, status: "True"}
