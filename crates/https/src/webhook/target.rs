//! The target and CAs of a webhook's `clientConfig`.

use api::json::Fields as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use percent_encoding::{percent_decode_str, percent_encode};
use rustls_pki_types::ServerName;
use serde_json::Value;

use super::{Credentials, CredentialsByHost, Services};
use crate::client::{Address, Addresses, ProxyTarget, Roots, is_loopback};
use crate::escapes::ESCAPED_IN_PATH;
use crate::restriction::is_certificate_restriction;
use crate::x509::{self, CaBundle};

const HTTPS_PORT: u16 = 443;

/// Why a `clientConfig` cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The URL or Service is missing or invalid.
    #[error("invalid webhook: {0}")]
    Target(String),
    /// The `caBundle` cannot be parsed.
    #[error("unable to load root certificates: {0}")]
    Authorities(String),
}

/// The host, port and path of a webhook.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    host: Host,
    /// `None` for a URL without a port.
    port: Option<u16>,
    /// The cleaned and escaped path, which begins with a slash.
    path: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Host {
    Named(String),
    Service { namespace: String, name: String },
}

impl Target {
    pub(super) fn parse(client_config: &Value) -> Result<Self, ConfigError> {
        let wrong = |why: &str| ConfigError::Target(why.to_owned());
        if let Some(url) = client_config["url"].as_str() {
            let (origin, path) = origin_and_path(url);
            let uri: Uri = origin.parse().map_err(|_| wrong("the url cannot be parsed"))?;
            if uri.scheme_str() != Some("https") {
                return Err(wrong("the url is not one of https"));
            }
            let host = uri.host().ok_or_else(|| wrong("the url names no host"))?;
            let host = host.trim_start_matches('[').trim_end_matches(']');
            return Ok(Self {
                host: Host::Named(host.to_owned()),
                port: uri.port_u16(),
                path: requested_path(&Vec::from_iter(percent_decode_str(path))),
            });
        }

        let service = &client_config["service"];
        let namespace = service.text("namespace").to_owned();
        let name = service.text("name").to_owned();
        if namespace.is_empty() || name.is_empty() {
            return Err(wrong("neither a url nor a service is named"));
        }
        let port = service["port"].as_u64().unwrap_or(HTTPS_PORT.into());
        let path = service.text("path").to_owned();
        Ok(Self {
            host: Host::Service { namespace, name },
            port: Some(u16::try_from(port).map_err(|_| wrong("the port is none"))?),
            path: requested_path(path.as_bytes()),
        })
    }

    /// The name that the webhook's certificate must be for.
    fn host(&self) -> String {
        match &self.host {
            Host::Named(host) => host.clone(),
            Host::Service { namespace, name } => format!("{name}.{namespace}.svc"),
        }
    }

    pub(super) fn credentials(&self, all: &CredentialsByHost) -> Credentials {
        all.get(&self.host(), self.port.unwrap_or(HTTPS_PORT))
    }

    /// The TLS server name for a Service, which is dialled by address. `None` for a URL.
    pub(super) fn service_name(&self) -> Result<Option<ServerName<'static>>, ConfigError> {
        let Host::Service { .. } = self.host else { return Ok(None) };
        let name = ServerName::try_from(self.host());
        name.map(Some).map_err(|error| ConfigError::Target(error.to_string()))
    }

    /// The value of the `Host` header: the host and the port, which a URL may omit.
    pub(super) fn authority(&self) -> String {
        let host = self.host();
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        self.port.map_or_else(|| host.clone(), |port| format!("{host}:{port}"))
    }

    /// Whether the target is the Service `default/kubernetes`, by reference or by URL.
    pub(super) fn is_api_server(&self) -> bool {
        let has_its_name = match &self.host {
            Host::Named(host) => host == "kubernetes.default.svc",
            Host::Service { namespace, name } => namespace == "default" && name == "kubernetes",
        };
        has_its_name && self.port.unwrap_or(HTTPS_PORT) == HTTPS_PORT
    }

    pub(super) fn is_loopback(&self) -> bool {
        matches!(&self.host, Host::Named(host) if is_loopback(host))
    }

    pub(super) fn is_simulated(&self, services: &dyn Services) -> bool {
        let Host::Service { namespace, name } = &self.host else { return false };
        !self.is_api_server()
            && services.has_simulated_pod(namespace, name, self.port.unwrap_or(HTTPS_PORT))
    }

    /// The current addresses, if the webhook is a Service.
    pub(super) fn addresses(&self, services: &dyn Services) -> Result<Option<Addresses>, String> {
        let Host::Service { namespace, name } = &self.host else { return Ok(None) };
        let port = self.port.unwrap_or(HTTPS_PORT);
        Ok(Some(Addresses(addresses_of(services, namespace, name, port)?)))
    }

    pub(super) fn for_proxy(&self, services: &dyn Services) -> ProxyTarget {
        let Host::Service { namespace, name } = &self.host else { return ProxyTarget::Replica };
        services.proxy_target(namespace, name, self.port.unwrap_or(HTTPS_PORT), true)
    }

    pub(super) fn url(&self, timeout_seconds: u64) -> String {
        format!("https://{}{}?timeout={timeout_seconds}s", self.authority(), self.path)
    }
}

