//! The subset of etcd's gRPC messages and fields that is used. It is the same from 3.4 to 3.6. A
//! `oneof` is written as optional fields, which is the same on the wire.

use bytes::Bytes;
use prost::Message;

pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const DELETE_RANGE: &str = "/etcdserverpb.KV/DeleteRange";
pub(super) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(super) const COMPACT: &str = "/etcdserverpb.KV/Compact";
pub(super) const STATUS: &str = "/etcdserverpb.Maintenance/Status";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";

const EQUAL: i32 = 0;
const GREATER: i32 = 1;
const LESS: i32 = 2;
const VERSION: i32 = 0;
const MOD_REVISION: i32 = 2;

#[derive(Clone, Copy, Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    pub(super) cluster_id: u64,
    #[prost(uint64, tag = "3")]
    pub(super) revision: u64,
}

#[derive(Clone, Copy, Message)]
pub(super) struct StatusResponse {
    /// The size of the member's database file.
    #[prost(uint64, tag = "3")]
    pub(super) db_size: u64,
}

/// A key and its value in etcd. The value is copied out of the response, so that one object does
/// not keep the whole response buffer alive.
#[derive(Clone, Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub(super) create_revision: u64,
    #[prost(uint64, tag = "3")]
    pub(super) mod_revision: u64,
    /// How often the key was put.
    #[prost(uint64, tag = "4")]
    pub(super) version: u64,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) value: Vec<u8>,
}

#[derive(Clone, Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) range_end: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) limit: u64,
    #[prost(uint64, tag = "4")]
    pub(super) revision: u64,
    /// If set, the member answers from its local data without asking the leader.
    #[prost(bool, tag = "7")]
    pub(super) serializable: bool,
    #[prost(bool, tag = "9")]
    pub(super) count_only: bool,
    #[prost(uint64, tag = "10")]
    pub(super) min_mod_revision: u64,
}

#[derive(Clone, Message)]
pub(super) struct RangeResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    pub(super) kvs: Vec<KeyValue>,
    #[prost(bool, tag = "3")]
    pub(super) more: bool,
    /// The number of keys in the range, regardless of the limit and filters.
    #[prost(uint64, tag = "4")]
    pub(super) count: u64,
}

#[derive(Clone, Message)]
pub(super) struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Clone, Message)]
pub(super) struct DeleteRangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
}

#[derive(Clone, Copy, Message)]
pub(super) struct DeleteRangeResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(uint64, tag = "2")]
    pub(super) deleted: u64,
}

#[derive(Clone, Message)]
pub(super) struct RequestOp {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeRequest>,
    #[prost(message, optional, tag = "2")]
    put: Option<PutRequest>,
    #[prost(message, optional, tag = "3")]
    delete_range: Option<DeleteRangeRequest>,
}

#[derive(Clone, Message)]
pub(super) struct ResponseOp {
    #[prost(message, optional, tag = "1")]
    pub(super) range: Option<RangeResponse>,
}

#[derive(Clone, Message)]
pub(super) struct Compare {
    #[prost(int32, tag = "1")]
    result: i32,
    #[prost(int32, tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    #[prost(uint64, optional, tag = "4")]
    version: Option<u64>,
    #[prost(uint64, optional, tag = "6")]
    mod_revision: Option<u64>,
}

#[derive(Clone, Message)]
pub(super) struct TxnRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) compare: Vec<Compare>,
    #[prost(message, repeated, tag = "2")]
    pub(super) success: Vec<RequestOp>,
    #[prost(message, repeated, tag = "3")]
    pub(super) failure: Vec<RequestOp>,
}

#[derive(Clone, Message)]
pub(super) struct TxnResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
    #[prost(message, repeated, tag = "3")]
    pub(super) responses: Vec<ResponseOp>,
}

#[derive(Clone, Copy, Message)]
pub(super) struct CompactionRequest {
    #[prost(uint64, tag = "1")]
    pub(super) revision: u64,
}

#[derive(Clone, Message)]
pub(super) struct WatchRequest {
    #[prost(message, required, tag = "1")]
    pub(super) create_request: WatchCreateRequest,
}

#[derive(Clone, Message)]
pub(super) struct WatchCreateRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) range_end: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) start_revision: u64,
    /// Lets etcd split large responses. Otherwise up to 1,000 revisions come as one message.
    #[prost(bool, tag = "8")]
    pub(super) fragment: bool,
}

#[derive(Clone, Message)]
pub(super) struct WatchResponse {
    #[prost(bool, tag = "4")]
    pub(super) canceled: bool,
    #[prost(uint64, tag = "5")]
    pub(super) compact_revision: u64,
    #[prost(string, tag = "6")]
    pub(super) cancel_reason: String,
    /// If set, the events of the last revision may continue in the next response.
    #[prost(bool, tag = "7")]
    pub(super) fragment: bool,
    #[prost(message, repeated, tag = "11")]
    pub(super) events: Vec<Event>,
}

#[derive(Clone, Message)]
pub(super) struct Event {
    /// etcd declares this as an enum (PUT = 0, DELETE = 1), which has the same encoding as a bool.
    #[prost(bool, tag = "1")]
    pub(super) is_delete: bool,
    #[prost(message, required, tag = "2")]
    pub(super) kv: KeyValue,
}

impl RangeRequest {
    pub(super) fn for_key(key: Vec<u8>) -> Self {
        Self { key, ..Self::default() }
    }

    pub(super) fn between((key, range_end): (Vec<u8>, Vec<u8>)) -> Self {
        Self { key, range_end, ..Self::default() }
    }
}

impl RequestOp {
    pub(super) fn get(key: Vec<u8>) -> Self {
        Self { range: Some(RangeRequest::for_key(key)), ..Self::default() }
    }

    pub(super) fn put(key: Vec<u8>, value: Bytes) -> Self {
        Self { put: Some(PutRequest { key, value }), ..Self::default() }
    }

    pub(super) fn delete(key: Vec<u8>) -> Self {
        Self { delete_range: Some(DeleteRangeRequest { key }), ..Self::default() }
    }
}

/// In comparisons, etcd treats a missing key as last modified at revision 0.
impl Compare {
    pub(super) fn modified_at(key: Vec<u8>, revision: u64) -> Self {
        Self {
            result: EQUAL,
            target: MOD_REVISION,
            key,
            version: None,
            mod_revision: Some(revision),
        }
    }

    pub(super) fn unmodified_since(key: Vec<u8>, revision: u64) -> Self {
        Self { result: LESS, ..Self::modified_at(key, revision + 1) }
    }

    pub(super) fn version_at_least(key: Vec<u8>, times: u64) -> Self {
        let version = Some(times.saturating_sub(1));
        Self { result: GREATER, target: VERSION, key, version, mod_revision: None }
    }
}
