use super::*;

async fn seen(server: &Running, connector: &TlsConnector) -> String {
    let mut stream = shake_hands(connector, server.socket().await).await;
    send_get(&mut stream, "/").await;
    let text = read_until(&mut stream, "ed").await;
    text.rsplit(' ').next().unwrap().to_owned()
}

#[tokio::test]
async fn certificate_from_the_client_ca_is_verified() {
    let made = make();
    let server = Running::start(made.tls());
    assert_eq!(seen(&server, &made.connector("http/1.1", Some(&made.client))).await, "verified");
}

#[tokio::test]
async fn other_certificates_are_seen_and_not_verified() {
    let (made, other) = (make(), make());
    let server = Running::start(made.tls());
    for stranger in [&other.client, &other.server, &made.server] {
        let connector = made.connector("http/1.1", Some(stranger));
        assert_eq!(seen(&server, &connector).await, "unverified");
    }
}

#[tokio::test]
async fn no_certificate_is_verified_without_a_client_ca() {
    let made = make();
    let tls = Tls::try_new(
        &file("server.crt", &made.server.certificate),
        &file("server.key", &made.server.key),
        Authorities::default(),
    );
    let server = Running::start(tls.unwrap());
    assert_eq!(seen(&server, &made.connector("http/1.1", Some(&made.client))).await, "unverified");
}

#[tokio::test]
async fn front_proxies_have_their_own_ca() {
    let (made, proxies) = (make(), make());
    let tls = Tls::try_new(
        &file("server.crt", &made.server.certificate),
        &file("server.key", &made.server.key),
        Authorities {
            clients: Some(&file("ca.crt", &made.authority)),
            front_proxies: Some(&file("proxies.crt", &proxies.authority)),
        },
    );
    let server = Running::start(tls.unwrap());
    for (pair, expected) in [(&made.client, "verified"), (&proxies.client, "proxied")] {
        assert_eq!(seen(&server, &made.connector("http/1.1", Some(pair))).await, expected);
    }
}

#[tokio::test]
async fn reloaded_certificates_serve_the_next_connection() {
    let (made, other) = (make(), make());
    let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), made.tls()).unwrap();
    let reloader = listener.reloader();
    let server = Running::run(listener);
    let mut before = made.connect(&server, "http/1.1").await;
    reloader.replace(other.tls());
    assert_eq!(seen(&server, &other.connector("http/1.1", Some(&other.client))).await, "verified");
    send_get(&mut before, "/").await;
    assert!(read_until(&mut before, "anonymous").await.starts_with("HTTP/1.1 200 OK\r\n"));
}

#[test]
fn errors_name_the_file() {
    let (made, other) = (make(), make());
    let certificate = file("server.crt", &made.server.certificate);
    let key = file("server.key", &made.server.key);
    let authority = file("ca.crt", &made.authority);
    let empty = file("empty", "");
    fn clients(file: &PemFile) -> Authorities<'_> {
        Authorities { clients: Some(file), front_proxies: None }
    }
    for (result, begins) in [
        (Tls::try_new(&empty, &key, clients(&authority)), "empty: holds no certificate"),
        (Tls::try_new(&certificate, &empty, clients(&authority)), "empty: holds no private key"),
        (Tls::try_new(&certificate, &key, clients(&empty)), "empty: holds no certificate"),
        (
            Tls::try_new(
                &certificate,
                &file("other.key", &other.server.key),
                Authorities::default(),
            ),
            "server.crt: cannot serve with this certificate: ",
        ),
    ] {
        let error = result.err().unwrap().to_string();
        assert!(error.starts_with(begins) && error.lines().count() == 1, "{error}");
    }
}

#[tokio::test]
async fn certificate_expires_on_an_open_connection() {
    const CENTURY_SECONDS: i64 = 100 * 365 * 24 * 3600;
    let made = make();
    let (tls, connector) = (made.tls(), made.connector("http/1.1", Some(&made.client)));
    let (ours, theirs) = tokio::io::duplex(64 * 1024);
    let (accepted, _client) = tokio::join!(tls.accept(theirs), shake_hands(&connector, ours));
    let shown = tls.client_certificate(&accepted.unwrap()).unwrap();
    assert_eq!([NOW, NOW + CENTURY_SECONDS].map(|now| shown.at(now).is_client), [true, false]);
}

