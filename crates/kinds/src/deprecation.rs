//! Deprecated kinds and API versions.

use features::{Release, ResourceHistory};

use crate::groups;

/// The deprecation of a kind in one API version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deprecation {
    /// The warning that clients receive.
    pub warning: String,
    /// The release that removes it, such as `1.32`, if known.
    pub removed_release: Option<&'static str>,
}

/// The deprecation of a kind in `v1` or in a beta version of the flow control group; `None` if it
/// is not deprecated there. For other beta versions, see `of_alias`.
#[must_use]
pub fn deprecation(group: &str, version: &str, kind: &str) -> Option<Deprecation> {
    let (since, gone, instead) = match (group, version) {
        (api::flowcontrol::GROUP, _) => {
            let (since, gone, next) = match version {
                "v1beta1" => ("v1.23+", "1.26", "v1beta2"),
                "v1beta2" => ("v1.26+", "1.29", "v1beta3"),
                "v1beta3" => ("v1.29+", "1.32", "v1"),
                _ => return None,
            };
            (since, Some(gone), Some(format!("{group}/{next} {kind}")))
        }
        (_, "v1") => {
            let (since, successor) = groups::find(group, kind)?.deprecated?;
            (since, None, successor.map(str::to_owned))
        }
        _ => return None,
    };
    Some(deprecation_with_warning((group, version, kind), since, gone, instead))
}

/// The deprecation of a kind in the API version of `row`, if `release` deprecates that version. It
/// is usually a beta version that is an alias of `v1`.
#[must_use]
pub fn of_alias(row: &ResourceHistory, kind: &str, release: Release) -> Option<Deprecation> {
    let (since, gone) = row.deprecation(release)?;
    let instead = row.names_successor.then(|| format!("{}/v1 {kind}", row.group));
    Some(deprecation_with_warning(
        (row.group, row.version, kind),
        &format!("v{since}+"),
        Some(gone),
        instead,
    ))
}

fn deprecation_with_warning(
    (group, version, kind): (&str, &str, &str),
    since: &str,
    gone: Option<&'static str>,
    instead: Option<String>,
) -> Deprecation {
    let api_version =
        if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") };
    let removed_release = gone;
    let gone = gone.map(|gone| format!(", unavailable in v{gone}+")).unwrap_or_default();
    let instead = instead.map(|instead| format!("; use {instead}")).unwrap_or_default();
    let warning = format!("{api_version} {kind} is deprecated in {since}{gone}{instead}");
    Deprecation { warning, removed_release }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_names_the_deprecation_the_removal_and_the_replacement() {
        let of = |group, version, kind| deprecation(group, version, kind);
        let removed = of("flowcontrol.apiserver.k8s.io", "v1beta2", "FlowSchema").unwrap();
        assert_eq!(removed.removed_release, Some("1.29"));
        assert_eq!(
            removed.warning,
            "flowcontrol.apiserver.k8s.io/v1beta2 FlowSchema is deprecated in v1.26+, unavailable \
             in v1.29+; use flowcontrol.apiserver.k8s.io/v1beta3 FlowSchema"
        );
        let kept = of("", "v1", "Endpoints").unwrap();
        assert_eq!(kept.removed_release, None);
        assert_eq!(
            kept.warning,
            "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"
        );
        assert_eq!(of("flowcontrol.apiserver.k8s.io", "v1", "FlowSchema"), None);
    }
}
