# kubectl get nodes -o yaml, reduced to the fields that matter for scheduling.
apiVersion: v1
kind: Node
metadata:
  name: aks-system-12345678-vmss000000
  labels:
    kubernetes.io/hostname: aks-system-12345678-vmss000000
    kubernetes.azure.com/agentpool: system
    node.kubernetes.io/instance-type: Standard_D4s_v5
    topology.kubernetes.io/region: eastus
    topology.kubernetes.io/zone: "0"
status:
  allocatable: {cpu: 3860m, ephemeral-storage: 90Gi, memory: 14Gi, pods: "30"}
  capacity: {cpu: "4", ephemeral-storage: 90Gi, memory: 16Gi, pods: "30"}
  conditions:
  - {type: Ready, status: "True"}
