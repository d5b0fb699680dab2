//! Waits for another process.

use std::time::Duration;

use tokio::time::Instant;

/// Polls `holds` until it returns true. Returns false if `time` passes first.
pub(super) fn poll_until<E>(
    time: Duration,
    mut holds: impl FnMut() -> Result<bool, E>,
) -> Result<bool, E> {
    let start = Instant::now();
    while !holds()? {
        if start.elapsed() > time {
            return Ok(false);
        }
        let pause = start.elapsed() / 50;
        std::thread::sleep(pause.clamp(Duration::from_millis(1), Duration::from_millis(50)));
    }
    Ok(true)
}
