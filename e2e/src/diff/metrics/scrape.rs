//! Reads `/metrics`.

use std::collections::BTreeMap;

use crate::case::Call;
use crate::error::Error;
use crate::target::Target;

/// Prefixes of the metrics of Go's runtime, gRPC and the process, which Kubernetes does not define.
const FOREIGN_PREFIXES: [&str; 3] = ["go_", "grpc_", "process_"];

#[derive(Debug, Default)]
pub(super) struct Scrape {
    /// Keyed by `METRIC PROPERTY`, for example `apiserver_request_total type`.
    pub(super) properties: BTreeMap<String, String>,
    /// All samples except histogram buckets, keyed by `NAME{LABELS}`.
    pub(super) samples: BTreeMap<String, f64>,
}

impl Scrape {
    pub(super) fn of(target: &Target) -> Result<Self, Error> {
        let response = target.call(&Call::get("/metrics"))?;
        match response.head.status {
            200 => Ok(Self::parse(&response.text())),
            status => Err(Error::Http(format!("/metrics has the status {status}"))),
        }
    }

    fn parse(text: &str) -> Self {
        let mut scrape = Self::default();
        for family in text.split("# HELP ").skip(1) {
            if let Some((name, rest)) = family.split_once(' ')
                && !FOREIGN_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
            {
                scrape.add(name, rest);
            }
        }
        scrape
    }

    /// Adds one metric family. `text` has the help text, the `# TYPE` line and the samples.
    fn add(&mut self, name: &str, text: &str) {
        let mut lines = text.lines();
        let help = lines.next().unwrap_or_default();
        let kind = lines.next().unwrap_or_default();
        let level = help.split_once('[').and_then(|(_, rest)| rest.split_once("] "));
        let (stability, help) = level.unwrap_or(("none", help));

        let mut names = Vec::new();
        let mut buckets = Vec::new();
        for (sample, value) in lines.filter_map(|line| line.rsplit_once(' ')) {
            let labels = sample.split_once('{').map_or("", |(_, labels)| labels);
            let labels = labels.trim_end_matches("\"}").split("\",");
            let labels: Vec<_> = labels.filter_map(|label| label.split_once("=\"")).collect();
            if let Some(("le", bound)) = labels.last() {
                if buckets.last() != Some(&"+Inf") {
                    buckets.push(*bound);
                }
                continue;
            }
            names = labels.iter().map(|(name, _)| *name).collect();
            self.samples.insert(sample.to_owned(), value.parse().unwrap_or(f64::NAN));
        }

        let is_promised = matches!(stability, "STABLE" | "BETA");
        let properties = [
            ("stability", Some(stability.to_owned())),
            ("type", kind.rsplit(' ').next().map(str::to_owned)),
            ("labels", Some(format!("[{}]", names.join(",")))),
            ("buckets", (!buckets.is_empty()).then(|| buckets.join(","))),
            ("help", is_promised.then(|| help.to_owned())),
        ];
        for (property, value) in properties {
            if let Some(value) = value {
                self.properties.insert(format!("{name} {property}"), value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_histogram_has_its_bounds_once_and_no_label_for_them() {
        let Scrape { properties, samples } = Scrape::parse(
            "# HELP a [BETA] Some [more] words\n# TYPE a histogram\n\
             a_bucket{x=\"\",y=\"1\",le=\"0.5\"} 1\na_bucket{x=\"\",y=\"1\",le=\"+Inf\"} 2\n\
             a_count{x=\"\",y=\"1\"} 2\na_bucket{x=\"\",y=\"2\",le=\"0.5\"} 1\n\
             # HELP go_threads Threads\n# TYPE go_threads gauge\ngo_threads 4\n",
        );
        let values: Vec<_> = properties.values().collect();
        assert_eq!(values, ["0.5,+Inf", "Some [more] words", "[x,y]", "BETA", "histogram"]);
        assert_eq!(samples, [("a_count{x=\"\",y=\"1\"}".to_owned(), 2.0)].into());
    }
}
