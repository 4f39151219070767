# The custom kinds of workload. `kind.py` explains the fields of a row, `keys.py` its `keys`, and
# `patterns.py` the words that start with `$`. A kind comes after those that it creates.
#
# Springtide reads table.json, which loads faster. Run `make chart` to write it from this file.

- group: batch.volcano.sh
  kind: Job
  versions: [v1alpha1]
  source: Volcano 1.15.1
  rules: volcano.VolcanoJob
  short_names: [vcjob, vj]
  keys:
    read: [minAvailable, schedulerName, priorityClassName, queue, policies, maxRetry]
    harmless: [minSuccess, plugins, runningEstimate, ttlSecondsAfterFinished]
    below:
      volumes.*: {read: [volumeClaimName, volumeClaim], harmless: [mountPath]}
      networkTopology: &volcano-topology {read: [mode, highestTierAllowed, highestTierName]}
      tasks.*:
        read: [name, replicas, minAvailable, template, dependsOn, policies, topologyPolicy]
        harmless: [maxRetry]
        below:
          partitionPolicy:
            read: [partitionSize, minPartitions]
            harmless: [totalPartitions]
            below:
              networkTopology: *volcano-topology
  roles:
    - path: spec.tasks.*
      name_path: name
      counts: [{path: replicas, default: 0}]
      gang_minimum: minAvailable
      depends_on: dependsOn.name
  gang: {when: [path: spec], minimum: spec.minAvailable}
  inherited: [schedulerName, priorityClassName]
  scheduler: volcano
  has_volcano_spec: true
  name_labels: [volcano.sh/job-name]
  role_labels: [volcano.sh/task-spec]
  index_label: volcano.sh/task-index
  numbers_pod_names: true
  operator: volcano-controllers?
  controller_name: Volcano's job controller
  is_batch: true
  end:
    path: status.state.phase
    succeeded: [Completed]
    failed: [Failed, Aborted, Terminated]
    time_path: status.state.lastTransitionTime
  unsupported: [{path: spec.tasks.*.topologyPolicy, values: [restricted, single-numa-node]}]
  idle: [{path: status.state.phase, values: [Completing, Aborting, Terminating]}]
  has_eviction_terms: true

- &common-job
  group: mindxdl.gitee.com
  kind: AscendJob
  source: MindCluster 22bb3d98
  rules: kubeflow.CommonJob
  keys:
    read: [schedulerName]
    harmless: [successPolicy]
    below:
      replicaSpecs.*: &replica-spec {read: [replicas, template, restartPolicy]}
      runPolicy: &run-policy
        read: [suspend, managedBy, activeDeadlineSeconds, backoffLimit, cleanPodPolicy]
        harmless: [ttlSecondsAfterFinished]
        below:
          schedulingPolicy:
            read: [minAvailable, queue, priorityClass]
            harmless: [minResources, scheduleTimeoutSeconds]
  roles: [{path: spec.replicaSpecs.*, counts: &replicas [path: replicas]}]
  gang:
    when: [path: spec.runPolicy.schedulingPolicy]
    minimum: spec.runPolicy.schedulingPolicy.minAvailable
    staged: [{path: spec.launcherCreationPolicy, values: [WaitForWorkersReady]}]
  inherited: [schedulerName]
  name_labels: [training.kubeflow.org/job-name, job-name]
  role_labels: [training.kubeflow.org/replica-type, training.kubeflow.org/job-role]
  index_label: training.kubeflow.org/replica-index
  leading_roles: [master, chief, launcher]
  has_fixed_roles: true
  is_batch: true
  suspend: spec.runPolicy.suspend
  idle_conditions: [Succeeded, Failed]

- &kubeflow-job
  <<: *common-job
  group: kubeflow.org
  kind: PyTorchJob
  source: Training Operator 1.9
  rules: kubeflow.PyTorchJob
  keys:
    harmless: [nprocPerNode]
    below:
      pytorchReplicaSpecs.*: *replica-spec
      runPolicy: *run-policy
      elasticPolicy: &elastic-policy
        read: [minReplicas]
        harmless:
          [maxReplicas, maxRestarts, metrics, nProcPerNode, rdzvBackend, rdzvConf, rdzvHost, rdzvId, rdzvPort,
           standalone]
  roles: [{path: spec.pytorchReplicaSpecs.*, counts: *replicas}]
  name_labels: [training.kubeflow.org/job-name]
  operator: training-operator|mpi-operator
  has_kueue_integration: true
  kueue_priority_class: spec.runPolicy.schedulingPolicy.priorityClass
  has_eviction_terms: true
  is_saved_by_suspension: true
  deadline: spec.runPolicy.activeDeadlineSeconds

- <<: *kubeflow-job
  kind: TFJob
  rules: kubeflow.TfJob
  keys:
    read: [enableDynamicWorker]
    harmless: [successPolicy]
    below:
      tfReplicaSpecs.*: *replica-spec
      runPolicy: *run-policy
  roles: [{path: spec.tfReplicaSpecs.*, counts: *replicas}]

- <<: *kubeflow-job
  kind: MPIJob
  versions: [v2beta1, v1]
  source: MPI Operator 0.8
  rules: kubeflow.MpiJob
  keys:
    read: [launcherCreationPolicy, cleanPodPolicy]
    harmless: [mainContainer, mpiImplementation, runLauncherAsWorker, slotsPerWorker, sshAuthMountPath]
    below:
      mpiReplicaSpecs.*: *replica-spec
      runPolicy: *run-policy
  roles: [{path: spec.mpiReplicaSpecs.*, counts: *replicas}]
  child_kind: Job
  named_children: [Job]

- <<: *kubeflow-job
  kind: XGBoostJob
  rules: kubeflow.KubeflowJob
  keys: {below: {xgbReplicaSpecs.*: *replica-spec, runPolicy: *run-policy}}
  roles: [{path: spec.xgbReplicaSpecs.*, counts: *replicas}]

- <<: *kubeflow-job
  kind: PaddleJob
  rules: kubeflow.PaddleJob
  keys: {below: {paddleReplicaSpecs.*: *replica-spec, runPolicy: *run-policy, elasticPolicy: *elastic-policy}}
  roles: [{path: spec.paddleReplicaSpecs.*, counts: *replicas}]

- <<: *kubeflow-job
  kind: JAXJob
  rules: kubeflow.KubeflowJob
  keys: {below: {jaxReplicaSpecs.*: *replica-spec, runPolicy: *run-policy}}
  roles: [{path: spec.jaxReplicaSpecs.*, counts: *replicas}]

