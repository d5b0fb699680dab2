//! Connections to etcd, and calls on them.
//!
//! A connection never reconnects. Restoring a backup restarts etcd and so breaks the connection,
//! which means that a direct connection never mixes data from before and after a restore. A
//! connection to a gRPC proxy can survive a restore. Calls have an idle timeout, but no overall
//! deadline.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use http::uri::PathAndQuery;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::Settings;
use super::allowance::{STEP, TimeoutBudget};
use super::failed::{CallError, WriteError};
use super::member::EtcdMember;
use super::transport::{GrpcSender, GrpcTransport};
use super::wire::{self, RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use super::wire::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, WatchRequest, WatchResponse,
};
use crate::backend::Error;

/// The shortest idle timeout, after which the next etcd member is tried. It is about as long as a
/// leader election.
pub(super) const IDLE_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// The longest idle timeout. It applies on a slow network, and while etcd reads a page of keys.
pub(super) const IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// The idle timeout for writes. It exceeds the 7 seconds after which etcd itself gives up a write.
const WRITE_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a failed call or connection attempt is retried on other etcd members.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct EtcdClient {
    members: Vec<EtcdMember>,
    tls: Arc<rustls::ClientConfig>,
    /// A round-robin counter for choosing the next member.
    next_member: AtomicUsize,
    /// How many connection attempts have timed out since the last successful one.
    timeouts: AtomicUsize,
}

