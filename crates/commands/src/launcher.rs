//! Shell scripts that start this program, for directories such as `KUBEBUILDER_ASSETS`.
//!
//! Makefiles copy and download programs into those directories. A write to a symbolic link would
//! overwrite the installed `apiserver`. A write to a script replaces only the script,
//! and unlike a copy, a script still starts the current program after an upgrade.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

/// Every version recognizes its own files by this phrase, which is also in the help text.
pub(super) const SIGNATURE: &str = "A small Kubernetes API server";
/// If this is the first argument, the second is the program's name. POSIX sh cannot set `argv[0]`.
const STARTED_AS: &str = "--started-as";

/// A script that starts `own`, which is this program, under the script's name.
pub(super) fn for_this_program(own: &Path) -> io::Result<Vec<u8>> {
    let own = shlex::bytes::try_quote(own.as_os_str().as_bytes()).map_err(io::Error::other)?;
    let head = format!("#!/bin/sh\n# Written by apiserver ({SIGNATURE}).\nexec ");
    Ok([head.as_bytes(), &own, b" ", STARTED_AS.as_bytes(), b" \"$0\" \"$@\"\n"].concat())
}

/// The script's own command line, if this process was started by one of these scripts.
pub(super) fn original(arguments: &[OsString]) -> Option<&[OsString]> {
    match arguments {
        [_, flag, _, ..] if flag == STARTED_AS => Some(&arguments[2..]),
        _ => None,
    }
}

/// Re-executes this program with `name` as `argv[0]`, so that tools which look for
/// `DIRECTORY/kube-apiserver` among the processes find it. Returns only if that fails.
pub(super) fn restart_as(name: &OsString, arguments: &[OsString]) -> io::Error {
    match std::env::current_exe() {
        Ok(own) => Command::new(own).arg0(name).args(arguments).exec(),
        Err(error) => error,
    }
}
