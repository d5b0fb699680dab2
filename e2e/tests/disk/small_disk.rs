//! A small tmpfs as the data directory, in a mount namespace that outlasts the servers.

use std::io::Read as _;
use std::process::{Child, Command, Stdio};

use e2e::server::{Backend, Launch};

use crate::support::server_binary;

pub(crate) struct SmallDisk {
    folder: tempfile::TempDir,
    /// A shell that keeps the mount namespace alive until its stdin is closed.
    keeper: Child,
}

impl SmallDisk {
    /// Returns `None`, and reports the test as skipped, if this user cannot mount a file system.
    pub(crate) fn mount(megabytes: u32) -> Option<Self> {
        let disk = Self::try_mount(megabytes);
        if disk.is_none() {
            eventually::skip("needs a small disk, and `unshare -rm` cannot mount one");
        }
        disk
    }

    fn try_mount(megabytes: u32) -> Option<Self> {
        let folder = tempfile::tempdir().unwrap();
        let script =
            format!("mkdir data && mount -t tmpfs -o size={megabytes}m none data && echo && cat");
        let mut unshare = Command::new("unshare");
        unshare.args(["-rm", "sh", "-c", &script]).current_dir(&folder);
        let keeper = unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
        let mut disk = Self { folder, keeper };
        disk.keeper.stdout.as_mut()?.read_exact(&mut [0]).ok()?;

        // Let a shell write the script. If this process had it open for writing while another test
        // forks, executing it could fail with `ETXTBSY`.
        let enter = disk.enter();
        disk.run(&format!(
            r#"printf '#!/bin/sh\nexec {enter} "%s" "$@"\n' "$SERVER" >server && chmod +x server"#
        ));
        Some(disk)
    }

    /// A command prefix that runs its arguments in the mount namespace, in the parent of `data`.
    fn enter(&self) -> String {
        format!("nsenter --user --mount --wd --preserve-credentials --target {}", self.keeper.id())
    }

    pub(crate) fn launch(&self) -> Launch {
        Launch::new(&self.folder.path().join("server"), self.folder.path(), Backend::Sled)
    }

    /// Runs a shell script in the mount namespace, with the server binary in `$SERVER`.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) {
        let mut shell = Command::new("env");
        shell.args(self.enter().split(' ')).args(["sh", "-c", script]);
        let output = shell.env("SERVER", server_binary()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // `wait` first closes the shell's stdin, which ends the shell.
        drop(self.keeper.wait());
    }
}