- <<: &replicated-jobs
    roles:
      - path: spec.replicatedJobs.*
        name_path: name
        pod: $(template.spec.template)
        counts:
          - path: replicas
          - {path: template.spec.parallelism, at_most: template.spec.completions, has_waves: true}
        added_labels: [[jobset.sigs.k8s.io/job-key, ""]]
        own_labels:
          - [jobset.sigs.k8s.io/job-key, &job "{name}-{role}-{child}"]
          - [job-name, *job]
          - [batch.kubernetes.io/job-name, *job]
          - [controller-uid, *job]
          - [batch.kubernetes.io/controller-uid, *job]
          - [jobset.sigs.k8s.io/job-index, "{child}"]
          - [batch.kubernetes.io/job-completion-index, "{pod}"]
        claim_suffix: "{name}"
    name_labels: [jobset.sigs.k8s.io/jobset-name]
    role_labels: [jobset.sigs.k8s.io/replicatedjob-name]
    owns_indirectly: true
    restarts_together: true
    exclusive_unit: [jobset.sigs.k8s.io/job-key, Job]
    has_kueue_integration: true
    kueue_job_labels: spec.replicatedJobs.*.template.metadata.labels
  group: jobset.x-k8s.io
  kind: JobSet
  versions: [v1alpha2]
  source: JobSet 0.13.1
  rules: jobset.JobSet
  keys: &job-set
    read: [suspend, managedBy, coordinator, failurePolicy, startupPolicy]
    harmless: [activeDeadlineSeconds, network, successPolicy, ttlSecondsAfterFinished]
    below:
      volumeClaimPolicies.*: {read: [templates], harmless: [retentionPolicy]}
      scheduling: &set-scheduling
        harmless: &gang-policies [schedulingPolicy, disruptionMode]
        below:
          replicatedJobs.*:
            harmless: [schedulingPolicy, disruptionMode, targetReplicatedJobs]
            below:
              job: &gang-policy {harmless: *gang-policies}
      replicatedJobs.*:
        read: [name, replicas, dependsOn]
        harmless: [groupName]
        below:
          template:
            read: [metadata]
            below:
              spec:
                read: [template, parallelism, completions, backoffLimit, podFailurePolicy]
                harmless:
                  [activeDeadlineSeconds, backoffLimitPerIndex, completionMode, manualSelector, maxFailedIndexes,
                   podReplacementPolicy, selector, successPolicy, suspend, ttlSecondsAfterFinished]
                below:
                  scheduling: *gang-policy
  gang:
    <<: &ordered-jobs
      staged:
        - path: spec.replicatedJobs.*.dependsOn
        - {path: spec.startupPolicy.startupPolicyOrder, values: [InOrder]}
      sequential: [{path: spec.replicatedJobs.*.dependsOn.*.status, values: [Complete]}]
    has_pod_groups: false
  has_complete_templates: true
  child_kind: Job
  is_batch: true
  runs_in_turns: true
  idle_conditions: [Completed, Failed]
  immutable: [replicatedJobs, volumeClaimPolicies, startupPolicy, successPolicy]
  has_eviction_terms: true
  unsupported:
    - path: metadata.annotations["alpha.jobset.sigs.k8s.io/exclusive-topology"]
    - path: spec.replicatedJobs.*.template.metadata.annotations["alpha.jobset.sigs.k8s.io/exclusive-topology"]

- <<: *replicated-jobs
  group: trainer.kubeflow.org
  kind: TrainJob
  versions: [v1alpha1]
  source: Kubeflow Trainer 2.4.0
  rules: trainer.TrainJob
  runtimes: [TrainingRuntime, ClusterTrainingRuntime]
  runtime_keys: &training-runtime
    below:
      mlPolicy:
        read: [numNodes]
        harmless: [flux, jax, torch, xgboost]
        below:
          mpi: {read: [runLauncherAsNode], harmless: [mpiImplementation, numProcPerNode, sshAuthMountPath]}
      podGroupPolicy:
        harmless: [coscheduling]
        below:
          volcano: {below: {networkTopology: *volcano-topology}}
      scheduling: *set-scheduling
      template: {read: [metadata], below: {spec: *job-set}}
  keys:
    read: [runtimeRef, suspend, managedBy, podSpecOverrides]
    harmless: [activeDeadlineSeconds, annotations, initializer, labels]
    below:
      trainer: {read: [numNodes, resourcesPerNode], harmless: [args, command, env, image, numProcPerNode]}
      podTemplateOverrides.*: {read: [targetJobs, metadata, spec]}
      runtimePatches.*:
        harmless: [manager, time]
        below:
          trainingRuntimeSpec: *training-runtime
  gang: {<<: *ordered-jobs, when: [path: spec.podGroupPolicy]}
  has_volcano_spec: true
  borrows_labels: true
  delegates: true
  operator: trainer-controller
  idle_conditions: [Complete, Failed]
  immutable: [trainer, runtimeRef, initializer]

- group: leaderworkerset.x-k8s.io
  kind: LeaderWorkerSet
  source: LeaderWorkerSet 1.1.0
  rules: leader_worker_set.LeaderWorkerSet
  short_names: [lws]
  keys: &leader-worker-set
    read: [replicas, startupPolicy, groupIdentity]
    harmless: [groupReplacementPolicy, networkConfig, podTerminationPolicy, rolloutStrategy]
    below:
      leaderWorkerTemplate:
        read: [size, leaderTemplate, workerTemplate, volumeClaimTemplates]
        harmless:
          [maxGroupRestarts, persistentVolumeClaimRetentionPolicy, restartBackoff, restartPolicy, subGroupPolicy]
      placementPolicy:
        read: [type]
        harmless: [topology]
        below:
          subGroup: &exclusive-placement {read: [type], harmless: [topology]}
      scheduling:
        harmless: *gang-policies
        below:
          replica: {harmless: *gang-policies, below: {leader: *gang-policy, worker: *gang-policy}}
  roles:
    - &leaders
      path: spec
      name: leader
      label_value: "0"
      pod: $(leaderWorkerTemplate.leaderTemplate|$(leaderWorkerTemplate.workerTemplate))
      counts: *replicas
      added_labels: [[leaderworkerset.sigs.k8s.io/group-key, ""]]
      own_labels:
        - &group-index [leaderworkerset.sigs.k8s.io/group-index, "{child}"]
        - &group-key [leaderworkerset.sigs.k8s.io/group-key, "{name}-{child}"]
      claims: $(leaderWorkerTemplate.volumeClaimTemplates)
      claim_suffix: "{name}-{child}"
    - <<: *leaders
      name: worker
      label_value: ""
      pod: $(leaderWorkerTemplate.workerTemplate)
      counts: [path: replicas, {path: leaderWorkerTemplate.size, minus: 1}]
      own_labels: [*group-index, *group-key, [&worker-index leaderworkerset.sigs.k8s.io/worker-index, "{rank}"]]
      claim_suffix: "{name}-{child}-{rank}"
  gang:
    replicas: spec.replicas
    replica_label: leaderworkerset.sigs.k8s.io/group-index
    staged:
      - {path: spec.startupPolicy, values: [LeaderReady]}
      - &exclusive-groups {path: 'metadata.annotations["leaderworkerset.sigs.k8s.io/exclusive-topology"]'}
      - &placed-groups {path: spec.placementPolicy.type, unlike: None}
  has_complete_templates: true
  name_labels: [leaderworkerset.sigs.k8s.io/name]
  role_labels: [*worker-index]
  index_label: *worker-index
  leading_roles: [leader]
  restarts_together: true
  group_size_annotation: leaderworkerset.sigs.k8s.io/size
  exclusive_unit: [leaderworkerset.sigs.k8s.io/group-key, group]
  owns_indirectly: true
  child_kind: StatefulSet
  operator: lws-controller
  is_service: true
  is_scalable: true
  immutable: [leaderWorkerTemplate.volumeClaimTemplates, leaderWorkerTemplate.subGroupPolicy.subGroupSize]
  revision_label: leaderworkerset.sigs.k8s.io/template-revision-hash
  updating_condition: UpdateInProgress
  reports_generation: true
  rollout_remedy: >-
    Raise maxUnavailable in its rolloutStrategy.
    Groups that the update adds must start first, so raise replicas only afterwards.
  has_kueue_integration: true
  is_queued_by_group: true
  unsupported:
    - *exclusive-groups
    - *placed-groups
    - {path: spec.placementPolicy.subGroup.type, unlike: None}
    - path: metadata.annotations["leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology"]

