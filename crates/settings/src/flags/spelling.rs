//! Rewrites the alternative flag spellings that kube-apiserver accepts, such as underscores and
//! deprecated names, to the spellings that the parser knows.

use std::ffi::OsString;

use api::strconv::parse_bool;

use super::flag::Kind;
use super::table;

/// Deprecated names, and the flags that they set.
pub const FORMER_NAMES: [(&str, &str); 1] =
    [("audit-webhook-batch-initial-backoff", "audit-webhook-initial-backoff")];

/// Rewrites each flag to its canonical spelling. The values of flags and the arguments after `--`
/// are left unchanged.
pub fn canonical(arguments: Vec<OsString>) -> Vec<OsString> {
    let mut rest = arguments.into_iter();
    let mut canonical = Vec::new();
    while let Some(argument) = rest.next() {
        match argument.to_str().and_then(|text| text.strip_prefix("--")) {
            None => canonical.push(argument),
            Some("") => canonical.extend(std::iter::once(argument).chain(&mut rest)),
            Some(flag) => {
                let Some(flag) = canonical_flag(flag) else { continue };
                canonical.push(format!("--{flag}").into());
                if table::kind(&flag).is_some_and(|kind| kind != Kind::Bool) {
                    canonical.extend(rest.next());
                }
            }
        }
    }
    canonical
}

/// Rewrites one flag, given without its dashes. Returns `None` for `--help=false` and
/// `--version=false`, which are dropped.
fn canonical_flag(flag: &str) -> Option<String> {
    let (written, value) = flag.split_at(flag.find('=').unwrap_or(flag.len()));
    match (written, value.strip_prefix('=').map(parse_bool)) {
        ("help" | "version", Some(Ok(is_set))) => return is_set.then(|| written.to_owned()),
        ("version", _) if value == "=raw" => return Some(written.to_owned()),
        _ => {}
    }
    let name = written.replace('_', "-");
    let name = FORMER_NAMES.iter().find(|(former, _)| *former == name).map_or(&*name, |it| it.1);
    Some(if table::kind(name).is_some() { format!("{name}{value}") } else { flag.to_owned() })
}
