//! The settings of the listener.

use std::net::IpAddr;
use std::path::PathBuf;

use super::{Bounds, Protocol};

/// Where the server listens, and with which certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServingSettings {
    /// The address to listen on.
    pub bind_address: IpAddr,
    /// The port to listen on; 0 takes any free one.
    pub secure_port: u16,
    /// The directory for generated certificates and keys.
    pub cert_dir: PathBuf,
    /// Whether generated certificates and keys are written to `cert_dir`, or kept in memory.
    pub keeps_pki: bool,
    /// The serving certificate and key, instead of generated ones.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// TLS versions and cipher suites.
    pub tls_protocol: Protocol,
    /// Connection and stream limits.
    pub connections: Bounds,
    /// The directives of the header `Strict-Transport-Security`; without any it is not sent.
    pub strict_transport_security: Vec<String>,
    /// The opposite of `--disable-http2-serving`.
    pub serves_http2: bool,
    /// Further names and addresses for the generated serving certificate.
    pub server_names: Vec<String>,
}
