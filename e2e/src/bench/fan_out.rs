//! Watch fan-out: one writer and many watchers.

use std::fmt;
use std::io::{BufRead as _, BufReader};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use serde_json::json;

use super::Plan;
use super::common::{FLOW_SCHEMAS, USER, create_settled, raise_descriptor_limit};
use super::report::megabytes;
use crate::case::Call;
use crate::clock::now;
use crate::error::Error;
use crate::harness::{Folder, MERGE_PATCH, Program, join};
use crate::http::Timeouts;
use crate::target::Target;

const EVENT_WAIT: Duration = Duration::from_secs(60);

/// Time for an idle server to free the memory that it used to accept connections.
const IDLE_WAIT: Duration = Duration::from_secs(2);

const STACK_BYTES: usize = 256 << 10;

const BUFFER_BYTES: usize = 16 << 10;

const NAME: &str = "bench-fan-out";

/// The cost of sending events to many watchers. Each watcher was checked to get each event once, in
/// order.
#[derive(Debug, Clone)]
pub struct FanOut {
    server: &'static str,
    watchers: usize,
    events: usize,
    /// From the first write to the last event at the last watcher.
    took: Duration,
    /// From the first write until the last one was acknowledged.
    wrote: Duration,
    /// The server's CPU time during `took`. For kube-apiserver it includes etcd's.
    cpu_time: Duration,
    idle_kilobytes: u64,
    watched_kilobytes: u64,
    peak_kilobytes: u64,
}

impl FanOut {
    /// The CPU time to send one event to one watcher. Events per second would say little, because
    /// the single writer limits them.
    fn microseconds_per_event(&self) -> f64 {
        let delivered = u32::try_from(self.watchers * self.events).unwrap_or(u32::MAX);
        self.cpu_time.as_secs_f64() * 1e6 / f64::from(delivered)
    }

    /// The memory per idle watch, including its TLS connection.
    fn kilobytes_per_watch(&self) -> f64 {
        let taken = self.watched_kilobytes.saturating_sub(self.idle_kilobytes);
        let watchers = f64::from(u32::try_from(self.watchers).unwrap_or(u32::MAX));
        f64::from(u32::try_from(taken).unwrap_or(u32::MAX)) / watchers
    }
}

impl fmt::Display for FanOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { server, watchers, events, .. } = self;
        let [took, wrote] = [self.took, self.wrote].map(|time| time.as_secs_f64());
        writeln!(f, "{server}: {events} events to each of {watchers} watchers")?;
        writeln!(f, "  all delivered, in order, after {took:.2} s; written after {wrote:.2} s")?;
        writeln!(
            f,
            "  CPU time         {:.1} µs per event and watcher",
            self.microseconds_per_event()
        )?;
        writeln!(f, "  idle watch       {:.1} kB, TLS included", self.kilobytes_per_watch())?;
        writeln!(f, "  memory, peak     {}", megabytes(self.peak_kilobytes))
    }
}

pub(super) fn measure(program: &Program, plan: &Plan) -> Result<FanOut, Error> {
    raise_descriptor_limit()?;
    let folder = Folder::new()?;
    let running = program.start(folder.path())?;
    running.wait_and_grant_access()?;
    let target = running.target();
    let version = create_settled(target, NAME)?;
    std::thread::sleep(IDLE_WAIT);
    let idle_kilobytes = running.resident_kilobytes();

    std::thread::scope(|scope| {
        let (ready, watching) = sync_channel(plan.watchers);
        let mut watchers = Vec::new();
        for _ in 0..plan.watchers {
            let ready = ready.clone();
            let version = &version;
            let watcher = std::thread::Builder::new()
                .stack_size(STACK_BYTES)
                .spawn_scoped(scope, move || watch(target, version, plan.events, &ready))
                .map_err(Error::io("starting a watcher"))?;
            watchers.push(watcher);
        }
        drop(ready);

        wait_for_watches(&watching, plan.watchers)?;
        std::thread::sleep(IDLE_WAIT);
        let watched_kilobytes = running.resident_kilobytes();

        let stopwatch = running.stopwatch()?;
        let begin = now();
        write(target, plan.events)?;
        let wrote = begin.elapsed();
        // The watches stay open, so that the work of closing them is not counted.
        let _open = watchers.into_iter().map(join).collect::<Result<Vec<_>, _>>()?;
        Ok(FanOut {
            server: program.name(),
            watchers: plan.watchers,
            events: plan.events,
            took: begin.elapsed(),
            wrote,
            cpu_time: stopwatch.used()?,
            idle_kilobytes,
            watched_kilobytes,
            peak_kilobytes: running.peak_kilobytes(),
        })
    })
}

