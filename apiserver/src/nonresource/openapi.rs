//! OpenAPI v2 and v3. Documents are large and seldom asked for: each
//! is made when it is first wanted, on a thread where that holds nobody up.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::status::Status;
use api::time::Timestamp;
use axum::body::Body;
use bytes::Bytes;
use http::header::{CACHE_CONTROL, ETAG, HeaderValue, LOCATION, VARY};
use http::{Response, StatusCode};
use openapi::digest::sha512_hex;
use openapi::resource::{Group, GroupVersion, Version};
use openapi::{v2, v3};
use tokio::sync::OnceCell;

use super::documents::{insert, raw};
use super::file::{File, nothing};
use crate::codec::{accept, json};
use crate::reply::{Failure, Reply};
use crate::request::Authorized;

const JSON: &str = "application/json";

/// The protobuf form of OpenAPI v2, which is not that of objects; kube-apiserver spells it in two ways,
/// and always answers in the first one.
const V2_PROTOBUF: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
];
/// The same of OpenAPI v3.
const V3_PROTOBUF: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v3.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v3@v1.0+protobuf",
];

/// A document and its hash.
#[derive(Debug, Clone)]
struct Made {
    file: File,
    hash: String,
}

impl Made {
    fn new(bytes: Vec<u8>, now: Timestamp) -> Self {
        let hash = sha512_hex(&bytes);
        Self { file: File::new(bytes, format!("\"{hash}\""), now), hash }
    }

    /// The document, compressed for those who take that and want all of it.
    fn answer_compressed(
        &self,
        request: &Authorized,
        content_type: &'static str,
    ) -> Response<Body> {
        let headers = &request.parts.headers;
        if !self.file.is_wanted_whole(headers) {
            return self.file.answer(headers, content_type);
        }
        let bytes = self.file.bytes.clone();
        let mut response = crate::reply::compressed(&request.record, 200, content_type, bytes);
        self.file.describe(response.headers_mut());
        response
    }
}

/// Writes a document in one of its forms.
type Write = fn(&serde_json::Value) -> Vec<u8>;

