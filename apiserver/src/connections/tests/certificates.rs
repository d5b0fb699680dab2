use std::time::Duration;

use eventually::wait_for;

use super::*;
use crate::connections::client_chain::{ClientCertificate, ClientChain};

async fn certificate_status(server: &RunningListener, connector: &TlsConnector) -> String {
    certificate_status_on(&mut tls_handshake(connector, server.socket().await).await).await
}

async fn certificate_status_on(stream: &mut TlsStream<TcpStream>) -> String {
    send_get(stream, "/").await;
    // The headers are read first, because "Wed" in their date also ends with "ed".
    read_until(stream, "\r\n\r\n").await;
    let text = read_until(stream, "ed").await;
    text.rsplit(' ').next().unwrap().to_owned()
}

#[tokio::test]
async fn certificate_from_the_client_ca_is_verified() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    assert_eq!(
        certificate_status(&server, &pki.connector("http/1.1", Some(&pki.client))).await,
        "verified"
    );
}

#[tokio::test]
async fn untrusted_certificates_pass_the_handshake_but_are_not_verified() {
    let pki = new_pki();
    let other = new_pki();
    let server = RunningListener::start(pki.tls());
    for stranger in [&other.client, &other.server, &pki.server] {
        let connector = pki.connector("http/1.1", Some(stranger));
        assert_eq!(certificate_status(&server, &connector).await, "unverified");
    }
}

#[tokio::test]
async fn no_certificate_is_verified_without_a_client_ca() {
    let pki = new_pki();
    let tls = server_tls(
        &file("server.crt", &pki.server.certificate),
        &file("server.key", &pki.server.key),
        ClientAuthorities::default(),
    );
    let server = RunningListener::start(tls.unwrap());
    assert_eq!(
        certificate_status(&server, &pki.connector("http/1.1", Some(&pki.client))).await,
        "unverified"
    );
}

#[tokio::test]
async fn front_proxies_have_their_own_ca() {
    let pki = new_pki();
    let proxies = new_pki();
    let tls = server_tls(
        &file("server.crt", &pki.server.certificate),
        &file("server.key", &pki.server.key),
        ClientAuthorities {
            clients: Some(&file("ca.crt", &pki.authority)),
            front_proxies: Some(&file("proxies.crt", &proxies.authority)),
        },
    );
    let server = RunningListener::start(tls.unwrap());
    for (pair, expected) in [(&pki.client, "verified"), (&proxies.client, "proxied")] {
        assert_eq!(
            certificate_status(&server, &pki.connector("http/1.1", Some(pair))).await,
            expected
        );
    }
}

#[tokio::test]
async fn reloaded_certificates_serve_the_next_connection() {
    let pki = new_pki();
    let other = new_pki();
    let (server, reloader) = start_with_reloader(pki.tls());
    let mut before = pki.connect(&server, "http/1.1").await;
    reloader.replace(other.tls());
    assert_eq!(
        certificate_status(&server, &other.connector("http/1.1", Some(&other.client))).await,
        "verified"
    );
    send_get(&mut before, "/").await;
    assert!(read_until(&mut before, "anonymous").await.starts_with("HTTP/1.1 200 OK\r\n"));
}

#[test]
fn errors_name_the_file() {
    let pki = new_pki();
    let other = new_pki();
    let certificate = file("server.crt", &pki.server.certificate);
    let key = file("server.key", &pki.server.key);
    let authority = file("ca.crt", &pki.authority);
    let empty = file("empty", "");

    fn clients(file: &PemFile) -> ClientAuthorities<'_> {
        ClientAuthorities { clients: Some(file), front_proxies: None }
    }

    for (result, begins) in [
        (server_tls(&empty, &key, clients(&authority)), "empty: holds no certificate"),
        (server_tls(&certificate, &empty, clients(&authority)), "empty: holds no private key"),
        (server_tls(&certificate, &key, clients(&empty)), "empty: holds no certificate"),
        (
            server_tls(
                &certificate,
                &file("other.key", &other.server.key),
                ClientAuthorities::default(),
            ),
            "server.crt: cannot serve with this certificate: ",
        ),
    ] {
        let error = result.err().unwrap().to_string();
        assert!(error.starts_with(begins) && error.lines().count() == 1, "{error}");
    }
}

/// The serving certificate of `pki`, with these CAs for clients and front proxies.
fn tls_with_cas(pki: &TestPki, clients: &str, front_proxies: &str) -> ServerTls {
    let clients = file("clients", clients);
    let front_proxies = file("proxies", front_proxies);
    let authorities =
        ClientAuthorities { clients: Some(&clients), front_proxies: Some(&front_proxies) };
    let certificate = file("crt", &pki.server.certificate);
    let key = file("key", &pki.server.key);
    server_tls(&certificate, &key, authorities).unwrap()
}

