//! Tells the symbolic links that versions up to 0.1.4 made from the user's own, which are never
//! replaced. In doubt, a link is the user's.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{KUBECTL, setup_envtest};
use crate::envtest::Persona;

/// Those versions linked kubectl in the same moment as `etcd` or `setup-envtest`.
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

/// The same for `kind-assets`. A link among other programs, as in `~/bin`, may be the user's.
pub(in super::super) fn of_kind(folder: &Path) -> Vec<&'static str> {
    const KIND: &str = "kind";
    let is_alone = || fs::read_dir(folder).is_ok_and(|mut all| all.nth(1).is_none());
    let is_old = absolute_target(&folder.join(KIND)).is_some() && is_alone();
    Vec::from_iter(is_old.then_some(KIND))
}

fn absolute_target(link: &Path) -> Option<PathBuf> {
    fs::read_link(link).ok().filter(|target| target.is_absolute())
}
