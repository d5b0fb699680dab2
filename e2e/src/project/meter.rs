//! Measures the CPU time and memory of the servers that were started from an assets directory.

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::Duration;

use crate::{os, usage};

#[derive(Debug, Default)]
pub(super) struct Meter {
    /// The servers that an earlier run did not stop.
    left_behind: Vec<u32>,
    /// The CPU time of each process at its last sample, by process ID.
    times: BTreeMap<u32, Duration>,
    /// The peak of the resident memory of all servers together.
    pub(super) peak_kilobytes: u64,
}

impl Meter {
    pub(super) fn new(assets: &Path) -> Self {
        Self { left_behind: servers(assets).collect(), ..Self::default() }
    }

    pub(super) fn sample(&mut self, assets: &Path) {
        let mut kilobytes = 0;
        for pid in servers(assets).filter(|pid| !self.left_behind.contains(pid)) {
            if let Some(time) = os::processor_time(pid) {
                self.times.insert(pid, time);
            }
            kilobytes += usage::kilobytes(pid, "VmRSS").unwrap_or_default();
        }
        self.peak_kilobytes = self.peak_kilobytes.max(kilobytes);
    }

    pub(super) fn processor_time(&self) -> Duration {
        self.times.values().sum()
    }
}

fn servers(assets: &Path) -> impl Iterator<Item = u32> {
    let programs = ["kube-apiserver", "etcd"].map(|name| assets.join(name));
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(move |process| {
        let pid = process.file_name().to_str()?.parse().ok()?;
        let command_line = std::fs::read(process.path().join("cmdline")).ok()?;
        programs
            .iter()
            .any(|program| command_line.starts_with(program.as_os_str().as_bytes()))
            .then_some(pid)
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use super::*;
    use eventually::wait_for;

    #[test]
    fn a_server_of_an_earlier_run_is_not_counted() {
        let folder = tempfile::tempdir().unwrap();
        let assets = folder.path();
        let mut own = Meter::new(assets);
        let mut server =
            Command::new("sh").arg0(assets.join("etcd")).stdin(Stdio::piped()).spawn().unwrap();
        let sample = || {
            own.sample(assets);
            own.peak_kilobytes
        };
        wait_for("its own run to count it").until(sample, |kilobytes| *kilobytes > 0);
        let mut next = Meter::new(assets);
        next.sample(assets);
        assert_eq!(next.peak_kilobytes, 0);
        server.wait().unwrap();
    }
}
