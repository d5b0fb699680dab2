//! Distinguishes the symbolic links that versions up to 0.1.4 created from the user's own links,
//! which are never replaced. If in doubt, a link counts as the user's.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use settings::flags::persona::Persona;

use super::{KUBECTL, setup_envtest};

/// Versions up to 0.1.4 created the kubectl link at the same time as `etcd` or `setup-envtest`.
const SAME_RUN: Duration = Duration::from_secs(1);

/// The names of the old links in a folder of `envtest-assets`.
pub(super) fn of_envtest(folder: &Path) -> Vec<&'static str> {
    let servers = Persona::NAMES.map(|(name, _)| name);
    let [first, second] = servers.map(|name| absolute_target(&folder.join(name)));
    let mut links = Vec::new();
    if first.is_some() && first == second {
        links.extend(servers);
    }
    let setup = fs::read_link(folder.join(setup_envtest::NAME));
    if setup.is_ok_and(|target| target == Path::new("kube-apiserver")) {
        links.push(setup_envtest::NAME);
    }
    let made = |name: &str| fs::symlink_metadata(folder.join(name)).ok()?.modified().ok();
    let is_as_old = |name: &&str| {
        let times = made(name).zip(made(KUBECTL));
        times.is_some_and(|(a, b)| a.max(b).duration_since(a.min(b)).is_ok_and(|it| it < SAME_RUN))
    };
    let is_kubectl = absolute_target(&folder.join(KUBECTL)).is_some_and(|it| it.ends_with(KUBECTL));
    if is_kubectl && links.iter().any(is_as_old) {
        links.push(KUBECTL);
    }
    links
}

/// The names of the old links in a folder of `kind-assets`. A `kind` link counts only if it is
/// alone in the folder: among other programs, as in `~/bin`, it may be the user's.
pub(in super::super) fn of_kind(folder: &Path) -> Vec<&'static str> {
    const KIND: &str = "kind";
    let is_alone = || fs::read_dir(folder).is_ok_and(|mut all| all.nth(1).is_none());
    let is_old = absolute_target(&folder.join(KIND)).is_some() && is_alone();
    Vec::from_iter(is_old.then_some(KIND))
}

fn absolute_target(link: &Path) -> Option<PathBuf> {
    fs::read_link(link).ok().filter(|target| target.is_absolute())
}
