//! Selects the proxy for a URL from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

/// The values of `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`. The default uses no proxy.
#[derive(Clone, Default)]
pub(super) struct Proxies {
    pub(super) https: String,
    pub(super) http: String,
    pub(super) exceptions: String,
}

/// Whether a URL's host is `localhost` or a loopback address.
pub(crate) fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

impl Proxies {
    /// Reads the proxy variables. Like Go, and unlike hyper-util, this ignores `ALL_PROXY`.
    pub(super) fn from_environment() -> Self {
        let read = |name: &str| {
            let spellings = [name.to_owned(), name.to_lowercase()].into_iter();
            let mut values = spellings.filter_map(|name| std::env::var(name).ok());
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        Self { https: read("HTTPS_PROXY"), http: read("HTTP_PROXY"), exceptions: read("NO_PROXY") }
    }

    /// The proxy for a URL. Loopback is never proxied.
    pub(super) fn for_url(&self, url: &Uri) -> Option<Intercept> {
        let host = url.host()?.trim_matches(['[', ']']);
        if is_loopback(host) {
            return None;
        }
        // Rewrite `NO_PROXY` for hyper-util, which supports neither `*.domain` nor `host:port`, and
        // applies `*` only to host names.
        let port = format!(":{}", super::connect::port(url));
        let exceptions = self.exceptions.split(',').map(str::trim).map(|entry| match entry {
            "*" => host,
            _ => entry
                .strip_suffix(&port)
                .unwrap_or(entry)
                .trim_start_matches('*')
                .trim_matches(['[', ']']),
        });
        let exceptions = exceptions.collect::<Vec<_>>().join(",");
        let proxies = Matcher::builder().https(&self.https).http(&self.http).no(exceptions);
        proxies.build_lossy().intercept(url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceptions_are_read_as_go_reads_them() {
        for (exceptions, url, is_proxied) in [
            ("", "https://hook.example", true),
            ("", "http://hook.example", false),
            ("", "https://localhost:8443", false),
            ("", "https://127.0.0.2", false),
            ("", "https://[::1]", false),
            ("*", "https://192.0.2.1", false),
            ("other, example", "https://hook.example", false),
            ("*.example", "https://hook.example", false),
            ("hook.example:443", "https://hook.example", false),
            ("hook.example:8443", "https://hook.example", true),
            ("192.0.2.0/24", "https://192.0.2.1", false),
        ] {
            let proxies = Proxies {
                https: "proxy.example:3128".to_owned(),
                exceptions: exceptions.to_owned(),
                ..Proxies::default()
            };
            let proxy = proxies.for_url(&url.parse().unwrap());
            assert_eq!(proxy.is_some(), is_proxied, "{url} with {exceptions:?}");
        }
    }
}
