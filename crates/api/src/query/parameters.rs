//! The query string of a URL, parsed as kube-apiserver parses it.

use crate::query;
use crate::strconv::parse_int;

/// A query's names and values, decoded, in order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    /// Parses a raw query string. Pairs that cannot be decoded are dropped.
    #[must_use]
    pub fn parse(raw: &str) -> Self {
        let pairs = query::pairs(raw).map(|(name, value)| (name.into_owned(), value.into_owned()));
        Self { pairs: pairs.collect() }
    }

    /// The first value of the parameter `name`.
    #[must_use]
    pub fn first(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The first value of the parameter `name`, or `""` if it is absent.
    #[must_use]
    pub fn text(&self, name: &str) -> &str {
        self.first(name).unwrap_or_default()
    }

    /// All values of the parameter `name`.
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.pairs.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// A boolean parameter: `0` and `false`, in any letter case, are false; any other value, even
    /// empty, is true.
    #[must_use]
    pub fn flag(&self, name: &str) -> Option<bool> {
        self.first(name).map(query::is_true)
    }

    /// An integer parameter; `None` if it is absent.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message if the value is not an integer.
    pub fn number(&self, name: &str) -> Result<Option<i64>, String> {
        self.first(name).map(parse_int).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strconv::parse_uint;

    #[test]
    fn names_and_values_are_decoded() {
        let query = Query::parse("labelSelector=a%3Db+c&x&labelSelector=2");
        assert_eq!(query.all("labelSelector").collect::<Vec<_>>(), ["a=b c", "2"]);
        assert_eq!(query.first("x"), Some(""));
    }

    #[test]
    fn flags_are_true_unless_false_or_zero() {
        let query = Query::parse("a&b=False&c=0&d=zzz");
        assert_eq!(query.flag("a"), Some(true));
        assert_eq!(query.flag("b"), Some(false));
        assert_eq!(query.flag("c"), Some(false));
        assert_eq!(query.flag("d"), Some(true));
        assert_eq!(query.flag("e"), None);
    }

    #[test]
    fn invalid_numbers_are_quoted_in_errors() {
        assert_eq!(
            Query::parse("limit=x").number("limit").unwrap_err(),
            "strconv.ParseInt: parsing \"x\": invalid syntax"
        );
        assert_eq!(
            Query::parse("limit=").number("limit").unwrap_err(),
            "strconv.ParseInt: parsing \"\": invalid syntax"
        );
        assert_eq!(Query::parse("x=1").number("limit"), Ok(None));
        assert_eq!(
            parse_uint("99999999999999999999").unwrap_err(),
            "strconv.ParseUint: parsing \"99999999999999999999\": value out of range"
        );
    }
}