- <<: &ray
    group: ray.io
    versions: [v1, v1alpha1]
    source: KubeRay 1.8.0
    gang:
      when:
        - path: metadata.labels["ray.io/gang-scheduling-enabled"]
        - path: metadata.labels["ray.io/scheduler-name"]
        - path: metadata.labels["volcano.sh/queue-name"]
    has_volcano_spec: true
    role_labels: [ray.io/group]
    leading_roles: [head]
    operator: kuberay-operator
    has_kueue_integration: true
    added_init_containers: [wait-gcs-ready]
  kind: RayCluster
  rules: kuberay.RayCluster
  keys: &ray-cluster
    read: [suspend, idleSuspend, managedBy, enableInTreeAutoscaling]
    harmless:
      [authOptions, headServiceAnnotations, idleTerminationOptions, networkPolicy, rayVersion, tlsOptions,
       upgradeStrategy]
    below:
      autoscalerOptions:
        read: [resources]
        harmless:
          [args, command, env, envFrom, idleTimeoutSeconds, image, imagePullPolicy, securityContext, upscalingMode,
           version, volumeMounts]
      gcsFaultToleranceOptions:
        read: [backend]
        harmless: [externalStorageNamespace, redisAddress, redisPassword, redisUsername]
      historyServerOptions:
        below:
          collectorOptions: {read: [resources], harmless: [env, image, imagePullPolicy, securityContext]}
      headGroupSpec:
        read: [template]
        harmless: [enableIngress, headService, ingressOptions, labels, rayStartParams, resources, serviceType]
      workerGroupSpecs.*:
        read: [groupName, template, replicas, minReplicas, maxReplicas, numOfHosts, suspend]
        harmless: [idleTimeoutSeconds, labels, priority, rayStartParams, resources, scaleStrategy]
  roles:
    - &head
      path: spec.headGroupSpec
      name: head
      label_value: headgroup
      added_labels: [&head-type [ray.io/node-type, head], &ray-node [ray.io/is-ray-node, "yes"]]
    - &ray-workers
      path: spec.workerGroupSpecs.*
      name_path: groupName
      counts:
        - &ray-replicas {path: replicas, default: 0, at_least: minReplicas, at_most: maxReplicas}
        - path: numOfHosts
      unless: {path: suspend}
      gang_minimum: gangMinimum  # Set by the rules.
      added_labels: [&worker-type [ray.io/node-type, worker], *ray-node]
      own_labels:
        - [ray.io/worker-group-replica-index, "{child}"]
        - [ray.io/worker-group-replica-name, "{name}-{role}-{child}"]
        - [ray.io/replica-host-index, "{pod}"]
  idle: [path: spec.idleSuspend]
  name_labels: [ray.io/cluster]
  is_service: true
  has_run_conditions: [RayClusterProvisioned]

- <<: *ray
  kind: RayJob
  rules: kuberay.RayJob
  keys:
    read:
      [suspend, managedBy, clusterSelector, submissionMode, submitterPodTemplate, activeDeadlineSeconds, backoffLimit,
       deletionStrategy, shutdownAfterJobFinishes, ttlSecondsAfterFinished]
    harmless:
      [entrypoint, entrypointNumCpus, entrypointNumGpus, entrypointResources, jobId, metadata,
       preRunningDeadlineSeconds, runtimeEnvYAML, submitterConfig]
    below:
      rayClusterSpec: *ray-cluster
  roles:
    - &child-head
      <<: *head
      path: spec.rayClusterSpec.headGroupSpec
      added_labels: [*head-type, *ray-node, [ray.io/cluster, ""]]
    - &child-workers
      <<: *ray-workers
      path: spec.rayClusterSpec.workerGroupSpecs.*
      added_labels: [*worker-type, *ray-node, [ray.io/cluster, ""]]
    - path: spec
      name: submitter
      label_value: ""
      only_if: {path: submissionMode, values: [null, K8sJobMode]}
      pod: $(submitterPodTemplate|$($.submitter))  # The default is set by the rules.
      joins_gang: false
  delegates: true
  child_kind: Job
  named_children: [RayCluster, Job]
  cluster_kind: RayCluster
  starting: [{path: status.jobDeploymentStatus, values: [Initializing]}]
  end:
    path: status.jobDeploymentStatus
    succeeded: [Complete]
    failed: [Failed, ValidationFailed]
    time_path: status.endTime
  has_eviction_terms: true
  is_saved_by_suspension: true
  deadline: spec.activeDeadlineSeconds

- <<: *ray
  kind: RayService
  rules: kuberay.RayService
  keys:
    read: [suspend, managedBy, upgradeStrategy]
    harmless:
      [deploymentUnhealthySecondThreshold, excludeHeadPodFromServeSvc, rayClusterDeletionDelaySeconds, serveConfigV2,
       serveService, serviceUnhealthySecondThreshold]
    below:
      rayClusterConfig: *ray-cluster
  roles:
    - {<<: *child-head, path: spec.rayClusterConfig.headGroupSpec}
    - {<<: *child-workers, path: spec.rayClusterConfig.workerGroupSpecs.*}
  delegates: true
  named_children: [RayCluster]
  is_service: true
  # As `BuildPod`. The value says only whether the pod takes traffic now.
  service_label: ray.io/serve
  revision_label: ray.io/cluster
  updating_condition: UpgradeInProgress
  rollout_problem: >-
    cannot finish its upgrade: its new cluster needs the {room} of the old one,
    which serves until the new one is ready
  rollout_remedy: Make room for a second cluster, or delete and recreate the service.
  name_maps: [applicationStatuses]

- group: serving.kserve.io
  kind: InferenceService
  versions: [v1beta1]
  source: KServe 0.21.0
  rules: kserve.InferenceService
  short_names: [isvc]
  runtimes: [ServingRuntime, ClusterServingRuntime]
  runtime_keys:
    read: [labels, annotations, disabled, multiModel, protocolVersions, supportedModelFormats, status]
    harmless: [builtInAdapter, grpcDataEndpoint, grpcEndpoint, httpDataEndpoint, replicas, storageHelper]
    is_pod_spec: true
    below:
      workerSpec: &kserve-worker
        read: [labels, annotations, pipelineParallelSize, tensorParallelSize]
        is_pod_spec: true
  keys:
    read: [canary]
    harmless: [tracing]
    below:
      predictor: &kserve-component
        read: [labels, annotations, minReplicas, storageUris]
        harmless:
          [autoScaling, batcher, canaryTrafficPercent, containerConcurrency, deploymentStrategy, logger, maxReplicas,
           name, scaleMetric, scaleMetricType, scaleTarget, storageContainerName, timeout]
        is_pod_spec: true
        below:
          workerSpec: *kserve-worker
          model: &kserve-model
            read: [resources, modelFormat, runtime, protocolVersion, storageUri]
            harmless:
              [confidential, config, runtimeVersion, storage, type, args, command, env, envFrom, image, imagePullPolicy,
               lifecycle, livenessProbe, name, ports, readinessProbe, resizePolicy, restartPolicy, restartPolicyRules,
               securityContext, startupProbe, stdin, stdinOnce, terminationMessagePath, terminationMessagePolicy, tty,
               volumeDevices, volumeMounts, workingDir]
          sklearn: *kserve-model
          xgboost: *kserve-model
          tensorflow: *kserve-model
          pytorch: *kserve-model
          triton: *kserve-model
          onnx: *kserve-model
          huggingface: *kserve-model
          pmml: *kserve-model
          lightgbm: *kserve-model
          paddle: *kserve-model
          art: *kserve-model
          alibi: *kserve-model
          aix: *kserve-model
      transformer: *kserve-component
      explainer: *kserve-component
  roles:
    - {path: spec.predictor, name: predictor, counts: *replicas}
    - {path: spec.worker, name: worker, counts: *replicas}
    - {path: spec.transformer, name: transformer, counts: *replicas}
    - {path: spec.explainer, name: explainer, counts: *replicas}
  name_labels: [serving.kserve.io/inferenceservice]
  role_labels: [component]
  owns_indirectly: true
  delegates: true
  operator: kserve-controller
  is_service: true
  idle: &stopped [{path: 'metadata.annotations["serving.kserve.io/stop"]', values: ["true"]}]
  idle_conditions: [Ready]
  rolls_each_role: true
  rollout_remedy: Set the component's deploymentStrategy to Recreate. On Knative, delete the old revision.
  unsupported: [{path: 'metadata.annotations["serving.kserve.io/deploymentMode"]', values: [ModelMesh]}]
  gaps: [{path: spec.canary.*, message: "the pods of its canaries, which run beside the predictor, are not modelled."}]