#[tokio::test]
async fn a_listed_certificate_that_is_no_ca_signs_neither_users_nor_front_proxies() {
    let made = make();
    // The client's own certificate is listed, and its holder signs another identity with it.
    let key = rcgen::KeyPair::from_pem(&made.client.key).unwrap();
    let issuer = rcgen::Issuer::from_ca_cert_pem(&made.client.certificate, key).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let forged = rcgen::CertificateParams::default().signed_by(&key, &issuer).unwrap();
    let forged = Pair { certificate: forged.pem(), key: key.serialize_pem() };
    let listed = file("listed.crt", &made.client.certificate);
    let tls = Tls::try_new(
        &file("server.crt", &made.server.certificate),
        &file("server.key", &made.server.key),
        Authorities { clients: Some(&listed), front_proxies: Some(&listed) },
    );
    let server = Running::start(tls.unwrap());
    for (pair, expected) in [(&made.client, "verified"), (&forged, "unverified")] {
        assert_eq!(seen(&server, &made.connector("http/1.1", Some(pair))).await, expected);
    }
}

const OPENSSL_CA: &str = include_str!("../../../tests/data/ca.crt");
const VERSION_1: &str = include_str!("../../../tests/data/version-1.pem");
const RSA_1024: &str = include_str!("../../../tests/data/rsa-1024.pem");

fn trusting_openssl(made: &TestPki) -> Running {
    let authorities =
        Authorities { clients: Some(&file("ca.crt", OPENSSL_CA)), front_proxies: None };
    let (certificate, key) = (file("crt", &made.server.certificate), file("key", &made.server.key));
    Running::start(Tls::try_new(&certificate, &key, authorities).unwrap())
}

#[tokio::test]
async fn a_version_1_certificate_authenticates_its_holder_and_nobody_else() {
    let made = make();
    let server = trusting_openssl(&made);
    let holder = Pair { certificate: VERSION_1.to_owned(), key: VERSION_1.to_owned() };
    let thief = Pair { key: made.client.key.clone(), ..holder.clone() };
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        assert_eq!(
            seen(&server, &made.connector_of(&[version], "", Some(&holder))).await,
            "verified"
        );
        let connector = made.connector_of(&[version], "", Some(&thief));
        let connected =
            connector.connect("localhost".try_into().unwrap(), server.socket().await).await;
        // In TLS 1.3 the client's handshake completes before the server checks its certificate.
        if let Ok(mut stream) = connected {
            drop(stream.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").await);
            assert_eq!(read_to_end(&mut stream).await, "");
        }
    }
}

#[tokio::test]
async fn a_certificate_whose_key_is_too_short_to_check_is_never_verified() {
    let made = make();
    let server = trusting_openssl(&made);
    let thief = Pair { certificate: RSA_1024.to_owned(), key: made.client.key.clone() };
    assert_eq!(seen(&server, &made.connector("", Some(&thief))).await, "unverified");
}

#[test]
fn a_version_1_certificate_serves_and_an_unusable_key_is_named_with_its_cause() {
    let serve = |certificate, key| {
        let tls =
            Tls::try_new(&file("crt", certificate), &file("key", key), Authorities::default());
        tls.err().map(|error| error.to_string()).unwrap_or_default()
    };
    assert_eq!(serve(VERSION_1, VERSION_1), "");
    assert_eq!(
        serve(RSA_1024, RSA_1024),
        "key: x509: the RSA key has 1024 bits, and at least 2048 are required"
    );
    let encrypted = include_str!("../../../tests/data/encrypted.key");
    assert_eq!(
        serve(OPENSSL_CA, encrypted),
        "key: its private key is encrypted: remove the passphrase"
    );
    let cut =
        "crt: holds no certificate: the PEM block that begins in line 1 is cut off or is no base64";
    assert_eq!(serve(&OPENSSL_CA[..100], VERSION_1), cut);
}

#[tokio::test]
async fn a_silent_connection_is_closed_at_the_limit_of_the_handshake() {
    let server = Running::start(make().tls());
    let (mut silent, mut other) = (server.socket().await, server.socket().await);
    // Connections are accepted in their order, so the silent one has its deadline after this.
    send_get(&mut other, "/").await;
    read_to_end(&mut other).await;
    tokio::time::pause();
    tokio::time::sleep(crate::transport::limits::HANDSHAKE_MAX * 11 / 10).await;
    tokio::time::resume();
    let closed =
        tokio::time::timeout(crate::transport::limits::HANDSHAKE_MAX / 2, read_to_end(&mut silent));
    assert_eq!(closed.await.unwrap(), "");
}
