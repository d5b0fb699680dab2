//! The results as JUnit XML.

use std::time::Duration;

use super::check::{Area, Check, Verdict};
use super::report::Counts;

pub(super) fn document<'a>(name: &str, areas: impl Iterator<Item = (Area, &'a [Check])>) -> String {
    let mut out = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".to_owned();
    out += &format!("<testsuites name=\"{}\">\n", escaped(name));
    for (area, checks) in areas {
        let Counts { failed, skipped, .. } = Counts::of(checks);
        let tests = checks.len();
        let seconds = checks.iter().map(|check| check.took).sum::<Duration>().as_secs_f64();
        out += &format!(
            "  <testsuite name=\"{area}\" tests=\"{tests}\" failures=\"{failed}\" \
             skipped=\"{skipped}\" time=\"{seconds:.3}\">\n"
        );
        out.extend(checks.iter().map(test_case));
        out += "  </testsuite>\n";
    }
    out + "</testsuites>\n"
}

fn test_case(check: &Check) -> String {
    let content = match &check.verdict {
        Verdict::Passed => String::new(),
        Verdict::Skipped(reason) => format!("<skipped message=\"{}\"/>", escaped(reason)),
        Verdict::Failed(failures) => {
            let message = failures.first().and_then(|first| first.request.lines().next());
            let details: Vec<_> = failures.iter().map(ToString::to_string).collect();
            let details = escaped(&details.join("\n"));
            format!("<failure message=\"{}\">{details}</failure>", escaped(message.unwrap_or("")))
        }
    };
    format!(
        "    <testcase classname=\"{}\" name=\"{}\" time=\"{:.3}\">{content}</testcase>\n",
        check.area,
        escaped(&check.name),
        check.took.as_secs_f64()
    )
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => out += "&amp;",
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '"' => out += "&quot;",
            '\n' | '\t' => out.push(character),
            // XML cannot hold these, not even as references.
            '\0'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => out.push(char::REPLACEMENT_CHARACTER),
            _ => out.push(character),
        }
    }
    out
}