- # The operator of each such service creates children at once, which then show what it lacks.
  <<: &service
    listing: report
    is_service: true
    delegates: true
    owns_indirectly: true
    rollout_remedy: Make room for one more pod, or let that part's strategy remove an old pod first.
  group: serving.kserve.io
  kind: LLMInferenceService
  versions: &llm-versions [v1alpha2, v1alpha1]
  source: KServe 0.21.0
  rules: kserve_llm.LlmInferenceService
  short_names: [llmisvc]
  runtimes: [LLMInferenceServiceConfig]
  runtime_versions: *llm-versions
  runtime_namespace: kserve
  keys:
    read: [replicas, template, worker, labels, annotations, baseRefs]
    harmless: [rolloutStrategy, runtime, tracing, trustRemoteCode]
    below:
      model: {read: [uri, lora], harmless: [confidential, criticality, name]}
      storageInitializer: {read: [enabled]}
      parallelism: &parallelism {read: [data, dataLocal, pipeline], harmless: [dataRPCPort, expert, tensor]}
      scaling: &llm-scaling {read: [minReplicas], harmless: [keda, maxReplicas, wva]}
      kvCacheOffloading: &kv-cache {read: [secondary], harmless: [cpu, evictionPolicy]}
      prefill:
        read: [replicas, template, worker, labels, annotations]
        harmless: [rolloutStrategy]
        below:
          parallelism: *parallelism
          scaling: *llm-scaling
          kvCacheOffloading: *kv-cache
      router:
        harmless: [gateway, ingress, route]
        below:
          scheduler:
            read: [replicas, template, pool, config]
            harmless: [annotations, labels]
            below:
              tokenizer: {read: [template]}
  roles:
    - &llm-single
      path: spec
      name: main
      label_value: llminferenceservice-workload
      unless: {path: worker}
      pod:
        metadata: &queued-metadata
          $merge:
            - labels: {$copy: &queue-labels [kueue.x-k8s.io/queue-name, kai.scheduler/queue], from: $.metadata.labels}
            - $copy: [labels, annotations]
        spec: {$merge: [$($.storage), $(template)]}  # The rules set `storage`.
      counts: [&llm-replicas {path: replicas, default: {path: scaling.minReplicas}}]
    - &llm-leaders
      <<: *llm-single
      name: leader
      label_value: llminferenceservice-workload-leader
      unless: null
      only_if: {path: worker}
    - &llm-workers
      <<: *llm-leaders
      name: worker
      label_value: llminferenceservice-workload-worker
      pod: {metadata: *queued-metadata, spec: {$merge: [$($.storage), $(worker)]}}
      counts:
        - *llm-replicas
        # As `GetSize`.
        - {path: parallelism.data, divisor: parallelism.dataLocal, default: {path: parallelism.pipeline}, minus: 1}
    - {<<: *llm-single, path: spec.prefill, name: prefill, label_value: llminferenceservice-workload-prefill}
    - <<: *llm-leaders
      path: spec.prefill
      name: prefill-leader
      label_value: llminferenceservice-workload-leader-prefill
    - <<: *llm-workers
      path: spec.prefill
      name: prefill-worker
      label_value: llminferenceservice-workload-worker-prefill
    - path: spec.router.scheduler
      name: router
      label_value: llminferenceservice-router-scheduler
      unless: {path: pool.ref}
      pod: {spec: $(template)}
      counts: *replicas
    - {path: spec.router.scheduler.tokenizer, name: tokenizer, pod: {spec: $(template)}}
  name_labels: [app.kubernetes.io/name]
  mark: [app.kubernetes.io/part-of, llminferenceservice]
  role_labels: [app.kubernetes.io/component]
  other_labels: [llm-d.ai/, kserve.io/, leaderworkerset.]
  operator: llmisvc-controller
  idle: *stopped
  ready_condition: Ready
  rolls_each_role: true
  gaps:
    - path: metadata.annotations["serving.kserve.io/exp-dra-device-class"]
      message: &own-claims the device claims that its operator creates are not modelled.
    - {path: spec.kvCacheOffloading.secondary, message: &tiers the disks of its cache are not modelled.}
    - {path: spec.prefill.kvCacheOffloading.secondary, message: *tiers}

- &nim
  <<: *service
  group: apps.nvidia.com
  kind: NIMService
  versions: [v1alpha1]
  source: NIM Operator 3.1.4
  rules: nim.Nim
  runtimes: [NIMCache]
  keys: &nim-service
    read:
      [replicas, image, labels, annotations, affinity, nodeSelector, tolerations, schedulerName, priorityClassName,
       runtimeClassName, inferencePlatform, scale, expose]
    harmless:
      [args, authSecret, command, env, groupID, livenessProbe, metrics, podAffinity, proxy, readinessProbe,
       startupProbe, userID]
    below:
      resources: {read: [requests, limits], harmless: [claims]}
      storage: {read: [nimCache, pvc, emptyDir, hostPath], harmless: [readOnly, sharedMemorySizeLimit]}
      draResources.*: {read: [resourceClaimName, resourceClaimTemplateName, claimCreationSpec], harmless: [requests]}
      multiNode:
        read: [computeDomain]
        harmless: [backendType, mpi, ray]
        below:
          parallelism: {read: [pipeline], harmless: [tensor]}
      initContainers.*: &nim-container {harmless: [args, command, env, image, name, workingDir]}
      sidecarContainers.*: *nim-container
  roles:
    # The rules set `replicas` and `store`.
    - &nim-server
      path: ""
      name_path: metadata.name
      pod:
        metadata: {$copy: [labels, annotations], from: spec}
        spec:
          $merge:
            - {$copy: [nodeSelector, tolerations, schedulerName, priorityClassName, runtimeClassName], from: spec}
            # The operator leaves the affinity out of a LeaderWorkerSet.
            - {$if: spec.multiNode, in: [null], then: {affinity: $(spec.affinity)}}
            - containers:
                - name: nim
                  resources:
                    $merge:
                      - $if: spec.inferencePlatform
                        in: [kserve]
                        then: {requests: &kserve-default {cpu: "1", memory: 2Gi}, limits: *kserve-default}
                      - {$copy: [requests, limits], from: spec.resources}
              volumes: {$if: store.name, then: [{name: store, persistentVolumeClaim: {claimName: $(store.name)}}]}
              resourceClaims:
                $each: spec.draResources.*
                item:
                  name: $(resourceClaimName|$(resourceClaimTemplateName))
                  resourceClaimName: $(resourceClaimName)
                  resourceClaimTemplateName: $(resourceClaimTemplateName)
      counts: [path: replicas, path: spec.multiNode.parallelism.pipeline]
      claims:
        $if: store.create
        then:
          - metadata: {name: $(store.name)}
            spec:
              storageClassName: $(store.storageClass)
              accessModes: [$(store.volumeAccessMode)]
              resources: {requests: {storage: $(store.size)}}
    - &nim-router
      path: ""
      name_path: metadata.name
      suffix: -epp
      only_if: {path: spec.expose.router.eppConfig}
      pod: {spec: {containers: [name: epp]}}
  name_labels: [app.kubernetes.io/instance]
  mark: [app.kubernetes.io/part-of, nim-service]
  role_labels: [app]
  other_labels: [app.kubernetes.io/]
  operator: nim-operator
  is_scalable: true
  ready_condition: Ready
  rolls_each_role: true
  gaps:
    - {path: spec.draResources.*.claimCreationSpec, message: *own-claims}
    - {path: spec.multiNode.computeDomain, message: *own-claims}
  refusals:
    - &nim-groups
      path: spec
      when: [path: multiNode, {path: replicas, values: [null]}, {path: scale, values: [null]}]
      message: multiNode needs replicas; set them
    - &nim-scale
      path: spec
      when: [path: scale.enabled, path: replicas]
      message: replicas and scale.enabled exclude each other; remove one

