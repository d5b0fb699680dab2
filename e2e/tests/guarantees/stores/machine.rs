//! Runs commands on a sample store, with various amounts of free disk space.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;

use super::samples::Sample;
use crate::support::server_binary;

const REPORT_NO_FREE_MEMORY: &str =
    "echo 'MemAvailable: 1 kB' >meminfo; mount --bind meminfo /proc/meminfo";

/// The free space on the store's disk. Except with `Ample` and `OnlyInTmp`, the temporary
/// directories have no room for a copy of the store.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum FreeSpace {
    Ample,
    /// Room for one copy of the store, but less than the reserve that the server keeps.
    ForOneCopy,
    ForNoCopy,
    /// Like `ForNoCopy`, and there is no memory for a copy either.
    ForNoCopyInMemory,
    /// Like `ForNoCopyInMemory`, but `tmp` has room.
    OnlyInTmp,
    /// Like `ForNoCopy`, and without `/proc`, which a copy in memory needs.
    ForNoCopyWithoutProc,
    NotOneByte,
}

/// A directory with the store in `data/objects`, and `tmp` for temporary files.
pub(super) struct StoreSandbox {
    folder: TempDir,
}

impl StoreSandbox {
    pub(super) fn with(sample: &Sample) -> Self {
        let machine = Self { folder: tempfile::tempdir().unwrap() };
        sample.write_to(&machine.path("data/objects"));
        fs::create_dir(machine.path("tmp")).unwrap();
        machine
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Runs a shell command with the server binary in `$SERVER`, and with `room` on the store's
    /// disk.
    pub(super) fn run(&self, room: FreeSpace, command: &str) -> Output {
        let free_kilobytes = match room {
            FreeSpace::Ample => return self.output(Command::new("sh").args(["-c", command])),
            FreeSpace::ForOneCopy => 40 << 10,
            FreeSpace::NotOneByte => 0,
            _ => 5 << 10,
        };

        let limit_memory = match room {
            FreeSpace::ForNoCopyInMemory | FreeSpace::OnlyInTmp => REPORT_NO_FREE_MEMORY,
            FreeSpace::ForNoCopyWithoutProc => "mount -t tmpfs none /proc",
            _ => "",
        };
        let small_tmp = if room == FreeSpace::OnlyInTmp { "" } else { "tmp" };

        // The mounts exist only in the script's namespace, so the script copies the store out
        // again.
        let script = format!(
            r#"mv data/objects saved; mkdir data/objects
            mount -t tmpfs none data/objects
            cp -a --sparse=never saved/. data/objects; rm -r saved
            used=$(du -sk data/objects | cut -f1)
            mount --options-mode=ignore -o remount,size=$((used + {free_kilobytes}))k data/objects
            for other in {small_tmp} /var/tmp /dev/shm; do
                case "$PWD/ $SERVER" in "$other"/*|*" $other"/*) continue; esac
                [ ! -d $other ] || mount -t tmpfs -o size=1m none $other
            done
            {limit_memory}
            code=0; {command} || code=$?
            cp -a data/objects saved; exit $code"#
        );

        let output = self.output(Command::new("unshare").args(["-rm", "sh", "-ec", &script]));
        let moved = fs::rename(self.path("saved"), self.path("data/objects"));
        assert!(moved.is_ok(), "{output:?}");
        output
    }

    fn output(&self, command: &mut Command) -> Output {
        command.current_dir(&self.folder).env_clear().env("PATH", std::env::var("PATH").unwrap());
        command.env("SERVER", server_binary()).env("TMPDIR", self.path("tmp")).output().unwrap()
    }
}

pub(super) fn can_mount(folder: &Path) -> bool {
    let mut unshare = Command::new("unshare");
    unshare.args(["-rm", "mount", "-t", "tmpfs", "none"]).arg(folder);
    unshare.output().is_ok_and(|output| output.status.success())
}

/// Compiles the `LD_PRELOAD` library that kills the program at a chosen step.
pub(super) fn killing_library(folder: &Path) -> PathBuf {
    let source = folder.join("kill_at_step.c");
    let library = source.with_extension("so");
    fs::write(&source, include_str!("kill_at_step.c")).unwrap();
    let mut compiler = Command::new("cc");
    let output =
        compiler.args(["-shared", "-fPIC", "-o"]).args([&library, &source]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    library
}
