//! Compares the metrics of two servers after the same traffic.

mod scrape;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use self::scrape::Scrape;
use crate::clock::poll;
use crate::error::Error;
use crate::server::{Backend, Launch};
use crate::target::Target;

/// The metrics that this server may have although kube-apiserver lacks them.
const OWN_METRICS: &[&str] = &["apiserver_connection_thread_stalls_total"];

/// The flags of both servers.
pub const FLAGS: [&str; 1] = ["--disable-admission-plugins=ServiceAccount"];

/// The counters that must grow by the same amount on both servers. Most other metrics measure
/// time, or count a server's internal work.
const COMPARED_COUNTERS: [&str; 7] = [
    "aggregator_unavailable_apiservice_total",
    "apiserver_request_body_size_bytes_count",
    "apiserver_request_duration_seconds_count",
    "apiserver_request_sli_duration_seconds_count",
    "apiserver_request_terminations_total",
    "apiserver_request_total",
    "apiserver_response_sizes_count",
];
/// Samples with these labels are not compared: they count kube-apiserver's own requests, or
/// requests that the traffic repeats while it waits.
const IGNORED_LABELS: [&str; 5] = [
    "resource=\"apiservices",
    "resource=\"leases",
    "resource=\"limitranges",
    "subresource=\"/apis\"",
    "subresource=\"/openapi/",
];
/// How long to wait until the metrics show that the last watch has ended.
const SETTLE_MAX: Duration = Duration::from_secs(30);
const SETTLE_POLL: Duration = Duration::from_millis(100);

/// Launch settings for this project's server. It stores on disk, so that the store has a size.
#[must_use]
pub fn launch(binary: &Path, folder: &Path) -> Launch {
    let launch = Launch::new(binary, folder, Backend::Sled).flag(super::servers::NO_CONTROLLERS);
    FLAGS.into_iter().fold(launch, Launch::flag)
}

/// A server's metrics after the traffic. `Display` writes one `KEY = VALUE` line for each entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observed {
    /// Keyed by `NAME stability`, `NAME type`, `NAME labels`, `NAME buckets` and `NAME help`.
    properties: BTreeMap<String, String>,
    /// Keyed by `NAME{LABELS}`: how much a counter has grown, or the value of a gauge.
    samples: BTreeMap<String, String>,
}

impl Observed {
    /// Sends the traffic to a server, which must be new and disposable, and reads its metrics.
    ///
    /// # Errors
    ///
    /// If the server does not respond, or not with the expected status codes.
    pub fn of(target: &Target) -> Result<Self, Error> {
        traffic::prepare(target)?;
        let before = Scrape::of(target)?;
        traffic::send(target)?;
        let is_running = |(name, value): (&String, &f64)| {
            name.starts_with("apiserver_longrunning_requests{")
                && *value > before.samples.get(name).copied().unwrap_or_default()
        };

        let after = poll(SETTLE_MAX, SETTLE_POLL, || match Scrape::of(target) {
            Ok(scrape) if scrape.samples.iter().any(is_running) => None,
            scrape => Some(scrape),
        });
        let after = after.ok_or_else(|| Error::Http("a watch is never counted".to_owned()))??;

        let samples = after.samples.iter().filter_map(|(sample, value)| {
            Some((
                sample.clone(),
                value_to_compare(sample, before.samples.get(sample), *value)?.to_string(),
            ))
        });
        Ok(Self { samples: samples.collect(), properties: after.properties })
    }

