//! The generated kubeconfig: one cluster, and a context for each identity.
//!
//! The server owns only its own entries of the file. Writing follows symbolic links, and works for `/dev/stdout`.

use std::path::Path;

use api::json::Fields as _;
use aws_lc_rs::encoding::{AsDer as _, EcPrivateKeyRfc5915Der};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clusters::KubeconfigText;
use serde_json::{Value, json};

use super::existing_kubeconfig::{self, NotOurs};
use super::{Error, Pair, store};

/// A user's credential.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Identity {
    /// A client certificate.
    Certificate(Pair),
    /// A bearer token.
    Token(String),
}

/// The contents of a kubeconfig.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Kubeconfig {
    /// The server's address: `https://host:port`.
    pub server: String,
    /// The CA certificate with which clients verify the server, in PEM.
    pub authority: String,
    /// The users and their names. The first user's context is the current context.
    pub users: Vec<(&'static str, Identity)>,
}

/// The cluster's name.
pub(super) const CLUSTER: &str = "apiserver";

impl Kubeconfig {
    /// Writes the file, readable by its owner only. Entries that the user has added stay.
    ///
    /// # Errors
    ///
    /// [`Error::File`], or [`Error::Content`] if the file is not ours or has another cluster.
    pub(crate) fn write(&self, path: &Path) -> Result<(), Error> {
        let text = self.text_for(path).map_err(|reason| refusal(path, &reason))?;
        store::write(path, text.as_bytes(), 0o600)
    }

    /// Checks that [`Self::write`] would succeed, without writing the file.
    pub(crate) fn check(path: &Path) -> Result<(), Error> {
        existing_kubeconfig::read(path).map_err(|reason| refusal(path, &reason))?;
        store::check(path)
    }

    fn text_for(&self, path: &Path) -> Result<String, NotOurs> {
        let Some(mut file) = existing_kubeconfig::read(path)? else { return Ok(self.to_yaml()) };
        self.put_into(&mut file);
        Ok(file.into_text()?)
    }

    /// Replaces the generated entries. The namespaces of the generated contexts and the current
    /// context stay only if the file is for the same CA, because they were chosen for that cluster.
    fn put_into(&self, file: &mut KubeconfigText) {
        let ours = self.document();
        let has_same_ca = has_same_ca(file, &ours);

        for key in ["apiVersion", "kind"] {
            file.set(key, ours.text(key));
        }
        for list in ["clusters", "users"] {
            for entry in ours.items(list) {
                file.put(list, entry);
            }
        }
        for generated in ours.items("contexts") {
            let mut entry = generated.clone();
            if has_same_ca
                && let Some(found) = file.named("contexts", generated.text("name")).first()
                && let Some(mut fields) = found["context"].as_object().cloned()
            {
                fields.extend(generated["context"].as_object().cloned().unwrap_or_default());
                entry["context"] = fields.into();
            }
            file.put("contexts", &entry);
        }

        // A current context that this file lacks may be in another file of `KUBECONFIG`.
        if !has_same_ca || file.current().is_empty() {
            file.set("current-context", ours.text("current-context"));
        }
    }

    /// The text of the file.
    #[must_use]
    pub(crate) fn to_yaml(&self) -> String {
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

fn refusal(path: &Path, reason: &NotOurs) -> Error {
    let repair = match reason {
        NotOurs::OtherCluster(_) => "move that cluster to another file",
        _ => "move it away",
    };
    let why = format!(
        "{reason} and is not overwritten: {repair}, or name another file with --kubeconfig-out"
    );
    Error::Content { path: path.to_owned(), why }
}

/// An unchanged client certificate shows the same CA too. The cluster's entry may hold the
/// operator's serving certificate instead of the CA, and that one gets renewed.
fn has_same_ca(file: &KubeconfigText, ours: &Value) -> bool {
    let certificates = [
        ("clusters", "/cluster/certificate-authority-data"),
        ("users", "/user/client-certificate-data"),
    ];
    certificates.into_iter().any(|(list, field)| {
        ours.items(list).iter().filter_map(|entry| entry.pointer(field)).any(|certificate| {
            file.value().items(list).iter().any(|found| found.pointer(field) == Some(certificate))
        })
    })
}

/// Converts a generated EC key from PKCS#8 to SEC 1, because the Java client fabric8 assumes that
/// every PKCS#8 key is an RSA key.
fn pkcs8_to_sec1(pkcs8: &str) -> Option<String> {
    let [Ok(block)] = &auth::pem::blocks(pkcs8)[..] else { return None };
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &block.der).ok()?;
    let der: EcPrivateKeyRfc5915Der<'_> = key.private_key().as_der().ok()?;
    Some(auth::pem::encode("EC PRIVATE KEY", der.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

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

        let users_own = "clusters:\n- name: apiserver\n- name: production\n";
        std::fs::write(&path, users_own).unwrap();
        let error = kubeconfig.write(&path).unwrap_err().to_string();
        assert!(
            error.contains("with the cluster \"production\" and is not overwritten"),
            "{error}"
        );
        assert_eq!(std::fs::read_to_string(&path).unwrap(), users_own);
    }
}
