"""The feature gates of Kueue 0.20 and 0.21, by what they mean for a prediction."""

from collections.abc import Mapping
from typing import Final

CLAIMS: Final = "KueueDRAIntegration"
EXTENDED_RESOURCES: Final = "KueueDRAIntegrationExtendedResource"
DEFAULT_PRIORITY: Final = "WorkloadPriorityClassDefaulting"
NO_WAIT_FOR_PODS: Final = "DisableWaitForPodsReady"

_ON: Final = """
    AdmissionGatedBy FlavorFungibility FlavorFungibilityPreserveScanProgress
    KueueDRAIntegrationPrioritizedList KueueDRARejectWorkloadsWhenDRADisabled PartialAdmission
    PrioritySortingWithinCohort QuotaCheckStrategy ReclaimablePods
    RecomputeAssignmentUponPreemptionTargetsOverlap TASAncestorCapacityTieBreak
    TASGroupedPodSetSlicing TASHandleOverlappingFlavors TASLeaderPodSetFeasibility
    TASMultiLayerTopology TASNodeFeasibilityForAllLevels TASProfileMixed
    TASRecomputeAssignmentWithinSchedulingCycle TopologyAwareScheduling
    WorkloadIdentifierAnnotations
"""
_OFF: Final = """
    ConfigurablePreemptionLimits DisaggregatedSetIntegration FairSharingRefill
    KueueDRADeviceFeasibility KueueDRAIntegrationDeviceTaints PrioritizePreemptorWorkloads
    SchedulerLibraryDeepIntegration SchedulerLibraryIntegration TASBalancedPlacement
    TASRespectNodeAffinityPreferred
"""
# These act only through a field or an annotation, which is evaluated or reported where it is read.
_VISIBLE: Final = """
    AdmissionFairSharing AdmissionFairSharingAnchorAtQuotaReservation CapacityBufferACC
    ConcurrentAdmission ConfigurablePreemptions DQOLocalCapacityProvider
    DQOMultiKueueCapacityProvider DynamicQuotaOrchestration ElasticJobsViaWorkloadSlices
    KueueDRAExcludeDeviceClasses KueueDRAIntegrationConsumableCapacity
    KueueDRAIntegrationPartitionableDevices PartialPreemption PriorityBoost
    SparkApplicationIntegration TASPartialSlices TASTopologySpreading
"""
# These concern speed, validation, observability, running jobs, or what is not predicted anyway.
_NEUTRAL: Final = """
    AllowAddingPodTemplateTolerations AllowMutatingContainersWhenEffectiveRequestsDontChange
    AnnotationKeysToCopy AssignQueueLabelsForPods ClassicalPreemptionCandidateOrderCache
    CleanupProvisioningRequestsOnEviction ConfigurableInadmissibleWorkloadRequeuer
    CustomMetricLabels DeclareWorkloadFailureOnUnretriablePodGroups
    DeferRayServiceFinalizationForRedisCleanup DeploymentJobUIDLabel
    DisableMetricsAccessControl LogLevelForSchedulerMainLoop SchedulerLongRequeueInterval
    DisableStatefulSetWorkloadNameFallback EnforceProvisioningPodTemplateContents
    FailureRecoveryPolicy FairSharingPreemptWithinClusterQueueFallback
    FairSharingPreemptWithinNominal FairSharingPrioritizeNonBorrowing
    FairSharingReevaluatePreemptionCandidates FairSharingVerifyFinalTargets
    FastQuotaReleaseInPodIntegration FinalizeTerminatingPodGroups FinishOrphanedWorkloads
    HighMaxParallelismWithinReconcile JobsWatchWorkloadPriorityClasses
    KubeRayEvictOnInconsistentTopologyRequest KubeRayServiceUsingTopLevelSuspend
    LeaderWorkerSetRejectGroupIdentityHash LocalQueueMetrics LWSImmutableGroupSize
    ManagedJobsNamespaceSelectorAlwaysRespected MetricForWorkloadCreationLatency
    MetricsAccessControl MetricsForCohorts PodGroupSchedulingShapeOrdering
    PodGroupValidateTotalCountAnnotation PodIntegrationCountSucceededPodsAsReady
    PodIntegrationValidateGroupOwner PodIntegrationVerifyRoleRequests RayClusterHeadPodReady
    RayServiceValidateUpgradeStrategy RejectUpdatesToCQWithInvalidOnFlavors
    RemoveFinalizersWithStrictPatch ReservedResourceNameValidation SchedulingEquivalenceHashing
    SchedulingEquivalenceHashingIgnorePodSetName ShortWorkloadNames
    SkipAncestorCheckForDeletedWorkloads SkipChildJobSuspension
    SkipReassignmentForPodOwnedWorkloads TASAssignmentsEncodingByHostnamePrefix
    TASCacheNodeMatchResults TASCacheTopologyTree TASCachingRemainingResources
    TASFailedNodeReplacement TASFailedNodeReplacementFailFast
    TASNodeReplacementDeferFailFastWhenUsefulInflightEvictions TASRejectFalseUnconstrainedTopology
    TASRejectInvalidPodIndexLabel TASReplaceMultipleFailedNodes
    TASReplaceNodeDueToNotReadyOverFixedTime TASReplaceNodeOnNodeTaints
    TASReplaceNodeOnPodTermination TASResidualPodAccounting TASValidateWorkloadSliceSize TLSOptions
    UnadmittedWorkloadsExplicitStatus UnadmittedWorkloadsObservability
    ValidateEffectiveRequestsOnPodTemplateUpdate ValidateRayAndSparkJobUpdates
    VectorizedResourceRequests VisibilityOnDemand WaitForPodsReadyMaxNotReady
    WaitForPodsReadyUnscheduledTimeout WorkloadLevelWaitForPodsReady
    WorkloadPriorityClassWatchesWorkloads WorkloadRequestUseMergePatch
    WorkloadValidateResourcesAreNonNegative WorkloadValidateUniquePodSetUpdates
    WorkloadValidationForPodSetMetadata
"""
_NEUTRAL_PREFIXES: Final = ("MultiKueue", "ElasticJobsViaWorkloadSlices")

ASSUMED: Final = dict.fromkeys(_ON.split(), True) | dict.fromkeys(_OFF.split(), False)
"""The gates that are modelled only with their default."""
FOLLOWED: Final = frozenset({CLAIMS, EXTENDED_RESOURCES, DEFAULT_PRIORITY, NO_WAIT_FOR_PODS})
_ANY_VALUE: Final = FOLLOWED.union(_VISIBLE.split(), _NEUTRAL.split())


def unmodelled_gate(gates: Mapping[str, bool]) -> str:
    """Return a sentence on the first gate under which no admission is predicted, or ''."""
    for name, is_on in sorted(gates.items()):
        if name in _ANY_VALUE or name.startswith(_NEUTRAL_PREFIXES):
            continue
        if ASSUMED.get(name) != is_on:
            word = "with" if is_on else "without"
            return f"Kueue runs {word} the feature gate {name}, which is not modelled."
    return ""