    /// Reads the text of an earlier observation.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let entries = text.lines().filter_map(|line| line.split_once(" = "));
        let entries = entries.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let (samples, properties) = entries.partition(|(key, _)| key.contains('{'));
        Self { properties, samples }
    }

    /// Writes the observation to `RELEASE.txt` in `folder`.
    ///
    /// # Errors
    ///
    /// [`Error::File`]
    pub fn save(&self, folder: &Path, release: &str) -> Result<Vec<PathBuf>, Error> {
        let path = folder.join(format!("{release}.txt"));
        match std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, self.to_string()))
        {
            Ok(()) => Ok(vec![path]),
            Err(source) => Err(Error::File { path, source }),
        }
    }

    /// The stability level of each metric, by name.
    fn metrics(&self) -> BTreeMap<&str, &str> {
        let properties = self.properties.iter();
        properties.filter_map(|(key, it)| Some((key.strip_suffix(" stability")?, &**it))).collect()
    }

    /// Compares a candidate with `self`, the reference. A metric that the candidate lacks is a
    /// difference only if it is stable or beta, or has samples that are compared.
    #[must_use]
    pub fn compare(&self, candidate: &Self) -> Comparison {
        let expected = self.metrics();
        let found = candidate.metrics();
        let mut result = Comparison { samples: self.samples.len(), ..Comparison::default() };

        for (name, stability) in &expected {
            let is_promised = matches!(*stability, "STABLE" | "BETA");
            let counts = if is_promised { &mut result.promised } else { &mut result.others };
            counts.1 += 1;
            if found.contains_key(name) {
                counts.0 += 1;
            } else if is_promised {
                result.differences.push(format!("{name} is {stability} and missing"));
            }
        }

        let is_own = |name: &str| OWN_METRICS.contains(&name);
        for name in found.keys().filter(|name| !expected.contains_key(*name) && !is_own(name)) {
            result.differences.push(format!("{name} is not in kube-apiserver"));
        }

        let properties = self.properties.iter().filter_map(|(key, expected)| {
            let name = key.split(' ').next()?;
            found.contains_key(name).then(|| (key, Some(expected), candidate.properties.get(key)))
        });
        let samples: BTreeSet<_> = self.samples.keys().chain(candidate.samples.keys()).collect();
        let samples =
            samples.into_iter().map(|key| (key, self.samples.get(key), candidate.samples.get(key)));

        for (key, expected, found) in
            properties.chain(samples).filter(|(_, one, other)| one != other)
        {
            let [expected, found] = [expected, found].map(|it| it.map_or("none", String::as_str));
            result.differences.push(format!("{key}: {found}, not {expected}"));
        }
        result
    }
}

/// The number to compare for a sample, or `None` if the sample is not compared.
fn value_to_compare(sample: &str, before: Option<&f64>, after: f64) -> Option<f64> {
    match sample.split_once('{')?.0 {
        _ if IGNORED_LABELS.iter().any(|ignored| sample.contains(ignored)) => None,
        "aggregator_unavailable_apiservice" => sample.contains("example.com").then_some(after),
        "apiserver_requested_deprecated_apis" => Some(after),
        // kube-apiserver has this series for the `log` subresource only if it streams a log.
        "apiserver_longrunning_requests" if sample.contains("subresource=\"log\"") => None,
        "apiserver_longrunning_requests" if !sample.contains("scope=\"cluster\"") => {
            before.is_none().then_some(after)
        }
        name if COMPARED_COUNTERS.contains(&name) => {
            Some(after - before.unwrap_or(&0.0)).filter(|growth| *growth > 0.0)
        }
        _ => None,
    }
}

impl fmt::Display for Observed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut entries = self.properties.iter().chain(&self.samples);
        entries.try_for_each(|(key, value)| writeln!(f, "{key} = {value}"))
    }
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub struct Comparison {
    /// One line of text for each difference.
    pub differences: Vec<String>,
    /// How many of kube-apiserver's stable and beta metrics are served, and how many it has.
    promised: (usize, usize),
    /// How many of kube-apiserver's other metrics are served, and how many it has.
    others: (usize, usize),
    samples: usize,
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { differences, promised, others, samples } = self;
        writeln!(f, "{} of {} stable and beta metrics are served,", promised.0, promised.1)?;
        writeln!(f, "{} of {} others.", others.0, others.1)?;
        writeln!(f, "{samples} series are compared. Differences: {}", differences.len())?;
        differences.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_difference_is_reported_but_a_missing_alpha_metric() {
        let reference = Observed::parse(
            "a stability = STABLE\nb stability = ALPHA\nc stability = BETA\nc labels = x,y\n\
             c{x=\"1\"} = 2\nc{x=\"2\"} = 1\n",
        );
        assert_eq!(Observed::parse(&reference.to_string()), reference);
        assert_eq!(reference.compare(&reference).differences, [""; 0]);
        let candidate = Observed::parse(
            "c stability = BETA\nc labels = x\nd stability = ALPHA\nc{x=\"1\"} = 3\nc{x=\"3\"} = 1\n",
        );
        assert_eq!(
            reference.compare(&candidate).differences,
            [
                "a is STABLE and missing",
                "d is not in kube-apiserver",
                "c labels: x, not x,y",
                "c{x=\"1\"}: 3, not 2",
                "c{x=\"2\"}: none, not 1",
                "c{x=\"3\"}: 1, not none",
            ]
        );
    }
}
