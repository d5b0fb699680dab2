//! The list options that affect a work estimate.

use api::query::{is_true, pairs};

/// The options of a list or watch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ListQuery {
    /// The `limit` parameter: the page size, or unlimited if 0 or less.
    pub limit: i64,
    /// The `resourceVersion` parameter; empty if absent.
    pub resource_version: String,
    /// The `resourceVersionMatch` parameter; empty if absent.
    pub resource_version_match: String,
    /// Whether there is a `continue` token.
    pub continues: bool,
    /// Whether there is a field or label selector.
    pub selects: bool,
    /// Whether the `sendInitialEvents` parameter is true.
    pub send_initial_events: bool,
}

/// The query is not valid as list options, because an integer parameter does not parse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the query cannot be decoded as options of a list")]
pub struct UndecodableQuery;

impl ListQuery {
    /// Decodes a raw query. The first of repeated options wins; badly escaped pairs are ignored.
    ///
    /// # Errors
    ///
    /// [`UndecodableQuery`] if `limit` or `timeoutSeconds` is not an integer.
    pub fn decode(query: &str) -> Result<Self, UndecodableQuery> {
        let mut decoded = Self::default();
        let mut seen = 0_u32;
        for (key, value) in pairs(query) {
            let Some(position) = OPTIONS.iter().position(|option| *option == key) else { continue };
            if seen & 1 << position == 0 {
                seen |= 1 << position;
                decoded.set_option(&key, value.into_owned())?;
            }
        }
        Ok(decoded)
    }

    fn set_option(&mut self, key: &str, value: String) -> Result<(), UndecodableQuery> {
        match key {
            "limit" => self.limit = value.parse().map_err(|_| UndecodableQuery)?,
            "timeoutSeconds" => {
                let _: i64 = value.parse().map_err(|_| UndecodableQuery)?;
            }
            "resourceVersion" => self.resource_version = value,
            "resourceVersionMatch" => self.resource_version_match = value,
            "continue" => self.continues = !value.is_empty(),
            "fieldSelector" | "labelSelector" => self.selects |= !value.is_empty(),
            "sendInitialEvents" => self.send_initial_events = is_true(&value),
            _ => {}
        }
        Ok(())
    }

    /// Whether the estimate assumes that a watch starts with events for the existing objects:
    /// `sendInitialEvents` is true, or `resourceVersion` is empty or `0`.
    #[must_use]
    pub(crate) fn watch_sends_initial_events(&self) -> bool {
        self.send_initial_events || matches!(self.resource_version.as_str(), "" | "0")
    }
}

const OPTIONS: [&str; 8] = [
    "limit",
    "timeoutSeconds",
    "resourceVersion",
    "resourceVersionMatch",
    "continue",
    "fieldSelector",
    "labelSelector",
    "sendInitialEvents",
];
