//! Distinguishes kube-apiserver's flags from the flags that only this server has.

use super::flag;
use super::spelling::FORMER_NAMES;

/// The name, type and default of each flag that kube-apiserver 1.33 and 1.34 log at `-v=1`. That
/// includes their hidden flags.
pub const UPSTREAM_FLAGS: &str = include_str!("upstream-flags.txt");

/// Returns the current name of a kube-apiserver flag, given any spelling that kube-apiserver
/// accepts. Returns `None` if kube-apiserver has no such flag.
pub fn name(written: &str) -> Option<&'static str> {
    let written = written.replace('_', "-");
    let name = FORMER_NAMES.iter().find(|it| it.0 == written).map_or(&*written, |it| it.1);
    let logged = UPSTREAM_FLAGS.lines().filter_map(|line| line.split(' ').next());
    // The flags that later releases added are not in `UPSTREAM_FLAGS`, but in `accepted`.
    logged.chain(flag::accepted().map(|(name, _)| name)).find(|known| *known == name)
}
