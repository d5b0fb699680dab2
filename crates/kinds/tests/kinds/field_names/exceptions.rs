//! The code that is not scanned, and the names that no type table has.
//!
//! If the test reports a name that is spelt correctly, look it up in its format's specification and
//! add it here. The test fails for an entry that nothing needs any more.

use std::path::Path;

/// The crates and modules that are not scanned.
pub(super) const NOT_SCANNED: [&str; 1] = [
    // Tests and their tools. They also send fields that are wrong on purpose.
    "e2e",
];

/// Names that are valid only in the modules that handle one format.
pub(super) struct Format {
    pub(super) title: &'static str,
    /// The modules in which the names are valid, including their submodules.
    pub(super) modules: &'static [&'static str],
    /// The field names, separated by spaces. A name that is in some type table needs no entry,
    /// unless the scan mistakes its parent for a field of a type table, such as `groups` in
    /// discovery.
    pub(super) names: &'static str,
}

impl Format {
    pub(super) fn allows(&self, module: &Path, name: &str) -> bool {
        let is_handled_here = self.modules.iter().any(|each| module.starts_with(each));
        is_handled_here && self.names.split(' ').any(|each| each == name)
    }
}

pub(super) const FORMATS: &[Format] = &[
    // Documents of the Kubernetes API that have no type table.
    Format {
        title: "query parameters",
        modules: &["apiserver/src/serving"],
        names: "allowWatchBookmarks export fieldManager fieldValidation follow force \
            includeObject insecureSkipTLSVerifyBackend limitBytes pretty previous \
            resourceVersionMatch sendInitialEvents shardSelector sinceSeconds sinceTime stderr \
            stdout stream tailLines timestamps watch",
    },
    Format {
        title: "the field set of a managedFields entry",
        modules: &[
            "crates/controllers/src/leadership/observed_lease",
            "crates/controllers/src/access/role_aggregation",
            "crates/controllers/src/simulated/declared_features",
            "crates/registry/src/hooks/rbac",
        ],
        names: "f:annotations f:declaredFeatures f:labels f:metadata f:rules f:spec f:status \
            f:subjects",
    },
    Format {
        title: "Table",
        modules: &[
            "apiserver/src/serving/handlers/present",
            "apiserver/src/serving/handlers/action/scale",
            "crates/audit/src/managed_fields",
        ],
        names: "apiVersion cells columnDefinitions kind metadata rows",
    },
    Format {
        title: "discovery documents",
        modules: &[
            "apiserver/src/serving/nonresource/aggregated",
            "crates/delegation/src/aggregation/discovery",
            "crates/delegation/src/aggregation/remote",
        ],
        names: "categories freshness group groupVersion kind name namespaced preferredVersion \
            responseKind shortNames singularName singularResource subresource verbs version \
            versions",
    },
    Format {
        title: "the response of /version",
        modules: &["apiserver/src/serving/nonresource/documents"],
        names: "buildDate compiler emulationMajor emulationMinor gitCommit gitTreeState \
            gitVersion goVersion major minCompatibilityMajor minCompatibilityMinor minor \
            platform",
    },
    Format {
        title: "AdmissionReview and its options",
        modules: &["crates/admission/src/dynamic"],
        names: "fieldManager fieldValidation oldObject patch requestKind requestResource \
            requestSubResource response subResource warnings",
    },
    Format {
        title: "the kind and resource in an AdmissionReview",
        modules: &["crates/admission/src/dynamic/request"],
        names: "group kind version",
    },
    Format {
        title: "the audit annotations of a mutating webhook",
        modules: &["crates/admission/src/dynamic/call"],
        names: "configuration mutated",
    },
    Format {
        title: "ConversionReview",
        modules: &["crates/registry/src/resources/custom/review"],
        names: "convertedObjects desiredAPIVersion objects response result uid",
    },
    Format {
        title: "AvoidPods, in an annotation of a Node",
        modules: &["crates/kinds/src/groups/core/node"],
        names: "podController podSignature preferAvoidPods",
    },
    Format {
        title: "audit events",
        modules: &["crates/audit/src/line", "crates/insight/src/audit_log/columns"],
        names: "impersonationConstraint responseStatus stage",
    },
    Format {
        title: "continue tokens",
        modules: &["crates/codec/src/continue_token"],
        names: "rv v",
    },
    Format {
        title: "directives of a strategic merge patch",
        modules: &["crates/patch/src/strategic", "crates/simulation/src/workloads/revisions"],
        names: "$patch $retainKeys",
    },
    Format {
        title: "JSON Patch",
        modules: &[
            "apiserver/src/serving/handlers/patch/ignored_status",
            "crates/expressions/src/admission/mutations",
            "crates/clusters/src/kind/config/real/addition",
        ],
        names: "op",
    },
    // OpenAPI.
    Format {
        title: "OpenAPI documents",
        modules: &["crates/openapi/src", "crates/registry/src/documents/releases"],
        names: "401 components consumes content delete discriminator get head in info openapi \
            operationId patch post produces put requestBody responses schemas schemes \
            security securityDefinitions securitySchemes swagger tags",
    },
    Format {
        title: "the index of /openapi/v3",
        modules: &["crates/openapi/src/v3", "crates/delegation/src/aggregation/discovery"],
        names: "serverRelativeURL",
    },
    Format {
        title: "Kubernetes' extensions of OpenAPI",
        modules: &[
            "crates/openapi/src/definitions",
            "crates/crds/src/schema/openapi",
            "crates/registry/src/resources/custom/published",
        ],
        names: "x-kubernetes-group-version-kind x-kubernetes-patch-merge-key \
            x-kubernetes-patch-strategy x-kubernetes-selectable-fields x-kubernetes-unions",
    },
    Format {
        title: "the schemas of the properties `apiVersion` and `metadata`",
        modules: &["crates/crds/src/schema/openapi"],
        names: "allOf description type",
    },
    // Keys of maps that look like field names.
    Format {
        title: "the keys of Secrets",
        modules: &["crates/auth/src/authenticate/bootstrap", "crates/kinds/src/groups/core/secret"],
        names: "expiration password",
    },
    Format {
        title: "the labels and data of the system's own objects",
        modules: &[
            "crates/clusters/src/kind/objects",
            "crates/controllers/src/system_objects/objects",
        ],
        names: "provider since tier",
    },
    Format {
        title: "HTTP headers",
        modules: &[
            "apiserver/src/serving/handlers/action/connect",
            "crates/delegation/src/aggregation/forwarding",
            "crates/relay/src/headers",
        ],
        names: "connection te trailer upgrade x-forwarded-for x-forwarded-host x-forwarded-proto \
            x-forwarded-uri x-remote-uid x-remote-user",
    },
    Format { title: "etcd's gRPC metadata", modules: &["storage/src/etcd"], names: "hasleader" },
    Format { title: "the sled store", modules: &["storage/src/sled"], names: "tip" },
    // Configuration files.
    Format {
        title: "kubeconfig",
        modules: &[
            "apiserver/src/identity/pki/existing_kubeconfig",
            "apiserver/src/identity/pki/kubeconfig",
            "crates/clusters/src/kind/config/real/local_files",
            "crates/clusters/src/kubeconfig",
            "crates/delegation/src/kubeconfig",
        ],
        names: "as client-certificate-data client-key-data cluster clusters colors context \
            contexts extensions password preferences token tokenFile users",
    },
    Format {
        title: "kind's Cluster",
        modules: &["crates/clusters/src/kind/config"],
        names: "containerPath extraMounts kubeadmConfigPatches kubeadmConfigPatchesJSON6902 \
            nodes patch",
    },
    Format {
        title: "kubeadm's configuration",
        modules: &["crates/clusters/src/kind/config"],
        names: "advertiseAddress apiServer apiServerEndpoint bindPort bootstrapToken \
            bootstrapTokens certSANs certificatesDir clusterName controlPlane \
            controlPlaneEndpoint controllerManager criSocket discovery etcd extraArgs \
            extraEnvs extraVolumes kubeletExtraArgs kubernetesVersion localAPIEndpoint \
            networking nodeRegistration patches podSubnet scheduler serviceSubnet skipPhases \
            unsafeSkipCAVerification",
    },
    Format {
        title: "KubeletConfiguration and KubeProxyConfiguration",
        modules: &["crates/clusters/src/kind/config/generated"],
        names: "cgroupDriver cgroupRoot conntrack evictionHard failSwapOn featureGates \
            healthzBindAddress imageGCHighThresholdPercent iptables maxPerCore minSyncPeriod \
            tcpBeLiberal",
    },
    Format {
        title: "AuthorizationConfiguration",
        modules: &["crates/settings/src/files/authorization"],
        names: "authorizedTTL authorizers unauthorizedTTL",
    },
    Format {
        title: "kustomizations and files encrypted by SOPS",
        modules: &["crates/commands/src/subcommands/validate"],
        names: "configMapGenerator configurations files generators patches patchesStrategicMerge \
            path secretGenerator sops transformers validators",
    },
    // Formats from outside Kubernetes.
    Format {
        title: "environment variables",
        modules: &["crates/commands/src/run_environment"],
        names: "no_proxy",
    },
    Format {
        title: "JSON Web Tokens and Keys",
        modules: &[
            "apiserver/src/identity/jwt/source",
            "crates/auth/src/authenticate/jwt",
            "crates/auth/src/authenticate/service_account",
        ],
        names: "_claim_names _claim_sources alg aud crv e email_verified iss jti keys kid kty n \
            use x y",
    },
    Format {
        title: "OpenID Connect discovery",
        modules: &["crates/registry/src/documents"],
        names: "jwks_uri",
    },
    Format {
        title: "Google Cloud's audit logs",
        modules: &["crates/insight/src/audit_log/gke"],
        names: "authenticationInfo callerIp callerSuppliedUserAgent first insertId last \
            methodName principalEmail protoPayload requestMetadata response timestamp",
    },
    Format {
        title: "exports from CloudWatch and Elasticsearch",
        modules: &[
            "crates/insight/src/audit_log/document",
            "crates/insight/src/audit_log/envelope",
        ],
        names: "_shards logStream timed_out",
    },
    // This project's own formats.
    Format {
        title: "the server's records in the store",
        modules: &["apiserver/src/data", "crates/registry/src/records"],
        names: "eventTtls eventsExpireSince eventsSeen releases simulated unixSeconds \
            unmigrated upgrades",
    },
    Format {
        title: "Fault, whose type table is in a crate that depends on this one",
        modules: &["crates/rehearsal/src/resource", "crates/insight/src/live"],
        names: "afterCommit delay disconnect fired hold holding matched occupy resourceNames \
            respond skip times userAgentPrefix watch",
    },
    Format {
        title: "workloads of `apf simulate`, and expectations of `apf lint`",
        modules: &["crates/insight/src/field_reader", "crates/insight/src/lint/expectation"],
        names: "as seats",
    },
    Format {
        title: "conditions in the default RBAC objects",
        modules: &["crates/auth/src/authorize/rbac/bootstrap"],
        names: "when",
    },
    Format {
        title: "the placeholder for raw JSON that has changed",
        modules: &["crates/registry/src/write"],
        names: "\0",
    },
];
