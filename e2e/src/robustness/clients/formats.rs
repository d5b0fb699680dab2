//! The formats in which lists are read, and protobuf for a write.

use std::io::Read as _;

use flate2::read::GzDecoder;
use serde_json::{Map, Value, json};

use crate::bench::cluster::protobuf::{self, Message};
use crate::case::{Body, Call};
use crate::http::Response;
use crate::robustness::data::{Collection, Kind};
use crate::robustness::session::parse;

pub(super) const METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Gzip,
    Protobuf,
    Table,
    Metadata,
}

impl Format {
    pub(super) const ALL: [Self; 5] =
        [Self::Json, Self::Gzip, Self::Protobuf, Self::Table, Self::Metadata];

    pub(super) fn suits(self, collection: &Collection) -> bool {
        self != Self::Protobuf || collection.kind != Kind::Widget
    }

    /// Whether [`Self::decode`] returns more of an object than its metadata.
    pub(super) fn has_content(self, kind: Kind) -> bool {
        match self {
            Self::Json | Self::Gzip => true,
            Self::Protobuf => matches!(kind, Kind::ConfigMap | Kind::Pod),
            Self::Table | Self::Metadata => false,
        }
    }

    pub(super) fn request(self, path: String) -> Call {
        let (header, value) = match self {
            Self::Json => ("Accept", "application/json"),
            Self::Gzip => ("Accept-Encoding", "gzip"),
            Self::Protobuf => ("Accept", PROTOBUF),
            Self::Table => ("Accept", "application/json;as=Table;g=meta.k8s.io;v=v1"),
            Self::Metadata => {
                ("Accept", "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
            }
        };
        Call::of("GET", path).with_header(header, value)
    }

    /// A list with `metadata` and `items`, or `None` if the body is malformed.
    pub(super) fn decode(self, response: &Response, kind: Kind) -> Option<Value> {
        match self {
            Self::Gzip if response.head.header("content-encoding") == Some("gzip") => {
                let mut plain = Vec::new();
                GzDecoder::new(response.body.as_slice()).read_to_end(&mut plain).ok()?;
                Some(parse(&plain))
            }
            Self::Json | Self::Gzip | Self::Metadata => Some(parse(&response.body)),
            Self::Protobuf => list_from_protobuf(protobuf::object_of(&response.body)?, kind),
            Self::Table => {
                let mut table = parse(&response.body);
                let rows = table.get_mut("rows")?.as_array_mut().into_iter().flatten();
                table["items"] = rows.map(|row| row["object"].take()).collect();
                Some(table)
            }
        }
    }
}

fn list_from_protobuf(list: &[u8], kind: Kind) -> Option<Value> {
    let text = |message: &[u8], field| {
        String::from_utf8_lossy(protobuf::field(message, &[field]).unwrap_or_default()).into_owned()
    };
    let map = |message: &[u8], field| {
        let entries =
            protobuf::repeated(message, field).map(|it| (text(it, 1), Value::from(text(it, 2))));
        Value::from(entries.collect::<Map<_, _>>())
    };
    let item = |object: &[u8]| {
        let from = protobuf::field(object, &[1])?;
        let mut item = json!({ "metadata": {
            "name": text(from, 1), "namespace": text(from, 3), "uid": text(from, 5), "resourceVersion": text(from, 6),
        }});
        item["metadata"]["labels"] = map(from, 11);
        item["metadata"]["annotations"] = map(from, 12);
        if kind == Kind::ConfigMap {
            item["data"] = map(object, 2);
        }
        Some(item)
    };
    let metadata = protobuf::field(list, &[1])?;
    let mut decoded = json!({
        "metadata": { "resourceVersion": text(metadata, 2), "continue": text(metadata, 3) },
    });
    decoded["items"] = protobuf::repeated(list, 2).map(item).collect::<Option<_>>()?;
    Some(decoded)
}

/// The request that creates a ConfigMap.
pub(super) fn post_in_protobuf(path: String, object: &Value) -> Call {
    let with_map = |message: Message, field, map: &Value| {
        map.as_object().into_iter().flatten().fold(message, |message, (key, value)| {
            message.with(field, Message::of(1, key).with(2, value.as_str().unwrap_or_default()))
        })
    };
    let name = Message::of(1, object["metadata"]["name"].as_str().unwrap_or_default());
    let metadata = Message::of(1, with_map(name, 11, &object["metadata"]["labels"]));
    let body = with_map(metadata, 2, &object["data"]).into_body("v1", "ConfigMap");
    Call::of("POST", path).with_header("Content-Type", PROTOBUF).with_body(Body::Bytes(body))
}
