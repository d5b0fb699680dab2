//! Defines and reads the flags of connection limits and TLS.

use super::flag::{Flag, Kind, SERVING, flag};
use super::reader::Reader;
use crate::config::connections::STREAMS_MAX;
use crate::config::{Bounds, CipherSuites, MinVersion, Protocol};

pub(super) static SERVING_FLAGS: &[Flag] = &[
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

pub(super) fn bounds(reader: &mut Reader<'_>) -> Bounds {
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

pub(super) fn protocol(reader: &mut Reader<'_>) -> Protocol {
    let min_version = match reader.text("tls-min-version") {
        "" | "VersionTLS10" | "VersionTLS11" | "VersionTLS12" => MinVersion::Tls12,
        "VersionTLS13" => MinVersion::Tls13,
        other => {
            let other = validation::text::go_quote(other);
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
