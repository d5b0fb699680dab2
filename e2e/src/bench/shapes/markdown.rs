//! Markdown tables.

/// The cell of a measurement that failed.
pub(super) const FAILED: &str = "failed";

/// Formats the title, an empty line, and the table.
pub(super) fn table(title: &str, header: &[impl AsRef<str>], rows: &[Vec<String>]) -> String {
    let header: Vec<_> = header.iter().map(AsRef::as_ref).collect();
    let mut text = format!("{title}\n\n| {} |\n", header.join(" | "));
    text += &format!("|{}\n", " --- |".repeat(header.len()));
    for row in rows {
        text += &format!("| {} |\n", row.join(" | "));
    }
    text
}

/// A number with about three significant digits.
pub(super) fn number(value: f64) -> String {
    let decimals = [100.0, 10.0, 1.0].into_iter().filter(|limit| value < *limit).count();
    format!("{value:.decimals$}")
}

pub(super) fn cell(value: Option<f64>) -> String {
    value.map_or_else(|| FAILED.to_owned(), number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_numbers_get_more_decimals() {
        let cells = [Some(1234.4), Some(12.34), Some(1.234), Some(0.1234), None].map(cell);
        assert_eq!(cells, ["1234", "12.3", "1.23", "0.123", "failed"]);
    }

    #[test]
    fn a_table_has_a_title_a_header_and_rows() {
        let text = table("Costs", &["row", "ms"], &[vec!["get".to_owned(), "1".to_owned()]]);
        assert_eq!(text, "Costs\n\n| row | ms |\n| --- | --- |\n| get | 1 |\n");
    }
}
