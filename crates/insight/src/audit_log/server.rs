//! Finds the name of the kube-apiserver that wrote an event, in the event's envelope or line
//! prefix.

use std::net::IpAddr;

use super::envelope::{Member, members};

/// The fields and labels that may name the server, in order of preference.
const NAMES: [&str; 16] = [
    "logStream",
    "@logStream",
    "logStreamName",
    "log_stream",
    "PodName",
    "pod_s",
    "host",
    "hostname",
    "host.name",
    "host.hostname",
    "node",
    "node_name",
    "nodename",
    "pod",
    "pod_name",
    "instance",
];
/// The fields that hold labels.
pub(super) const LABELS: [&str; 3] = ["labels", "stream", "fields"];
/// Words that `aws --output text`, container runtimes and syslog put before a line, and that are
/// not a server's name.
const NON_SERVER_WORDS: [&str; 21] = [
    "EVENTS", "RESULTS", "@message", "stdout", "stderr", "F", "UTC", "AM", "PM", "Jan", "Feb",
    "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// The server's name, from the fields of an envelope.
pub(super) fn name_from_members(all: &[Member<'_>]) -> Option<String> {
    let within = |field, names: &[&str]| first(&members(get(all, field)?).ok()?, names);
    first(all, &NAMES)
        .or_else(|| within("host", &["name", "hostname"]))
        .or_else(|| LABELS.into_iter().find_map(|field| within(field, &NAMES)))
}

fn get<'a>(all: &[Member<'a>], name: &str) -> Option<&'a str> {
    all.iter().find(|(key, _)| key.0.eq_ignore_ascii_case(name)).map(|(_, value)| *value)
}

fn first(all: &[Member<'_>], names: &[&str]) -> Option<String> {
    names.iter().find_map(|name| text(get(all, name)?))
}

fn text(value: &str) -> Option<String> {
    let listed = || serde_json::from_str(value).ok().map(|[text]: [String; 1]| text);
    let text = serde_json::from_str(value).ok().or_else(listed)?;
    Some(text.trim().to_owned()).filter(|text| !["", "None", "-"].contains(&text.as_str()))
}

/// The server's name, from the text before an event in its line. It is a label in Loki's
/// `{host="a"}`, or else the first word that is not a time, a number or one of `NON_SERVER_WORDS`.
pub(super) fn name_from_line_prefix(lead: &str) -> Option<&str> {
    if let Some((_, labels)) = lead.split_once('{') {
        return NAMES.iter().find_map(|name| {
            let mut labels = labels.split(',').map(str::trim);
            labels.find_map(|it| it.strip_prefix(name)?.strip_prefix("=\"")?.split('"').next())
        });
    }

    lead.split_whitespace().find_map(|word| {
        if word.parse::<IpAddr>().is_ok() {
            return Some(word);
        }
        // `grep -n` prefixes a line with `FILE:LINE:`, so cut the word at its first colon.
        let word = word.split(':').next()?;
        let is_name = word.contains(|it: char| it.is_alphabetic() && !matches!(it, 'T' | 'Z'));
        (is_name && !NON_SERVER_WORDS.contains(&word)).then_some(word)
    })
}
