//! Asks a backend to switch protocols, and says how the two connections are then joined.

use bytes::Bytes;
use http::header::{
    CONNECTION, CONTENT_LENGTH, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_EXTENSIONS, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use crate::backend::Backend;
use crate::channels::{self, Streams};
use crate::error::Error;
use crate::headers::{listed, remove_hop_by_hop};
use crate::{outcome, splice, tunnel};

const SPDY: &str = "SPDY/3.1";
const WEB_SOCKET: &str = "websocket";
const STREAM_PROTOCOL: HeaderName = HeaderName::from_static("x-stream-protocol-version");
/// The WebSocket subprotocol of exec and attach that can close stdin. `SPDY_CHANNELS` has the same
/// streams over SPDY.
const CHANNELS: &str = "v5.channel.k8s.io";
const SPDY_CHANNELS: &str = "v4.channel.k8s.io";
/// The prefix of the WebSocket subprotocols that tunnel SPDY.
const TUNNEL_PREFIX: &str = "SPDY/3.1+";

/// A client's request to switch protocols.
#[derive(Debug)]
pub struct Upgrade {
    protocol: HeaderValue,
    /// `Sec-WebSocket-Accept`, if the request is a valid WebSocket handshake.
    accept: Option<String>,
    subprotocols: Vec<String>,
    join: Join,
}

/// How the two connections are joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Join {
    /// Each side gets the other's bytes.
    Bytes,
    /// The client's WebSocket channels are translated to SPDY streams.
    Channels(Streams),
    /// The client's WebSocket messages carry SPDY.
    Tunnel,
}

/// A backend's response to an [`Upgrade`].
#[derive(Debug)]
pub enum Answer {
    /// The client gets a 101 Switching Protocols.
    Switched(Switched),
    /// The backend's error response, to pass on to the client. The backend connection is not
    /// reused.
    Refused(Response<Incoming>),
}

/// An accepted upgrade: the headers of the client's 101, and the backend connection to join.
#[derive(Debug)]
pub struct Switched {
    headers: HeaderMap,
    /// The connection on which the backend has switched protocols, or the Status that says why not.
    backend: Result<Upgraded, Value>,
    join: Join,
}

impl Upgrade {
    /// Parses the upgrade from a request's original headers, or returns `None` if it asks for none.
    /// The connections are joined by `Join::Bytes` unless that is changed afterwards.
    #[must_use]
    pub fn requested(headers: &HeaderMap) -> Option<Self> {
        listed(headers, &CONNECTION).find(|name| name.eq_ignore_ascii_case("upgrade"))?;
        let protocol = headers.get(UPGRADE)?.clone();
        let is_web_socket = is_protocol(&protocol, WEB_SOCKET)
            && headers.get(SEC_WEBSOCKET_VERSION).is_some_and(|version| version == "13");
        let key = headers.get(SEC_WEBSOCKET_KEY).filter(|_| is_web_socket);
        Some(Self {
            protocol,
            accept: key.map(|key| derive_accept_key(key.as_bytes())),
            subprotocols: listed(headers, &SEC_WEBSOCKET_PROTOCOL).map(String::from).collect(),
            join: Join::Bytes,
        })
    }

    /// Translates `v5.channel.k8s.io` to SPDY, if the client offers it.
    pub fn translate(&mut self, streams: Streams) {
        if self.accept.is_some() && self.subprotocols.iter().any(|name| name == CHANNELS) {
            self.join = Join::Channels(streams);
        }
    }

    /// Unwraps SPDY from the client's WebSocket messages, if the client offers such a tunnel.
    pub fn unwrap_tunnel(&mut self) {
        if self.accept.is_some() && self.tunnelled().next().is_some() {
            self.join = Join::Tunnel;
        }
    }

    /// How the connections will be joined.
    #[must_use]
    pub const fn join(&self) -> Join {
        self.join
    }

    fn tunnelled(&self) -> impl Iterator<Item = &str> {
        let inner = self.subprotocols.iter().filter_map(|name| name.strip_prefix(TUNNEL_PREFIX));
        inner.filter(|name| name.ends_with(".k8s.io"))
    }

    /// The SPDY stream protocols to offer to the backend, if this server terminates the WebSocket.
    fn offered(&self) -> Option<Vec<&str>> {
        match self.join {
            Join::Bytes => None,
            Join::Channels(_) => Some(vec![SPDY_CHANNELS]),
            Join::Tunnel => Some(self.tunnelled().collect()),
        }
    }

