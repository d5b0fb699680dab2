//! A cluster's kubeconfig entries, and how to recognize them in the user's file. The name proves
//! nothing, because kind overwrites entries of the same name. The user may have edited any field.
//!
//! - A user entry is ours if it has our client certificate, unless the cluster entry of that name
//!   is not ours.
//! - A context is ours if it refers to our name as its cluster, and the cluster entry or the user
//!   entry is ours.
//! - A cluster entry is ours if it has our CA, whatever its address. If it has no CA, the user and
//!   the port must match. If other servers may share the CA, the user must match too, and so must
//!   the port if they may also share the client certificate. If the CA may be shared and there is
//!   no user entry, the whole address must match.

use api::decode::decode_base64;
use api::json::Fields as _;
use rustls_pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::source::KubeconfigFile;
use super::text::{self, CLUSTERS, CONTEXTS, CURRENT, LISTS, USERS};

const AUTHORITY: &str = "certificate-authority";
const CERTIFICATE: &str = "client-certificate";
/// Fields that conflict with our inline certificates, so that kubectl would reject the entry.
const CONFLICTING: [&str; 4] = [AUTHORITY, "insecure-skip-tls-verify", CERTIFICATE, "client-key"];

/// The cluster, user and context entries of one cluster, which all have the same name.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entries {
    pub(super) name: String,
    cluster: Value,
    user: Value,
    #[serde(default)]
    unique: Unique,
}

/// Which certificates are unique to this server. Certificates from files or etcd may be shared.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Unique {
    /// Whether the CA certificate is unique.
    pub authority: bool,
    /// Whether the administrator's client certificate is unique.
    pub user: bool,
}

/// Who owns the entry that has our name in one list of a kubeconfig. `Nobody` if there is none.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryOwner {
    Nobody,
    We,
    Other,
}

impl Entries {
    /// Takes the first user of the server's own kubeconfig, who is the administrator.
    pub(crate) fn new(name: &str, generated: &Value, unique: Unique) -> Self {
        Self {
            name: name.to_owned(),
            cluster: generated[CLUSTERS][0]["cluster"].clone(),
            user: generated[USERS][0]["user"].clone(),
            unique,
        }
    }

    /// A placeholder for a cluster that has not started yet. It matches no entry in any file.
    pub(super) fn planned(name: &str) -> Self {
        let cluster = json!({ "server": "" });
        let user = json!({ "token": uuid::Uuid::new_v4().to_string() });
        Self { name: name.to_owned(), cluster, user, unique: Unique::default() }
    }

    pub(crate) fn server(&self) -> &str {
        self.cluster.text("server")
    }

    /// The CA, the client certificate and its key. Each is empty if the entries lack it.
    pub(crate) fn pem_texts(&self) -> Result<[String; 3], Box<dyn std::error::Error>> {
        let decoded = |entry: &Value, name: &str| -> Result<_, Box<dyn std::error::Error>> {
            let bytes = decode_base64(entry.text(&format!("{name}-data")))
                .map_err(|at| format!("{name}-data is not valid base64 at byte {at}"))?;
            Ok(String::from_utf8(bytes)?)
        };
        Ok([
            decoded(&self.cluster, AUTHORITY)?,
            decoded(&self.user, CERTIFICATE)?,
            decoded(&self.user, "client-key")?,
        ])
    }

    /// A kubeconfig with these entries alone.
    pub(crate) fn to_yaml(&self) -> String {
        text::yaml(&self.document())
    }

