//! Calls one member of etcd, and moves on to the next when that fails.

use std::error::Error as _;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use http::Uri;
use http::uri::PathAndQuery;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use prost::Message;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::Settings;
use super::wire::{self, RangeRequest, RangeResponse, WatchRequest, WatchResponse};
use crate::backend::Error;

/// How long a member may take for one key before the next is asked. An election takes as long.
pub(super) const SMALL_READ: Duration = Duration::from_secs(2);
/// For how long further members are tried.
const RETRIES: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// etcd itself gives up after 7 seconds.
const WRITE: Duration = Duration::from_secs(10);
/// etcd closes connections that ping more often than every 5 seconds.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The default of etcd's `--max-request-bytes`.
const REQUEST_BYTES_MAX: usize = 1536 * 1024;

type Pool = legacy::Client<HttpsConnector<HttpConnector>, tonic::body::Body>;

/// A call that failed.
#[derive(Debug)]
pub(super) struct Failed {
    member: Uri,
    status: Box<Status>,
}

#[derive(Debug)]
pub(super) struct Client {
    pool: Pool,
    members: Vec<Uri>,
    /// Counts up; the member in use is this modulo their number.
    turn: watch::Sender<usize>,
}

impl Client {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        if settings.members.is_empty() {
            return Err(Error::Corrupt("no member of etcd is named".to_owned()));
        }
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(SMALL_READ));
        let mut tls = settings.tls.clone();
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let pool = legacy::Client::builder(TokioExecutor::new())
            .timer(TokioTimer::new())
            .http2_only(true)
            .http2_keep_alive_interval(PING_INTERVAL)
            .http2_keep_alive_timeout(PING_INTERVAL)
            .build(HttpsConnector::from((tcp, tls)));
        // Replicas that get the same list begin with different members.
        let first = std::process::id() as usize % settings.members.len();
        Ok(Self { pool, members: settings.members.clone(), turn: watch::Sender::new(first) })
    }

    pub(super) fn turn(&self) -> usize {
        *self.turn.borrow()
    }

    /// Moves on from the member of that turn, unless another call has.
    pub(super) fn pass(&self, turn: usize) {
        self.turn.send_if_modified(|now| {
            let is_same = *now == turn;
            *now += usize::from(is_same);
            is_same
        });
    }

    pub(super) async fn passed(&self, turn: usize) {
        drop(self.turn.subscribe().wait_for(|now| *now != turn).await);
    }

    /// A linearizable read, from any member that responds within `patience`.
    pub(super) async fn range(
        &self,
        request: RangeRequest,
        patience: Duration,
    ) -> Result<RangeResponse, Failed> {
        let end = Instant::now() + RETRIES;
        loop {
            match self.call(wire::RANGE, request.clone(), patience).await {
                Err(failed) if failed.is_of_member() && Instant::now() < end => {
                    sleep(RETRY_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Never repeated: the first try may have been made, or may still be.
    pub(super) async fn write<Out: Message + Default + 'static>(
        &self,
        method: &'static str,
        request: impl Message + 'static,
    ) -> Result<Out, Failed> {
        self.call(method, request, WRITE).await
    }

    async fn call<Out: Message + Default + 'static>(
        &self,
        method: &'static str,
        message: impl Message + 'static,
        patience: Duration,
    ) -> Result<Out, Failed> {
        let turn = self.turn();
        let mut grpc = self.grpc(turn);
        let called = grpc.unary(
            needing_leader(message),
            PathAndQuery::from_static(method),
            ProstCodec::default(),
        );
        let response = timeout(patience, called).await;
        let response = response.unwrap_or_else(|_| {
            Err(Status::deadline_exceeded(format!("no response in {patience:?}")))
        });
        response.map(tonic::Response::into_inner).map_err(|status| self.failed(turn, status))
    }

    pub(super) async fn watch(
        &self,
        turn: usize,
        request: WatchRequest,
    ) -> Result<Streaming<WatchResponse>, Failed> {
        let requests = needing_leader(stream::iter([request]).chain(stream::pending()));
        let mut grpc = self.grpc(turn);
        let opened = grpc
            .streaming(requests, PathAndQuery::from_static(wire::WATCH), ProstCodec::default())
            .await;
        opened.map(tonic::Response::into_inner).map_err(|status| self.failed(turn, status))
    }

    fn member(&self, turn: usize) -> Uri {
        self.members[turn % self.members.len()].clone()
    }

    fn grpc(&self, turn: usize) -> Grpc<Pool> {
        Grpc::with_origin(self.pool.clone(), self.member(turn))
            .max_decoding_message_size(usize::MAX)
    }

    pub(super) fn failed(&self, turn: usize, status: Status) -> Failed {
        let failed = Failed { member: self.member(turn), status: Box::new(status) };
        if failed.is_of_member() {
            self.pass(turn);
        }
        failed
    }
}

/// A member without a leader then fails calls at once and ends its watches, instead of going silent.
fn needing_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}

impl Failed {
    /// Whether another member might do better.
    fn is_of_member(&self) -> bool {
        use Code::{Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
        matches!(
            self.status.code(),
            Unavailable | DeadlineExceeded | Cancelled | Unknown | Internal
        )
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.status.message().ends_with("required revision has been compacted")
    }

    pub(super) fn of_write(self) -> Error {
        let message = self.status.message();
        if message.ends_with("database space exceeded") {
            Error::NoSpace
        } else if message.ends_with("request is too large")
            || message.contains("message larger than max")
        {
            Error::TooLarge { limit_bytes: REQUEST_BYTES_MAX }
        } else {
            Error::ReadOnly(format!("{self}; the change may or may not have been made"))
        }
    }
}

impl std::fmt::Display for Failed {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let innermost =
            std::iter::successors(self.status.source(), |error| (*error).source()).last();
        let why = innermost.map_or_else(|| self.status.message().to_owned(), ToString::to_string);
        let member = self.member.authority().map_or("", |authority| authority.as_str());
        write!(out, "etcd at {member} is unavailable: {why}")
    }
}

impl From<Failed> for Error {
    fn from(failed: Failed) -> Self {
        Self::ReadOnly(failed.to_string())
    }
}
