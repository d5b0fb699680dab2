//! Reloading of the serving certificate and the client CA while the server runs.

use std::fs;
use std::io::{BufReader, Write as _};
use std::path::Path;

use e2e::http::{Connection, Introduction, Timeouts, read_response};
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use serde_json::Value;

use crate::support::launch;

fn launch_in_new(folder: &Path) -> Launch {
    fs::create_dir_all(folder).unwrap();
    launch(folder, Backend::Memory)
}

/// The PKI directory that a server generated.
struct Pki(std::path::PathBuf);

impl Pki {
    fn generate(folder: &Path) -> Self {
        let _server = launch_in_new(folder).start().unwrap();
        Self(folder.join("data/pki"))
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap()
    }

    /// TLS options with the admin client certificate.
    fn client(&self) -> Introduction {
        let [certificate, key] =
            ["client-admin.crt", "client-admin.key"].map(|name| self.read(name));
        Introduction { protocols: Vec::new(), identity: Some((certificate, key)) }
    }

    /// Copies each named file to the given path.
    fn install(&self, names: &[(&str, &Path)]) {
        for (name, path) in names {
            fs::write(path, self.read(name)).unwrap();
        }
    }
}

/// Connects, and returns the serving certificate and the user name that the client gets.
fn connect(server: &Server, client: &Introduction) -> (Vec<u8>, String) {
    let mut connection: Connection =
        server.target().address.connect_as(Timeouts::of_seconds(60), client).unwrap();
    let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\
         \r\n{{}}"
    );
    connection.write_all(head.as_bytes()).unwrap();
    connection.flush().unwrap();
    let mut connection = BufReader::new(connection);
    let response = read_response(&mut connection, "POST").unwrap();
    let body: Value = serde_json::from_slice(&response.body).unwrap();
    let name = body["status"]["userInfo"]["username"].as_str().unwrap_or("nobody").to_owned();
    (connection.get_ref().server_certificate().unwrap().to_vec(), name)
}

#[test]
fn certificates_and_the_client_ca_are_reloaded_without_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| Pki::generate(&folder.path().join(name)));

    let [certificate, key, ca] =
        ["tls.crt", "tls.key", "ca.crt"].map(|name| folder.path().join(name));
    let pair = [("apiserver.crt", certificate.as_path()), ("apiserver.key", key.as_path())];
    old.install(&pair);
    old.install(&[("ca.crt", &ca)]);

    let flag = |name: &str, path: &Path| format!("--{name}={}", path.display());
    let server = launch_in_new(&folder.path().join("server"))
        .flag(flag("tls-cert-file", &certificate))
        .flag(flag("tls-private-key-file", &key))
        .flag(flag("client-ca-file", &ca))
        .start()
        .unwrap();

    let old_client = old.client();
    let new_client = new.client();
    let (served, known) = connect(&server, &old_client);
    let (_, unknown) = connect(&server, &new_client);
    assert!(known != "nobody" && unknown == "nobody", "{known} and {unknown}");

    // While the pair is being replaced, the new certificate can appear before its key.
    new.install(&pair[..1]);
    wait_for("the warning")
        .until(|| server.log_tail(), |log| log.contains("the certificates are not reloaded"));
    assert_eq!(
        connect(&server, &old_client),
        (served.clone(), known.clone()),
        "the old ones serve"
    );

    new.install(&pair[1..]);
    new.install(&[("ca.crt", &ca)]);
    wait_for("the new certificates")
        .with_log(&|| server.log_tail())
        .until(|| connect(&server, &new_client), |(now, name)| *now != served && *name == known);
    assert_eq!(
        connect(&server, &old_client).1,
        "nobody",
        "the old authority signs nobody any more"
    );
}

#[test]
#[ignore = "slow: waits for a reload of the certificates"]
fn a_running_server_asks_for_a_restart_if_a_generated_certificate_has_expired() {
    let folder = tempfile::tempdir().unwrap();
    let server = launch_in_new(folder.path()).start().unwrap();

    // The server regards a certificate with this issuer, subject and key type (P-256) as one that
    // it generated.
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut expired = rcgen::CertificateParams::default();
    expired.distinguished_name.push(rcgen::DnType::CommonName, "apiserver-ca");
    expired.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let pki = folder.path().join("data/pki");
    fs::write(pki.join("apiserver.crt"), expired.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(pki.join("apiserver.key"), key.serialize_pem()).unwrap();

    let warning = "a generated certificate has expired at 2001-01-01T00:00:00Z: restart the server";
    wait_for("the warning").until(|| server.log_tail(), |log| log.contains(warning));
}
