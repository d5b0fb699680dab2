//! The Kubernetes format library: named string formats.

use std::borrow::Cow;

use validation::format::{self as rules, Unit};

use super::{Evaluated, mismatch};
use crate::cel::value::Value;
use crate::format::{Format, label_problem};
use crate::go_url;

const NAMES: [&str; 13] = [
    "dns1123Label",
    "dns1123Subdomain",
    "dns1035Label",
    "qualifiedName",
    "dns1123LabelPrefix",
    "dns1123SubdomainPrefix",
    "dns1035LabelPrefix",
    "labelValue",
    "uri",
    "uuid",
    "byte",
    "date",
    "datetime",
];

pub(super) fn named<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(name)] = args else { return mismatch() };
    let known = NAMES.into_iter().find(|known| *known == &**name);
    Ok(known.map_or_else(Value::none, |name| Value::some(Value::Format(name))))
}

macro_rules! formats {
    ($($function:ident = $name:literal;)*) => {$(
        pub(super) fn $function<'v>(_: &[Value<'v>]) -> Evaluated<'v> {
            Ok(Value::Format($name))
        }
    )*};
}

formats! {
    dns1123_label = "dns1123Label";
    dns1123_subdomain = "dns1123Subdomain";
    dns1035_label = "dns1035Label";
    qualified_name = "qualifiedName";
    dns1123_label_prefix = "dns1123LabelPrefix";
    dns1123_subdomain_prefix = "dns1123SubdomainPrefix";
    dns1035_label_prefix = "dns1035LabelPrefix";
    label_value = "labelValue";
    uri = "uri";
    uuid = "uuid";
    byte = "byte";
    date = "date";
    date_time = "datetime";
}

/// Masks the trailing dash of a name prefix, so that it can be validated as a name.
fn mask_trailing_dash(start: &str) -> String {
    match start.strip_suffix('-') {
        Some(rest) if !rest.is_empty() => {
            let kept = rest.char_indices().next_back().map_or(0, |(at, _)| at);
            format!("{}a", &rest[..kept])
        }
        _ => start.to_owned(),
    }
}

/// `validate`: an empty optional if the string is valid, otherwise the list of errors.
pub(super) fn validate<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Format(name), Value::Text(text)] = args else { return mismatch() };
    // A name prefix may end with a dash.
    let (name, text) = match name.strip_suffix("Prefix") {
        Some(name) => (name, Cow::Owned(mask_trailing_dash(text))),
        None => (*name, Cow::Borrowed(&**text)),
    };
    let text: &str = &text;

    let problems = match name {
        "dns1123Label" => rules::dns_label(text, Unit::Characters),
        "dns1123Subdomain" => rules::dns_subdomain(text, Unit::Characters),
        "dns1035Label" => {
            Some(label_problem(text)).filter(|problem| !problem.is_empty()).into_iter().collect()
        }
        "qualifiedName" => rules::qualified_name(text),
        "labelValue" => rules::label_value(text),
        name => {
            let holds = Format::of_text(name).is_none_or(|format| format.holds(text));
            let problem = match name {
                "uri" => go_url::parse_request_uri(text)
                    .err()
                    .map(|error| error.to_string())
                    .unwrap_or_default(),
                "uuid" => "does not match the UUID format".to_owned(),
                "byte" => "invalid base64".to_owned(),
                name => format!("invalid {name}"),
            };
            if holds { Vec::new() } else { vec![problem] }
        }
    };

    if problems.is_empty() {
        return Ok(Value::none());
    }
    let problems = problems.iter().map(|problem| Value::text(problem)).collect();
    Ok(Value::some(Value::list(problems)))
}

pub(in crate::cel) fn validate_with_one_port<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    if let [Value::Format("uri"), Value::Text(text)] = args
        && let Err(error) = go_url::check_one_port(text)
    {
        return Ok(Value::some(Value::list(vec![Value::text(&error.to_string())])));
    }
    validate(args)
}