- <<: *nim
  kind: NIMPipeline
  keys: {below: {services.*: {read: [name, enabled], harmless: [dependencies], below: {spec: *nim-service}}}}
  roles:
    - {<<: *nim-server, path: spec.services.*, name_path: name}
    - {<<: *nim-router, path: spec.services.*, name_path: name}
  name_labels: []
  owns_indirectly: false
  is_scalable: false
  ready_condition: ""
  gaps:
    - {path: spec.services.*.spec.draResources.*.claimCreationSpec, message: *own-claims}
    - {path: spec.services.*.spec.multiNode.computeDomain, message: *own-claims}
  refusals: [{<<: *nim-groups, path: spec.services.*.spec}, {<<: *nim-scale, path: spec.services.*.spec}]

- <<: *service
  group: orchestration.aibrix.ai
  kind: StormService
  versions: [v1alpha1]
  source: AIBrix 0.8.0
  keys:
    read: [replicas, mode]
    harmless:
      [disruptionTolerance, paused, progressDeadlineSeconds, revisionHistoryLimit, selector, stateful, updateStrategy]
    below:
      template:
        harmless: [metadata]
        below:
          spec:
            read: [schedulingStrategy]
            harmless: [updateStrategy]
            below:
              topologyPolicy: {read: [mode], harmless: [key, scope]}
              roles.*:
                read: [name, replicas, podGroupSize, template, schedulingStrategy]
                harmless: [disruptionTolerance, drain, stateful, updateStrategy, upgradeOrder]
  roles:
    - path: spec.template.spec.roles.*
      name_path: name
      pod:
        $merge:
          - $if: $.metadata.annotations["model.aibrix.ai/sidecar-injection"]
            then:
              spec:
                containers:
                  - name: aibrix-runtime
                    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {cpu: 500m, memory: 512Mi}}
          - $(template)
      counts: [path: $.spec.replicas, {path: replicas, default: 0}, path: podGroupSize]
  name_labels: [storm-service-name]
  role_labels: [role-name]
  other_labels: [roleset-name, role-template-hash, stormservice.]
  pod_owners: [RoleSet, PodSet]
  operator: aibrix-controller
  is_scalable: true
  ready_condition: Ready
  unsupported:
    - {path: spec.template.spec.topologyPolicy.mode, values: [Required]}
    - path: spec.template.spec.schedulingStrategy
    - path: spec.template.spec.roles.*.schedulingStrategy
  refusals:
    - path: spec
      when: [{path: mode, values: [Pooled]}, {path: replicas, unlike: "[01]"}]
      message: the mode Pooled allows one replica; scale its roles instead

- <<: *service
  group: orchestration.aibrix.ai
  kind: RayClusterFleet
  versions: [v1alpha1]
  source: AIBrix 0.8.0
  rules: kuberay.RayClusterFleet
  keys:
    read: [replicas, paused, strategy]
    harmless: [minReadySeconds, progressDeadlineSeconds, revisionHistoryLimit, selector]
    below:
      template: {read: [metadata], below: {spec: *ray-cluster}}
  roles:
    - {<<: *child-head, path: spec.template.spec.headGroupSpec, counts: [path: $.spec.replicas]}
    - <<: *child-workers
      path: spec.template.spec.workerGroupSpecs.*
      counts: [path: $.spec.replicas, *ray-replicas, path: numOfHosts]
  name_labels: [&fleet-name orchestration.aibrix.ai/raycluster-fleet-name]
  role_labels: [ray.io/group]
  service_label: *fleet-name
  operator: aibrix-controller
  is_scalable: true
  suspend: spec.template.spec.suspend
  unsupported: [path: 'spec.template.metadata.labels["ray.io/scheduler-name"]']
  refusals:
    - {path: spec, when: [path: paused], message: it is paused; set paused to false}
    - {path: spec, when: [{path: strategy.type, values: [null]}], message: &no-strategy strategy.type has no default; set it}
    - {path: spec, when: [{path: strategy, values: [null]}], message: *no-strategy}
    - path: spec.strategy
      when: [{path: type, values: [RollingUpdate]}, {path: rollingUpdate, values: [null]}]
      message: rollingUpdate has no default; set its maxSurge and maxUnavailable

- <<: *service
  group: production-stack.vllm.ai
  kind: VLLMRuntime
  versions: [v1alpha1]
  source: vLLM Production Stack 0.1.14
  keys:
    harmless: [autoscalingConfig, lmCacheConfig, model, vllmConfig]
    below:
      storageConfig: {read: [enabled, storageClassName, accessMode, size], harmless: [mountPath, volumeName]}
      deploymentConfig:
        read: [replicas, podAnnotations, runtimeClass, toleration, nodeSelectorTerms]
        harmless: [deploymentStrategy, image, shmSize]
        below:
          resources: &stack-resources {read: [cpu, memory, gpu, gpuType]}
          sidecarConfig:
            read: [enabled]
            harmless: [args, command, env, image, mountPath, name]
            below:
              resources: *stack-resources
  roles:
    - path: spec.deploymentConfig
      name_path: $.metadata.name
      pod:
        metadata: {labels: $($.metadata.labels), annotations: $(podAnnotations)}
        spec:
          runtimeClassName: $(runtimeClass|nvidia)
          tolerations: $(toleration)
          affinity:
            nodeAffinity:
              requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: $(nodeSelectorTerms)}
          containers:
            - name: vllm
              resources:
                limits:
                  cpu: $(resources.cpu)
                  memory: $(resources.memory)
                  $(resources.gpuType|nvidia.com/gpu): $(resources.gpu)
            - $if: sidecarConfig.enabled
              then:
                name: sidecar
                resources:
                  limits:
                    cpu: $(sidecarConfig.resources.cpu|500m)
                    memory: $(sidecarConfig.resources.memory|128Mi)
                    $(sidecarConfig.resources.gpuType|nvidia.com/gpu): $(sidecarConfig.resources.gpu)
          volumes:
            $if: $.spec.storageConfig.enabled
            then: [{name: store, persistentVolumeClaim: {claimName: $($.metadata.name)}}]
      counts: *replicas
      claims:
        $if: $.spec.storageConfig.enabled
        then:
          - metadata: {name: $($.metadata.name)}
            spec:
              storageClassName: $($.spec.storageConfig.storageClassName)
              accessModes: [$($.spec.storageConfig.accessMode|ReadWriteMany)]
              resources: {requests: {storage: $($.spec.storageConfig.size|10Gi)}}
  name_labels: [app]
  borrows_labels: true
  operator: production-stack
  rolls_each_role: true

