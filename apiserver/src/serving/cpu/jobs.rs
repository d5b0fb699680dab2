//! The jobs that the CPU scheduler runs: requests and response bodies. Each job names the user who
//! is charged for its CPU time.

use std::sync::Arc;

use auth::User;
use auth::request_info::RequestInfo;

use super::UserLane;
use crate::serving::request::{AuthorizedRequest, RequestContext};

/// Request paths are truncated to this length in the log, because a client can send very long ones.
const PATH_BYTES_MAX: usize = 256;

/// Work that the CPU scheduler runs: serving a request, or encoding its response body.
pub(crate) trait CpuJob {
    /// The priority level and user that are charged for the job's CPU time. `None` until the
    /// request is authenticated.
    fn lane(&self) -> Option<UserLane>;

    /// Whether the job is committing a write, for example while it holds quota or a ClusterIP.
    fn is_committing(&self) -> bool;

    /// Whether the job consists of many writes, like a `deletecollection`. A started job normally
    /// runs before the same user's new requests. This kind of job does not, because it would block
    /// them for too long.
    fn is_many_writes(&self) -> bool {
        false
    }

    /// Names the request for the log.
    fn describe(&self) -> String;
}

impl CpuJob for RequestContext {
    fn lane(&self) -> Option<UserLane> {
        let level = self.turn.get().map(|turn| turn.classification.priority_level_name());
        Some(UserLane::of(level.unwrap_or_default(), &self.user.get()?.name))
    }

    fn is_committing(&self) -> bool {
        self.is_committing()
    }

    fn is_many_writes(&self) -> bool {
        self.info.get().is_some_and(|info| info.verb == "deletecollection")
    }

    fn describe(&self) -> String {
        let user = self.user.get().map_or("an unknown user", |user| &user.name);
        self.info.get().map(|info| describe(info, user)).unwrap_or_default()
    }
}

/// The CPU job that encodes a streamed response body. It keeps only the parts of the request that
/// the scheduler needs, to save memory during long-lived watches.
pub(crate) struct StreamJob {
    lane: Option<UserLane>,
    info: Arc<RequestInfo>,
    user: Arc<User>,
}

impl StreamJob {
    pub(crate) fn of(request: &AuthorizedRequest) -> Self {
        Self {
            lane: request.record.lane(),
            info: Arc::clone(&request.info),
            user: Arc::clone(&request.user),
        }
    }
}

impl CpuJob for StreamJob {
    fn lane(&self) -> Option<UserLane> {
        self.lane
    }

    fn is_committing(&self) -> bool {
        false
    }

    fn describe(&self) -> String {
        describe(&self.info, &self.user.name)
    }
}

fn describe(info: &RequestInfo, user: &str) -> String {
    let path = &info.path[..info.path.floor_char_boundary(PATH_BYTES_MAX)];
    format!("{} {path} by {user}", info.verb)
}
