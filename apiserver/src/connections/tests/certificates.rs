use std::time::Duration;

use eventually::wait_for;

use super::*;
use crate::connections::client_chain::{ClientCertificate, ClientChain};

async fn seen(server: &Running, connector: &TlsConnector) -> String {
    seen_on(&mut shake_hands(connector, server.socket().await).await).await
}

async fn seen_on(stream: &mut TlsStream<TcpStream>) -> String {
    send_get(stream, "/").await;
    // The head is read apart, because its date can be a Wednesday.
    read_until(stream, "\r\n\r\n").await;
    let text = read_until(stream, "ed").await;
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
    let made = make();
    let other = make();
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
    let made = make();
    let proxies = make();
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
    let made = make();
    let other = make();
    let (server, reloader) = reloadable(made.tls());
    let mut before = made.connect(&server, "http/1.1").await;
    reloader.replace(other.tls());
    assert_eq!(seen(&server, &other.connector("http/1.1", Some(&other.client))).await, "verified");
    send_get(&mut before, "/").await;
    assert!(read_until(&mut before, "anonymous").await.starts_with("HTTP/1.1 200 OK\r\n"));
}

#[test]
fn errors_name_the_file() {
    let made = make();
    let other = make();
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

/// The serving certificate of `made` with these CAs for clients and front proxies.
fn trusting(made: &TestPki, clients: &str, front_proxies: &str) -> Tls {
    let clients = file("clients", clients);
    let front_proxies = file("proxies", front_proxies);
    let authorities = Authorities { clients: Some(&clients), front_proxies: Some(&front_proxies) };
    let certificate = file("crt", &made.server.certificate);
    let key = file("key", &made.server.key);
    Tls::try_new(&certificate, &key, authorities).unwrap()
}

fn reloadable(tls: Tls) -> (Running, crate::connections::Reloader) {
    let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), tls).unwrap();
    let reloader = listener.reloader();
    (Running::run(listener), reloader)
}

#[tokio::test]
async fn open_connections_follow_the_reloaded_cas() {
    let made = make();
    let other = make();
    let (server, reloader) = reloadable(made.tls());
    let connect = async |protocol| {
        shake_hands(&made.connector(protocol, Some(&made.client)), server.socket().await).await
    };
    let mut http_1 = connect("http/1.1").await;
    let (mut http_2, connection) = h2::client::handshake(connect("h2").await).await.unwrap();
    tokio::spawn(connection);
    let own = &made.authority;
    let others = &other.authority;
    for (clients, proxies, expected) in [
        (own, others, "verified"),
        (others, others, "unverified"),
        (others, own, "proxied"),
        (others, others, "unverified"),
        (own, others, "verified"),
    ] {
        reloader.replace(trusting(&made, clients, proxies));
        assert_eq!(seen_on(&mut http_1).await, expected);
        let (response, _) = http_2.send_request(h2_get("/"), true).unwrap();
        assert_eq!(read_body(response).await, format!("HTTP/2 {expected}"));
    }
}

#[tokio::test]
async fn a_removed_ca_ends_its_watches_and_no_others() {
    let made = make();
    let other = make();
    let both = format!("{}{}", made.authority, other.authority);
    let (server, reloader) = reloadable(trusting(&made, &both, &made.authority));
    let begin = async |client, path, first| {
        let connector = made.connector("http/1.1", Some(client));
        let mut stream = shake_hands(&connector, server.socket().await).await;
        let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nUpgrade: x\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        read_until(&mut stream, first).await;
        stream
    };
    let mut watch = begin(&other.client, "/watch", "started\r\n").await;
    let mut upgraded = begin(&other.client, "/upgrade", "!").await;
    let mut kept = begin(&made.client, "/upgrade", "!").await;
    reloader.replace(trusting(&made, &made.authority, &made.authority));
    assert_eq!([read_to_end(&mut watch).await, read_to_end(&mut upgraded).await], ["", ""]);
    kept.write_u8(0).await.unwrap();
    server.is_waiting().await;
}

#[tokio::test]
async fn a_certificate_that_expires_is_distrusted_without_a_request() {
    let made = make();
    let mut params = rcgen::CertificateParams::default();
    let key = rcgen::KeyPair::generate().unwrap();
    let end = jiff::Timestamp::now().as_second() + 1;
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(end.unsigned_abs());
    let listed = params.self_signed(&key).unwrap();
    let tls = trusting(&made, &listed.pem(), &made.authority);
    let mut chain = ClientChain::verify(tls.clone(), &[listed.der().clone()]).await.unwrap();
    // A slow machine may have verified it too late.
    chain.certificate = ClientCertificate::new(chain.certificate.holder, [Some(end), None]);
    assert_eq!([end, end + 1].map(|now| chain.certificate.at(now).is_client), [true, false]);
    chain.until_distrusted(&mut tokio::sync::watch::channel(tls).1).await;
    assert!(jiff::Timestamp::now().as_second() > end && !chain.certificate.at(end).is_client);
}

#[tokio::test]
async fn a_certificate_becomes_valid_on_an_open_connection() {
    let made = make();
    let mut params = rcgen::CertificateParams::default();
    let key = rcgen::KeyPair::generate().unwrap();
    let start = jiff::Timestamp::now().as_second().unsigned_abs() + 2;
    params.not_before = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(start);
    let certificate = params.self_signed(&key).unwrap().pem();
    let server = Running::start(trusting(&made, &certificate, &made.authority));
    let connector = made.connector("", Some(&Pair { certificate, key: key.serialize_pem() }));
    let mut stream = shake_hands(&connector, server.socket().await).await;
    wait_for("the certificate to become valid")
        .until_async(async || seen_on(&mut stream).await, |seen| seen == "verified")
        .await;
    assert!(jiff::Timestamp::now().as_second().unsigned_abs() >= start);
}

#[tokio::test]
async fn a_chain_of_unusual_length_is_verified_too() {
    let made = make();
    let other = make();
    let server = Running::start(made.tls());
    for (client, expected) in [(&made.client, "verified"), (&other.client, "unverified")] {
        let certificate = client.certificate.clone() + &other.authority.repeat(20);
        let pair = Pair { certificate, key: client.key.clone() };
        assert_eq!(seen(&server, &made.connector("", Some(&pair))).await, expected);
    }
}

#[tokio::test]
async fn a_listed_certificate_that_is_no_ca_signs_neither_users_nor_front_proxies() {
    let made = make();
    // The client's own certificate is listed, and its holder signs another identity with it.
    let key = rcgen::KeyPair::from_pem(&made.client.key).unwrap();
    let mut name = rcgen::CertificateParams::default();
    name.distinguished_name.push(rcgen::DnType::CommonName, "alice");
    name.distinguished_name.push(rcgen::DnType::OrganizationName, "dev");
    let issuer = rcgen::Issuer::new(name, key);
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
    let certificate = file("crt", &made.server.certificate);
    let key = file("key", &made.server.key);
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
    let mut silent = server.socket().await;
    let mut other = server.socket().await;
    // Connections are accepted in their order, so the silent one has its deadline after this.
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
