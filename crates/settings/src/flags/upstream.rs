//! Tells kube-apiserver's flags from those that only this server has.

use super::flag;
use super::spelling::FORMER_NAMES;

/// The flags that kube-apiserver 1.33 and 1.34 log at `-v=1`, which includes the hidden ones: name,
/// type and default.
pub const UPSTREAM_FLAGS: &str = include_str!("upstream-flags.txt");

/// The present name of a flag of kube-apiserver, in any spelling that it takes.
pub fn name(written: &str) -> Option<&'static str> {
    let written = written.replace('_', "-");
    let name = FORMER_NAMES.iter().find(|it| it.0 == written).map_or(&*written, |it| it.1);
    let logged = UPSTREAM_FLAGS.lines().filter_map(|line| line.split(' ').next());
    // Those of later releases are all without effect.
    logged.chain(flag::accepted().map(|(name, _)| name)).find(|known| *known == name)
}
