# What Kubernetes changed between 1.34 and 1.37, so that `e2e diff` does not report it as a fault.
# `pattern` is a regular expression for the line `KIND CLASS FIELD: REFERENCE => CANDIDATE`.
# `source` says where 1.37's behaviour can be seen. Without one, a difference is not listed here.

- change: StatefulSets have the update strategy Recreate
  source: 1.37.2's OpenAPI, StatefulSetUpdateStrategy.type
  pattern: '^StatefulSet Wording spec\.updateStrategy.* => .*Recreate'

- change: Tolerations have the operators Gt and Lt
  source: 1.37.2's OpenAPI, Toleration.operator
  pattern: ' Wording \S*olerations\S*operator: .* => .*"Gt"'

- change: Device taints and tolerations have the effect None
  source: 1.37.2's OpenAPI, DeviceTaint.effect
  pattern: '^Resource\w+ Wording \S*effect: .* => .*"None"'

# Feature gates that are off in 1.34, which drops their fields. A pattern matches only the field.

- change: Pods have image volumes
  source: 1.37.2's feature gates, ImageVolume
  pattern: '^\w+ \w+ \S*volumes(\[\d+\]\.|/\d+/)image\b'

- change: Containers have a restartPolicy and restartPolicyRules
  source: 1.37.2's feature gates, ContainerRestartRules
  pattern: '^\w+ \w+ \S*(\brestartPolicyRules|[./](c|ephemeralC)ontainers(\[\d+\]\.|/\d+/)restartPolicy\b)'

- change: Environment variables may come from files
  source: 1.37.2's feature gates, EnvFiles
  pattern: '^\w+ \w+ \S*fileKeyRef'

- change: Pods have a hostnameOverride
  source: 1.37.2's feature gates, HostnameOverride
  pattern: '^\w+ \w+ \S*hostnameOverride'

- change: Projected volumes take trust bundles
  source: 1.37.2's feature gates, ClusterTrustBundleProjection
  pattern: '^\w+ \w+ \S*clusterTrustBundle'

- change: Projected volumes take pod certificates
  source: 1.37.2's feature gates, PodCertificateRequest
  pattern: '^\w+ \w+ \S*podCertificate'

- change: Container statuses have allocatedResourcesStatus
  source: 1.37.2's feature gates, ResourceHealthStatus
  pattern: '^\w+ \w+ \S*allocatedResourcesStatus'

- change: StatefulSets have a maxUnavailable, by default 1
  source: 1.37.2's feature gates, MaxUnavailableStatefulSet
  pattern: '^StatefulSet \w+ \S*rollingUpdate[./](f:)?maxUnavailable'

- change: Deployments and ReplicaSets count terminating replicas
  source: 1.37.2's feature gates, DeploymentReplicaSetTerminatingReplicas
  pattern: '^\w+ \w+ \S*terminatingReplicas'

- change: Autoscalers have a tolerance
  source: 1.37.2's feature gates, HPAConfigurableTolerance
  pattern: '^\w+ \w+ \S*scale(Up|Down)[./](f:)?tolerance'

- change: CSI drivers may update a node's allocatable count
  source: 1.37.2's feature gates, MutableCSINodeAllocatableCount
  pattern: '^\w+ \w+ \S*nodeAllocatableUpdatePeriodSeconds'

- change: Device classes may back extended resources
  source: 1.37.2's feature gates, DRAExtendedResource
  pattern: '^\w+ \w+ \S*extendedResource(Name|ClaimStatus)'

- change: Claims may request a share of a device
  source: 1.37.2's feature gates, DRAConsumableCapacity
  pattern: '^\w+ \w+ \S*((exactly|firstAvailable\S*)[./]capacity|allowMultipleAllocations|requestPolicy|distinctAttribute|consumedCapacity|shareID)'

- change: Devices have binding conditions
  source: 1.37.2's feature gates, DRADeviceBindingConditions
  pattern: '^\w+ \w+ \S*(bindsToNode|binding(Failure)?Conditions|allocationTimestamp)'

- change: Devices may share counters
  source: 1.37.2's feature gates, DRAPartitionableDevices
  pattern: '^\w+ \w+ \S*(sharedCounters|consumesCounters|perDeviceNodeSelection)'

- change: Devices have taints, and requests have tolerations
  source: 1.37.2's feature gates, DRADeviceTaints
  pattern: '^Resource(Claim|Slice)\w* \w+ \S*(taints|tolerations)'

- change: IP addresses and CIDRs are validated strictly
  source: 1.37.2's feature gates, StrictIPCIDRValidation
  pattern: '^\w+ (Rejects|Causes) \S+:  => .*must not (be an IPv4-mapped|have leading 0s|have bits set beyond)'

# New fields, which show without being set.

- change: CSIDrivers have preventPodSchedulingIfMissing
  source: 1.37.2's OpenAPI, CSIDriverSpec
  pattern: '^CSIDriver Object \S*preventPodSchedulingIfMissing:  =>'

- change: CSINodes have a status
  source: 1.37.2's OpenAPI, CSINode
  pattern: '^CSINode Object /status:  => \{\}$'

- change: Pod specs have more fields, which errors print
  source: 1.37.2's OpenAPI, PodSpec.schedulingGroup
  pattern: '^\w+ Wording \S+: .* => .*"SchedulingGroup":'

# Messages.

- change: A changed roleRef is reported as immutable
  source: e2e/cases-kinds/kinds.json
  pattern: 'RoleBinding Wording roleRef: .*cannot change roleRef => .*field is immutable$'

- change: A priority level's unused union member is forbidden without a detail
  source: e2e/cases/fuzz.json
  pattern: '^PriorityLevelConfiguration Wording spec\.(exempt|limited): Forbidden: .* => Forbidden$'

- change: A failed CEL rule no longer shows the type of an object or array as the value
  source: e2e/cases-kinds/kinds.json
  pattern: '^\w+ Wording \S*: Invalid value: "(object|array)": .* => Invalid value: [^"]'
