//! The generated kubeconfig: one cluster, and a context for each identity.
//!
//! Writing follows symbolic links, and works for `/dev/stdout`.

use std::path::Path;

use aws_lc_rs::encoding::{AsDer as _, EcPrivateKeyRfc5915Der};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::existing_kubeconfig::{check_is_generated, find_other_cluster};
use super::{Error, Pair, store};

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
pub(super) const CLUSTER: &str = "apiserver";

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
        if let Some(reason) = find_other_cluster(path) {
            let why =
                format!("{reason} and is not overwritten: name another file with --kubeconfig-out");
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
}
