//! Warns once if a real cluster's components are outside the supported version skew of the emulated
//! Kubernetes version.
//!
//! A kubelet may be up to three minor versions older than the API server, and the controller
//! manager up to one minor version. Neither may be newer.

use std::sync::atomic::{AtomicBool, Ordering};

use auth::User;
use auth::user::NODES_GROUP;
use features::Release;
use http::HeaderMap;
use http::header::USER_AGENT;

/// Compares the version in the `User-Agent` of kubelets and the controller manager with the
/// emulated Kubernetes version.
pub(crate) struct SkewWarning {
    release: Release,
    has_warned: AtomicBool,
}

impl SkewWarning {
    pub(crate) fn new(release: Release) -> Self {
        Self { release, has_warned: AtomicBool::new(false) }
    }

    pub(super) fn observe(&self, user: &User, headers: &HeaderMap) {
        if !self.has_warned.load(Ordering::Relaxed)
            && let Some((program, minor)) =
                outside_skew(self.release, user, &https::header_text(headers, &USER_AGENT))
            && !self.has_warned.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                "{program} 1.{minor} is outside the version skew of Kubernetes {}, which is \
                 served: name the cluster's release with --emulated-version",
                self.release
            );
        }
    }
}

/// Returns the component's name and minor version from `agent`, if the component is too new or too
/// old for the emulated Kubernetes version `release`.
fn outside_skew<'a>(release: Release, user: &User, agent: &'a str) -> Option<(&'a str, u64)> {
    let (program, version) = agent.split_once("/v1.")?;
    // Any client can fake a `User-Agent`, so it counts only if the user is authenticated as that
    // component.
    let older_max = match program {
        "kubelet" if user.is_in(NODES_GROUP) => 3,
        "kube-controller-manager" if user.name == "system:kube-controller-manager" => 1,
        _ => return None,
    };
    let minor: u64 = version.split('.').next()?.parse().ok()?;
    let behind = release.cap(u64::MAX).checked_sub(minor);
    behind.is_none_or(|behind| behind > older_max).then_some((program, minor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowed_skew_is_three_minor_versions_for_kubelets_and_one_for_the_controller_manager() {
        let node = User::new("system:node:a").with_groups([NODES_GROUP]);
        let manager = User::new("system:kube-controller-manager");
        let other = User::new("alice");
        for (user, agent, minor) in [
            (&node, "kubelet/v1.37.0 (linux/amd64) kubernetes/abc", None),
            (&node, "kubelet/v1.34.3", None),
            (&node, "kubelet/v1.33.9", Some(33)),
            (&node, "kubelet/v1.38.0", Some(38)),
            (&node, "kubelet/v0.0.0", None),
            (&node, "kubectl/v1.20.0", None),
            (&manager, "kube-controller-manager/v1.36.1", None),
            (&manager, "kube-controller-manager/v1.35.1", Some(35)),
            (&other, "kubelet/v1.20.0", None),
            (&other, "kube-controller-manager/v1.20.0", None),
        ] {
            let found = outside_skew(Release::RECORDED, user, agent);
            assert_eq!(found.map(|(_, minor)| minor), minor, "{agent}");
        }
    }
}
