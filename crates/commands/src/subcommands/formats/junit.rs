//! JUnit XML, in the form that Jenkins' schema `junit-10.xsd` accepts.

use std::collections::BTreeMap;
use std::io;

use api::text::printable;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};

use super::{Case, join_parts};

type Xml = Writer<Vec<u8>>;

/// A test suite for each run of cases in one file. `command` names the whole report, and the suites
/// of cases without a file.
pub(in crate::subcommands) fn junit(command: &str, cases: &[Case]) -> String {
    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 2);
    // Writing into memory cannot fail.
    drop(document(&mut xml, command, cases));
    String::from_utf8_lossy(&xml.into_inner()).into_owned() + "\n"
}

fn document(xml: &mut Xml, command: &str, cases: &[Case]) -> io::Result<()> {
    xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    let mut names = TestNames::default();
    let totals = totals(command, cases);
    let root = xml.create_element("testsuites").with_attributes(borrowed(&totals));
    root.write_inner_content(|xml| {
        let mut suites = cases.chunk_by(|one, next| one.file == next.file);
        suites.try_for_each(|cases| {
            suite(xml, cases[0].file.as_deref().unwrap_or(command), cases, &mut names)
        })
    })
    .map(drop)
}

fn suite(xml: &mut Xml, name: &str, cases: &[Case], names: &mut TestNames) -> io::Result<()> {
    let skipped = cases.iter().filter(|case| case.is_skipped).count();
    xml.create_element("testsuite")
        .with_attributes(borrowed(&totals(name, cases)))
        .with_attribute(("skipped", &*skipped.to_string()))
        .write_inner_content(|xml| {
            cases.iter().try_for_each(|case| test_case(xml, name, &names.next_for(case), case))
        })
        .map(drop)
}

/// The attributes that the root shares with a suite. The root may not have `skipped`.
fn totals(name: &str, cases: &[Case]) -> [(&'static str, String); 4] {
    let (errors, failures): (Vec<&Case>, Vec<&Case>) =
        cases.iter().filter(|case| case.first_error().is_some()).partition(|it| it.is_unreadable);
    [
        ("name", printable(name).into_owned()),
        ("tests", cases.len().to_string()),
        ("failures", failures.len().to_string()),
        ("errors", errors.len().to_string()),
    ]
}

fn borrowed<'a>(attributes: &'a [(&'a str, String)]) -> impl Iterator<Item = (&'a str, &'a str)> {
    attributes.iter().map(|(name, value)| (*name, value.as_str()))
}

/// Numbers repeated names, because some CI systems show only one test of each name.
#[derive(Default)]
struct TestNames(BTreeMap<String, usize>);

impl TestNames {
    fn next_for(&mut self, case: &Case) -> String {
        let mut name = join_parts(&[&case.position(case.line), &case.subject]);
        while let Some(uses) = self.0.get_mut(&name) {
            *uses += 1;
            name = format!("{name} ({uses})");
        }
        self.0.insert(name.clone(), 1);
        name
    }
}

fn test_case(xml: &mut Xml, suite: &str, name: &str, case: &Case) -> io::Result<()> {
    let element = xml
        .create_element("testcase")
        .with_attribute(("name", name))
        .with_attribute(("classname", &*printable(suite)));

    let lines = case.text_lines().join("\n");
    let written = match case.first_error() {
        Some(first) => element.write_inner_content(|xml| {
            xml.create_element(if case.is_unreadable { "error" } else { "failure" })
                .with_attribute(("message", &*printable(&first.message)))
                .write_text_content(BytesText::new(&lines))
                .map(drop)
        }),
        None if case.is_skipped => {
            element.write_inner_content(|xml| xml.create_element("skipped").write_empty().map(drop))
        }
        None if lines.is_empty() => element.write_empty(),
        None => element.write_inner_content(|xml| {
            xml.create_element("system-out").write_text_content(BytesText::new(&lines)).map(drop)
        }),
    };
    written.map(drop)
}
