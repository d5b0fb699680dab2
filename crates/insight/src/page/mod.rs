//! Renders HTML with inline SVG: the report of a simulation, which is one file without scripts, and
//! the [`live`] page.
//!
//! Both pages share the style sheet and the charts.

mod chart;
pub mod live;
mod simulation;

use api::text::printable;

pub use simulation::{forecast, simulation};

/// The style sheet of all pages, light and dark.
pub const STYLE: &str = include_str!("style.css");

/// Wraps a body in an HTML document, whose Content-Security-Policy forbids scripts and requests.
#[must_use]
pub fn document(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>{}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<main>\n{body}</main>\n</body>\n</html>\n",
        escape(title)
    )
}

/// Escapes text for an HTML element or a quoted attribute.
fn escape(text: &str) -> String {
    quick_xml::escape::escape(printable(text)).into_owned()
}
