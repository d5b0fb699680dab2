//! Lists and selects the specs of a test binary.

use std::path::Path;
use std::process::Command;

use regex::Regex;

use super::Claims;
use super::report::without_tags;
use crate::error::Error;
use crate::harness::output;

/// Full names of specs, as the test binary spells them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listing(Vec<String>);

impl Listing {
    /// Asks a test binary for its specs.
    ///
    /// # Errors
    ///
    /// [`Error::Program`] if it lists none.
    pub fn of(tests: &Path) -> Result<Self, Error> {
        let output = output(Command::new(tests).arg("--list-tests"))?;
        let listing = Self::parse(&String::from_utf8_lossy(&output.stdout));
        if listing.0.is_empty() {
            let why = String::from_utf8_lossy(&output.stderr).into_owned();
            return Err(Error::program(tests.display().to_string(), format!("no specs: {why}")));
        }
        Ok(listing)
    }

    /// Parses lines of the form `file.go:12: name`, and ignores all others.
    fn parse(text: &str) -> Self {
        let names = text.lines().filter_map(|line| {
            let (location, name) = line.strip_prefix("    ")?.split_once(": ")?;
            let (_, number) = location.rsplit_once(':')?;
            number.parse::<u32>().ok()?;
            Some(name.to_owned())
        });
        Self(names.collect())
    }

    /// The specs that match `focus` but not `skip`.
    ///
    /// # Errors
    ///
    /// [`Error::Program`] if either is not a valid regular expression.
    pub fn select(&self, focus: &str, skip: &str) -> Result<Vec<String>, Error> {
        let compile = |text: &str| {
            Regex::new(text).map_err(|why| Error::program("the spec filter", why.to_string()))
        };
        let focus = compile(focus)?;
        let skip = compile(skip)?;
        let chosen = self.0.iter().filter(|name| focus.is_match(name) && !skip.is_match(name));
        Ok(chosen.cloned().collect())
    }

    /// Returns the claimed specs that the binary has, and the claims for which it has no spec.
    #[must_use]
    pub fn claimed(&self, claims: &Claims) -> (Vec<String>, Vec<String>) {
        let found: Vec<String> =
            self.0.iter().filter(|name| claims.contains(&without_tags(name))).cloned().collect();
        let has = |claim: &str| found.iter().any(|name| without_tags(name) == claim);
        let missing = claims.iter().filter(|claim| !has(claim)).map(str::to_owned).collect();
        (found, missing)
    }
}

/// Distributes specs round-robin over up to `runs` runs, since slow specs are often adjacent. No
/// run is empty, unless there are no specs.
pub(super) fn distribute(specs: &[String], runs: usize) -> Vec<Vec<String>> {
    let runs = runs.clamp(1, specs.len().max(1));
    (0..runs).map(|first| specs.iter().skip(first).step_by(runs).cloned().collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "\
The following spec names can be used with 'ginkgo run --focus/skip':
    apimachinery/watch.go:60: [sig-api-machinery] Watchers should see [Conformance]
    network/service.go:7: [sig-network] Services: all of them [Serial]
    no spec
";

    #[test]
    fn names_are_read_with_their_tags_and_colons() {
        let listing = Listing::parse(OUTPUT);
        let all = listing.select("", "nothing").unwrap();
        assert_eq!(all.len(), 2);
        assert_eq!(all[1], "[sig-network] Services: all of them [Serial]");
        assert_eq!(listing.select("sig", "Conformance").unwrap(), all[1..]);
        assert!(listing.select("(", "").is_err());
    }

    #[test]
    fn claims_match_regardless_of_tags_and_missing_ones_are_returned() {
        let listing = Listing::parse(OUTPUT);
        let claims = Claims::parse("Watchers should see\nWatchers should hear\n");
        let (found, missing) = listing.claimed(&claims);
        assert_eq!(found, ["[sig-api-machinery] Watchers should see [Conformance]"]);
        assert_eq!(missing, ["Watchers should hear"]);
    }

    #[test]
    fn each_spec_is_in_one_run_and_no_run_is_empty() {
        let specs: Vec<String> = ["a", "b", "c"].map(str::to_owned).to_vec();
        assert_eq!(distribute(&specs, 2), [vec!["a", "c"], vec!["b"]]);
        assert_eq!(distribute(&specs, 9).len(), 3);
        assert_eq!(distribute(&[], 2).len(), 1);
    }
}
