//! A stand-in for etcd. It accepts etcd's flags, reports healthy and stores nothing, since the
//! server has its own store.

use std::ffi::OsString;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::time::Duration;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use system::exit::Exit;
use system::shutdown::Shutdown;
use tokio::net::TcpListener;

/// etcd's default for `--listen-client-urls`.
const CLIENT_URL: &str = "http://localhost:2379";
const HEALTHY: &str = r#"{"health":"true","reason":""}"#;
/// A script may start both programs at once, so the stand-in gets about 3 seconds to listen.
const CONNECT_TRIES: u32 = 30;
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_BYTES_MAX: u64 = 1024;
/// Lists the only flag with an effect, and `--unsafe-no-fsync`, which tests look for in the help.
const HELP: &str = "\
Usage: etcd [flags]

A stand-in that answers GET /health and keeps nothing. All flags of etcd are taken.

  --listen-client-urls 'http://localhost:2379'
    Where to answer.
  --unsafe-no-fsync 'false'
    Nothing is written, so nothing waits for a disk.
";

/// The settings of the stand-in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Etcd {
    /// `host:port`, at least one.
    listen: Vec<String>,
}

impl Etcd {
    /// Parses etcd's flags, without the program name. Unknown flags are ignored.
    ///
    /// # Errors
    ///
    /// [`Exit`] for `--help`, `--version`, and URLs on which it cannot listen.
    pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Self, Exit> {
        let mut urls = CLIENT_URL.to_owned();
        let mut arguments = arguments.into_iter().map(|argument| argument.to_string_lossy().into());
        while let Some(argument) = arguments.next() {
            let argument: String = argument;
            let flag = argument.trim_start_matches('-');
            match flag.split_once('=').unwrap_or((flag, "")) {
                ("help" | "h", _) => return Err(Exit::Success(HELP.to_owned())),
                ("version", _) => {
                    let version = settings::config::VERSION;
                    return Err(Exit::Success(format!("etcd stand-in of apiserver {version}\n")));
                }
                ("listen-client-urls", "") => urls = arguments.next().unwrap_or_default(),
                ("listen-client-urls", value) => value.clone_into(&mut urls),
                _ => {}
            }
        }
        let listen = urls.split(',').map(authority).collect::<Result<Vec<_>, _>>()?;
        Ok(Self { listen })
    }

    /// Whether a stand-in answers at an item of `--etcd-servers`. It has no TLS and no Unix socket.
    pub(crate) fn answers_at(server: &str) -> bool {
        let (scheme, rest) = server.split_once("://").unwrap_or(("http", server));
        let address = rest.trim_end_matches('/');
        // No release of the stand-in has `/version`. etcd has, and the 404 of its proxy has a body.
        scheme == "http"
            && ask(address, "/version").is_some_and(|answer| {
                answer.split(' ').nth(1) == Some("404") && answer.ends_with("\r\n\r\n")
            })
            && ask(address, "/health").is_some_and(|answer| answer.ends_with(HEALTHY))
    }
}

/// The response to a GET, with its head.
fn ask(address: &str, path: &str) -> Option<String> {
    let (mut stream, mut answer) = (connect(address)?, String::new());
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer).ok()?;
    Some(answer)
}

/// Connects to `host:port`, and tries again only while the port is closed.
fn connect(address: &str) -> Option<TcpStream> {
    let addresses: Vec<_> = address.to_socket_addrs().ok()?.collect();
    for _ in 0..CONNECT_TRIES {
        let mut is_closed = false;
        for address in &addresses {
            match TcpStream::connect_timeout(address, TIMEOUT) {
                Ok(stream) => return Some(stream),
                Err(error) => is_closed |= error.kind() == ErrorKind::ConnectionRefused,
            }
        }
        if !is_closed {
            break;
        }
        std::thread::sleep(CONNECT_PAUSE);
    }
    None
}

/// Host and port of a URL such as `http://127.0.0.1:2379`.
fn authority(url: &str) -> Result<String, Exit> {
    let uri = url.trim().parse::<http::Uri>().ok();
    let authority = uri.as_ref().and_then(http::Uri::authority).filter(|at| at.port().is_some());
    authority.map(ToString::to_string).ok_or_else(|| {
        let quoted = validation::text::go_quote(url);
        Exit::failure([format!("--listen-client-urls: {quoted} is not http://host:port")])
    })
}

/// The stand-in, listening.
pub struct Bound {
    listeners: Vec<TcpListener>,
}

impl Etcd {
    /// Binds all listen addresses.
    ///
    /// # Errors
    ///
    /// A one-line message if an address cannot be bound.
    pub async fn bind(&self) -> Result<Bound, String> {
        let mut listeners = Vec::new();
        for address in &self.listen {
            // If the host resolves to several addresses, the first free one is used.
            let listener = TcpListener::bind(address.as_str()).await;
            listeners.push(listener.map_err(|why| format!("cannot listen on {address}: {why}"))?);
        }
        Ok(Bound { listeners })
    }
}

impl Bound {
    /// The listening URLs, with port 0 replaced by the assigned port.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        let addresses = self.listeners.iter().filter_map(|listener| listener.local_addr().ok());
        addresses.map(|address| format!("http://{address}")).collect()
    }

    /// Serves `/health` until shutdown.
    pub async fn run(self, shutdown: Shutdown) {
        let router = Router::new()
            .route("/health", get(|| async { ([(CONTENT_TYPE, "application/json")], HEALTHY) }));
        let mut served = tokio::task::JoinSet::new();
        for listener in self.listeners {
            served.spawn(axum::serve(listener, router.clone()).into_future());
        }
        // Responses are immediate, so there is nothing to drain.
        shutdown.initiated.cancelled().await;
        served.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> Result<Etcd, Exit> {
        Etcd::parse(arguments.iter().map(OsString::from))
    }

    #[test]
    fn only_listen_client_urls_has_an_effect() {
        let etcd = parse(&[
            "--data-dir=/d",
            "--listen-client-urls=http://127.0.0.1:1,http://[::1]:2",
            "--listen-peer-urls=http://127.0.0.1:3",
            "--unsafe-no-fsync=true",
            "--whatever",
        ]);
        assert_eq!(etcd.unwrap().listen, ["127.0.0.1:1", "[::1]:2"]);
        assert_eq!(parse(&["--listen-client-urls", "http://h:9"]).unwrap().listen, ["h:9"]);
        assert_eq!(parse(&[]).unwrap().listen, ["localhost:2379"]);
    }

    #[test]
    fn its_help_names_the_flag_that_tests_look_for() {
        let Err(Exit::Success(help)) = parse(&["--help"]) else { panic!("no help") };
        assert!(help.lines().any(|line| line.trim_start().starts_with("--unsafe-no-fsync")));
    }

    #[tokio::test]
    async fn the_assigned_port_is_reported() {
        let bound =
            parse(&["--listen-client-urls=http://127.0.0.1:0"]).unwrap().bind().await.unwrap();
        let [url] = &bound.urls()[..] else { panic!("{:?}", bound.urls()) };
        let port = url.strip_prefix("http://127.0.0.1:").unwrap();
        assert_ne!(port.parse::<u16>().unwrap(), 0);
    }

    #[test]
    fn a_url_without_a_port_is_rejected() {
        assert!(matches!(parse(&["--listen-client-urls=unix://x"]), Err(Exit::Failure(_))));
    }
}