- <<: *service
  group: disaggregatedset.x-k8s.io
  kind: DisaggregatedSet
  source: LeaderWorkerSet 1.1.0
  keys:
    read: [slices]
    harmless: [rolloutStrategy, scalingPolicy]
    below:
      placementPolicy: *exclusive-placement
      roles.*:
        read: [name, metadata]
        harmless: [scaling]
        below:
          spec: *leader-worker-set
          subRoles.*: {read: [replicas], harmless: [maxSurge, maxUnavailable, name, scaling]}
  roles:
    - &set-leaders
      path: spec.roles.*
      name_path: name
      pod:
        $merge:
          - &set-queue {metadata: {labels: {$copy: *queue-labels, from: metadata.labels}}}
          - $(spec.leaderWorkerTemplate.leaderTemplate|$(spec.leaderWorkerTemplate.workerTemplate))
      counts: [path: $.spec.slices, &set-replicas {path: spec.replicas, parts: subRoles.*}]
      claims: $(spec.leaderWorkerTemplate.volumeClaimTemplates)
      claim_suffix: "{name}-{role}-{child}-{pod}"
    - <<: *set-leaders
      suffix: -worker
      pod: {$merge: [*set-queue, $(spec.leaderWorkerTemplate.workerTemplate)]}
      counts: [path: $.spec.slices, *set-replicas, {path: spec.leaderWorkerTemplate.size, minus: 1}]
  name_labels: [disaggregatedset.x-k8s.io/name]
  role_labels: [disaggregatedset.x-k8s.io/role]
  rank_labels: [*worker-index]
  other_labels: [disaggregatedset., leaderworkerset.]
  operator: lws-controller
  ready_condition: Available
  refusals:
    - path: spec
      when: [{path: roles.*.spec.replicas, unlike: "0"}, {path: roles.*.spec.replicas, unlike: "[1-9].*"}]
      message: only some roles have 0 replicas; scale all of them to 0, or none
  unsupported:
    - *placed-groups
    - {path: spec.roles.*.spec.placementPolicy.type, unlike: None}
    - {path: spec.roles.*.spec.placementPolicy.subGroup.type, unlike: None}
    - path: spec.roles.*.metadata.annotations["leaderworkerset.sigs.k8s.io/exclusive-topology"]
    - path: spec.roles.*.metadata.annotations["leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology"]

- <<: *service
  group: grove.io
  kind: PodCliqueSet
  versions: [v1beta1, v1alpha1]
  source: Grove 0.2.2-beta1
  rules: grove.PodCliqueSet
  short_names: [pcs]
  keys:
    read: [replicas]
    harmless: [updateStrategy]
    below:
      template:
        read: [resourceSharing]
        harmless:
          [cliqueStartupType, headlessServiceConfig, priorityClassName, resourceClaimTemplates, terminationDelay]
        below:
          topologyConstraint: &grove-topology
            read: [packDomain]
            harmless: [topologyName]
            below:
              pack: {read: [required], harmless: [preferred]}
          podCliqueScalingGroups.*:
            read: [replicas, minAvailable, cliqueNames, scaleConfig, annotations, resourceSharing]
            harmless: [name, rollingUpdate]
            below:
              topologyConstraint: *grove-topology
          cliques.*:
            read: [name, labels, annotations, resourceSharing]
            harmless: [rollingUpdate]
            below:
              topologyConstraint: *grove-topology
              spec: {read: [replicas, minAvailable, podSpec, autoScalingConfig], harmless: [roleName, startsAfter]}
  roles:
    - path: spec.template.cliques.*
      name_path: name
      pod: {metadata: *queued-metadata, spec: $(spec.podSpec)}
      counts:
        - {path: $.spec.replicas, default: 0}
        - {path: group.replicas, at_least: group.scaleConfig.minReplicas}  # The rules set `group`.
        - {path: spec.replicas, at_least: spec.autoScalingConfig.minReplicas}
  name_labels: [app.kubernetes.io/part-of]
  mark: [app.kubernetes.io/managed-by, grove-operator]
  other_labels: [grove.io/, app.kubernetes.io/]
  pod_owners: [PodClique]
  operator: grove-operator
  is_scalable: true
  unsupported:
    - path: spec.template.topologyConstraint.pack.required
    - path: spec.template.topologyConstraint.packDomain
    - path: spec.template.podCliqueScalingGroups.*.topologyConstraint.pack.required
    - path: spec.template.podCliqueScalingGroups.*.topologyConstraint.packDomain
    - path: spec.template.cliques.*.topologyConstraint.pack.required
    - path: spec.template.cliques.*.topologyConstraint.packDomain
  gaps:
    - {path: spec.template.resourceSharing, message: *own-claims}
    - {path: spec.template.podCliqueScalingGroups.*.resourceSharing, message: *own-claims}
    - {path: spec.template.cliques.*.resourceSharing, message: *own-claims}
    - &nvlink {path: 'metadata.annotations["grove.io/mnnvl-group"]', message: *own-claims}
    - {path: 'spec.template.podCliqueScalingGroups.*.annotations["grove.io/mnnvl-group"]', message: *own-claims}
    - {path: 'spec.template.cliques.*.annotations["grove.io/mnnvl-group"]', message: *own-claims}