fn wait_for_watches(watching: &Receiver<()>, watchers: usize) -> Result<(), Error> {
    for number in 0..watchers {
        let failed = |_| Error::Http(format!("only {number} watches are open"));
        watching.recv_timeout(EVENT_WAIT).map_err(failed)?;
    }
    Ok(())
}

fn write(target: &Target, events: usize) -> Result<(), Error> {
    for number in 0..events {
        let patch = json!({ "metadata": { "annotations": { "number": number.to_string() } } });
        let patch = Call::patch(format!("{FLOW_SCHEMAS}/{NAME}"), MERGE_PATCH, &patch);
        target.require(&patch)?;
    }
    Ok(())
}

/// Watches from `version`, and checks that all events arrive once and in order. Returns the open
/// watch.
fn watch(
    target: &Target,
    version: &str,
    events: usize,
    ready: &SyncSender<()>,
) -> Result<impl Send + use<>, Error> {
    let path = format!("{FLOW_SCHEMAS}?watch=1&resourceVersion={version}");
    let watch = Call::get(path).by(USER);
    let timeouts = Timeouts { each: EVENT_WAIT, whole: None };
    let (head, body) = target.open(&watch, timeouts)?;
    if head.status != 200 {
        return Err(Error::Http(format!("{} instead of a watch", head.status)));
    }

    // The receiver is gone if another watcher failed.
    let _sent = ready.send(());

    let mut lines = BufReader::with_capacity(BUFFER_BYTES, body);
    let mut line = Vec::new();
    for number in 0..events {
        line.clear();
        lines.read_until(b'\n', &mut line).map_err(Error::io("reading an event"))?;
        if !is_event(&line, number) {
            let line = String::from_utf8_lossy(&line);
            return Err(Error::Http(format!("expected event {number}, got {line:?}")));
        }
    }
    Ok(lines)
}

/// Whether `line` is the event with this number. It is not parsed, because the benchmark would then
/// measure the client's JSON parser.
fn is_event(line: &[u8], number: usize) -> bool {
    let annotation = format!(r#""annotations":{{"number":"{number}"}}"#);
    line.starts_with(br#"{"type":"MODIFIED","#)
        && line.ends_with(b"\n")
        && line.windows(annotation.len()).any(|window| window == annotation.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_recognized_by_its_number() {
        let line = br#"{"type":"MODIFIED","object":{"metadata":{"annotations":{"number":"12"}}}}"#;
        let line = [line.as_slice(), b"\n"].concat();
        assert!(is_event(&line, 12));
        assert!(!is_event(&line, 1) && !is_event(&line, 2));
        assert!(!is_event(&line[..line.len() - 1], 12), "it was cut off");
    }

    #[test]
    fn the_report_has_cpu_time_per_event_and_memory_per_watch() {
        let fan_out = FanOut {
            server: "a server",
            watchers: 10,
            events: 20,
            took: Duration::from_secs(2),
            wrote: Duration::from_millis(500),
            cpu_time: Duration::from_millis(3),
            idle_kilobytes: 1_024,
            watched_kilobytes: 1_524,
            peak_kilobytes: 2_048,
        };
        assert_eq!(
            fan_out.to_string(),
            "a server: 20 events to each of 10 watchers\n\
             \x20 all delivered, in order, after 2.00 s; written after 0.50 s\n\
             \x20 CPU time         15.0 µs per event and watcher\n\
             \x20 idle watch       50.0 kB, TLS included\n\
             \x20 memory, peak     2.0 MB\n"
        );
    }
}