    fn document(&self) -> Value {
        let name = &self.name;
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            CLUSTERS: [{ "name": name, "cluster": self.cluster }],
            CONTEXTS: [{ "name": name, "context": { "cluster": name, "user": name } }],
            USERS: [{ "name": name, "user": self.user }],
            CURRENT: name,
        })
    }

    /// The owner of the entry in each of [`LISTS`].
    pub(super) fn owners(&self, source: &KubeconfigFile) -> [EntryOwner; 3] {
        let owner = |list: &str, is_ours: &dyn Fn(&Value) -> bool| {
            let found = source.document.named(list, &self.name);
            match found.iter().all(|entry| is_ours(&entry[body(list)])) {
                _ if found.is_empty() => EntryOwner::Nobody,
                true => EntryOwner::We,
                false => EntryOwner::Other,
            }
        };
        let credentials = owner(USERS, &|found| self.is_user(found, source));
        let cluster = owner(CLUSTERS, &|found| self.is_cluster(found, credentials, source));
        // If the cluster entry is another cluster's, that cluster may accept our credentials and
        // depend on the user entry, so the user entry does not count as ours.
        let user = owner(USERS, &|_| credentials == EntryOwner::We && cluster != EntryOwner::Other);
        let is_anchored = cluster == EntryOwner::We || user == EntryOwner::We;
        let context = owner(CONTEXTS, &|found| is_anchored && found["cluster"] == self.name);
        [cluster, context, user]
    }

    fn is_user(&self, found: &Value, source: &KubeconfigFile) -> bool {
        let ours = certificates(&self.user, CERTIFICATE, source);
        includes(found, &self.user)
            || (!ours.is_empty() && certificates(found, CERTIFICATE, source) == ours)
    }

    fn is_cluster(&self, found: &Value, credentials: EntryOwner, source: &KubeconfigFile) -> bool {
        let port = |server: &str| server.parse::<http::Uri>().ok()?.port_u16();
        // Scripts change the host to reach the cluster from a container.
        let has_port = port(found.text("server")).is_some_and(|it| Some(it) == port(self.server()));
        let trusted = certificates(found, AUTHORITY, source);
        if trusted.is_empty() {
            return credentials == EntryOwner::We && has_port;
        }
        // Every kind cluster has a unique administrator, even if release 0.1.3 did not record that.
        let is_user_unique = self.unique.user || self.name.starts_with("kind-");
        let is_only_ours = match credentials {
            _ if self.unique.authority => true,
            EntryOwner::We => is_user_unique || has_port,
            EntryOwner::Nobody => found.text("server") == self.server(),
            EntryOwner::Other => false,
        };
        is_only_ours && trusted == certificates(&self.cluster, AUTHORITY, source)
    }

    /// Adds the entries, or restores their fields. Other fields, such as a namespace, stay.
    pub(super) fn put_into(&self, source: &mut KubeconfigFile) {
        let document = &mut source.document;
        let ours = self.document();
        if document.is_empty() {
            document.set("apiVersion", "v1");
            document.set("kind", "Config");
        }
        for list in LISTS {
            let ours = &ours[list][0];
            let body = body(list);
            let found = document.named(list, &self.name).first().copied();
            let mut entry = found.unwrap_or(ours).clone();
            if let Some((fields, own)) = entry[body].as_object_mut().zip(ours[body].as_object()) {
                fields.retain(|key, _| !CONFLICTING.contains(&key.as_str()));
                fields.extend(own.clone());
            }
            document.put(list, &entry);
        }
        document.set(CURRENT, &self.name);
    }

    /// Removes the entries that are ours, and returns whether there were any.
    pub(super) fn take_from(&self, source: &mut KubeconfigFile) -> bool {
        let owners = self.owners(source);
        for (list, _) in LISTS.into_iter().zip(owners).filter(|(_, owner)| *owner == EntryOwner::We)
        {
            source.document.remove(list, &self.name);
        }
        owners.contains(&EntryOwner::We)
    }
}

/// The key under which an entry of a list has its fields.
fn body(list: &str) -> &str {
    list.trim_end_matches('s')
}

fn includes(found: &Value, ours: &Value) -> bool {
    ours.as_object().is_some_and(|ours| ours.iter().all(|(key, value)| found[key] == *value))
}

/// The certificates in `FIELD-data`, or else in the file `FIELD`, relative to the kubeconfig.
fn certificates(
    fields: &Value,
    field: &str,
    source: &KubeconfigFile,
) -> Vec<CertificateDer<'static>> {
    let bytes = match fields.text(&format!("{field}-data")) {
        "" => {
            let path = source.path.with_file_name("").join(fields.text(field));
            path.is_file().then(|| std::fs::read(path).ok()).flatten()
        }
        data => decode_base64(data).ok(),
    };
    https::x509::certificates(&String::from_utf8_lossy(&bytes.unwrap_or_default()))
}
