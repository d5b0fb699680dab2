//! Times the crash test's kills to interrupt each step of a rewrite of the store's log. The current
//! step is recognized by the files in the store's directory.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use super::{CHANGES_WAIT, Plan, Report, run_with, server_error};
use crate::clock::poll;
use crate::error::Error;
use crate::robustness::servers::Servers;

/// The polling interval. It is short, because a cleanup can take less than a millisecond.
const POLL: Duration = Duration::from_micros(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RewriteStep {
    /// The new log is being written.
    Copy,
    /// The new log has replaced the old one, and the rewrite's directory is being removed.
    Cleanup,
}

impl RewriteStep {
    const ALL: [Self; 2] = [Self::Copy, Self::Cleanup];

    fn of(store: &Path) -> Option<Self> {
        let signs = ["db.rewrite/db", "db.rewrite/conf"];
        Self::ALL.into_iter().find(|step| store.join(signs[*step as usize]).exists())
    }
}

/// The step that each kill has interrupted, if any.
#[derive(Debug, Default)]
pub struct RewriteKills(Vec<Option<RewriteStep>>);

impl RewriteKills {
    /// Like [`crate::crash::run`], but a serving server is killed during a rewrite.
    ///
    /// # Errors
    ///
    /// The same as [`crate::crash::run`].
    pub fn run(plan: &Plan, after_each: impl FnMut(&Report)) -> Result<(Report, Self), Error> {
        let mut kills = Self::default();
        Ok((run_with(plan, Some(&mut kills), after_each)?, kills))
    }

    /// Waits for a step of a rewrite, and kills the server. Calls alternate between the two steps.
    /// During a copy, the kill is delayed by up to `later`.
    pub(super) fn kill(&mut self, servers: &mut Servers, later: Duration) -> Result<(), Error> {
        let store = servers.launch().folder().join("data/objects");
        let wanted = RewriteStep::ALL[self.0.len() % RewriteStep::ALL.len()];
        let is_at_step = || RewriteStep::of(&store) == Some(wanted);
        servers.check_health()?;
        poll(CHANGES_WAIT, POLL, || is_at_step().then_some(()))
            .ok_or_else(|| server_error(format!("no rewrite was seen at the step {wanted:?}")))?;
        if wanted == RewriteStep::Copy {
            poll(later, POLL, || (!is_at_step()).then_some(()));
        }
        servers.kill(0);
        self.0.push(RewriteStep::of(&store));
        Ok(())
    }
}

impl fmt::Display for RewriteKills {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |step| self.0.iter().filter(|killed| **killed == Some(step)).count();
        let [copy, cleanup] = RewriteStep::ALL.map(count);
        write!(f, "rewrites killed: {copy} while copying, {cleanup} while cleaning up")
    }
}
