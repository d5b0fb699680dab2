//! The generated kubeconfig: one cluster, and a context for each identity.
//!
//! Writing follows symbolic links, and works for `/dev/stdout`.

use std::path::Path;

use aws_lc_rs::encoding::{AsDer as _, EcPrivateKeyRfc5915Der};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use system::manifests::documents::{Document, Text};

use super::{Error, Pair, inspect, store};

/// A user's credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Identity {
    /// A client certificate.
    Certificate(Pair),
    /// A bearer token.
    Token(String),
}

/// The contents of a kubeconfig.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kubeconfig {
    /// The server's address: `https://host:port`.
    pub server: String,
    /// The CA certificate with which clients verify the server, in PEM.
    pub authority: String,
    /// The users and their names. The first user's context is the current context.
    pub users: Vec<(&'static str, Identity)>,
}

/// The cluster's name.
const CLUSTER: &str = "apiserver";

impl Kubeconfig {
    /// Writes the file, readable by its owner only.
    ///
    /// # Errors
    ///
    /// [`Error::File`], or [`Error::Content`] if the file is a kubeconfig with other clusters.
    pub fn write(&self, path: &Path) -> Result<(), Error> {
        Self::check_has_no_other_cluster(path)?;
        store::write(path, self.to_yaml().as_bytes(), 0o600)
    }

    /// Checks that [`Self::write`] would succeed, without writing the file. Unless the user has
    /// named the path, a file that is there must be a generated kubeconfig.
    pub(crate) fn check(path: &Path, is_named: bool) -> Result<(), Error> {
        Self::check_has_no_other_cluster(path)?;
        if !is_named {
            check_is_generated(path).map_err(|reason| {
                let way_out = "move it away, or name another file with --kubeconfig-out";
                let why = format!("{reason} and is not overwritten: {way_out}");
                Error::Content { path: path.to_owned(), why }
            })?;
        }
        store::check(path)
    }

    fn check_has_no_other_cluster(path: &Path) -> Result<(), Error> {
        if let Some(cluster) = other_cluster(path) {
            let why = format!(
                "is a kubeconfig with the cluster {} and is not overwritten: name another file \
                 with --kubeconfig-out",
                api::quote::go_quote(&cluster)
            );
            return Err(Error::Content { path: path.to_owned(), why });
        }
        Ok(())
    }

    /// The text of the file.
    #[must_use]
    pub fn to_yaml(&self) -> String {
        String::from_utf8_lossy(&codec::yaml::to_vec(&self.document())).into_owned()
    }

    pub(crate) fn document(&self) -> Value {
        let encode = |text: &str| STANDARD.encode(text);
        let user = |(name, identity): &(&str, Identity)| {
            let credentials = match identity {
                Identity::Certificate(pair) => json!({
                    "client-certificate-data": encode(&pair.certificate),
                    "client-key-data": encode(pkcs8_to_sec1(&pair.key).as_ref().unwrap_or(&pair.key)),
                }),
                Identity::Token(token) => json!({ "token": token }),
            };
            json!({ "name": name, "user": credentials })
        };
        let context =
            |name: &str| json!({ "name": name, "context": { "cluster": CLUSTER, "user": name } });

        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{
                "name": CLUSTER,
                "cluster": {
                    "server": self.server,
                    "certificate-authority-data": encode(&self.authority),
                },
            }],
            "users": self.users.iter().map(user).collect::<Vec<_>>(),
            "contexts": self.users.iter().map(|(name, _)| context(name)).collect::<Vec<_>>(),
            "current-context": self.users.first().map_or("", |(name, _)| name),
        })
    }
}

/// Converts a generated EC key from PKCS#8 to SEC 1, because the Java client fabric8 assumes that
/// every PKCS#8 key is an RSA key.
fn pkcs8_to_sec1(pkcs8: &str) -> Option<String> {
    let [Ok(block)] = &auth::pem::blocks(pkcs8)[..] else { return None };
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &block.der).ok()?;
    let der: EcPrivateKeyRfc5915Der<'_> = key.private_key().as_der().ok()?;
    Some(auth::pem::encode("EC PRIVATE KEY", der.as_ref()))
}

