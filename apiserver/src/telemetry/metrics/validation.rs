//! Metrics and logs for declarative validation.

use std::sync::Arc;

use validation::lifecycle::Observer;

use super::families::{LazySeries, MetricFamilies, MetricLabels, labels};
use super::instruments::Counter;

const MISMATCHES: &str = "apiserver_validation_declarative_validation_mismatch_total";
const MISMATCHES_BY_IDENTIFIER: &str =
    "apiserver_validation_declarative_validation_parity_discrepancies_total";
const PANICS: &str = "apiserver_validation_declarative_validation_panic_total";
const PANICS_BY_IDENTIFIER: &str = "apiserver_validation_declarative_validation_panics_total";
const DUPLICATES: &str = "apiserver_validation_duplicate_validation_error_total";

const IDENTIFIER: &str = "validation_identifier";

/// Counts and logs validation mismatches, panics and duplicate errors.
pub(crate) struct ValidationObserver {
    families: Arc<MetricFamilies>,
    mismatches: LazySeries<Counter>,
    panics: LazySeries<Counter>,
    duplicates: LazySeries<Counter>,
}

impl ValidationObserver {
    pub(super) fn new(families: Arc<MetricFamilies>) -> Self {
        let total = |name| families.counter(name, MetricLabels::new());
        Self {
            mismatches: total(MISMATCHES),
            panics: total(PANICS),
            duplicates: total(DUPLICATES),
            families,
        }
    }

    /// Increments a counter. There is one `identifier` per kind, subresource and verb.
    fn count(&self, name: &str, identifier: &str) {
        self.families.counter(name, labels([(IDENTIFIER, identifier)])).get().inc();
    }
}

impl Observer for ValidationObserver {
    fn mismatch(&self, identifier: &str, message: &str) {
        self.mismatches.get().inc();
        self.count(MISMATCHES_BY_IDENTIFIER, identifier);
        tracing::error!(validation_identifier = identifier, "{message}");
    }

    fn panic(&self, identifier: &str, value: &str) {
        self.panics.get().inc();
        self.count(PANICS_BY_IDENTIFIER, identifier);
        tracing::error!(validation_identifier = identifier, "Declared rules panicked: {value}");
    }

    fn duplicate(&self, kind: &str, error: &str) {
        self.duplicates.get().inc();
        tracing::info!(kind, error, "Found duplicate validation error");
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use api::flowcontrol::v1::PriorityLevelConfiguration;
    use api::schema::Described as _;
    use parking_lot::Mutex;
    use serde_json::json;
    use tracing::subscriber::with_default;
    use validation::flowcontrol::{Context, FlowControlKind, Gates};

    use super::super::Metrics;
    use super::super::tests::metrics;
    use super::*;

    /// Captured log output.
    #[derive(Clone, Default)]
    struct CapturedLog(Arc<Mutex<Vec<u8>>>);

    impl io::Write for CapturedLog {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Runs `report` and returns its log output.
    fn logged(metrics: &Metrics, report: impl FnOnce(&ValidationObserver)) -> String {
        let log = CapturedLog::default();
        let observer = metrics.validation_observer();
        let writer = log.clone();
        let subscriber =
            tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
        with_default(subscriber, || report(&observer));
        let bytes = log.0.lock().clone();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn totals_exist_from_the_start_and_other_series_from_their_first_use() {
        let metrics = metrics();
        drop(metrics.validation_observer());
        let text = metrics.text();
        for name in [MISMATCHES, PANICS, DUPLICATES] {
            assert!(
                text.contains(&format!("# TYPE {name} counter\n{name} 0\n")),
                "{name} in {text}"
            );
        }
        assert!(!text.contains(IDENTIFIER), "{text}");
    }

    #[test]
    fn a_validation_mismatch_is_counted_and_logged_with_its_field() {
        let metrics = metrics();
        // Only declarative validation checks `limited` when `type` is unknown.
        let level = json!({
            "metadata": {"name": "a"},
            "spec": {"type": "Foo", "limited": {"limitResponse": {"type": "Reject"}}},
        });

        let log = logged(&metrics, |observer| {
            let context = Context { gates: Gates::default(), observer };
            let kind = FlowControlKind::new(PriorityLevelConfiguration::type_def().unwrap());
            let errors = kind.create(&level, context);
            assert!(errors.iter().any(|error| error.field == "spec.limited"), "{errors:?}");
        });

        let text = metrics.text();
        let identifier = "prioritylevelconfiguration_create";
        for line in [
            format!("{MISMATCHES} 1\n"),
            format!("{MISMATCHES_BY_IDENTIFIER}{{{IDENTIFIER}=\"{identifier}\"}} 1\n"),
        ] {
            assert!(text.contains(&line), "{line} is not in\n{text}");
        }

        for part in [
            "ERROR",
            "extra error(s) found {Type=\"Forbidden\", Field=\"spec.limited\", Origin=\"\"}",
            identifier,
        ] {
            assert!(log.contains(part), "{part} is not in\n{log}");
        }
    }

    #[test]
    fn panics_and_duplicates_are_counted_and_logged() {
        let metrics = metrics();
        let log = logged(&metrics, |observer| {
            observer.panic("flowschema_update", "index out of bounds");
            observer.duplicate("FlowSchema", "spec: Forbidden");
        });
        let text = metrics.text();
        for line in [
            format!("{PANICS} 1\n"),
            format!("{PANICS_BY_IDENTIFIER}{{{IDENTIFIER}=\"flowschema_update\"}} 1\n"),
            format!("{DUPLICATES} 1\n"),
        ] {
            assert!(text.contains(&line), "{line} is not in\n{text}");
        }
        for part in ["index out of bounds", "Found duplicate validation error", "spec: Forbidden"] {
            assert!(log.contains(part), "{part} is not in\n{log}");
        }
    }
}
