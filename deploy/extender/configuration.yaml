# Configuration of the extender and of the kube-scheduler that calls it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: springtide-extender
  namespace: kube-system
data:
  scheduler.yaml: |
    apiVersion: kubescheduler.config.k8s.io/v1
    kind: KubeSchedulerConfiguration
    leaderElection:
      leaderElect: true
      resourceName: hami-scheduler
      resourceNamespace: kube-system
    # Otherwise, above 100 nodes, the only node with free devices may never reach the extender.
    percentageOfNodesToScore: 100
    profiles:
      - schedulerName: hami-scheduler
    extenders:
      - urlPrefix: https://127.0.0.1:8443
        filterVerb: filter
        preemptVerb: preempt
        bindVerb: bind
        nodeCacheCapable: true
        httpTimeout: 30s
        enableHTTPS: true
        tlsConfig:
          insecure: true
        managedResources:
          - {name: nvidia.com/gpu, ignoredByScheduler: true}
          - {name: nvidia.com/gpumem, ignoredByScheduler: true}
          - {name: nvidia.com/gpumem-percentage, ignoredByScheduler: true}
          - {name: nvidia.com/gpucores, ignoredByScheduler: true}
          - {name: nvidia.com/priority, ignoredByScheduler: true}
  extender.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ExtenderConfiguration
    bindAddress: 0.0.0.0:8443
    metricsBindAddress: :9395
    tls:
      certFile: /tls/tls.crt
      keyFile: /tls/tls.key
    # Only the kube-scheduler in this pod may schedule.
    access:
      mode: restricted
      whyIdentities: ["system:serviceaccount:kube-system:springtide-why"]
    # To schedule Ascend devices, also add their chips to deviceConfig and managedResources.
    enableAscend: false
    schedulerName: hami-scheduler
    leaderElection:
      enabled: true
      namespace: kube-system
      name: hami-scheduler
    # Set to true to evict lower-priority pods when devices are short; see docs/guides/preemption.md.
    preemption:
      evict: false
    # Needs deploy/crds/deviceprofiles.springtide.io.yaml.
    deviceProfiles:
      enabled: true
    # HAMi's device configuration, unchanged. Use deviceConfigFile to read it from a file.
    deviceConfig:
      nvidia:
        resourceCountName: nvidia.com/gpu
        resourceMemoryName: nvidia.com/gpumem
        resourceMemoryPercentageName: nvidia.com/gpumem-percentage
        resourceCoreName: nvidia.com/gpucores
        resourcePriorityName: nvidia.com/priority
