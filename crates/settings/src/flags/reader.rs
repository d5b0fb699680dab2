//! Reads the values of single flags, and collects their errors.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use api::quote::go_quote;
use api::time::parse_duration;
use clap::ArgMatches;
use delegation::Version;

use super::flag::{self, Kind};
use super::persona::Persona;
use super::{cluster_mode, table, values};

/// How a server was started, which decides the defaults of some flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// As an executable, with the persona that its name selects.
    Program(Persona),
    /// By a command such as `apiserver run` or `cluster create`, or as a `TestServer`. The server
    /// writes only the files that flags name.
    Temporary,
    /// As the API server of a real cluster. The server generates no credentials, and writes only to
    /// etcd and logs.
    Cluster,
}

/// Reads typed values from the parsed flags. An invalid value is recorded in `errors` and read as a
/// harmless one, so that all errors can be reported at once.
pub(super) struct Reader<'a> {
    /// The parsed command line and environment variables, in the order in which they apply.
    sources: &'a [&'a ArgMatches],
    pub(super) mode: Mode,
    pub(super) errors: Vec<String>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(sources: &'a [&'a ArgMatches], mode: Mode) -> Self {
        Self { sources, mode, errors: Vec::new() }
    }

    /// Whether a flag was given, or has a special default in this mode.
    pub(super) fn is_set(&self, name: &str) -> bool {
        !self.given(name).is_empty() || self.default_of_mode(name).is_some()
    }

    /// The values as they were given, without the default.
    pub(super) fn given(&self, name: &str) -> Vec<&'a str> {
        self.by_source(name).flatten().collect()
    }

    /// The values of the last source that has any, for a flag that must not be repeated.
    pub(super) fn given_last(&self, name: &str) -> Vec<&'a str> {
        self.by_source(name).last().unwrap_or_default()
    }

    fn by_source(&self, name: &str) -> impl Iterator<Item = Vec<&'a str>> {
        let given = self.sources.iter().filter_map(move |source| source.get_many::<String>(name));
        given.map(|values| values.map(String::as_str).collect())
    }

    fn default(&self, name: &str) -> &'static str {
        self.default_of_mode(name).unwrap_or_else(|| table::default(name))
    }

    fn default_of_mode(&self, name: &str) -> Option<&'static str> {
        match self.mode {
            Mode::Program(persona) => persona.default(name),
            Mode::Cluster => cluster_mode::default(name),
            // A user who passes `--data-dir` expects the objects to be stored there, not in memory.
            Mode::Temporary if name == "storage-backend" && self.path("data-dir").is_some() => None,
            Mode::Temporary => flag::temporary_default(name),
        }
    }

    /// The last value, or the default.
    pub(super) fn text(&self, name: &str) -> &'a str {
        self.given(name).last().copied().unwrap_or_else(|| self.default(name))
    }

    pub(super) fn optional(&self, name: &str) -> Option<String> {
        Some(self.text(name).to_owned()).filter(|text| !text.is_empty())
    }

    pub(super) fn path(&self, name: &str) -> Option<PathBuf> {
        self.optional(name).map(PathBuf::from)
    }

    /// Whether the server may write the files that this flag is for. A temporary server may do so
    /// only if this flag or `--data-dir` is given.
    pub(super) fn writes_to(&self, name: &str) -> bool {
        match self.mode {
            Mode::Program(_) => true,
            Mode::Temporary => self.path(name).or_else(|| self.path("data-dir")).is_some(),
            Mode::Cluster => false,
        }
    }

    /// The items of a list flag: every occurrence, or else the default, split at commas. Items are
    /// trimmed, and empty items are dropped.
    pub(super) fn list(&self, name: &str) -> Vec<&'a str> {
        let items = self.exact_list(name).into_iter().map(str::trim);
        items.filter(|item| !item.is_empty()).collect()
    }

    /// Like `list`, but items are not trimmed, as in kube-apiserver. It is for names that grant
    /// access, such as audiences.
    pub(super) fn exact_list(&self, name: &str) -> Vec<&'a str> {
        let given = self.given(name);
        let given = if given.is_empty() { vec![self.default(name)] } else { given };
        let items = given.into_iter().flat_map(values::items);
        items.filter(|item| !item.is_empty()).collect()
    }

    /// The non-empty value of every occurrence, not split at commas.
    pub(super) fn array(&self, name: &str) -> Vec<String> {
        let given = self.given(name).into_iter().filter(|value| !value.is_empty());
        given.map(str::to_owned).collect()
    }

    /// Records an "invalid argument" error for a flag's value, in kube-apiserver's format.
    pub(super) fn reject_value(&mut self, name: &str, value: &str, why: &str) {
        let flag = if name == "v" { "-v, --v".to_owned() } else { format!("--{name}") };
        self.errors
            .push(format!("invalid argument {} for \"{flag}\" flag: {why}", go_quote(value)));
    }

    /// Records an error with exactly this message, such as for a value that is out of range.
    pub(super) fn add_error(&mut self, why: impl Into<String>) {
        self.errors.push(why.into());
    }

    fn parsed<T>(&mut self, name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Option<T> {
        let text = self.text(name);
        parse(text).map_err(|why| self.reject_value(name, text, &why)).ok()
    }

    pub(super) fn boolean(&mut self, name: &str) -> bool {
        self.parsed(name, api::strconv::parse_bool).unwrap_or_default()
    }

    pub(super) fn integer(&mut self, name: &str) -> i64 {
        self.parsed(name, values::integer).unwrap_or_default()
    }

    pub(super) fn float(&mut self, name: &str) -> f64 {
        self.parsed(name, values::float).unwrap_or_default()
    }

    /// Reads an IP address; `None` if the flag is empty or invalid.
    pub(super) fn address(&mut self, name: &str) -> Option<IpAddr> {
        if self.text(name).is_empty() { None } else { self.parsed(name, values::address) }
    }

    /// Reads the API version of a webhook's reviews.
    pub(super) fn review_version(&mut self, name: &str) -> Option<Version> {
        let invalid = || "must be v1 or v1beta1".to_owned();
        self.parsed(name, |text| Version::named(text).ok_or_else(invalid))
    }

    /// Reads a non-negative integer.
    pub(super) fn count<N: TryFrom<i64> + Default>(&mut self, name: &str) -> N {
        let number = self.integer(name);
        if number < 0 {
            self.add_error(format!("--{name} can not be negative value"));
            return N::default();
        }
        N::try_from(number).unwrap_or_else(|_| {
            self.add_error(format!("--{name} {number} is too large"));
            N::default()
        })
    }

    /// Reads a non-negative duration.
    pub(super) fn duration(&mut self, name: &str) -> Duration {
        let Some(parsed) = self.parsed(name, parse_duration) else { return Duration::ZERO };
        if parsed.negative {
            self.add_error(format!("--{name} can not be negative value"));
        }
        parsed.length
    }

    /// Returns the flags that are accepted without effect and were given a meaningful value. Their
    /// values are validated even though they are not used.
    pub(super) fn without_effect(&mut self) -> Vec<&'static str> {
        let given = flag::accepted().filter(|(name, _)| !self.given(name).is_empty());
        let given: Vec<_> = given.collect();
        for (name, kind) in &given {
            self.check(name, *kind);
        }
        given
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| self.has_meaningful_value(name))
            .collect()
    }

    /// Whether a flag was given a meaningful value. An empty value is not meaningful, and neither
    /// is 0 for `--kubernetes-service-node-port`.
    pub(super) fn has_meaningful_value(&self, name: &str) -> bool {
        let is_nothing = |value: &&str| {
            value.is_empty()
                || (name == "kubernetes-service-node-port" && values::integer(value) == Ok(0))
        };
        !self.given(name).iter().all(is_nothing)
    }

    fn check(&mut self, name: &str, kind: Kind) {
        for value in self.given(name) {
            let checked = match kind {
                Kind::Bool => api::strconv::parse_bool(value).map(drop),
                Kind::Integer => values::integer(value).map(drop),
                Kind::Float => values::float(value).map(drop),
                Kind::Duration => parse_duration(value).map(drop),
                Kind::Address => values::address(value).map(drop),
                Kind::Text | Kind::List | Kind::Array => Ok(()),
            };
            if let Err(why) = checked {
                self.reject_value(name, value, &why);
            }
        }
    }
}
