//! Runs the server under Valgrind, which counts the blocks of machine code that its threads
//! execute. Unlike elapsed time, this count does not depend on how busy the machine is.

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;

/// An idle server's timers execute fewer blocks than this between two readings.
const IDLE_BLOCKS_MAX: u64 = 50_000;

/// A little longer than the longest pause of a controller between two passes.
const PAUSE: Duration = Duration::from_millis(2100);

pub(super) fn launch(binary: &Path, folder: &Path) -> Launch {
    Launch::new(binary, folder, Backend::Sled)
        .flag("--controllers=*")
        .flag("--authorization-mode=Node")
}

pub(super) fn start(binary: &Path, folder: &Path) -> Server {
    let script = folder.join("counted");
    // Valgrind runs one thread at a time. Without `--fair-sched`, a thread that waits for a spin
    // lock during sled's start can starve the lock's holder.
    let text = "#!/bin/sh\nexec valgrind -q --tool=none --fair-sched=try \
                --vgdb-prefix=\"$PWD/vgdb\" \"$COUNTED\" \"$@\"\n";
    crate::support::write_program(&script, text);
    let binary = std::path::absolute(binary).unwrap();
    launch(&script, folder).variable("COUNTED", binary).start().unwrap()
}

/// Waits until the server is idle, and returns the number of blocks executed since its start.
pub(super) fn blocks(server: &Server, folder: &Path) -> u64 {
    let last = Cell::new(0);
    let advance = || {
        let now = read(server, folder);
        now - last.replace(now)
    };
    wait_for("an idle server")
        .until(advance, |blocks| *blocks < IDLE_BLOCKS_MAX && !is_running(server));
    last.get()
}

/// Waits until the server stays idle for a whole `PAUSE`, so that no delayed controller pass is
/// counted in the next trial.
pub(super) fn wait_for_delayed_passes(blocks: &impl Fn() -> u64) {
    let work_in_pause = || {
        let before = blocks();
        std::thread::sleep(PAUSE);
        blocks() - before
    };
    wait_for("the last pass").until(work_in_pause, |work| *work < 10 * IDLE_BLOCKS_MAX);
}

/// Whether any thread of the server is running or runnable.
fn is_running(server: &Server) -> bool {
    let threads = fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap().flatten();
    let mut states = threads.filter_map(|it| fs::read_to_string(it.path().join("stat")).ok());
    states.any(|state| state.contains(") R "))
}

fn read(server: &Server, folder: &Path) -> u64 {
    let output = Command::new("vgdb")
        .arg(format!("--vgdb-prefix={}/vgdb", folder.display()))
        .arg(format!("--pid={}", server.pid()))
        .args(["--max-invoke-ms=1", "v.info", "stats"])
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let count =
        text.lines().find_map(|line| line.strip_suffix(" event checks.")?.rsplit(' ').next());
    let count = count.unwrap_or_else(|| panic!("{output:?}\n{}", server.log_tail()));
    count.replace(',', "").parse().unwrap()
}
