//! The parser's arguments, from all flag tables.

use clap::{Arg, ArgAction, ArgMatches, ValueHint};

use super::admission_flags::ADMISSION_FLAGS;
use super::aggregation_flags::AGGREGATION_FLAGS;
use super::audit_flags::AUDIT_FLAGS;
use super::authentication_flags::AUTHENTICATION_FLAGS;
use super::authorization_flags::AUTHORIZATION_FLAGS;
use super::controller_flags::CONTROLLER_FLAGS;
use super::etcd_flags::ETCD_FLAGS;
use super::flag::{ACCEPTED, Flag, Kind, accepted};
use super::generic_flags::GENERIC_FLAGS;
use super::kubelet_flags::KUBELET_FLAGS;
use super::output_flags::OUTPUT_FLAGS;
use super::serving_flags::SERVING_FLAGS;
use super::storage_flags::STORAGE_FLAGS;

/// The flags of all flag tables, in the order of `--help`. They exclude the flags of `accepted.txt`.
pub fn ours() -> impl Iterator<Item = &'static Flag> {
    let groups = [
        STORAGE_FLAGS,
        ETCD_FLAGS,
        SERVING_FLAGS,
        GENERIC_FLAGS,
        AUTHENTICATION_FLAGS,
        AUTHORIZATION_FLAGS,
        ADMISSION_FLAGS,
        CONTROLLER_FLAGS,
        OUTPUT_FLAGS,
        AGGREGATION_FLAGS,
        KUBELET_FLAGS,
        AUDIT_FLAGS,
    ];
    groups.into_iter().flatten()
}

/// All flags for the parser. `other_default` overrides the defaults that `--help` shows.
pub fn arguments(other_default: fn(&str) -> Option<&'static str>) -> impl Iterator<Item = Arg> {
    let ours = ours().map(move |flag| {
        let help = match (other_default(flag.name), flag.envtest_default()) {
            (None, Some(other)) => {
                format!("{} [{}; {other} under envtest]", flag.help, flag.default)
            }
            (other, _) => with_default(flag.help, other.unwrap_or(flag.default)),
        };
        argument(flag.name, flag.kind).help_heading(flag.section).help(help)
    });
    ours.chain(accepted().map(|(name, kind)| argument(name, kind).help_heading(ACCEPTED)))
}

/// Formats the list of common flags for `-h`. It is built by hand, because clap would put each flag
/// under the heading of its section.
pub fn summary(other_default: fn(&str) -> Option<&'static str>) -> String {
    let lines = ours().filter_map(|flag| {
        let text = with_default(flag.summary?, other_default(flag.name).unwrap_or(flag.default));
        let usage = format!("--{} <{}>", flag.name, flag.kind.value_name());
        Some(format!("  {usage:28}  {text}\n"))
    });
    format!("Common flags (--help lists all flags):\n{}", lines.collect::<String>())
}

fn with_default(text: &str, default: &str) -> String {
    if default.is_empty() { text.to_owned() } else { format!("{text} [{default}]") }
}

fn argument(name: &'static str, kind: Kind) -> Arg {
    let arg = Arg::new(name).long(name).value_name(kind.value_name()).action(ArgAction::Append);
    let arg = arg.short((name == "v").then_some('v')).hide_short_help(true);
    match kind {
        Kind::Bool => arg.num_args(0..=1).require_equals(true).default_missing_value("true"),
        Kind::Text | Kind::Array => arg.allow_hyphen_values(true).value_hint(ValueHint::AnyPath),
        _ => arg.allow_hyphen_values(true),
    }
}

/// The kind of the server's flag of this name, with or without effect.
pub(super) fn kind(name: &str) -> Option<Kind> {
    let mut all = ours().map(|flag| (flag.name, flag.kind)).chain(accepted());
    all.find(|(known, _)| *known == name).map(|(_, kind)| kind)
}

/// The default of a flag.
pub(super) fn default(name: &str) -> &'static str {
    ours().find(|flag| flag.name == name).map_or("", |flag| flag.default)
}

/// Returns each given flag with a single value that is equivalent to all its occurrences. The error
/// is the name of a repeated array flag, whose values cannot be joined.
pub fn one_value_each(matches: &ArgMatches) -> Result<Vec<(String, String)>, String> {
    let given = matches.ids().filter_map(|id| Some((id.as_str(), kind(id.as_str())?)));
    let joined = given.map(|(name, kind)| {
        let values: Vec<_> =
            matches.get_many::<String>(name).into_iter().flatten().cloned().collect();
        match kind {
            Kind::List => Ok((name.to_owned(), values.join(","))),
            Kind::Array if values.len() > 1 => Err(name.to_owned()),
            _ => Ok((name.to_owned(), values.last().cloned().unwrap_or_default())),
        }
    });
    joined.collect()
}

/// Whether the server takes a flag of this name.
pub fn is_flag(name: &str) -> bool {
    kind(name).is_some()
}