fn start_with_reloader(tls: ServerTls) -> (RunningListener, crate::connections::TlsReloader) {
    let listener = TlsListener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), tls).unwrap();
    let reloader = listener.reloader();
    (RunningListener::run(listener), reloader)
}

#[tokio::test]
async fn open_connections_are_verified_again_when_the_cas_are_reloaded() {
    let pki = new_pki();
    let other = new_pki();
    let (server, reloader) = start_with_reloader(pki.tls());
    let connect = async |protocol| {
        tls_handshake(&pki.connector(protocol, Some(&pki.client)), server.socket().await).await
    };
    let mut http_1 = connect("http/1.1").await;
    let (mut http_2, connection) = h2::client::handshake(connect("h2").await).await.unwrap();
    tokio::spawn(connection);

    let own = &pki.authority;
    let others = &other.authority;
    for (clients, proxies, expected) in [
        (own, others, "verified"),
        (others, others, "unverified"),
        (others, own, "proxied"),
        (others, others, "unverified"),
        (own, others, "verified"),
    ] {
        reloader.replace(tls_with_cas(&pki, clients, proxies));
        assert_eq!(certificate_status_on(&mut http_1).await, expected);
        let (response, _) = http_2.send_request(h2_get("/"), true).unwrap();
        assert_eq!(read_body(response).await, format!("HTTP/2 {expected}"));
    }
}

#[tokio::test]
async fn removing_a_ca_ends_only_the_streams_that_it_authenticated() {
    let pki = new_pki();
    let other = new_pki();
    let both = format!("{}{}", pki.authority, other.authority);
    let (server, reloader) = start_with_reloader(tls_with_cas(&pki, &both, &pki.authority));
    let begin = async |client, path, first| {
        let connector = pki.connector("http/1.1", Some(client));
        let mut stream = tls_handshake(&connector, server.socket().await).await;
        let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nUpgrade: x\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        read_until(&mut stream, first).await;
        stream
    };
    let mut watch = begin(&other.client, "/watch", "started\r\n").await;
    let mut upgraded = begin(&other.client, "/upgrade", "!").await;
    let mut kept = begin(&pki.client, "/upgrade", "!").await;
    reloader.replace(tls_with_cas(&pki, &pki.authority, &pki.authority));
    assert_eq!([read_to_end(&mut watch).await, read_to_end(&mut upgraded).await], ["", ""]);
    kept.write_u8(0).await.unwrap();
    server.until_request_waits().await;
}

#[tokio::test]
async fn a_certificate_that_expires_is_distrusted_without_a_request() {
    let pki = new_pki();
    let mut params = rcgen::CertificateParams::default();
    let key = rcgen::KeyPair::generate().unwrap();
    let end = jiff::Timestamp::now().as_second() + 1;
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end.unsigned_abs());
    let listed = params.self_signed(&key).unwrap();
    let tls = tls_with_cas(&pki, &listed.pem(), &pki.authority);
    let mut chain = ClientChain::verify(tls.clone(), &[listed.der().clone()]).await.unwrap();
    // Force the certificate to start as valid: on a slow machine it may have expired before it was
    // verified.
    chain.certificate = ClientCertificate::new(chain.certificate.holder, [Some(end), None]);
    assert_eq!([end, end + 1].map(|now| chain.certificate.at(now).is_client), [true, false]);
    chain.until_distrusted(&mut tokio::sync::watch::channel(tls).1).await;
    assert!(jiff::Timestamp::now().as_second() > end && !chain.certificate.at(end).is_client);
}

#[tokio::test]
async fn a_certificate_becomes_valid_on_an_open_connection() {
    let pki = new_pki();
    let mut params = rcgen::CertificateParams::default();
    let key = rcgen::KeyPair::generate().unwrap();
    let start = jiff::Timestamp::now().as_second().unsigned_abs() + 2;
    params.not_before = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(start);
    let certificate = params.self_signed(&key).unwrap().pem();
    let server = RunningListener::start(tls_with_cas(&pki, &certificate, &pki.authority));
    let connector = pki.connector("", Some(&Pair { certificate, key: key.serialize_pem() }));
    let mut stream = tls_handshake(&connector, server.socket().await).await;
    wait_for("the certificate to become valid")
        .until_async(
            async || certificate_status_on(&mut stream).await,
            |status| status == "verified",
        )
        .await;
    assert!(jiff::Timestamp::now().as_second().unsigned_abs() >= start);
}

