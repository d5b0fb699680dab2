//! The string formats that the `format` tag accepts.

/// A string format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A DNS-1123 label.
    ShortName,
    /// A DNS-1123 subdomain.
    LongName,
    /// A DNS-1123 subdomain in which capital letters are allowed.
    LongNameCaseless,
    /// The key of a label.
    LabelKey,
    /// The key of a label, with a prefix.
    PrefixedLabelKey,
    /// The value of a label.
    LabelValue,
    /// A segment of a URL path.
    PathSegmentName,
    /// A UUID in lower case.
    Uuid,
    /// The name of a pool of devices.
    ResourcePoolName,
    /// The name of an extended resource.
    ExtendedResourceName,
    /// The name of a device attribute: a domain, a slash and a C identifier.
    ResourceFullyQualifiedName,
    /// The reason of a status condition.
    ConditionReason,
}

impl Format {
    /// Every variant of this enum.
    pub const ALL: [Self; 12] = [
        Self::ShortName,
        Self::LongName,
        Self::LongNameCaseless,
        Self::LabelKey,
        Self::PrefixedLabelKey,
        Self::LabelValue,
        Self::PathSegmentName,
        Self::Uuid,
        Self::ResourcePoolName,
        Self::ExtendedResourceName,
        Self::ResourceFullyQualifiedName,
        Self::ConditionReason,
    ];

    /// Looks up a format by its name, such as `k8s-short-name`.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name() == name)
    }

    /// The name that the `format` tag uses, such as `k8s-short-name`.
    #[must_use]
    pub fn name(self) -> &'static str {
        let (_, name) = self.origin().split_at("format=".len());
        name
    }

    /// The `origin` of the field errors that this format produces.
    #[must_use]
    pub fn origin(self) -> &'static str {
        match self {
            Self::ShortName => "format=k8s-short-name",
            Self::LongName => "format=k8s-long-name",
            Self::LongNameCaseless => "format=k8s-long-name-caseless",
            Self::LabelKey => "format=k8s-label-key",
            Self::PrefixedLabelKey => "format=k8s-prefixed-label-key",
            Self::LabelValue => "format=k8s-label-value",
            Self::PathSegmentName => "format=k8s-path-segment-name",
            Self::Uuid => "format=k8s-uuid",
            Self::ResourcePoolName => "format=k8s-resource-pool-name",
            Self::ExtendedResourceName => "format=k8s-extended-resource-name",
            Self::ResourceFullyQualifiedName => "format=k8s-resource-fully-qualified-name",
            Self::ConditionReason => "format=k8s-condition-reason",
        }
    }

    /// A description of the format, for the documentation.
    #[must_use]
    pub fn meaning(self) -> &'static str {
        match self {
            Self::ShortName => "a DNS-1123 label",
            Self::LongName => "a DNS-1123 subdomain",
            Self::LongNameCaseless => "a DNS-1123 subdomain, capital letters allowed",
            Self::LabelKey => "the key of a label",
            Self::PrefixedLabelKey => "the key of a label, with a prefix",
            Self::LabelValue => "the value of a label",
            Self::PathSegmentName => "a valid URL path segment",
            Self::Uuid => "a UUID in lower case",
            Self::ResourcePoolName => "DNS-1123 subdomains joined by slashes",
            Self::ExtendedResourceName => "the name of an extended resource",
            Self::ResourceFullyQualifiedName => "a domain, a slash and a C identifier",
            Self::ConditionReason => "the reason of a condition",
        }
    }
}
