//! Proxies a request to an aggregated API server, with the user in front proxy headers.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use auth::User;
use bytes::Bytes;
use http::header::{HOST, InvalidHeaderValue, LOCATION, UPGRADE};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, Uri, Version};
use https::client::Address;
use https::escapes::RESERVED;
use https::log_limit::LogLimit;
use https::webhook::Services;
use hyper::body::Incoming;
use percent_encoding::utf8_percent_encode;
use relay::backend::{Backend, Reach, Tls};
use relay::headers::{remove_from_request, remove_from_response};

use super::Remote;
use super::target::path_and_query;

const CONNECT_MAX: Duration = Duration::from_secs(30);

static FAILURES: LogLimit = LogLimit::new();

/// The client of a proxied request.
#[derive(Debug, Clone, Copy)]
pub struct Sender<'a> {
    /// The user, after impersonation.
    pub user: &'a User,
    /// The client's address.
    pub peer: IpAddr,
    /// The audit ID, so that the request has the same ID in the audit logs of both servers.
    pub audit_id: &'a [u8],
}

/// Why a request or its response was not proxied.
#[derive(Debug, thiserror::Error)]
pub enum ForwardError {
    /// The APIService is not Available.
    #[error("service unavailable")]
    Unavailable,
    /// The call failed.
    #[error("error trying to reach service: {0}")]
    Unreachable(String),
    /// The response is a redirect, which the client would follow with its credentials.
    #[error("the backend attempted to redirect this request, which is not permitted")]
    Redirect,
    /// The request has the header `Upgrade`, but its connection is not being upgraded.
    #[error("this request cannot be upgraded")]
    Upgrade,
    /// The user's attributes are not valid header values.
    #[error("the user's name, groups or extras cannot stand in a header")]
    Identity(#[from] InvalidHeaderValue),
}

impl Remote {
    /// Proxies a request, from which the caller has removed the credentials. The response is
    /// returned with its body unread.
    ///
    /// # Errors
    ///
    /// [`ForwardError`]
    pub async fn forward(
        &self,
        services: &dyn Services,
        sender: Sender<'_>,
        request: Request<Bytes>,
    ) -> Result<Response<Incoming>, ForwardError> {
        if !self.is_available() {
            return Err(ForwardError::Unavailable);
        }
        self.forward_unchecked(services, sender, request).await
    }

    /// Like [`Self::forward`], but the server need not have passed an availability check.
    pub async fn forward_unchecked(
        &self,
        services: &dyn Services,
        sender: Sender<'_>,
        mut request: Request<Bytes>,
    ) -> Result<Response<Incoming>, ForwardError> {
        let client = self.client.as_ref().map_err(|_| ForwardError::Unavailable)?;
        if request.headers().contains_key(UPGRADE) {
            return Err(ForwardError::Upgrade);
        }

        let addresses = self.rewrite_request(services, sender, &mut request)?;
        request.extensions_mut().insert(self.proxy_target(services));

        let request_for = |address: &Address| {
            let mut request = request.clone();
            set_forwarded_host(request.headers_mut(), address);
            request
        };
        let mut response = client.stream_to_any(&addresses, request_for).await.map_err(|why| {
            let api = self.root();
            if let Some(skipped) = FAILURES.admit(&api) {
                tracing::warn!(api, %why, skipped, "an aggregated API server failed");
            }
            ForwardError::Unreachable(why.to_string())
        })?;

        if self.rejects_redirects
            && response.status().is_redirection()
            && response.headers().contains_key(LOCATION)
        {
            return Err(ForwardError::Redirect);
        }
        remove_from_response(response.headers_mut());
        Ok(response)
    }

    /// Rewrites an upgrade request, such as a WebSocket handshake, for the aggregated server, and
    /// returns the backend to connect to.
    pub fn prepare_upgrade(
        &self,
        services: &dyn Services,
        sender: Sender<'_>,
        request: &mut Request<()>,
    ) -> Result<Backend, ForwardError> {
        let config = self.tls.as_ref().filter(|_| self.is_available());
        let config = Arc::clone(config.ok_or(ForwardError::Unavailable)?);
        let client = self.client.as_ref().map_err(|_| ForwardError::Unavailable)?;

        let addresses = self.rewrite_request(services, sender, request)?;
        let mut replicas = client.order(&addresses).into_iter();
        let first = replicas.next().ok_or(ForwardError::Unavailable)?;
        set_forwarded_host(request.headers_mut(), first);
        let Address(address) = first;

        let url = std::mem::take(request.uri_mut());
        *request.uri_mut() = url.path_and_query().cloned().map(Uri::from).unwrap_or_default();
        if let Some(authority) = url.authority() {
            request.headers_mut().insert(HOST, authority.as_str().parse()?);
        }

        Ok(Backend {
            host: address.host().trim_matches(['[', ']']).to_owned(),
            port: address.port_u16().unwrap_or(443),
            fallbacks: replicas.filter_map(|replica| replica.0.as_str().parse().ok()).collect(),
            reach: Reach::Any,
            tls: Some(Tls { config, name: url.host().unwrap_or_default().to_owned() }),
            connect_max: CONNECT_MAX,
        })
    }