impl EtcdClient {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        if settings.members.is_empty() {
            return Err(Error::Corrupt("no member of etcd is named".to_owned()));
        }
        let mut tls = settings.tls.clone();
        tls.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self {
            members: settings.members.iter().cloned().map(EtcdMember).collect(),
            tls: Arc::new(tls),
            // Start from the process ID, so that replicas with the same member list spread across
            // the members.
            next_member: AtomicUsize::new(std::process::id() as usize),
            timeouts: AtomicUsize::new(0),
        })
    }

    /// Connects to the next member that serves a linearizable read of `key`. This skips learners
    /// (non-voting members) and members without a leader.
    pub(super) async fn connect(&self, key: &[u8]) -> Result<Arc<EtcdConnection>, CallError> {
        let end = Instant::now() + RETRY_TIMEOUT;
        let count = self.members.len();
        let mut tried = 0;
        loop {
            let member = &self.members[self.next_member.fetch_add(1, Ordering::Relaxed) % count];

            // If every member has timed out, the network is probably slow. Double the timeout after
            // each full pass over the members, up to three times.
            let rounds = self.timeouts.load(Ordering::Relaxed) / count;
            let idle_timeout = IDLE_TIMEOUT_MIN * (1 << rounds.min(3));
            let connected = self.connect_and_read(member, key, idle_timeout).await;
            tried += 1;

            match &connected {
                Ok(_) => self.timeouts.store(0, Ordering::Relaxed),
                Err(failed) if failed.is_timeout() => {
                    self.timeouts.fetch_add(1, Ordering::Relaxed);
                }
                Err(_) => {}
            }

            if connected.is_ok() || (tried >= count && Instant::now() >= end) {
                return connected;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn connect_and_read(
        &self,
        member: &EtcdMember,
        key: &[u8],
        idle_timeout: Duration,
    ) -> Result<Arc<EtcdConnection>, CallError> {
        let connection = EtcdConnection::open(member, &self.tls, idle_timeout).await?;
        connection.read(RangeRequest::for_key(key.to_vec())).await?;
        Ok(Arc::new(connection))
    }
}

#[derive(Debug)]
pub(super) struct EtcdConnection {
    member: EtcdMember,
    transport: GrpcTransport,
    /// When bytes last arrived.
    last_received: Arc<Mutex<Instant>>,
    /// The idle timeout for small reads: twice the duration of the previous read, within limits.
    idle_timeout: Mutex<Duration>,
    /// The failure that made the connection unusable, if any.
    abandoned: watch::Sender<Option<CallError>>,
}

impl EtcdConnection {
    async fn open(
        member: &EtcdMember,
        tls: &Arc<rustls::ClientConfig>,
        idle_timeout: Duration,
    ) -> Result<Self, CallError> {
        let last_received = Arc::new(Mutex::new(Instant::now()));
        let opened = async {
            GrpcTransport::open(member.dial(tls, Arc::clone(&last_received)).await?).await
        };
        let transport = match TimeoutBudget(idle_timeout).run_within_budget(Box::pin(opened)).await
        {
            Some(Ok(opened)) => opened,
            Some(Err(error)) => {
                return Err(CallError::new(member, Status::unavailable(error.to_string())));
            }
            None => return Err(CallError::new(member, timeout_status(idle_timeout))),
        };

        Ok(Self {
            member: member.clone(),
            transport,
            last_received,
            idle_timeout: Mutex::new(idle_timeout),
            abandoned: watch::Sender::new(None),
        })
    }

    /// The member's address.
    pub(super) fn member(&self) -> String {
        self.member.to_string()
    }

    /// Reads a few small keys.
    pub(super) async fn read(&self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        let begin = Instant::now();
        let idle_timeout = *self.idle_timeout.lock();
        let response = self.call(wire::RANGE, request, idle_timeout, usize::MAX).await?;
        *self.idle_timeout.lock() = (begin.elapsed() * 2).clamp(IDLE_TIMEOUT_MIN, IDLE_TIMEOUT_MAX);
        Ok(response)
    }

    /// Reads a page of keys. Fails without decoding the response if it exceeds `bytes_max`.
    pub(super) async fn read_page(
        &self,
        request: RangeRequest,
        bytes_max: usize,
    ) -> Result<RangeResponse, CallError> {
        self.call(wire::RANGE, request, IDLE_TIMEOUT_MAX, bytes_max).await
    }

    pub(super) async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, WriteError> {
        let idle_timeout = WRITE_IDLE_TIMEOUT.max(*self.idle_timeout.lock());
        self.call(wire::TXN, request, idle_timeout, usize::MAX)
            .await
            .map_err(CallError::into_write_error)
    }

    /// Deletes a key. Returns the revision of the deletion, or `None` if the key did not exist.
    pub(super) async fn delete(&self, key: Vec<u8>) -> Result<Option<u64>, Error> {
        let deleted = self.call(
            wire::DELETE_RANGE,
            DeleteRangeRequest { key },
            WRITE_IDLE_TIMEOUT,
            usize::MAX,
        );
        let DeleteRangeResponse { header, deleted } =
            deleted.await.map_err(CallError::into_write_error)?;
        Ok((deleted > 0).then_some(header.revision))
    }

    pub(super) async fn compact(&self, revision: u64) -> Result<(), CallError> {
        self.call(wire::COMPACT, CompactionRequest { revision }, WRITE_IDLE_TIMEOUT, usize::MAX)
            .await
    }

    pub(super) async fn status(&self) -> Result<wire::StatusResponse, CallError> {
        self.call(wire::STATUS, (), IDLE_TIMEOUT_MIN, usize::MAX).await
    }

    async fn call<Out: Message + Default + 'static>(
        &self,
        method: &'static str,
        message: impl Message + 'static,
        idle_timeout: Duration,
        bytes_max: usize,
    ) -> Result<Out, CallError> {
        let mut grpc = self.grpc(bytes_max);
        let path = PathAndQuery::from_static(method);
        let response = tokio::select! {
            biased;
            response = grpc.unary(require_leader(message), path, ProstCodec::default()) => response,
            status = self.wait_for_idle_timeout(idle_timeout) => Err(status),
        };
        response.map(tonic::Response::into_inner).map_err(|status| self.handle_call_failure(status))
    }

    pub(super) async fn watch(
        &self,
        request: WatchRequest,
    ) -> Result<Streaming<WatchResponse>, CallError> {
        let requests = require_leader(stream::iter([request]).chain(stream::pending()));
        let mut grpc = self.grpc(usize::MAX);
        let path = PathAndQuery::from_static(wire::WATCH);
        let opened = grpc.streaming(requests, path, ProstCodec::default()).await;
        opened.map(tonic::Response::into_inner).map_err(|status| self.handle_call_failure(status))
    }

    fn grpc(&self, bytes_max: usize) -> Grpc<GrpcSender> {
        Grpc::with_origin(self.transport.sender(), self.member.origin())
            .max_decoding_message_size(bytes_max)
    }

    /// Completes with a timeout status once no data has arrived for `idle_timeout`. Like
    /// [`TimeoutBudget`], it counts short sleeps instead of wall-clock time, so that a stall of
    /// this server is not mistaken for an etcd timeout.
    pub(super) async fn wait_for_idle_timeout(&self, idle_timeout: Duration) -> Status {
        let mut silence = Duration::ZERO;
        while silence < idle_timeout {
            let begin = Instant::now();
            sleep(STEP).await;
            silence =
                if *self.last_received.lock() > begin { Duration::ZERO } else { silence + STEP };
        }
        timeout_status(idle_timeout)
    }

    /// Converts `status` to a `CallError`. If another etcd member might succeed, also marks this
    /// connection as abandoned, which triggers a failover.
    pub(super) fn handle_call_failure(&self, status: Status) -> CallError {
        let failed = CallError::new(&self.member, status);
        if failed.is_member_specific() {
            self.abandoned.send_replace(Some(failed.clone()));
        }
        failed
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.abandoned.borrow().is_some()
    }

    pub(super) fn abandon_reason(&self) -> Option<String> {
        self.abandoned.borrow().as_ref().map(CallError::cause)
    }

    pub(super) async fn wait_until_abandoned(&self) -> CallError {
        let mut abandoned = self.abandoned.subscribe();
        let why = abandoned.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        why.unwrap_or_else(|| CallError::new(&self.member, Status::cancelled("closed")))
    }
}

fn timeout_status(idle_timeout: Duration) -> Status {
    Status::deadline_exceeded(format!("no response in {idle_timeout:.0?}"))
}

/// Requires a leader, so that a member without one fails calls and watches instead of hanging.
fn require_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}