- <<: *service
  group: nvidia.com
  kind: DynamoGraphDeployment
  versions: [v1beta1, v1alpha1]
  source: Dynamo 1.8.0
  short_names: [dgd]
  keys:
    read: [labels, annotations, pvcs, topologyConstraint, providerOverride]
    harmless: [backendFramework, env, envs, priorityClassName, restart]
    below:
      experimental: {harmless: [kvTransferPolicy]}
      components.*:
        read:
          [name, type, podTemplate, compilationCache, replicas, runtimeVersionOverride, lpx, topologyConstraint,
           providerOverride]
        harmless:
          [eppConfig, frontendSidecar, globalDynamoNamespace, minAvailable, modelRef, scalingAdapter, sharedMemorySize]
        below:
          multinode: &multinode {read: [nodeCount]}
          roles.*: &dynamo-role {read: [name, podTemplate], harmless: [replicas]}
          experimental: {read: [gpuMemoryService, checkpoint], harmless: [failover, grove]}
      services.*:
        read:
          [componentType, subComponentType, labels, annotations, extraPodMetadata, extraPodSpec, volumeMounts,
           gpuMemoryService, checkpoint, replicas, runtimeVersionOverride, lpx, topologyConstraint, providerOverride]
        harmless:
          [autoscaling, dynamoNamespace, envFromSecret, envs, eppConfig, failover, frontendSidecar,
           globalDynamoNamespace, ingress, livenessProbe, minAvailable, modelRef, readinessProbe, scalingAdapter,
           serviceName, sharedMemory]
        below:
          multinode: *multinode
          roles.*: *dynamo-role
          resources:
            harmless: [claims]
            below:
              requests: &dynamo-amounts {read: [cpu, memory, gpu, gpuType, custom]}
              limits: *dynamo-amounts
  # A replica of a component has a first pod, and workers if it spans nodes. v1beta1 has a list of
  # `components`, and v1alpha1 a map of `services`.
  roles:
    - &component
      path: spec.components.*
      name_path: name
      pod:
        $merge:
          - &dynamo-defaults
            $merge:
              - metadata: {$copy: [labels, annotations], from: $.spec}
              - metadata:
                  labels:
                    nvidia.com/dynamo-component-type: $(type|$(componentType))
                    nvidia.com/dynamo-sub-component-type: $(subComponentType)
                spec: {containers: [name: main]}
              - $if: $.metadata.annotations["nvidia.com/kai-scheduler-queue"]
                then:
                  metadata:
                    labels:
                      kai.scheduler/queue: $($.metadata.annotations["nvidia.com/kai-scheduler-queue"])
                  spec: {schedulerName: kai-scheduler}
              - $if: compilationCache.pvcName
                then:
                  spec:
                    volumes: [{name: cache, persistentVolumeClaim: {claimName: $(compilationCache.pvcName)}}]
              # A mount without a volume is that of a claim.
              - spec:
                  volumes:
                    $each: podTemplate.spec.containers[name=main].volumeMounts.*
                    unless: podTemplate.spec.volumes
                    item: &mounted-claim {name: $(name), persistentVolumeClaim: {claimName: $(name)}}
          - &leader-template $(podTemplate|$(roles[name=leader].podTemplate))
      counts: *replicas
    - <<: *component
      suffix: -worker
      only_if: {path: multinode}
      pod: {$merge: [*dynamo-defaults, &worker-template "$(podTemplate|$(roles[name=worker].podTemplate))"]}
      counts: &dynamo-workers [path: replicas, {path: multinode.nodeCount, default: 2, minus: 1}]
    - &dynamo-service
      path: spec.services.*
      pod:
        $merge:
          - *dynamo-defaults
          - &service-pod
            metadata: {$merge: [$copy: [labels, annotations], $(extraPodMetadata)]}
            spec:
              $merge:
                - containers:
                    - name: main
                      resources:
                        requests:
                          $merge:
                            - {$copy: [cpu, memory], from: resources.requests}
                            - $(resources.requests.gpuType|nvidia.com/gpu): $(resources.requests.gpu)
                            - $(resources.requests.custom)
                        limits:
                          $merge:
                            - {$copy: [cpu, memory], from: resources.limits}
                            - $(resources.limits.gpuType|nvidia.com/gpu): $(resources.limits.gpu)
                            - $(resources.limits.custom)
                - containers: [$merge: [$(extraPodSpec.mainContainer), name: main]]
                - volumes: {$each: volumeMounts.*, unless: extraPodSpec.volumes, item: *mounted-claim}
                - volumes:
                    $each: extraPodSpec.mainContainer.volumeMounts.*
                    unless: extraPodSpec.volumes
                    item: *mounted-claim
                - {$from: extraPodSpec, omit: [mainContainer]}
          - *leader-template
      counts: *replicas
      claims:
        $each: $.spec.pvcs.*
        item:
          $if: create
          then:
            metadata: {name: $(name)}
            spec:
              storageClassName: $(storageClass)
              accessModes: [$(volumeAccessMode)]
              resources: {requests: {storage: $(size)}}
    - <<: *dynamo-service
      suffix: -worker
      only_if: {path: multinode}
      pod: {$merge: [*dynamo-defaults, *service-pod, *worker-template]}
      counts: *dynamo-workers
  name_labels: [nvidia.com/dynamo-graph-deployment-name]
  role_labels: [nvidia.com/dynamo-component]
  rank_labels: [*worker-index, grove.io/podcliquescalinggroup-pod-index]
  other_labels: [nvidia.com/dynamo-, nvidia.com/selector, grove.io/, app.kubernetes.io/, leaderworkerset.]
  operator: dynamo-operator
  ready_condition: Ready
  rolls_each_role: true
  name_maps: [services]
  unsupported:
    - path: spec.topologyConstraint
    - path: spec.providerOverride
    - path: spec.components.*.topologyConstraint
    - path: spec.components.*.providerOverride
    - path: spec.services.*.topologyConstraint
    - path: spec.services.*.providerOverride
  gaps:
    - path: spec.components.*.lpx
      message: &lpx the pods of an LPX component follow from its build, which is not in the input.
    - path: spec.components.*.experimental.gpuMemoryService
      message: &memory-service the pods and device claims of its memory service are not modelled.
    - path: spec.components.*.experimental.checkpoint.enabled
      message: &checkpoint the pod that writes its checkpoint is not modelled.
    - {path: spec.services.*.lpx, message: *lpx}
    - {path: spec.services.*.gpuMemoryService.enabled, message: *memory-service}
    - {path: spec.services.*.checkpoint.enabled, message: *checkpoint}
    - *nvlink
  refusals:
    - path: spec.components.*
      when:
        - {path: type, values: &runtime-types [frontend, worker, prefill, decode, planner, epp]}
        - &no-override {path: runtimeVersionOverride, values: [null]}
        - {path: "podTemplate.spec.initContainers[name=runtime]", values: [null]}
        - path: podTemplate.spec.containers[name=main].image
          # The second form is that of an anonymised snapshot.
          unlike: &versioned '.*:[vV]?\d+\.\d+\.\d+([-+@].*)?|image-\w+:1'
      message: &no-version its image has no tag such as 1.8.0; use one, or set runtimeVersionOverride
    - path: spec.components.*
      when:
        - {path: type, values: *runtime-types}
        - *no-override
        - {path: "podTemplate.spec.initContainers[name=runtime].image", unlike: *versioned}
      message: *no-version
    - path: spec.services.*
      when:
        - {path: componentType, values: *runtime-types}
        - *no-override
        - {path: "extraPodSpec.initContainers[name=runtime]", values: [null]}
        - {path: extraPodSpec.mainContainer.image, unlike: *versioned}
      message: *no-version
    - path: spec.components.*.podTemplate.spec
      when: [{path: "containers[name=main]", values: [null]}]
      message: no container is called main; rename one
    - path: spec.components.*.podTemplate.spec.containers[name=main]
      when: [{path: image, values: [null]}]
      message: it has no image; set one

- <<: *service
  group: workloads.x-k8s.io
  kind: RoleBasedGroup
  versions: [v1alpha2, v1alpha1]
  source: RBG 0.9.0
  short_names: [rbg]
  keys:
    read: [podGroupPolicy]
    harmless: [coordination]
    below:
      roleTemplates.*: {read: [name, template]}
      roles.*:
        read:
          [name, replicas, labels, annotations, template, templatePatch, engineRuntimes, customComponentsPattern,
           components]
        harmless:
          [dependencies, minReadySeconds, podManagementPolicy, restartPolicy, rolloutStrategy, scalingAdapter,
           servicePorts, workload]
        below:
          templateRef: &template-ref {read: [name, patch]}
          standalonePattern: {read: [template], below: {templateRef: *template-ref}}
          leaderWorkerPattern:
            read: [size, template, leaderTemplatePatch, workerTemplatePatch]
            harmless: [restartPolicy, restartPolicyConfig, sharedServiceSelection]
            below:
              templateRef: *template-ref
          leaderWorkerSet: {read: [size, patchLeaderTemplate, patchWorkerTemplate]}
  # v1alpha2 has a role's template in one of its patterns, and v1alpha1 in the role itself.
  roles:
    - &group-leaders
      path: spec.roles.*
      name_path: name
      pod:
        $merge:
          - &group-template
            $merge:
              - metadata: {$copy: [labels, annotations]}
              - &role-template {$named: templateRef.name, in: $.spec.roleTemplates, take: template}
              - {<<: *role-template, $named: standalonePattern.templateRef.name}
              - {<<: *role-template, $named: leaderWorkerPattern.templateRef.name}
              - $(templatePatch|$(standalonePattern.templateRef.patch|$(leaderWorkerPattern.templateRef.patch)))
              - $(template|$(standalonePattern.template|$(leaderWorkerPattern.template)))
          - $(leaderWorkerPattern.leaderTemplatePatch|$(leaderWorkerSet.patchLeaderTemplate))
          # One pod of unknown size stands for components.
          - {$if: customComponentsPattern, then: &component-pod {spec: {containers: [name: component]}}}
          - {$if: components, then: *component-pod}
      counts: *replicas
    - <<: *group-leaders
      suffix: -worker
      only_if: {path: leaderWorkerPattern}
      pod: {$merge: [*group-template, $(leaderWorkerPattern.workerTemplatePatch)]}
      counts: [path: replicas, {path: leaderWorkerPattern.size, minus: 1}]
    - <<: *group-leaders
      suffix: -worker
      only_if: {path: leaderWorkerSet}
      pod: {$merge: [*group-template, $(leaderWorkerSet.patchWorkerTemplate)]}
      counts: [path: replicas, {path: leaderWorkerSet.size, minus: 1}]
  name_labels: [rbg.workloads.x-k8s.io/group-name]
  role_labels: [rbg.workloads.x-k8s.io/role-name]
  rank_labels: [rbg.workloads.x-k8s.io/component-index, *worker-index]
  other_labels: [rbg.workloads., rolebasedgroup.workloads., leaderworkerset.]
  pod_owners: [RoleInstanceSet, RoleInstance]
  operator: rbgs-controller
  ready_condition: Ready
  unsupported:
    - path: metadata.annotations["rbg.workloads.x-k8s.io/group-exclusive-topology"]
    - path: metadata.annotations["rolebasedgroup.workloads.x-k8s.io/exclusive-topology"]
    # The operator then gives the pods a PodGroup, whose queue may hold them back.
    - path: metadata.annotations["rbg.workloads.x-k8s.io/group-gang-scheduling"]
    - path: spec.podGroupPolicy
  gaps:
    - {path: spec.roles.*.engineRuntimes.*, message: the containers that this runtime adds are not modelled.}
    - {path: spec.roles.*.customComponentsPattern, message: &components the pods of its components are not modelled.}
    - {path: spec.roles.*.components.*, message: *components}

