//! The etcd stub. It accepts etcd's flags and reports healthy. It stores nothing itself, but gives
//! the server a subdirectory of its `--data-dir`, so that objects last as long as they would in
//! etcd.

use std::ffi::OsString;
use std::fs::DirBuilder;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::serve::Listener;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use system::exit::Exit;
use system::shutdown::Shutdown;
use tokio::net::TcpListener;

use super::grpc;

/// etcd's default for `--listen-client-urls`.
const CLIENT_URL: &str = "http://localhost:2379";
pub(super) const HEALTHY: &str = r#"{"health":"true","reason":""}"#;
/// A POST to this path creates [`STORES`] in the data directory, and returns its absolute path.
/// Without `--data-dir`, the response is a 204.
pub(super) const STORES_ROUTE: &str = "/apiserver/stores";
pub(super) const STORES: &str = "apiserver-stores";
/// A GET of this path returns `--max-request-bytes` as it was given.
pub(super) const LIMIT_ROUTE: &str = "/apiserver/max-request-bytes";
const NOT_ETCD: &str = "this etcd is a stub of `apiserver envtest-assets` and does not serve the \
    etcd API: set TEST_ASSET_ETCD to the path of a real etcd";
/// Lists the flags with an effect, and `--unsafe-no-fsync`, which tests look for in the help.
const HELP: &str = "\
Usage: etcd [flags]

A stand-in that answers GET /health. All flags of etcd are taken.
If a test needs the etcd API, set TEST_ASSET_ETCD to the path of a real etcd.

  --data-dir ''
    Where the API server keeps its objects.
  --listen-client-urls 'http://localhost:2379'
    Where to answer.
  --max-request-bytes '1572864'
    Limits the size of the API server's objects.
  --unsafe-no-fsync 'false'
    Has no effect: writes never wait for the disk.
";

/// The settings of the etcd stub.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Etcd {
    /// The `host:port` addresses to listen on. There is at least one.
    listen: Vec<String>,
    /// Empty if the flag was not given.
    data_dir: PathBuf,
    /// Empty if the flag was not given.
    max_request_bytes: String,
}

impl Etcd {
    /// Parses etcd's flags, without the program name. Unknown flags are ignored.
    ///
    /// # Errors
    ///
    /// [`Exit`] for `--help`, `--version`, and a client URL that lacks a host or a port.
    pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Self, Exit> {
        let mut urls = CLIENT_URL.to_owned();
        let mut data_dir = PathBuf::new();
        let mut max_request_bytes = String::new();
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
                ("data-dir", "") if !flag.ends_with('=') => {
                    data_dir = arguments.next().unwrap_or_default().into();
                }
                ("data-dir", value) => data_dir = value.into(),
                ("max-request-bytes", "") => {
                    max_request_bytes = arguments.next().unwrap_or_default();
                }
                ("max-request-bytes", value) => value.clone_into(&mut max_request_bytes),
                _ => {}
            }
        }

        let listen = urls.split(',').map(authority).collect::<Result<Vec<_>, _>>()?;
        Ok(Self { listen, data_dir, max_request_bytes })
    }
}

/// Host and port of a URL such as `http://127.0.0.1:2379`.
fn authority(url: &str) -> Result<String, Exit> {
    let uri = url.trim().parse::<http::Uri>().ok();
    let authority = uri.as_ref().and_then(http::Uri::authority).filter(|at| at.port().is_some());
    authority.map(ToString::to_string).ok_or_else(|| {
        let quoted = api::quote::go_quote(url);
        Exit::failure([format!("--listen-client-urls: {quoted} is not http://host:port")])
    })
}

/// An etcd stub whose listeners are bound.
pub(crate) struct Bound {
    listeners: Vec<TcpListener>,
    flags: Etcd,
}

impl Etcd {
    /// Binds all listen addresses.
    ///
    /// # Errors
    ///
    /// A one-line message if an address cannot be bound.
    pub(crate) async fn bind(&self) -> Result<Bound, String> {
        let mut listeners = Vec::new();
        for address in &self.listen {
            // If the host resolves to several addresses, the first free one is used.
            let listener = TcpListener::bind(address.as_str()).await;
            listeners.push(listener.map_err(|why| format!("cannot listen on {address}: {why}"))?);
        }
        Ok(Bound { listeners, flags: self.clone() })
    }
}

impl Bound {
    /// The listening URLs, with port 0 replaced by the assigned port.
    #[must_use]
    pub(crate) fn urls(&self) -> Vec<String> {
        let addresses = self.listeners.iter().filter_map(|listener| listener.local_addr().ok());
        addresses.map(|address| format!("http://{address}")).collect()
    }

    /// Serves until shutdown.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        let Etcd { data_dir, max_request_bytes, .. } = self.flags;
        let router = Router::new()
            .route("/health", get(|| async { ([(CONTENT_TYPE, "application/json")], HEALTHY) }))
            // Servers, including older ones, recognize the stub by this 404 with an empty body.
            .route("/version", get(|| async { StatusCode::NOT_FOUND }))
            .route(STORES_ROUTE, post(move || std::future::ready(create_stores(&data_dir))))
            .route(LIMIT_ROUTE, get(move || std::future::ready(max_request_bytes.clone())))
            .fallback(|| async { (StatusCode::NOT_FOUND, NOT_ETCD) });
        let mut served = tokio::task::JoinSet::new();
        for listener in self.listeners {
            served.spawn(serve(listener, router.clone()));
        }
        // Responses are immediate, so there is nothing to drain.
        shutdown.initiated.cancelled().await;
        served.shutdown().await;
    }
}

async fn serve(mut listener: TcpListener, router: Router) {
    loop {
        // axum's `accept` waits and tries again after an error.
        let (stream, _) = Listener::accept(&mut listener).await;
        let service = TowerToHyperService::new(router.clone());
        tokio::spawn(async move {
            if grpc::is_grpc(&stream).await {
                drop(grpc::refuse_calls(stream, NOT_ETCD).await);
            } else {
                drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
            }
        });
    }
}

fn create_stores(data_dir: &Path) -> Response {
    let failed = |why: String| (StatusCode::INSUFFICIENT_STORAGE, why).into_response();
    if data_dir.as_os_str().is_empty() {
        return StatusCode::NO_CONTENT.into_response();
    }
    let stores = data_dir.join(STORES);
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&stores);
    match created.and_then(|()| std::path::absolute(&stores)) {
        Ok(path) => path.into_os_string().into_vec().into_response(),
        Err(error) => failed(format!("{}: {error}", data_dir.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(arguments: &[&str]) -> Result<Etcd, Exit> {
        Etcd::parse(arguments.iter().map(OsString::from))
    }

    #[test]
    fn the_client_urls_are_found_among_other_flags() {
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