/// The CAs of the `caBundle`, or the system's if there is none.
///
/// Unlike a CA file, the bundle is parsed as strictly as in kube-apiserver, so that a bundle that
/// fails on a cluster fails here too.
pub fn roots(client_config: &Value) -> Result<Roots, ConfigError> {
    let bundle = client_config["caBundle"].as_str().filter(|bundle| !bundle.is_empty());
    let Some(bundle) = bundle else { return Ok(Roots::System) };
    let pem = STANDARD.decode(bundle).map_err(|e| ConfigError::Authorities(e.to_string()))?;
    let certificates = x509::certificates(&String::from_utf8_lossy(&pem));
    let why = match certificates.is_empty() {
        true => "unable to parse bytes as PEM block",
        false => "no valid certificate authority data seen",
    };
    // With a CA that only Go can read, the call must fail as a restriction of this client.
    let has_unreadable_ca = certificates.iter().any(|der| is_certificate_restriction(der));
    let bundle = Some(CaBundle::of_parsable(certificates))
        .filter(|bundle| has_unreadable_ca || !bundle.is_empty());
    bundle.map(Roots::Only).ok_or_else(|| ConfigError::Authorities(why.to_owned()))
}

/// Splits a URL by hand, because `Uri` rejects characters that Go accepts in a path, such as a
/// space. Drops the query and fragment, which may be present but empty in a valid webhook.
fn origin_and_path(url: &str) -> (&str, &str) {
    let url = url.split(['?', '#']).next().unwrap_or_default();
    let third_slash = url.match_indices('/').nth(2);
    url.split_at(third_slash.map_or(url.len(), |(at, _)| at))
}

/// Cleans a decoded path as kube-apiserver does: escapes it again, and removes empty and dot
/// segments. envtest writes a double slash, which would otherwise cause a redirect.
fn requested_path(path: &[u8]) -> String {
    let mut segments = Vec::new();
    for segment in path.split(|byte| *byte == b'/') {
        match segment {
            b"" | b"." => {}
            b".." => drop(segments.pop()),
            _ => segments.push(percent_encode(segment, ESCAPED_IN_PATH).to_string()),
        }
    }
    format!("/{}", segments.join("/"))
}

/// The addresses at which a Service can be called, normally those of its ready replicas.
///
/// # Errors
///
/// A message, if the Service cannot be resolved.
pub fn addresses_of(
    services: &dyn Services,
    namespace: &str,
    name: &str,
    port: u16,
) -> Result<Vec<Address>, String> {
    let parse = |text: String| text.parse().map(Address).map_err(|why| format!("{text}: {why}"));
    services.addresses(namespace, name, port)?.into_iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::webhook::testing::NoServices;

    struct OneService;

    impl Services for OneService {
        fn addresses(&self, namespace: &str, name: &str, port: u16) -> Result<Vec<String>, String> {
            match (namespace, name) {
                ("ns", "hooks") => Ok(vec![format!("10.0.0.7:{port}")]),
                _ => Err("no such service".to_owned()),
            }
        }
    }

    #[test]
    fn a_url_gives_the_target() {
        let target = Target::parse(&json!({ "url": "https://[::1]:8443/a/b" })).unwrap();
        assert_eq!(target.url(30), "https://[::1]:8443/a/b?timeout=30s");
        assert!(target.addresses(&NoServices).unwrap().is_none());
        let target = Target::parse(&json!({ "url": "https://a.b/c" })).unwrap();
        assert_eq!(target.url(30), "https://a.b/c?timeout=30s");
        assert!(Target::parse(&json!({ "url": "http://a/b" })).is_err());
        assert!(Target::parse(&json!({})).is_err());
    }

    #[test]
    fn a_service_has_its_own_name_and_the_address_of_the_cluster() {
        let service = json!({ "namespace": "ns", "name": "hooks", "path": "convert" });
        let target = Target::parse(&json!({ "service": service })).unwrap();
        assert_eq!(target.url(30), "https://hooks.ns.svc:443/convert?timeout=30s");
        assert_eq!(target.addresses(&OneService).unwrap().unwrap().0[0].0, "10.0.0.7:443");
        assert_eq!(target.addresses(&NoServices).unwrap_err(), "service \"hooks\" not found");
    }

    #[test]
    fn only_the_exact_host_and_port_of_a_url_mean_the_server() {
        for (url, expected) in [
            ("https://kubernetes.default.svc/a", true),
            ("https://kubernetes.default.svc:443", true),
            ("https://kubernetes.default.svc:6443", false),
            ("https://kubernetes.default.svc.example.com", false),
            ("https://kubernetes.default", false),
        ] {
            assert_eq!(
                Target::parse(&json!({ "url": url })).unwrap().is_api_server(),
                expected,
                "{url}"
            );
        }
    }

    #[test]
    fn empty_path_segments_are_removed() {
        let path = |url: &str| Target::parse(&json!({ "url": url })).unwrap().path;
        assert_eq!(path("https://h:1//failing"), "/failing");
        assert_eq!(path("https://h/a/./b/../c/"), "/a/c");
        assert_eq!(path("https://h"), "/");
    }

    #[test]
    fn a_path_is_escaped_as_kube_apiserver_requests_it() {
        for (written, requested) in [
            ("/a b ", "/a%20b%20"),
            ("/$&+,-.:;=@_~", "/$&+,-.:;=@_~"),
            (r#"/!"'()*<>[\]^`{|}"#, "/%21%22%27%28%29%2A%3C%3E%5B%5C%5D%5E%60%7B%7C%7D"),
            ("/é😀", "/%C3%A9%F0%9F%98%80"),
            ("/%41%20%2520%3F%23", "/A%20%2520%3F%23"),
            ("/%ff%00%0a", "/%FF%00%0A"),
            ("/a%2f%2Fb%2F", "/a/b"),
            ("/a/%2e%2e/b", "/b"),
            ("/a?#", "/a"),
            ("?", "/"),
            ("#", "/"),
        ] {
            let target = Target::parse(&json!({ "url": format!("https://h:1{written}") })).unwrap();
            let url: Uri = target.url(10).parse().unwrap();
            assert_eq!(url.to_string(), format!("https://h:1{requested}?timeout=10s"), "{written}");
        }
    }
}