- <<: *service
  group: workload.serving.volcano.sh
  kind: ModelServing
  versions: [v1alpha1]
  source: Kthena 1.1.0
  keys:
    read: [replicas, schedulerName, plugins]
    harmless: [recoveryPolicy, revisionHistoryLimit, rolloutStrategy]
    below:
      template:
        harmless: [gangPolicy, restartGracePeriodSeconds]
        below:
          networkTopology: {below: {groupPolicy: *volcano-topology, rolePolicy: *volcano-topology}}
          roles.*:
            read: [name, replicas, workerReplicas, entryTemplate, workerTemplate]
            harmless: [maxSurge, maxUnavailable, partition]
  roles:
    - path: spec.template.roles.*
      name_path: name
      pod: {$merge: [$(entryTemplate), &serving-scheduler {spec: {schedulerName: $($.spec.schedulerName|volcano)}}]}
      counts: [path: $.spec.replicas, path: replicas]
    - path: spec.template.roles.*
      name_path: name
      suffix: -worker
      only_if: {path: workerTemplate}
      pod: {$merge: [$(workerTemplate), *serving-scheduler]}
      counts: [path: $.spec.replicas, path: replicas, {path: workerReplicas, default: 0}]
  name_labels: [modelserving.volcano.sh/name]
  role_labels: [modelserving.volcano.sh/role]
  leader_label: [modelserving.volcano.sh/entry, "true"]
  other_labels: [modelserving.volcano.sh/]
  owns_indirectly: false
  operator: kthena-controller
  is_scalable: true
  ready_condition: Available
  unsupported:
    - {path: spec.template.networkTopology.groupPolicy.mode, values: [null, hard]}
    - {path: spec.template.networkTopology.rolePolicy.mode, values: [null, hard]}
    # Other plugins may change the pods in any way.
    - {path: spec.plugins.*.name, unlike: headless-service|lws-standard-labels}

- group: sparkoperator.k8s.io
  kind: SparkApplication
  versions: [v1beta2]
  source: Spark Operator 2.6.1
  rules: spark.SparkApplication
  listing: report
  short_names: [sparkapp]
  keys:
    read: [type, mode, suspend, managedBy, batchScheduler, nodeSelector, volumes, sparkConf, memoryOverheadFactor]
    harmless:
      [arguments, batchSchedulerOptions, deps, driverIngressOptions, driverPodDisruptionBudget, failureRetries,
       hadoopConf, hadoopConfigMap, image, imagePullPolicy, imagePullSecrets, mainApplicationFile, mainClass,
       monitoring, proxyUser, pythonVersion, restartPolicy, retryInterval, sparkConfigMap, sparkUIOptions, sparkVersion,
       timeToLiveSeconds]
    below:
      dynamicAllocation:
        read: [enabled, initialExecutors, minExecutors]
        harmless: [maxExecutors, shuffleTrackingEnabled, shuffleTrackingTimeout]
      driver: &spark-role
        read:
          [instances, template, labels, annotations, cores, coreRequest, coreLimit, memory, memoryLimit, memoryOverhead,
           nodeSelector, affinity, tolerations, schedulerName, priorityClassName, initContainers, sidecars,
           volumeMounts, hostNetwork]
        harmless:
          [configMaps, deleteOnTermination, dnsConfig, env, envFrom, envSecretKeyRefs, envVars, hostAliases, image,
           javaOptions, kubernetesMaster, lifecycle, podName, podSecurityContext, ports, secrets, securityContext,
           serviceAccount, serviceAnnotations, serviceLabels, shareProcessNamespace, terminationGracePeriodSeconds]
        below: {gpu: {read: [name, quantity]}}
      executor: *spark-role
  has_free_templates: true
  roles:
    # The rules set `container`, `selector` and `instances`.
    - path: spec.driver
      name: driver
      pod: &spark-pod
        $merge:
          - $(template)
          - metadata: *queued-metadata
            spec:
              $merge:
                - nodeSelector: {$merge: [$(selector), $($.spec.nodeSelector)]}
                - $copy: [nodeSelector, affinity, tolerations, schedulerName, priorityClassName, initContainers]
                - containers: [$merge: [$(container), resources: {limits: {$(gpu.name): $(gpu.quantity)}}]]
                - containers: $(sidecars)
                  volumes: {$if: volumeMounts, then: $($.spec.volumes)}
    - {path: spec.executor, name: executor, pod: *spark-pod, counts: [path: instances]}
  name_labels: [sparkoperator.k8s.io/app-name]
  role_labels: [spark-role]
  other_labels: [spark-, sparkoperator.]
  owns_indirectly: true
  delegates: true
  operator: spark-operator
  is_batch: true
  end:
    path: status.applicationState.state
    succeeded: [COMPLETED]
    failed: [FAILED]
    time_path: status.terminationTime
  unsupported:
    - path: spec.batchScheduler
    - {path: spec.mode, values: [client]}
    # Spark's own ports then keep two such pods off one node.
    - path: spec.driver.hostNetwork
    - path: spec.executor.hostNetwork

- <<: &replicated
    listing: never
    roles: [{path: spec, name: "", counts: *replicas}]
    is_service: true
    is_scalable: true
    delegates: true
  group: argoproj.io
  kind: Rollout
  versions: [v1alpha1]
  source: Argo Rollouts 1.11.0
  keys:
    read: [replicas, template]
    harmless:
      [analysis, minReadySeconds, paused, progressDeadlineAbort, progressDeadlineSeconds, restartAt,
       revisionHistoryLimit, rollbackWindow, selector, strategy]

- <<: *replicated
  group: apps.kruise.io
  kind: CloneSet
  versions: [v1beta1, v1alpha1]
  source: OpenKruise 1.9.3
  keys:
    read: [replicas, template, volumeClaimTemplates]
    harmless:
      [lifecycle, minReadySeconds, progressDeadlineSeconds, revisionHistoryLimit, scaleStrategy, selector,
       updateStrategy]
  roles: [{path: spec, name: "", counts: *replicas, claims: $(volumeClaimTemplates), claim_suffix: "{name}-{child}"}]
  has_free_templates: true

- <<: *replicated
  group: apps.openshift.io
  kind: DeploymentConfig
  source: OpenShift's API v1
  keys:
    read: [replicas, template]
    harmless: [minReadySeconds, paused, revisionHistoryLimit, selector, strategy, test, triggers]

- <<: *replicated
  group: kubeflow.org
  kind: Notebook
  source: Kubeflow Notebooks 2.0.0
  keys: {read: [template]}
  idle: [path: 'metadata.annotations["kubeflow-resource-stopped"]']

- <<: *replicated
  group: agents.x-k8s.io
  kind: Sandbox
  versions: [v1beta1, v1alpha1]
  source: Agent Sandbox 1.0.15
  keys:
    read: [replicas, podTemplate, volumeClaimTemplates, operatingMode]
    harmless: [failedPodPolicy, persistentVolumeClaimRetentionPolicy, service, shutdownPolicy, shutdownTime]
  roles:
    - {path: spec, name: "", pod: $(podTemplate), counts: *replicas, claims: $(volumeClaimTemplates), claim_suffix: "{name}"}
  idle: [{path: spec.operatingMode, values: [Suspended]}]