/// Says by what the answer differs from others.
fn vary(mut response: Response<Body>, by: &[&'static str]) -> Reply {
    let headers = response.headers_mut();
    headers.remove(VARY);
    by.iter().for_each(|name| {
        headers.append(VARY, HeaderValue::from_static(name));
    });
    Reply::Raw(Box::new(response))
}

/// A document of OpenAPI v3. The index of all needs no more of it than its hash.
#[derive(Debug)]
struct Document {
    key: v3::Key,
    hash: OnceCell<String>,
    made: OnceCell<Made>,
    protobuf: OnceCell<Made>,
}

/// All documents about the groups that are served.
#[derive(Debug)]
pub(super) struct OpenApi {
    groups: Arc<Vec<Group>>,
    v2: OnceCell<Made>,
    v2_protobuf: OnceCell<Made>,
    v3: Vec<Arc<Document>>,
}

impl OpenApi {
    /// The documents about what is served. Those of versions that are served as they were `before`
    /// are taken over: most take long to make, and few change with a custom resource.
    pub(super) fn new(groups: &Arc<Vec<Group>>, before: Option<&Self>) -> Self {
        let made = before.map(|before| before.unchanged(groups)).unwrap_or_default();
        let document = |key: v3::Key| match made.get(&key) {
            Some(made) => Arc::clone(made),
            None => Arc::new(Document {
                key,
                hash: OnceCell::new(),
                made: OnceCell::new(),
                protobuf: OnceCell::new(),
            }),
        };
        Self {
            groups: Arc::clone(groups),
            v2: OnceCell::new(),
            v2_protobuf: OnceCell::new(),
            v3: v3::keys(groups).into_iter().map(document).collect(),
        }
    }

    /// The documents that would be the same about these groups.
    fn unchanged(&self, groups: &[Group]) -> BTreeMap<&v3::Key, &Arc<Document>> {
        let same = |document: &&Arc<Document>| match &document.key {
            v3::Key::GroupVersion(key) => {
                let versions = version(&self.groups, key).zip(version(groups, key));
                versions.is_some_and(|(was, is)| was.is_same_as(is))
            }
            _ => true,
        };
        self.v3.iter().filter(same).map(|document| (&document.key, document)).collect()
    }

    /// `/openapi/v2`
    pub(super) async fn v2(&self, request: &Authorized, now: Timestamp) -> Result<Reply, Failure> {
        let [protobuf, older] = V2_PROTOBUF;
        let response = match accept::choose(&request.record.accept, &[JSON, protobuf, older]) {
            Some(JSON) => {
                let write = |groups: &[Group]| json::to_vec(&v2::document(groups));
                let made = self.v2.get_or_try_init(|| self.make(write, now)).await?;
                made.answer_compressed(request, JSON)
            }
            Some(_) => {
                let write = |groups: &[Group]| v2::encode(&v2::document(groups));
                let made = self.v2_protobuf.get_or_try_init(|| self.make(write, now)).await?;
                made.answer_compressed(request, protobuf)
            }
            None => nothing(StatusCode::NOT_ACCEPTABLE),
        };
        Ok(vary(response, &["Accept-Encoding", "Accept"]))
    }

    /// `/openapi/v3`: which documents there are, with their hashes.
    pub(super) async fn v3_index(
        &self,
        request: &Authorized,
        now: Timestamp,
    ) -> Result<Reply, Failure> {
        let mut hashes = Vec::new();
        for document in &self.v3 {
            hashes.push((&document.key, self.hash(document, now).await?));
        }
        let index = File::new(json::to_vec(&v3::index(hashes)), String::new(), now);
        let response = index.answer(&request.parts.headers, "text/plain; charset=utf-8");
        Ok(Reply::Raw(Box::new(response)))
    }

    /// `/openapi/v3/…`
    pub(super) async fn v3(
        &self,
        request: &Authorized,
        key: &str,
        now: Timestamp,
    ) -> Result<Reply, Failure> {
        let found = self.v3.iter().find(|document| document.key.to_string() == key);
        let Some(document) = found else {
            return Ok(Reply::Raw(Box::new(nothing(StatusCode::NOT_FOUND))));
        };
        let [protobuf, older] = V3_PROTOBUF;
        let (content_type, made, write): (_, _, Write) =
            match accept::choose(&request.record.accept, &[JSON, protobuf, older]) {
                Some(JSON) => (JSON, &document.made, json::to_vec),
                Some(_) => (protobuf, &document.protobuf, v3::encode),
                None => return Ok(vary(nothing(StatusCode::NOT_ACCEPTABLE), &["Accept"])),
            };
        let asked = request.query.first("hash");
        if let Some(asked) = asked {
            let hash = self.hash(document, now).await?;
            if asked != hash {
                let mut response = raw(301, JSON, Bytes::new());
                let headers = response.headers_mut();
                insert(headers, ETAG, &format!("\"{hash}\""));
                insert(headers, LOCATION, &format!("/openapi/v3/{key}?hash={hash}"));
                return Ok(vary(response, &["Accept"]));
            }
        }
        let made = made.get_or_try_init(|| self.make_v3(&document.key, write, now)).await?;
        let mut response = made.file.answer(&request.parts.headers, content_type);
        if asked.is_some() {
            insert(response.headers_mut(), CACHE_CONTROL, "public, immutable");
        }
        Ok(vary(response, &["Accept"]))
    }

    async fn hash<'a>(&'a self, document: &'a Document, now: Timestamp) -> Result<&'a str, Status> {
        let hash = || async { Ok(self.make_v3(&document.key, json::to_vec, now).await?.hash) };
        document.hash.get_or_try_init(hash).await.map(String::as_str)
    }

    async fn make_v3(&self, key: &v3::Key, write: Write, now: Timestamp) -> Result<Made, Status> {
        let key = key.clone();
        let write = move |groups: &[Group]| write(&v3::document(groups, &key).unwrap_or_default());
        self.make(write, now).await
    }

    async fn make(
        &self,
        write: impl FnOnce(&[Group]) -> Vec<u8> + Send + 'static,
        now: Timestamp,
    ) -> Result<Made, Status> {
        let groups = Arc::clone(&self.groups);
        let made = tokio::task::spawn_blocking(move || Made::new(write(&groups), now));
        made.await.map_err(|error| Status::internal_error(&error.to_string()))
    }
}

fn version<'g>(groups: &'g [Group], key: &GroupVersion) -> Option<&'g Version> {
    let group = groups.iter().find(|group| group.name == key.group)?;
    group.versions.iter().find(|version| version.name == key.version)
}
