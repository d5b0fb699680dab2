//! Generates the manual's tables of default objects and of metrics, and checks that they are current.
//!
//! The rows come from the code. A column in prose is written by hand in the page, and is kept.

use std::fs;
use std::path::{Path, PathBuf};

use apf::bootstrap;
use apf::config::{LevelSpec, Limits, share_sum};
use apf::metrics::{Kind, METRICS};
use features::Release;
use insight::Server;

const REGENERATE: &str = "RECORD_REFERENCE=1 cargo test --workspace --test insight manual";

#[test]
fn the_tables_of_default_objects_are_current() {
    let mut page = Page::read("defaults.md");
    page.generate_table("| priority level |", level_rows());
    page.generate_table("| FlowSchema |", page.with_prose(flow_schema_rows()));
    page.assert_current();
}

#[test]
fn the_table_of_metrics_is_current() {
    let mut page = Page::read("observing.md");
    page.generate_table("| metric |", page.with_prose(metric_rows()));
    page.assert_current();
}

/// The cells of a table's row. The first one names the row.
type Row = Vec<String>;

/// The levels that have a limit. The page describes `exempt` in a sentence.
fn level_rows() -> Vec<Row> {
    let levels: Vec<_> = bootstrap::priority_levels()
        .map(|level| (level.name, LevelSpec::read(level.name, level.spec).unwrap()))
        .collect();
    let all_shares = share_sum(levels.iter().map(|(_, spec)| spec));

    let limited = levels.iter().filter(|(_, spec)| !spec.is_exempt());
    limited
        .map(|(name, spec)| {
            let limits = Limits::of(spec, Server::default().seats, all_shares);
            let dealer = spec.queuing().map(|queuing| queuing.dealer);
            vec![
                format!("`{name}`"),
                spec.nominal_concurrency_shares.to_string(),
                limits.nominal.to_string(),
                format!("{}%", spec.lendable_percent),
                dealer.map_or(0, |dealer| dealer.deck_size()).to_string(),
                dealer.map_or(0, |dealer| dealer.hand_size()).to_string(),
            ]
        })
        .collect()
}

fn flow_schema_rows() -> Vec<Row> {
    let mut schemas: Vec<_> = bootstrap::flow_schemas(Release::default()).collect();
    schemas.sort_by_key(|schema| (schema.spec.matching_precedence, schema.name));
    schemas
        .iter()
        .map(|schema| {
            let method = schema.spec.distinguisher_method.as_ref();
            vec![
                format!("`{}`", schema.name),
                schema.spec.matching_precedence.to_string(),
                format!("`{}`", schema.spec.priority_level_configuration.name),
                method.map_or("none".to_owned(), |method| format!("`{}`", method.method_type)),
            ]
        })
        .collect()
}

fn metric_rows() -> Vec<Row> {
    let rows = METRICS.iter().filter_map(|metric| {
        let name = metric.name.strip_prefix("apiserver_flowcontrol_")?;
        let kind = match metric.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram(_) | Kind::TimingHistogram(_) => "histogram",
        };
        let labels = metric.labels.iter().chain(metric.const_labels.iter().map(|(name, _)| name));
        let labels: Vec<_> = labels.map(|label| format!("`{label}`")).collect();
        let labels = if labels.is_empty() { "none".to_owned() } else { labels.join(", ") };
        Some(vec![format!("`{name}`"), kind.to_owned(), labels])
    });
    rows.collect()
}

/// A page in `docs/apf`.
struct Page {
    name: &'static str,
    stored: String,
    generated: String,
}

impl Page {
    fn path(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/apf").join(name)
    }

    fn read(name: &'static str) -> Self {
        let stored = fs::read_to_string(Self::path(name)).unwrap();
        Self { name, generated: stored.clone(), stored }
    }

    /// Appends to each row the last cell that the page has for it.
    fn with_prose(&self, mut rows: Vec<Row>) -> Vec<Row> {
        for row in &mut rows {
            let start = format!("| {} |", row[0]);
            let line = self.stored.lines().find(|line| line.starts_with(&start));
            assert!(line.is_some(), "add the row `{start} MEANING |` to docs/apf/{}", self.name);
            row.push(line.unwrap().rsplit('|').nth(1).unwrap().trim().to_owned());
        }
        rows
    }

    /// Replaces the rows of the table whose first line starts with `head`.
    fn generate_table(&mut self, head: &str, rows: Vec<Row>) {
        let table = self.stored.split("\n\n").find(|block| block.starts_with(head)).unwrap();
        let head_lines = table.lines().take(2).map(str::to_owned);
        let row_lines = rows.into_iter().map(|row| format!("| {} |", row.join(" | ")));
        let lines: Vec<_> = head_lines.chain(row_lines).collect();
        self.generated = self.generated.replace(table.trim_end(), &lines.join("\n"));
    }

    fn assert_current(&self) {
        if std::env::var_os("RECORD_REFERENCE").is_some() {
            fs::write(Self::path(self.name), &self.generated).unwrap();
        } else {
            let is_current = self.generated == self.stored;
            assert!(is_current, "docs/apf/{} is stale; regenerate it: {REGENERATE}", self.name);
        }
    }
}
