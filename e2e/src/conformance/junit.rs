//! The results as JUnit XML.

use std::io;
use std::time::Duration;

use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};

use super::check::{Check, CheckResult};
use super::report::{Counts, Report};

type Xml = Writer<Vec<u8>>;

/// The JUnit document, with one test suite for each area. An unfinished run gets an extra suite
/// with an error, so that it is not mistaken for a success.
pub(super) fn document(report: &Report) -> io::Result<Vec<u8>> {
    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
    xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    let root = xml
        .create_element("testsuites")
        .with_attribute(("name", &*legal_xml_text(&report.subject)));
    root.write_inner_content(|xml| {
        report.areas().try_for_each(|(area, checks)| suite(xml, &area.to_string(), checks))?;
        if report.is_finished { Ok(()) } else { unfinished(xml) }
    })?;
    Ok(xml.into_inner())
}

fn suite(xml: &mut Xml, name: &str, checks: &[Check]) -> io::Result<()> {
    let Counts { failed, skipped, .. } = Counts::of(checks);
    xml.create_element("testsuite")
        .with_attribute(("name", name))
        .with_attribute(("tests", &*checks.len().to_string()))
        .with_attribute(("failures", &*failed.to_string()))
        .with_attribute(("errors", "0"))
        .with_attribute(("skipped", &*skipped.to_string()))
        .with_attribute(("time", &*seconds(checks.iter().map(|check| check.took).sum())))
        .write_inner_content(|xml| checks.iter().try_for_each(|check| case(xml, name, check)))
        .map(drop)
}

fn case(xml: &mut Xml, suite: &str, check: &Check) -> io::Result<()> {
    let time = seconds(check.took);
    let attributes = [("classname", suite), ("name", check.name.as_str()), ("time", time.as_str())];
    let case = xml.create_element("testcase").with_attributes(attributes);
    match &check.verdict {
        CheckResult::Passed => case.write_empty(),
        CheckResult::Skipped(why) => case.write_inner_content(|xml| note(xml, "skipped", why, "")),
        CheckResult::Failed(failures) => case.write_inner_content(|xml| {
            let message = failures.first().and_then(|first| first.request.lines().next());
            let details: Vec<_> = failures.iter().map(ToString::to_string).collect();
            note(xml, "failure", message.unwrap_or_default(), &details.join("\n"))
        }),
    }
    .map(drop)
}

fn unfinished(xml: &mut Xml) -> io::Result<()> {
    let error = |xml: &mut Xml| note(xml, "error", "the run ended before its last check", "");
    let case = |xml: &mut Xml| {
        let names = [("classname", "run"), ("name", "finished")];
        xml.create_element("testcase").with_attributes(names).write_inner_content(error).map(drop)
    };
    let counts = [("name", "run"), ("tests", "1"), ("failures", "0"), ("errors", "1")];
    xml.create_element("testsuite").with_attributes(counts).write_inner_content(case).map(drop)
}

fn note(xml: &mut Xml, element: &str, message: &str, text: &str) -> io::Result<()> {
    let element =
        xml.create_element(element).with_attribute(("message", &*legal_xml_text(message)));
    element.write_text_content(BytesText::new(&legal_xml_text(text))).map(drop)
}

fn seconds(time: Duration) -> String {
    format!("{:.3}", time.as_secs_f64())
}

/// Replaces carriage returns, and the characters that XML cannot hold, not even as references.
fn legal_xml_text(text: &str) -> String {
    text.replace(
        |it| matches!(it, '\0'..='\u{8}' | '\u{b}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}'),
        "\u{fffd}",
    )
}
