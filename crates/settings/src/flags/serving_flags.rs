//! The flags of the listener, its TLS and its limits.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use super::flag::{Flag, Kind, SERVING, flag};
use super::reader::Reader;
use crate::config::{Bounds, CipherSuites, MinVersion, Protocol, STREAMS_MAX, ServingSettings};

pub(super) static SERVING_FLAGS: &[Flag] = &[
    flag(SERVING, "bind-address", Kind::Address, "127.0.0.1", "The address to listen on"),
    flag(
        SERVING,
        "secure-port",
        Kind::Integer,
        "6443",
        "The port to listen on; 0 takes any free one",
    )
    .common("The port; 0 takes any free one"),
    flag(
        SERVING,
        "cert-dir",
        Kind::Text,
        "",
        "The directory for generated certificates and keys; <data-dir>/pki by default",
    ),
    flag(
        SERVING,
        "tls-cert-file",
        Kind::Text,
        "",
        "The serving certificate, instead of a generated one",
    ),
    flag(SERVING, "tls-private-key-file", Kind::Text, "", "The key of --tls-cert-file"),
    flag(
        SERVING,
        "http2-max-streams-per-connection",
        Kind::Integer,
        "0",
        "The maximum number of concurrent requests on an HTTP/2 connection; 0 means 250",
    ),
    flag(
        SERVING,
        "max-connections",
        Kind::Integer,
        "10000",
        "The maximum number of connections; further ones are closed at once",
    ),
    flag(
        SERVING,
        "max-connections-per-address",
        Kind::Integer,
        "5000",
        "The maximum number of connections from one IPv4 address or IPv6 /64",
    ),
    flag(
        SERVING,
        "tls-min-version",
        Kind::Text,
        "",
        "The minimum TLS version: VersionTLS12 or VersionTLS13; older versions mean VersionTLS12",
    ),
    flag(
        SERVING,
        "tls-cipher-suites",
        Kind::List,
        "",
        "The cipher suites of TLS 1.2, by their IANA names; insecure ones are never used",
    ),
    flag(
        SERVING,
        "strict-transport-security-directives",
        Kind::List,
        "",
        "The header Strict-Transport-Security of all responses: max-age=SECONDS, includeSubDomains, preload",
    ),
    flag(SERVING, "disable-http2-serving", Kind::Bool, "false", "Serve HTTP/1.1 only"),
];

pub(super) fn read(reader: &mut Reader<'_>, data_dir: &Path) -> ServingSettings {
    let directives = reader.list("strict-transport-security-directives");
    ServingSettings {
        bind_address: reader.address("bind-address").unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        secure_port: secure_port(reader),
        cert_dir: reader.path("cert-dir").unwrap_or_else(|| data_dir.join("pki")),
        keeps_pki: reader.writes_to("cert-dir"),
        tls: tls(reader),
        tls_protocol: protocol(reader),
        connections: bounds(reader),
        strict_transport_security: directives.into_iter().map(str::to_owned).collect(),
        serves_http2: !reader.boolean("disable-http2-serving"),
        server_names: Vec::new(),
    }
}

fn secure_port(reader: &mut Reader<'_>) -> u16 {
    let port = reader.integer("secure-port");
    u16::try_from(port).unwrap_or_else(|_| {
        reader.add_error(format!("--secure-port {port} must be between 0 and 65535, inclusive"));
        0
    })
}

fn tls(reader: &mut Reader<'_>) -> Option<(PathBuf, PathBuf)> {
    match (reader.path("tls-cert-file"), reader.path("tls-private-key-file")) {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        _ => {
            reader.add_error("--tls-cert-file and --tls-private-key-file go together");
            None
        }
    }
}

fn bounds(reader: &mut Reader<'_>) -> Bounds {
    let streams_max = match reader.count("http2-max-streams-per-connection") {
        0 => STREAMS_MAX,
        streams_max => streams_max,
    };
    Bounds {
        connections_max: reader.count("max-connections"),
        connections_per_address_max: reader.count("max-connections-per-address"),
        streams_max,
    }
}

fn protocol(reader: &mut Reader<'_>) -> Protocol {
    let min_version = match reader.text("tls-min-version") {
        "" | "VersionTLS10" | "VersionTLS11" | "VersionTLS12" => MinVersion::Tls12,
        "VersionTLS13" => MinVersion::Tls13,
        other => {
            let other = api::quote::go_quote(other);
            reader.add_error(format!("unknown tls version {other}"));
            MinVersion::Tls12
        }
    };
    let names = reader.list("tls-cipher-suites");
    let cipher_suites = CipherSuites::named(&names).unwrap_or_else(|unknown| {
        reader.add_error(format!("Cipher suite {unknown} not supported or doesn't exist"));
        CipherSuites::default()
    });
    Protocol { min_version, cipher_suites }
}