/// Why an existing file may be the user's.
#[derive(Debug, thiserror::Error)]
enum NotGenerated {
    #[error("cannot be read ({0})")]
    Unreadable(#[from] std::io::Error),
    #[error("is not a kubeconfig that this server generated")]
    Content,
}

/// Fails if a file at `path` may be the user's own. A generated kubeconfig is recognised by its CA
/// or a client certificate, because an edit with kubectl seldom removes them all. The names of its
/// cluster and users are no proof: they can be changed, and another file can use the same ones.
fn check_is_generated(path: &Path) -> Result<(), NotGenerated> {
    if !path.is_file() {
        return Ok(());
    }
    let text = api::text::read(path)?;
    // A power failure can leave the file empty or full of zeros.
    if text.trim_matches('\0').trim().is_empty() {
        return Ok(());
    }

    // A second document or repeated keys mean that another file was appended.
    let text = Text::new(text.as_bytes());
    let mut documents = text.documents();
    let config = match (documents.next(), documents.next()) {
        (Some(Document { content: Ok(tree), repeated_keys, .. }), None)
            if repeated_keys.is_empty() =>
        {
            tree.into_value()
        }
        _ => return Err(NotGenerated::Content),
    };
    if has_nothing_to_connect_with(&config) {
        return Ok(());
    }

    let entries = |list: &str| config[list].as_array().into_iter().flatten();
    let authorities = entries("clusters").map(|it| &it["cluster"]["certificate-authority-data"]);
    let clients = entries("users").map(|it| &it["user"]["client-certificate-data"]);
    let decode = |data: &Value| String::from_utf8(STANDARD.decode(data.as_str()?).ok()?).ok();
    let mut certificates = authorities.chain(clients).filter_map(decode);
    match certificates.any(|it| inspect::is_generated(&it) || inspect::is_for_developer(&it)) {
        true => Ok(()),
        false => Err(NotGenerated::Content),
    }
}

/// Whether this is a kubeconfig without clusters and users. `kubectl config set-context` writes one
/// if its file is missing.
fn has_nothing_to_connect_with(config: &Value) -> bool {
    let is_empty = |list: &Value| list.is_null() || list.as_array().is_some_and(Vec::is_empty);
    config["kind"] == "Config"
        && config.as_object().into_iter().flatten().all(|(name, value)| match name.as_str() {
            "apiVersion" | "kind" | "contexts" | "current-context" | "preferences" => true,
            _ => is_empty(value),
        })
}

/// Returns the name of an unrelated cluster in the kubeconfig at `path`. Overwriting the file would
/// lose that cluster's credentials.
fn other_cluster(path: &Path) -> Option<String> {
    if !path.is_file() {
        return None;
    }
    let text = api::text::read(path).ok()?;
    let whole = Text::new(text.as_bytes());
    // The lenient parser also reads a first document that is followed by other text.
    let first = codec::yaml::parse(text.as_bytes()).ok();
    let mut configs = first.into_iter().chain(whole.documents().filter_map(|it| it.content.ok()));
    let listed = configs.find_map(|config| {
        let config = config.into_value();
        let mut names =
            config["clusters"].as_array()?.iter().filter_map(|cluster| cluster["name"].as_str());
        names.find(|name| *name != CLUSTER).map(str::to_owned)
    });

    // A syntax error hides all clusters from the parser, and a repeated key hides the earlier ones.
    listed.or_else(|| {
        let faulty =
            whole.documents().filter(|it| it.content.is_err() || !it.repeated_keys.is_empty());
        let mut names = faulty.flat_map(|it| it.source.lines()).filter_map(cluster_of_context);
        names.find(|name| *name != CLUSTER).map(str::to_owned)
    })
}

/// Reads the line that names the cluster of a context, as kubectl writes it.
fn cluster_of_context(line: &str) -> Option<&str> {
    let without_comment = line.split(" #").next()?;
    let name = without_comment.trim().strip_prefix("cluster: ")?.trim_matches([' ', '"', '\'']);
    // An entry of `clusters` has the same key, but its value is a map.
    (!name.starts_with('{')).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::pki::ADMINISTRATORS;

    #[test]
    fn a_generated_key_is_written_as_sec1_with_its_curve() {
        const P256: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
        let key = https::crypto::generate_key().unwrap();
        let pair = Pair { certificate: "c".to_owned(), key: key.serialize_pem() };
        let users = vec![("admin", Identity::Certificate(pair))];
        let kubeconfig = Kubeconfig { server: String::new(), authority: String::new(), users };
        let document = kubeconfig.document();
        let data = document["users"][0]["user"]["client-key-data"].as_str().unwrap();
        let text = String::from_utf8(STANDARD.decode(data).unwrap()).unwrap();
        let block = auth::pem::blocks(&text).remove(0).unwrap();
        assert_eq!(block.label, "EC PRIVATE KEY");
        assert!(block.der.windows(P256.len()).any(|bytes| bytes == P256));
        let read = rcgen::KeyPair::from_pem(&text).unwrap();
        assert_eq!(read.public_key_raw(), key.public_key_raw());
    }

    #[test]
    fn every_user_has_a_context_and_the_first_is_current() {
        let pair = Pair { certificate: "c".to_owned(), key: "k".to_owned() };
        let kubeconfig = Kubeconfig {
            server: "https://127.0.0.1:6443".to_owned(),
            authority: "a".to_owned(),
            users: vec![
                ("admin", Identity::Certificate(pair)),
                ("robot", Identity::Token("t".to_owned())),
            ],
        };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("kubeconfig");
        kubeconfig.write(&path).unwrap();
        use std::os::unix::fs::PermissionsExt as _;
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let text = std::fs::read(&path).unwrap();
        let read = codec::yaml::parse(&text).unwrap().into_value();
        assert_eq!(read["current-context"], "admin");
        assert_eq!(read["contexts"][1]["context"]["user"], "robot");
        assert_eq!(read["users"][1]["user"]["token"], "t");
        assert_eq!(read["clusters"][0]["cluster"]["certificate-authority-data"], "YQ==");

        kubeconfig.write(&path).unwrap();
        let users_own = "clusters:\n- name: apiserver\n- name: production\n";
        std::fs::write(&path, users_own).unwrap();
        let error = kubeconfig.write(&path).unwrap_err().to_string();
        assert!(
            error.contains("with the cluster \"production\" and is not overwritten"),
            "{error}"
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), users_own);
    }

    #[test]
    fn a_client_certificate_from_another_ca_marks_a_file_as_generated_only_for_the_developer() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = rcgen::KeyPair::generate().unwrap();

        for (group, is_generated) in [(ADMINISTRATORS, true), ("system:masters", false)] {
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::OrganizationName, group);
            let certificate = STANDARD.encode(params.self_signed(&key).unwrap().pem());
            let config = json!({"users": [{"user": {"client-certificate-data": certificate}}]});
            std::fs::write(&file, config.to_string()).unwrap();
            assert_eq!(check_is_generated(file.path()).is_ok(), is_generated, "{group}");
        }
    }
}
