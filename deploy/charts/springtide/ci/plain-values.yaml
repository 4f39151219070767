# `make chart` renders the plain manifests in deploy/ with these values.
image: {repository: springtide}
certificates: {mode: existing, caBundle: CA}
extender:
  enabled: true
  # Lets users turn on preemption.evict without editing the role.
  extraRules:
    - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
    - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
simulation: {enabled: true, clientCASecret: springtide-simulation-clients}
replicasAdapter: {enabled: true}
replicasGuard: {enabled: true}
