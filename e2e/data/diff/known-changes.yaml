# What Kubernetes changed between 1.34 and 1.37, so that `e2e diff` does not report it as a fault.
# `pattern` is a regular expression for the line `KIND CLASS FIELD: REFERENCE => CANDIDATE`, and the
# optional `request` one for `OPERATION EDITS of SEED`.
# `source` says where 1.37's behaviour can be seen. Without one, a difference is not listed here.
# Feature gates that 1.34 has too are not listed: `e2e diff` turns them on.

# New values and rules.
- change: StatefulSets have the update strategy Recreate
  source: 1.37.2's OpenAPI, StatefulSetUpdateStrategy.type
  pattern: '^StatefulSet Wording spec\.updateStrategy.* => .*Recreate'
- change: Tolerations have the operators Gt and Lt
  source: 1.37.2's OpenAPI, Toleration.operator
  pattern: ' Wording \S*olerations\S*operator: .* => .*"Gt"'
- change: Device taints and tolerations have the effect None
  source: 1.37.2's OpenAPI, DeviceTaint.effect
  pattern: '^Resource\w+ Wording \S*effect: .* => .*"None"'
- change: Restart rules may restart all containers, and init containers' rules are checked alike
  source: crates/kinds/tests/data/refusals.jsonl
  pattern: '^\w+ \w+ \S*(restartPolicyRules\S*action: .* => .*RestartAll|initContainers\S*restartPolicy(Rules|:  => Required value: must specify))'
- change: Resources of a whole pod can be resized
  source: 1.37.2's feature gates, InPlacePodLevelResourcesVerticalScaling
  pattern: '^Pod (Accepts|Rejects|Causes) '
  request: '^resize .*(\.spec\.resources|"image":"image"\}\],"resources":\{"requests")'
- change: The pod resources of a suspended Job may change
  source: 1.37.2's feature gates, MutablePodResourcesForSuspendedJobs
  pattern: '^Job (Accepts|Causes) spec\.template: .*field is immutable => $'
  request: 'ontainers\[\d+\]\.resources.* of .*"suspend":true'
- change: Up to 8 counter sets are in ResourceSlices without devices, and a device has up to 16 taints
  source: 1.37.2's OpenAPI, ResourceSliceSpec.sharedCounters and Device.taints
  pattern: '^ResourceSlice \w+ \S+: .*(must reference a counterSet|only one of `sharedCounters`|total number of counters|at most (8|16) items)'
- change: Each immutable field of a StatefulSet is named
  source: e2e/cases-kinds/rules-of-kinds.json
  pattern: '^StatefulSet Causes (spec: Forbidden: updates to statefulset spec|spec\.(selector|volumeClaimTemplates|serviceName|podManagementPolicy)\S*:  => )'
  request: '^(update|apply) '

# New fields, which show without being set.
- change: CSIDrivers have preventPodSchedulingIfMissing
  source: 1.37.2's OpenAPI, CSIDriverSpec
  pattern: '^CSIDriver Object \S*preventPodSchedulingIfMissing:  =>'
- change: CSINodes have a status
  source: 1.37.2's OpenAPI, CSINode
  pattern: '^CSINode Object /status:  => \{\}$'
- change: Autoscalers have a generation
  source: 1.37.2's feature gates, HPAGeneration
  pattern: '^HorizontalPodAutoscaler Object /metadata/generation: '
- change: Pod specs and device requests have more fields, which errors print
  source: 1.37.2's OpenAPI, PodSpec.schedulingGroup and ExactDeviceRequest.derivedAttributes
  pattern: '(?s)^\w+ Wording \S+: .* => .*("SchedulingGroup":|"DerivedAttributes":|pod updates may not change)'

# Declarative validation took over, with its own words and paths, and without looking into a field
# that is missing, too long, a duplicate or changed though immutable.
- change: The tags of dynamic resource allocation are enforced
  source: crates/openapi/data/tags/resource.txt
  pattern: '^(ResourceClaim\w*|ResourceSlice|DeviceClass) (Causes|Wording) '
- change: The tolerations of an allocated device are validated
  source: crates/openapi/data/tags/resource.txt
  pattern: '^ResourceClaim Rejects status\.allocation\S*tolerations'
- change: The tags of priority levels are enforced
  source: e2e/cases/fuzz.json
  pattern: '^PriorityLevelConfiguration (Causes|Wording) spec\.(type|exempt|limited|limited\.limitResponse\.(type|queuing)): '
- change: Immutable fields are reported by their tags
  source: e2e/cases-kinds/rules-of-kinds.json
  pattern: '^(StorageClass|IPAddress|RuntimeClass|EndpointSlice|VolumeAttachment|\w*RoleBinding) (Causes|Wording) (parameters|provisioner|reclaimPolicy|volumeBindingMode|handler|addressType|roleRef|spec\.(parentRef|source|attacher))\S*: |^VolumeAttachment Wording spec: '
  request: '^(update|apply) '
- change: Required fields are reported by their tags
  source: crates/kinds/tests/data/refusals.jsonl
  pattern: '^\w+ (Causes|Wording) \S*(verbs|addresses|validationActions|maxReplicas|handler|[dD]rivers?(\[\d+\]\.name)?): (.* => Required value|Invalid value: (""|0): .* => )$'
- change: Errors of owner references have an index
  source: validation/tests/data/flowcontrol.json
  pattern: '^\w+ Causes \S*metadata\.ownerReferences'

# Messages.
- change: An access review without attributes, or with both, is reported at spec
  source: e2e/cases/server.json
  pattern: 'AccessReview Causes spec\S*: .*(exactly one of nonResourceAttributes|in combination with resourceAttributes)'
- change: A RuntimeClass's tolerations are named once in a path
  source: crates/kinds/tests/data/refusals.jsonl
  pattern: '^RuntimeClass Causes scheduling\.tolerations'
- change: Label keys are called so, and their lengths are bytes
  source: e2e/cases/fuzz.json
  pattern: '^\w+ (Wording|Causes) .*(a qualified name must consist.* => .*a valid label key|no more than 63 characters => .*63 bytes$)'
- change: A failed CEL rule shows the value, not its type
  source: e2e/cases-kinds/kinds.json
  pattern: '^\w+ Wording \S*: Invalid value: "(object|array|string|integer|number|boolean)": .* => Invalid value: '
- change: Integer formats of custom resources are checked
  source: crates/crds/tests/data/objects.jsonl
  pattern: '^\w+ (Wording|Causes) .* => .*(Checked value must be of type|must be of type int(32|64))'
- change: Services and CSIDrivers have more warnings
  source: e2e/cases-kinds/spelling-and-paths.json and rules-of-kinds.json
  pattern: '^\w+ Warnings :  => .*spec\.(externalIPs is deprecated|trafficDistribution: |serviceAccountTokenInSecrets is unset)'
