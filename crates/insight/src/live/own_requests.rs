//! The monitor's own requests: which rows of the dumps they are, and whether they have to wait.

use std::collections::BTreeSet;

use apf::config::LevelKind;
use apf::dump::SenderRow;

use super::{DUMPS, DUMPS_FRESH_SECONDS, Monitor};

/// What the page and `apf top` read besides the dumps.
const POLLED: [(&str, &str); 5] = [
    ("get", "/livez"),
    ("get", "/metrics"),
    ("list", "flowschemas.flowcontrol.apiserver.k8s.io"),
    ("list", "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io"),
    ("list", "faults.rehearsal.apiserver.test"),
];

/// `/livez` is requested this long before the page would report a silence.
const LIVENESS_LEAD_SECONDS: u64 = 2;

/// Removes and returns the monitor's own requests. Each dump lists the request for it, and so names
/// its user.
pub(super) fn extract(senders: &mut Vec<SenderRow>) -> Vec<SenderRow> {
    let mut own = Vec::from_iter(senders.extract_if(.., |sender| sender.target.starts_with(DUMPS)));
    let own_users: BTreeSet<_> = own.iter().map(|sender| sender.user.clone()).collect();
    own.extend(senders.extract_if(.., |SenderRow { user, verb, target, .. }| {
        own_users.contains(user) && POLLED.contains(&(verb.as_str(), target.as_str()))
    }));
    own
}

/// The level of the request that fetched this dump.
pub(super) fn level(own: &[SenderRow]) -> Option<String> {
    let is_for_this_dump = |sender: &&SenderRow| {
        sender.request.is_executing && sender.target.strip_prefix(DUMPS) == Some("dump_requests")
    };
    own.iter().find(is_for_this_dump).map(|sender| sender.request.level.clone())
}

impl Monitor {
    /// The level of the monitor's requests at the last sample, unless that is exempt.
    #[must_use]
    pub fn own_level(&self) -> Option<&str> {
        self.own_level.as_deref().filter(|level| self.level_kind(level) != Some(LevelKind::Exempt))
    }

    /// Whether the caller should request `/livez`, because the samples are late. That path is exempt
    /// from flow control, so it tells a full level from a server that is down.
    #[must_use]
    pub fn wants_liveness_check(&self, now: u64) -> bool {
        self.silent_seconds(now + LIVENESS_LEAD_SECONDS).is_some()
    }

    /// Records that `/livez` has responded.
    pub fn confirm_liveness(&mut self, now: u64) {
        self.liveness_confirmed = Some(now);
    }

    pub(crate) fn is_server_up(&self, now: u64) -> bool {
        self.liveness_confirmed.is_some_and(|time| now <= time + DUMPS_FRESH_SECONDS)
    }
}
