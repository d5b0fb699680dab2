//! Runs a single-member etcd.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::flags::free_port;
use super::process::{Process, READY_WAIT, output};
use crate::error::Error;
use crate::os::Signal;

/// Writes in a tight loop would fill etcd's default quota between two compactions.
const QUOTA_BYTES: u64 = 8 << 30;

pub(crate) struct Etcd {
    pub(crate) process: Process,
    pub(crate) url: String,
    binary: PathBuf,
    log: PathBuf,
    flags: Vec<String>,
}

impl Etcd {
    /// Starts etcd on free ports, with its files in `folder`. Does not wait until it responds.
    pub(crate) fn start(binary: &Path, folder: &Path) -> Result<Self, Error> {
        let free_url = || free_port().map(|port| format!("http://127.0.0.1:{port}"));
        let url = free_url()?;
        let peer = free_url()?;
        let log = folder.join("etcd.log");
        let flags = vec![
            "--data-dir=etcd".to_owned(),
            format!("--listen-client-urls={url}"),
            format!("--advertise-client-urls={url}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster=default={peer}"),
            format!("--quota-backend-bytes={QUOTA_BYTES}"),
        ];
        let process = Process::start(binary, &log, &flags)?;
        Ok(Self { process, url, binary: binary.to_owned(), log, flags })
    }

    /// Kills etcd, and starts it again on the same ports. Old versions get SIGTERM instead, because
    /// SIGKILL could make them lose an acknowledged write, which would look like the server's bug.
    pub(crate) fn restart(&mut self) -> Result<(), Error> {
        let may_be_killed = EtcdFix::SAVES_BEFORE_RESPONDING.is_in(&etcd_version(&self.binary)?);
        self.process.signal(if may_be_killed { Signal::KILL } else { Signal::TERM });
        self.process.finish(READY_WAIT)?;
        self.process = Process::start(&self.binary, &self.log, &self.flags)?;
        Ok(())
    }
}

/// The version of an etcd binary, such as `3.6.4`.
///
/// # Errors
///
/// If the binary cannot be run, or prints no version.
pub fn etcd_version(binary: &Path) -> Result<String, Error> {
    let output = output(Command::new(binary).arg("--version"))?;
    let printed = String::from_utf8_lossy(&output.stdout);
    let version = printed.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    let missing = || Error::program(binary.display().to_string(), "--version names no etcd");
    version.map(str::to_owned).ok_or_else(missing)
}

/// A change that etcd 3.4 and 3.5 got in patch releases.
#[derive(Clone, Copy)]
pub(crate) struct EtcdFix {
    patch_of_3_4: u32,
    patch_of_3_5: u32,
}

impl EtcdFix {
    /// Working watch progress notifications. kube-apiserver needs them for streaming lists, and for
    /// consistent reads from its cache.
    pub(crate) const WATCH_PROGRESS: Self = Self { patch_of_3_4: 31, patch_of_3_5: 13 };
    /// Without this fix, a single member acknowledges a write before it has saved it.
    const SAVES_BEFORE_RESPONDING: Self = Self { patch_of_3_4: 21, patch_of_3_5: 5 };

    pub(crate) fn is_in(self, version: &str) -> bool {
        let numbers: Vec<u32> = version.split(['.', '-']).map_while(|it| it.parse().ok()).collect();
        match numbers[..] {
            [3, 5, patch, ..] => patch >= self.patch_of_3_5,
            [3, minor, patch, ..] => (minor, patch) >= (4, self.patch_of_3_4),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fix_is_in_its_patch_releases_and_all_later_ones() {
        let has_it = |version| EtcdFix::SAVES_BEFORE_RESPONDING.is_in(version);
        assert!(["3.4.21", "3.5.5", "3.6.0-rc.1", "4.0.0"].into_iter().all(has_it));
        assert!(!["3.3.40", "3.4.20", "3.5.4"].into_iter().any(has_it));
    }
}
