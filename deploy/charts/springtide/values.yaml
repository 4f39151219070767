# See docs/guides/install.md. No component is on by default, so set `enabled: true` under at least one.
# Each `config` takes the fields of docs/reference/configuration, except for addresses, certificates and
# leader election, which the chart sets.

image:
  # Without a tag. A published chart names its image. In a checkout, build one with `make image` and push it.
  repository: ""
  # Default: the chart's appVersion. May end in @sha256:...
  tag: ""
  pullPolicy: IfNotPresent

global:
  # A mirror. It replaces the registry of Springtide's image, of kube-scheduler's and of the placeholders'.
  imageRegistry: ""
  # Names of Secrets, added to the imagePullSecrets of every pod.
  imagePullSecrets: []

# Sections of HAMi's device configuration to enable with their defaults, such as hygon or vnpus (Ascend).
vendors: []
# HAMi's device configuration. It overrides those defaults, and determines kube-scheduler's managedResources.
deviceConfig:
  nvidia:
    resourceCountName: nvidia.com/gpu
    resourceMemoryName: nvidia.com/gpumem
    resourceMemoryPercentageName: nvidia.com/gpumem-percentage
    resourceCoreName: nvidia.com/gpucores
    resourcePriorityName: nvidia.com/priority

# Settings of all components. The same key under a component replaces the one here.
common:
  replicas: 2
  priorityClassName: system-cluster-critical
  imagePullSecrets: []
  nodeSelector: {kubernetes.io/os: linux}
  # The usual taint of a system pool.
  tolerations:
    - {key: CriticalAddonsOnly, operator: Exists}
  # Prefer nodes without accelerators, so that these pods keep no such node from being removed.
  affinity:
    nodeAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          preference:
            matchExpressions:
              - {key: gpu, operator: NotIn, values: ["on"]}
              - {key: ascend, operator: NotIn, values: ["on"]}
              - {key: accelerator, operator: DoesNotExist}
              - {key: nvidia.com/gpu.present, operator: NotIn, values: ["true"]}
              - {key: nvidia.com/gpu.product, operator: DoesNotExist}
              - {key: feature.node.kubernetes.io/pci-10de.present, operator: DoesNotExist}
              - {key: feature.node.kubernetes.io/amd-gpu, operator: DoesNotExist}
              - {key: intel.feature.node.kubernetes.io/gpu, operator: DoesNotExist}
              - {key: cloud.google.com/gke-accelerator, operator: DoesNotExist}
              - {key: cloud.google.com/gke-tpu-accelerator, operator: DoesNotExist}
              - {key: kubernetes.azure.com/accelerator, operator: DoesNotExist}
              - {key: k8s.amazonaws.com/accelerator, operator: DoesNotExist}
              - {key: eks.amazonaws.com/instance-gpu-count, operator: DoesNotExist}
              - {key: karpenter.k8s.aws/instance-gpu-count, operator: DoesNotExist}
              - {key: karpenter.k8s.aws/instance-accelerator-count, operator: DoesNotExist}
  podLabels: {}
  podAnnotations: {}
  # On OpenShift, runAsUser is left out so that the project assigns one.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile: {type: RuntimeDefault}
  # For an API server that cannot reach pod addresses, as on EKS with an overlay network. Each replica then needs
  # a node of its own, and NetworkPolicies do not apply.
  hostNetwork: false
  # To use an existing account, set `create: false` and `name` under one component. The chart still binds its roles.
  serviceAccount:
    create: true
    name: ""
  serviceAccountAnnotations: {}
  env: []
  extraVolumes: []
  extraVolumeMounts: []
  # Additional rules of the ClusterRole.
  extraRules: []

# A kube-scheduler with the extender and the admission webhook, in place of HAMi's. It schedules every pod with devices.
extender:
  # This has no default, so that an upgrade removes a running extender only if you set false.
  # enabled: true
  # Which new pods are refused while the webhook is down. Default: those that ask this scheduler for a device.
  # Fail: all, except in kube-system and those of this chart. Ignore: none, and device pods may then never start.
  failurePolicy: ""
  # Limit the pods that the webhook sees, for example to try it in one namespace.
  namespaceSelector: {}
  objectSelector: {}
  # The pod's HTTPS port. A private GKE cluster lets the API server reach only 443 and 10250.
  port: 8443
  config:
    schedulerName: hami-scheduler
    access: {mode: restricted}
    preemption: {evict: false}
    deviceProfiles: {enabled: true}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  kubeScheduler:
    image:
      repository: registry.k8s.io/kube-scheduler
      # Default: the cluster's version.
      tag: ""
    resources:
      requests: {cpu: 100m, memory: 512Mi}

