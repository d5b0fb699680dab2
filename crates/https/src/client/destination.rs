//! The address that a request's connection is dialed to. The request's URL keeps the Service's
//! name, which is sent as `:authority`.

use bytes::Bytes;
use http::uri::Authority;
use http::{Request, Uri};

use super::{Address, Cause};

/// A request extension that selects how a Service is named when it is matched against `NO_PROXY`,
/// and in the request to the proxy.
#[derive(Debug, Clone)]
pub enum ProxyTarget {
    /// The replica's address.
    Replica,
    /// The cluster IP, with the Service's port.
    ClusterIp(Authority),
    /// The Service's name, even if it has no address.
    Name,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Destination {
    /// Connects to the URL's host, or to the proxy for that URL.
    Url,
    /// Connects to a Service's address. If that fails or is slow, or there is no address, connects
    /// to `target` through the proxy, if one applies.
    Service { address: Result<Authority, String>, target: Option<Authority> },
}

impl Destination {
    pub(super) fn of(request: &Request<Bytes>, address: Option<&Address>) -> Self {
        let destination = address.map(|address| Self::to_service(request, Ok(address)));
        destination.or_else(|| request.extensions().get::<Self>().cloned()).unwrap_or(Self::Url)
    }

    pub(crate) fn to_service(request: &Request<Bytes>, address: Result<&Address, String>) -> Self {
        let address = address.map(|it| it.0.clone());
        let target = match (request.extensions().get::<ProxyTarget>(), &address) {
            (Some(ProxyTarget::Name), _) => request.uri().authority(),
            (Some(ProxyTarget::ClusterIp(ip)), Ok(_)) => Some(ip),
            _ => address.as_ref().ok(),
        };
        let target = target.cloned();
        Self::Service { address, target }
    }
}

pub(super) fn with_authority(url: &Uri, authority: &Authority) -> Result<Uri, Cause> {
    let mut parts = url.clone().into_parts();
    parts.authority = Some(authority.clone());
    Uri::from_parts(parts).map_err(|error| Cause::Other(error.to_string()))
}
