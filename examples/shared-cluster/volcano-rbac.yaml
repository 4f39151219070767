# The permissions of `springtide gang volcano`, for the ServiceAccount of Volcano's scheduler.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: springtide-volcano}
rules:
  - apiGroups: [""]
    resources: [configmaps, namespaces, nodes, persistentvolumeclaims, persistentvolumes, pods, resourcequotas]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [list, watch]
  - apiGroups: [node.k8s.io]
    resources: [runtimeclasses]
    verbs: [list, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch]
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses, devicetaintrules, resourceclaims, resourceclaimtemplates, resourceslices]
    verbs: [list, watch]
  - apiGroups: [scheduling.k8s.io]
    resources: [podgroups, priorityclasses, workloads]
    verbs: [list, watch]
  - apiGroups: [scheduling.volcano.sh]
    resources: [podgroups, queues]
    verbs: [list, watch]
  - apiGroups: [scheduling.x-k8s.io]
    resources: [podgroups]
    verbs: [list, watch]
  - apiGroups: [springtide.io]
    resources: [deviceprofiles, nodegroups]
    verbs: [list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [csidrivers, csinodes, csistoragecapacities, storageclasses, volumeattachments]
    verbs: [list, watch]
  - apiGroups: [topology.volcano.sh]
    resources: [hypernodes]
    verbs: [list, watch]
  # With --pre-pull-limit, add the verb create.
  - {apiGroups: [""], resources: [pods], verbs: [get, patch, delete]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [batch, batch.volcano.sh], resources: [jobs], verbs: [get, list, watch]}
  # To fail a Job that would be Complete without its evicted pods' work.
  - {apiGroups: [batch], resources: [jobs/status], verbs: [patch]}
  - {apiGroups: [jobset.x-k8s.io], resources: [jobsets], verbs: [get, list, watch]}
  # To tell which pods an update needs.
  - {apiGroups: [apps], resources: [deployments], verbs: [get, list, watch]}
  # To address an event to an evicted service.
  - {apiGroups: [leaderworkerset.x-k8s.io], resources: [leaderworkersets], verbs: [get]}
  - {apiGroups: [serving.kserve.io], resources: [inferenceservices], verbs: [get]}
  - {apiGroups: [ray.io], resources: [rayclusters], verbs: [get]}
  # To suspend a victim while its pods end.
  - {apiGroups: [ray.io], resources: [rayjobs], verbs: [get, list, watch, patch]}
  - apiGroups: [kubeflow.org]
    resources: [jaxjobs, mpijobs, paddlejobs, pytorchjobs, tfjobs, xgboostjobs]
    verbs: [get, list, watch, patch]
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: springtide-volcano}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: springtide-volcano}
subjects: [{kind: ServiceAccount, name: volcano-scheduler, namespace: volcano-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: springtide-volcano, namespace: volcano-system}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [volcano-status, volcano-cache, vcjob-fault-npu-cm], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: springtide-volcano, namespace: volcano-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: springtide-volcano}
subjects: [{kind: ServiceAccount, name: volcano-scheduler, namespace: volcano-system}]
