# Configuration of the simulation server. Use the same device configuration as the extender.
apiVersion: v1
kind: ConfigMap
metadata:
  name: springtide-simulation
  namespace: kube-system
data:
  simulation.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ExtenderConfiguration
    simulation:
      bindAddress: 0.0.0.0:9444
      metricsBindAddress: 0.0.0.0:9395
      tls:
        certFile: /tls/tls.crt
        keyFile: /tls/tls.key
        clientCAFile: /clients/ca.crt
      # Certificate common names, SANs or usernames.
      identities:
        - cluster-autoscaler
        - system:serviceaccount:kube-system:cluster-autoscaler
      # Autoscalers send existing nodes without their pods; look up what is allocated on them.
      liveNodes: true
      tokenReview:
        enabled: true
        audiences: [springtide-simulation]
    deviceConfig:
      nvidia:
        resourceCountName: nvidia.com/gpu
        resourceMemoryName: nvidia.com/gpumem
        resourceMemoryPercentageName: nvidia.com/gpumem-percentage
        resourceCoreName: nvidia.com/gpucores
        resourcePriorityName: nvidia.com/priority