    /// Sets a request's URL to that of the aggregated server, and adds the front proxy headers.
    /// Returns the addresses of the server's replicas.
    fn rewrite_request<B>(
        &self,
        services: &dyn Services,
        sender: Sender<'_>,
        request: &mut Request<B>,
    ) -> Result<Vec<Address>, ForwardError> {
        let addresses = self.addresses(services).map_err(ForwardError::Unreachable)?;
        let path = path_and_query(request.uri()).map_err(|why| why.to_string());
        let url = path.and_then(|path| self.url(&path)).map_err(ForwardError::Unreachable)?;
        *request.uri_mut() = url;
        *request.version_mut() = Version::HTTP_11;
        let path = request.uri().path().to_owned();
        rewrite_headers(request.headers_mut(), sender, &path)?;
        Ok(addresses)
    }
}

fn set_forwarded_host(headers: &mut HeaderMap, Address(address): &Address) {
    if let Ok(value) = address.as_str().parse() {
        headers.insert("x-forwarded-host", value);
    }
}

fn rewrite_headers(
    headers: &mut HeaderMap,
    Sender { user, peer, audit_id }: Sender<'_>,
    path: &str,
) -> Result<(), InvalidHeaderValue> {
    remove_from_request(headers);
    headers.insert("x-forwarded-for", peer.to_string().parse()?);
    headers.insert("x-forwarded-proto", HeaderValue::from_static("https"));
    headers.insert("x-forwarded-uri", HeaderValue::from_bytes(path.as_bytes())?);
    headers.insert("audit-id", HeaderValue::from_bytes(audit_id)?);
    set_identity_headers(headers, user)
}

/// Writes the user into the `X-Remote-*` headers, which aggregated servers usually have in their
/// `--requestheader-*` flags.
pub(super) fn set_identity_headers(
    headers: &mut HeaderMap,
    user: &User,
) -> Result<(), InvalidHeaderValue> {
    static LEFT_OUT: LogLimit = LogLimit::new();

    let value = |text: &str| HeaderValue::from_bytes(text.as_bytes());
    // A name with spaces around it must be an error. A line break in its place produces one,
    // because it is not a valid header value.
    let name = if arrives_unchanged(&user.name) { &user.name } else { "\n" };
    headers.insert("x-remote-user", value(name)?);
    if !user.uid.is_empty() {
        headers.insert("x-remote-uid", value(&user.uid)?);
    }

    // A group with spaces around it is left out. In RBAC, that can only reduce the user's
    // permissions.
    for group in &user.groups {
        if arrives_unchanged(group) {
            headers.append("x-remote-group", value(group)?);
        } else if LEFT_OUT.admit(group).is_some() {
            tracing::warn!(
                group,
                "aggregated servers do not get a group that has spaces around it"
            );
        }
    }

    for (key, values) in &user.extra {
        let Ok(name) =
            HeaderName::try_from(format!("x-remote-extra-{}", utf8_percent_encode(key, RESERVED)))
        else {
            continue;
        };
        for each in values {
            headers.append(&name, value(each)?);
        }
    }
    Ok(())
}

/// Whether a name has no spaces or tabs around it. HTTP strips them from a header value, so the
/// server would see a different user or group.
fn arrives_unchanged(name: &str) -> bool {
    name.trim_matches([' ', '\t']) == name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_can_neither_add_to_its_identity_nor_remove_from_it() {
        let sent = [
            ("x-remote-user", "root"),
            ("x-remote-group", "system:masters"),
            ("x-remote-extra-scopes", "all"),
            ("connection", "X-Remote-User, x-a"),
            ("x-a", "a"),
            ("x-forwarded-for", "10.0.0.1"),
            ("x-forwarded-host", "claimed"),
            ("x-forwarded-user", "root"),
            ("x_remote_group", "system:masters"),
            ("impersonate-user", ""),
            ("impersonate-user", "root"),
            ("x-http-method-override", "DELETE"),
            ("x-original-url", "/other"),
            ("accept", "*/*"),
        ];

        let mut headers: HeaderMap = sent
            .into_iter()
            .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
            .collect();

        let mut user = User::new("zoë").with_groups(["a", "b"]);
        user.extra.insert("example.com/k".to_owned(), vec!["v".to_owned()]);
        rewrite_headers(
            &mut headers,
            Sender { user: &user, peer: [192, 0, 2, 1].into(), audit_id: "ü".as_bytes() },
            "/apis/ç",
        )
        .unwrap();
        set_forwarded_host(&mut headers, &Address("b:1".parse().unwrap()));

        let mut found: Vec<_> = headers
            .iter()
            .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())))
            .collect();
        found.sort();
        let expected = [
            "accept: */*",
            "audit-id: ü",
            "x-forwarded-for: 192.0.2.1",
            "x-forwarded-host: b:1",
            "x-forwarded-proto: https",
            "x-forwarded-uri: /apis/ç",
            "x-remote-extra-example.com%2fk: v",
            "x-remote-group: a",
            "x-remote-group: b",
            "x-remote-user: zoë",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn a_name_that_would_arrive_as_another_is_not_sent() {
        assert!(set_identity_headers(&mut HeaderMap::new(), &User::new("root ")).is_err());
        let user = User::new("a b").with_groups(["\tsystem:masters", "c d", " e"]);
        let mut headers = HeaderMap::new();
        set_identity_headers(&mut headers, &user).unwrap();
        assert_eq!(headers["x-remote-user"], "a b");
        assert_eq!(Vec::from_iter(headers.get_all("x-remote-group")), ["c d"]);
    }
}