    /// Sends the request, from which the hop-by-hop headers have been removed.
    ///
    /// # Errors
    ///
    /// [`Error`], also for a redirect or a success other than 101. With `Join::Channels`, a backend
    /// failure is instead sent as a Status over the accepted WebSocket, because many clients cannot
    /// read the body of a refused handshake.
    pub async fn ask(self, backend: &Backend, request: Request<()>) -> Result<Answer, Error> {
        let url = format!("https://{}{}", backend.authority(), request.uri());
        let answer = self.ask_backend(backend, request).await;
        let (Join::Channels(_), Some(accept)) = (self.join, &self.accept) else { return answer };
        let status = match answer {
            Ok(Answer::Switched(_)) => return answer,
            Ok(Answer::Refused(response)) => outcome::refused(response).await,
            Err(why) => outcome::failure(&format!("error sending request: Post \"{url}\": {why}")),
        };
        let headers = handshake(accept, CHANNELS)?;
        Ok(Answer::Switched(Switched { headers, backend: Err(status), join: self.join }))
    }

    async fn ask_backend(&self, backend: &Backend, request: Request<()>) -> Result<Answer, Error> {
        let is_known = is_protocol(&self.protocol, WEB_SOCKET) || is_protocol(&self.protocol, SPDY);
        if backend.is_authenticated() && !is_known {
            return Err(Error::ProtocolNotAllowed);
        }
        let mut response = backend.exchange(self.for_backend(request)?).await?;
        match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => {}
            code if code.as_u16() < 400 => return Err(Error::Status(code.as_u16())),
            _ => return Ok(Answer::Refused(response)),
        }
        let headers = self.for_client(response.headers())?;
        let backend = Ok(hyper::upgrade::on(&mut response).await?);
        Ok(Answer::Switched(Switched { headers, backend, join: self.join }))
    }

    fn for_backend(&self, mut request: Request<()>) -> Result<Request<Empty<Bytes>>, Error> {
        let mut protocol = self.protocol.clone();
        if let Some(offered) = self.offered() {
            *request.method_mut() = Method::POST;
            protocol = HeaderValue::from_static(SPDY);
            let headers = request.headers_mut();
            for name in [
                SEC_WEBSOCKET_EXTENSIONS,
                SEC_WEBSOCKET_KEY,
                SEC_WEBSOCKET_PROTOCOL,
                SEC_WEBSOCKET_VERSION,
                STREAM_PROTOCOL,
            ] {
                headers.remove(name);
            }
            // Limit the count, because the client chooses it and `HeaderMap` has a maximum size.
            for name in offered.into_iter().take(16) {
                headers.append(STREAM_PROTOCOL, value(name)?);
            }
        }
        set_upgrade_headers(request.headers_mut(), protocol);
        Ok(request.map(|()| Empty::new()))
    }

    fn for_client(&self, answered: &HeaderMap) -> Result<HeaderMap, Error> {
        let (Some(offered), Some(accept)) = (self.offered(), &self.accept) else {
            let mut headers = answered.clone();
            remove_hop_by_hop(&mut headers);
            headers.remove(CONTENT_LENGTH);
            set_upgrade_headers(
                &mut headers,
                answered.get(UPGRADE).unwrap_or(&self.protocol).clone(),
            );
            return Ok(headers);
        };
        let chosen = listed(answered, &STREAM_PROTOCOL).find(|name| offered.contains(&&**name));
        let subprotocol = match (self.join, chosen.ok_or(Error::Subprotocol)?) {
            (Join::Tunnel, chosen) => format!("{TUNNEL_PREFIX}{chosen}"),
            _ => CHANNELS.to_owned(),
        };
        handshake(accept, &subprotocol)
    }
}

impl Switched {
    /// The 101 for the client.
    #[must_use]
    pub fn response(&self) -> Response<()> {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        response.headers_mut().clone_from(&self.headers);
        response
    }

    /// Joins the client's connection to the backend's, until they end. Returns whether a translated
    /// command has run to its end.
    pub async fn join(self, client: impl AsyncRead + AsyncWrite + Unpin) -> bool {
        let backend = match self.backend {
            Ok(backend) => TokioIo::new(backend),
            Err(status) => {
                Box::pin(channels::fail(client, &status)).await;
                return false;
            }
        };
        match self.join {
            Join::Bytes => splice::run(client, backend).await,
            Join::Channels(streams) => {
                return Box::pin(channels::run(client, backend, streams)).await;
            }
            Join::Tunnel => Box::pin(tunnel::run(client, backend)).await,
        }
        false
    }
}

/// The headers that accept a WebSocket.
fn handshake(accept: &str, subprotocol: &str) -> Result<HeaderMap, Error> {
    let mut headers = HeaderMap::new();
    set_upgrade_headers(&mut headers, HeaderValue::from_static(WEB_SOCKET));
    headers.insert(SEC_WEBSOCKET_ACCEPT, value(accept)?);
    headers.insert(SEC_WEBSOCKET_PROTOCOL, value(subprotocol)?);
    Ok(headers)
}

fn is_protocol(protocol: &HeaderValue, name: &str) -> bool {
    protocol.as_bytes().eq_ignore_ascii_case(name.as_bytes())
}

fn value(text: &str) -> Result<HeaderValue, http::Error> {
    Ok(HeaderValue::from_bytes(text.as_bytes())?)
}

fn set_upgrade_headers(headers: &mut HeaderMap, protocol: HeaderValue) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, protocol);
}