simulation:
  enabled: false
  # A Secret whose ca.crt verifies client certificates. Without it, only tokens are accepted.
  clientCASecret: ""
  # NetworkPolicy peers that may call the service.
  clients:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: kube-system}
      podSelector:
        matchLabels: {app.kubernetes.io/name: cluster-autoscaler}
  # The `simulation` section of an ExtenderConfiguration.
  config:
    identities: [cluster-autoscaler, "system:serviceaccount:kube-system:cluster-autoscaler"]
    liveNodes: true
    tokenReview: {enabled: true, audiences: [springtide-simulation]}
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    # Request and response bodies (twice limits.bodiesMib), plus caches.
    limits: {memory: 3Gi}

autoscaler:
  enabled: false
  # Required: aws, clusterapi, externalgrpc, karpenter, kwok or placeholder.
  cloudProvider: ""
  # Flags of `springtide autoscaler`, such as {scan-interval: 30s, nodes: ["0:10:gpu"]}.
  # With karpenter or placeholder, {scale-down-in-companion-mode: true} drains half-empty and drifted nodes, and grants the right to evict.
  # {enable-provisioning-requests: true} also grants the rights to serve ProvisioningRequests,
  # and {capacity-buffer-controller-enabled: true} those to serve CapacityBuffers.
  flags: {}
  # YAML documents with NodeGroups, DeviceProfiles or priorities: --set-file autoscaler.groups=groups.yaml
  # karpenter and placeholder discover their groups. For empty groups, placeholder takes what az, gcloud or aws prints.
  groups: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

gang:
  enabled: false
  schedulerName: springtide-gang
  # See `springtide gang run --help`.
  preempt: true
  reclaim: true
  enqueue: false
  # Allow writing the ConfigMap that `fault-retry-times` needs. The namespace volcano-system must exist.
  faultRetries: false
  # Nodes that pull images in advance at a time. Above 0, the scheduler may create pods in every namespace.
  prePullLimit: 0
  # Move replicas of Deployments so that a waiting gang starts. The scheduler may then create pods in every namespace.
  moveReplicas: false
  # The text of a volcano-scheduler.conf, whose init-params change the defaults. See docs/guides/tune-preemption.md.
  volcanoConfig: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# Serves the counts of stateful replicas to HPAs. Beside prometheus-adapter, use replicasExecutor instead.
# KEDA needs neither: run `springtide replicas manifest --metrics-api keda`.
replicasAdapter:
  enabled: false
  # Register external.metrics.k8s.io. The chart refuses an API that another server has.
  externalMetrics: true
  port: 6443
  config:
    prometheus: {url: "http://prometheus.monitoring:9090"}
    metrics:
      - {name: hpa_expect_replicas, role: expected}
      - {name: hpa_stateful_index, role: index}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 256Mi}

# Scales StatefulSets directly, without an HPA or a metrics API. Each workload gets one pod and a Role in its namespace.
replicasExecutor:
  enabled: false
  # Such as {chat: {namespace: game, bounds: {min: 2, max: 12}}}. A key has up to 26 characters, and is the
  # StatefulSet's name unless you set `name`.
  workloads: {}
  config:
    source:
      prometheus: {url: "http://prometheus.monitoring:9090"}
  resources:
    requests: {cpu: 20m, memory: 96Mi}
    limits: {memory: 256Mi}

# Workloads in kube-system and in the release's namespace are not guarded.
replicasGuard:
  enabled: false
  # With Fail, a guard outage blocks every scale-down in the other namespaces.
  failurePolicy: Ignore
  port: 8443
  config:
    prometheus: {url: "http://prometheus.monitoring:9090"}
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 256Mi}

certificates:
  # selfSigned, certManager, or existing for your own Secrets named springtide-COMPONENT-tls.
  # selfSigned needs Helm to read the cluster, which `helm template` and Argo CD do not.
  mode: selfSigned
  # With certManager. Default: a CA that the chart creates.
  issuerRef: {}
  # Required with existing: the PEM certificate of the CA.
  caBundle: ""

networkPolicy:
  enabled: true
  # Peers that may read the metrics, which name pods and their devices.
  metricsClients:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}

monitoring:
  # A ServiceMonitor and a PrometheusRule; they need prometheus-operator.
  serviceMonitor: false
  alerts: false
  # A ConfigMap for Grafana's dashboard sidecar.
  dashboard: false
  # Labels by which your Prometheus selects these objects.
  labels: {}

# `helm test` runs `springtide doctor`, which submits one pod to this namespace as a dry run.
test:
  namespace: default