#[tokio::test]
async fn a_long_certificate_chain_is_verified() {
    let pki = new_pki();
    let other = new_pki();
    let server = RunningListener::start(pki.tls());
    for (client, expected) in [(&pki.client, "verified"), (&other.client, "unverified")] {
        let certificate = client.certificate.clone() + &other.authority.repeat(20);
        let pair = Pair { certificate, key: client.key.clone() };
        assert_eq!(certificate_status(&server, &pki.connector("", Some(&pair))).await, expected);
    }
}

#[tokio::test]
async fn a_non_ca_certificate_in_the_ca_file_cannot_issue_trusted_certificates() {
    let pki = new_pki();
    // The client's own certificate is in the CA file, and the client uses its key to sign another
    // identity.
    let key = rcgen::KeyPair::from_pem(&pki.client.key).unwrap();
    let mut name = rcgen::CertificateParams::default();
    name.distinguished_name.push(rcgen::DnType::CommonName, "alice");
    name.distinguished_name.push(rcgen::DnType::OrganizationName, "dev");
    let issuer = rcgen::Issuer::new(name, key);
    let key = rcgen::KeyPair::generate().unwrap();
    let forged = rcgen::CertificateParams::default().signed_by(&key, &issuer).unwrap();
    let forged = Pair { certificate: forged.pem(), key: key.serialize_pem() };

    let listed = file("listed.crt", &pki.client.certificate);
    let tls = server_tls(
        &file("server.crt", &pki.server.certificate),
        &file("server.key", &pki.server.key),
        ClientAuthorities { clients: Some(&listed), front_proxies: Some(&listed) },
    );
    let server = RunningListener::start(tls.unwrap());

    for (pair, expected) in [(&pki.client, "verified"), (&forged, "unverified")] {
        assert_eq!(
            certificate_status(&server, &pki.connector("http/1.1", Some(pair))).await,
            expected
        );
    }
}

const OPENSSL_CA: &str = include_str!("../../../tests/data/ca.crt");
const VERSION_1: &str = include_str!("../../../tests/data/version-1.pem");
const RSA_1024: &str = include_str!("../../../tests/data/rsa-1024.pem");

fn start_with_openssl_ca(pki: &TestPki) -> RunningListener {
    let authorities =
        ClientAuthorities { clients: Some(&file("ca.crt", OPENSSL_CA)), front_proxies: None };
    let certificate = file("crt", &pki.server.certificate);
    let key = file("key", &pki.server.key);
    RunningListener::start(server_tls(&certificate, &key, authorities).unwrap())
}

#[tokio::test]
async fn an_x509_v1_certificate_authenticates_only_the_owner_of_its_key() {
    let pki = new_pki();
    let server = start_with_openssl_ca(&pki);
    let holder = Pair { certificate: VERSION_1.to_owned(), key: VERSION_1.to_owned() };
    let thief = Pair { key: pki.client.key.clone(), ..holder.clone() };
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        assert_eq!(
            certificate_status(
                &server,
                &pki.connector_with_versions(&[version], "", Some(&holder))
            )
            .await,
            "verified"
        );
        let connector = pki.connector_with_versions(&[version], "", Some(&thief));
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
    let pki = new_pki();
    let server = start_with_openssl_ca(&pki);
    let thief = Pair { certificate: RSA_1024.to_owned(), key: pki.client.key.clone() };
    assert_eq!(certificate_status(&server, &pki.connector("", Some(&thief))).await, "unverified");
}

#[test]
fn an_x509_v1_serving_certificate_is_accepted_and_unusable_files_are_explained() {
    let serve = |certificate, key| {
        let tls =
            server_tls(&file("crt", certificate), &file("key", key), ClientAuthorities::default());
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
async fn a_silent_connection_is_closed_at_the_handshake_timeout() {
    let server = RunningListener::start(new_pki().tls());
    let mut silent = server.socket().await;
    let mut other = server.socket().await;
    // Connections are accepted in order, so after this response the timer of `silent` is running.
    send_get(&mut other, "/").await;
    read_to_end(&mut other).await;
    tokio::time::pause();
    tokio::time::sleep(crate::connections::limits::HANDSHAKE_MAX * 11 / 10).await;
    tokio::time::resume();
    let closed = tokio::time::timeout(
        crate::connections::limits::HANDSHAKE_MAX / 2,
        read_to_end(&mut silent),
    );
    assert_eq!(closed.await.unwrap(), "");
}
