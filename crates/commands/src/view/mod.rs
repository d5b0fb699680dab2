//! `apiserver apf view`: reads a cluster through `kubectl proxy`, and serves a page about it.
//!
//! This process renders the page, with the charts of `simulate`. The page's script fetches the HTML
//! and patches it in. 429s are counted from `/metrics` if possible, because only that response
//! identifies the server process that it comes from.

mod demo;
mod web;

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use insight::live::Monitor;
use parking_lot::Mutex;
use system::output_file::private_directory;
use tokio::net::TcpListener;

use self::demo::Demo;
use crate::remote::poll::{self, now};
use crate::remote::proxy::Proxy;
use crate::remote::{Kubectl, KubectlError};
use crate::server::{Server, ServerError};
use crate::subcommands::apf::view::Arguments;

const LOGIN_ADVICE: &str =
    "To try again, reload the page. If the kubeconfig has changed, start this command again.";

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("cannot listen on 127.0.0.1:{0}: {1}")]
    Listen(u16, #[source] io::Error),
    #[error(transparent)]
    Kubectl(#[from] KubectlError),
    #[error("the system has no random numbers for a token")]
    Token,
    #[error(transparent)]
    Server(#[from] ServerError),
}

/// Serves the page until the future is dropped or kubectl exits. Calls `announce` with its URL.
pub(crate) async fn serve(
    arguments: &Arguments,
    server: &dyn Server,
    announce: impl FnOnce(&str),
) -> Result<(), Error> {
    let cannot_listen = |error| Error::Listen(arguments.port, error);
    let listener =
        TcpListener::bind((Ipv4Addr::LOCALHOST, arguments.port)).await.map_err(cannot_listen)?;
    let address = listener.local_addr().map_err(cannot_listen)?;

    // The directory is private, because it has the demo's keys.
    let directory = arguments.demo.then(|| private_directory("apf-view-"));
    let directory = directory.transpose().map_err(KubectlError::Directory)?;
    let demo = directory.as_ref().map(|it| Demo::start(server, it.path())).transpose()?;

    let kubeconfig = demo.as_ref().map(|demo| &demo.kubeconfig).or(arguments.kubeconfig.as_ref());
    let kubectl = Kubectl { kubeconfig: kubeconfig.cloned(), context: arguments.context.clone() };
    let context = kubectl.resolve()?;
    let cluster = format!("{} at {}", context.name, context.server);
    let paths = poll::PATHS.into_iter().chain(demo.is_some().then_some(demo::PATH));
    let mut proxy = Proxy::start(&kubectl, paths).await?;
    let upstream = Arc::new(proxy.upstream(LOGIN_ADVICE));

    let monitor = Arc::new(Mutex::new(Monitor::new(now())));
    let token = web::token().ok_or(Error::Token)?;
    announce(&format!("http://{address}/#token={token}"));
    let page = web::router(web::Page {
        monitor: Arc::clone(&monitor),
        upstream: Arc::clone(&upstream),
        cluster,
        token,
    });

    tokio::select! {
        served = axum::serve(listener, page) => served.map_err(cannot_listen),
        never = poll::run(&upstream, &monitor) => match never {},
        () = demo::traffic(&upstream), if demo.is_some() => Ok(()),
        error = proxy.ended() => Err(error.into()),
    }
}
