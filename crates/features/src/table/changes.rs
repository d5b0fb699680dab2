//! The changes that releases made without a feature gate, and the CEL libraries and string formats
//! that they added.

use crate::Release;

macro_rules! changes {
    ($($since:literal $name:ident $description:literal;)*) => {
        /// A change that a release made without a feature gate.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Change {
            $(#[doc = $description] $name,)*
        }

        impl Change {
            pub(crate) fn since(self) -> u8 {
                [$($since),*][self as usize]
            }

            pub(crate) fn named(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

changes! {
    34 AdminAccessLabel "The label that allows admin access to devices is in resource.kubernetes.io.";
    34 CelIntOrStringLength "`maxLength` bounds an int-or-string in CEL cost estimates.";
    34 EscapedClaimNames "The expressions of JWT authenticators find claims by their escaped names.";
    34 FewerFlowSchemas "The FlowSchemas endpoint-controller and workload-leader-election are gone.";
    34 FormatWarnings "A CRD gets a warning for an unknown format.";
    34 JsonErrorValues "Errors show lists and objects as JSON, not in Go's syntax, and no longer repeat the field's name.";
    34 MemoryLimitDecrease "A resize may lower or add a memory limit without a restart.";
    34 MonitoringReadsNodeMetrics "The role system:monitoring may get nodes/metrics.";
    34 MutatingPolicyMetrics "Mutating admission policies have metrics.";
    34 NoAppArmorAnnotations "AppArmor fields are no longer copied to annotations.";
    34 OmittedCreationTimestamp "A missing creationTimestamp is omitted, not null.";
    34 PublishedScaleDefault "OpenAPI shows the default of a Scale's replicas.";
    34 ScaleTargetVersion "The apiVersion of an autoscaler's references is validated.";
    34 StatefulSetTemplateRules "The pod spec and the claim templates of a StatefulSet are validated.";
    34 UndecodablePatchFailsCall "A webhook's undecodable patch is a failed call, to which failurePolicy applies.";
    34 UnlistedReinvocationPolicies "OpenAPI drops the enum of a webhook's reinvocationPolicy, until it lists all enums.";
    34 UserNamespacesExcludeDevices "A pod in a user namespace cannot have volumeDevices.";

    35 CelErrorsShowValues "A failed CEL rule shows the value instead of its type.";
    35 ComparisonOperatorValues "Tolerations know the operators Gt and Lt.";
    35 DeviceTaintEffectNone "Device taints have the effect None.";
    35 DeviceValidationTags "The validation of devices is aligned with its tags.";
    35 DriverNameRequired "An empty driver name gets only the error Required.";
    35 FailedBudgetCause "A refused eviction says that the disruption controller failed to sync the budget.";
    35 FailureOverCompleted "The Table of pods shows a failed container instead of a completed one.";
    35 InitRestartRules "An init container needs a restartPolicy for restart rules.";
    35 LabelKeyWording "Errors say label key for qualified name, and count its length in bytes.";
    35 LegacyWatchesCostAsLists "APF charges a watch from no resourceVersion, or from 0, as a list.";
    35 OptionalSliceDevices "A ResourceSlice omits an empty list of devices.";
    35 QuotaOfExtendedClaims "A quota charges a ResourceClaim as the extended resource of its DeviceClass.";
    35 SeparateCounterSets "Counter sets have ResourceSlices of their own, and the limits of devices change.";
    35 SliWithoutDryRuns "The SLI duration of requests leaves out dry runs.";
    35 UnnamedContainerEvents "A kubelet's events Created and Started leave out the container's name.";

    // These differ between 1.34 and 1.37, but the release that changed them is unknown. 1.35 and
    // 1.36 are given the stricter validation and the later wording.
    35 EndPortValue "The error for an endPort below the port shows the endPort.";
    35 NoSecretsColumn "The Table of ServiceAccounts no longer counts their secrets.";
    35 ResizeOfAbsentResources "A resize adds only CPU and memory to absent requests or limits.";
    35 ReviewErrorsAtSpec "An access review with no attributes, or both kinds, is reported at spec.";
    35 RevisedDefaultRoles "Default roles cover events.k8s.io, and lose unused rules.";
    35 RevisedOpenApiSchemas "OpenAPI has more enums, fewer zero defaults, and marks only lists as atomic lists.";
    35 RuntimeClassTolerationPath "The path of a RuntimeClass's tolerations names them once.";
    35 ServiceDeprecations "Services get warnings for externalIPs and PreferClose.";
    35 UnownedReviewStatus "The status that a client sends in a review is not in its managedFields.";

    36 AuditLogRetention "Rotated audit logs are deleted by age and count, also without a flag.";
    36 CrdStatusOwnsMetadata "A CRD's status write owns the metadata that it changes.";
    36 DefaultIngressClassMark "The Table of IngressClasses marks the default.";
    36 EnforcedValidationTags "Kubernetes' validation tags can be enforced, and not only compared.";
    36 InvalidAddressWarnings "Warnings call a non-standard IP address invalid already.";
    36 KindWritesV1beta4 "kind writes kubeadm's configuration as v1beta4, whose extraArgs are lists.";
    36 ListShards "The metadata of lists has shardInfo.";
    36 MigrationTrimsStoredVersions "A StorageVersionMigration reports to its CRD, and trims the storedVersions.";
    36 NodeArchitectureCell "The Table of nodes shows the architecture after the kernel version.";
    36 NumberFormats "The formats int32, int64, float and double are checked in custom resources.";
    36 OnePortInUrls "The host of an http or https URL has one colon at most.";
    36 PodResizeValidator "A resize is checked against the node of the pod.";
    36 PublishedExamples "OpenAPI documents keep `example` and `externalDocs` of a CRD's schema.";
    36 ResizePolicyRules "An init container cannot have the resize policy RestartContainer.";
    36 StaticPolicyNames "An admission policy or webhook configuration gets a warning for a reserved name.";
    36 TaintEffectResetsTime "A new effect of a DeviceTaintRule renews its timeAdded.";
    36 UndeclaredCpuResize "A node need not declare that it can resize the CPU of a Guaranteed pod.";
    36 UnownedStatusMetadata "A custom resource's status write owns no metadata.";

    37 AllPolicyFailuresAudited "An audit event lists more than the first failure of a validating policy.";
    37 BacklogCause "An eviction that is refused for too many disrupted pods has a cause.";
    37 BetaValidationTags "The first validation tags are in beta.";
    37 BindingNodeName "The node name in a Binding is validated.";
    37 CapacityRangeBounds "The values of a device capacity's validRange must fit an int64, and not be negative.";
    37 CelArgumentRanges "CEL rejects a negative `lists.range`.";
    37 CelBacktickEscapes "CEL field names may be escaped with backticks.";
    37 CelMatchesCost "CEL estimates `matches(a, b)` like `a.matches(b)`.";
    37 CelNameLength "CEL cost estimates bound `metadata.name` to 253 characters.";
    37 CelRootNames "In CEL, a name with a leading dot never means the variable of a macro.";
    37 CelSetsMatchBothWays "In CEL, a set or map list no longer equals a list that repeats only some of its items.";
    37 CelStrictOptionals "CEL's `or` and `orValue` fail on a value that is not optional.";
    37 CrdColumns "The Table of CRDs has more columns.";
    37 CrdPreconditionWording "The failed precondition of a CRD's deletion is in lower case.";
    37 EffectiveDefaultMark "Only a list of StorageClasses marks a default, and only the effective one.";
    37 ExtendedClaimHealth "A container may report the health of a device from an extended resource's claim.";
    37 KeptClaimStatuses "An update of a pod's status keeps the claim statuses that it omits.";
    37 KeptManagedFields "An update whose fields cannot be tracked keeps the managedFields instead of clearing them.";
    37 OnDeleteFinishes "A StatefulSet's update with OnDelete finishes once all pods are replaced.";
    37 OwnerReferenceIndex "Errors in owner references have an index.";
    37 RecreateStrategyValue "StatefulSets know the update strategy Recreate.";
    37 RoundedIntegers "A float just below an integer counts as that integer, as for `multipleOf`.";
    37 SetItemWarnings "A CRD gets a warning for a set of objects or lists.";
    37 StatefulSetImmutableFields "Each changed immutable field of a StatefulSet gets an error.";
    37 TemplateImageReference "An image volume needs a reference in pod templates too.";
    37 UnavailablePodsReplacedFirst "maxUnavailable does not delay replacing a StatefulSet's unavailable pods.";
    37 UnknownPortNameError "A kubelet says that a probe's port name is not found, and does not read it as a number.";
    37 UnsignedStatusUid "The uid in a container's status may be any unsigned 32-bit number.";
    37 VolumeErrorLimit "The error for a VolumeAttachment's long message names the right limit.";

    38 AttachRequiredPath "Errors of a CSIDriver spell attachRequired correctly.";
    38 CelRevisedEstimates "CEL cost estimates bound types and the parts of a URL, but no field of a computed value.";
    38 CelStandardBase64 "CEL rules decode the format byte with the standard alphabet, not that of URLs.";
    38 CertificateGenerations "ClusterTrustBundles and PodCertificateRequests have a generation.";
    38 ClearedPodCidrsWording "Clearing a Node's podCIDRs has an error of its own.";
    38 EmptyRuntimeClassName "The RuntimeClass plugin admits an empty runtimeClassName.";
    38 InvalidGetRevision "A get with a malformed resourceVersion is 422, not 500.";
    38 NotFoundStatus "An unknown path gets a Status, not plain text.";
    38 OneSlashInDeviceNames "The name of a device's attribute or capacity has one slash at most.";
    38 RevisedShards "An invalid shardSelector is 400, not 500. Lists of custom resources and of metadata have shardInfo.";
    38 StatusResourceVersion "The Status of a deletion, binding or eviction has a resourceVersion.";
    38 TooFew "`minItems` and `minProperties` of a CRD's schema give the error Too few.";
    38 UnavailableAbovePartition "A StatefulSet's maxUnavailable counts only the pods from its partition up.";
    38 UnchangedLimitsPass "LimitRanger checks only the values that an update changes.";
}

/// CEL functions, by the release that added their library.
const CEL_FUNCTIONS: &[(u8, &[&str])] = &[
    (33, &["isSemver", "semver"]),
    (34, &["distinct", "flatten", "range", "reverse", "slice", "sort", "sortBy"]),
    (37, &["includes"]),
];

/// String formats of CRD schemas, without hyphens, by the release that added them.
const FORMATS: &[(u8, &str)] = &[(34, "k8sshortname"), (34, "k8slongname")];

// To keep a rollback safe, Kubernetes enables a new CEL library or format only in the release after
// the one that adds it.
impl Release {
    /// The CEL functions that new expressions cannot call yet.
    pub fn missing_cel_functions(self) -> impl Iterator<Item = &'static str> {
        let missing = CEL_FUNCTIONS.iter().filter(move |(added, _)| *added >= self.0);
        missing.flat_map(|(_, names)| names.iter().copied())
    }

    /// Whether a string format is not checked yet.
    #[must_use]
    pub fn lacks_format(self, format: &str) -> bool {
        FORMATS.iter().any(|(added, name)| *added >= self.0 && *name == format.replace('-', ""))
    }
}
