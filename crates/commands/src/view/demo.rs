//! `--demo`: a small server, and clients that overload it.

use std::f64::consts::TAU;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use settings::config::ManifestSource;
use settings::flags::parse_temporary;
use tokio::time::{Instant, sleep};

use crate::remote::upstream::Upstream;
use crate::server::{Server, ServerError, TemporaryServer};

/// The path that the clients list. A Fault makes these requests slow.
pub(super) const PATH: &str = "/api/v1/pods";

/// A client whose number of busy workers oscillates between the two values of `workers`.
struct Client {
    user: &'static str,
    workers: (u32, u32),
    period_seconds: f64,
}

const CLIENTS: [Client; 6] = [
    Client { user: "system:serviceaccount:ci:test-runner", workers: (2, 44), period_seconds: 50.0 },
    Client {
        user: "system:serviceaccount:ci:image-builder",
        workers: (1, 4),
        period_seconds: 21.0,
    },
    Client { user: "system:serviceaccount:shop:operator", workers: (3, 10), period_seconds: 33.0 },
    Client { user: "system:kube-scheduler", workers: (1, 4), period_seconds: 17.0 },
    Client { user: "dashboard", workers: (0, 3), period_seconds: 13.0 },
    Client { user: "runaway-script", workers: (0, 4), period_seconds: 80.0 },
];

const FLAGS: [&str; 3] =
    ["--enable-rehearsal", "--max-requests-inflight=40", "--max-mutating-requests-inflight=20"];
const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Demo {
    _server: Box<dyn TemporaryServer>,
    pub(super) kubeconfig: PathBuf,
}

impl Demo {
    pub(super) fn start(server: &dyn Server, directory: &Path) -> Result<Self, ServerError> {
        let flags = FLAGS.into_iter().map(Into::into).collect();
        let mut settings = parse_temporary(flags).map_err(|errors| errors.join("; "))?;
        settings.storage.load.push(ManifestSource::Text(include_str!("demo.yaml").to_owned()));
        let server = server.start_temporary(settings)?;
        let kubeconfig = directory.join("kubeconfig");
        server.write_kubeconfig(&kubeconfig)?;
        Ok(Self { _server: server, kubeconfig })
    }
}

/// Sends the clients' requests. Never returns.
pub(super) async fn traffic(upstream: &Upstream) {
    let workers =
        CLIENTS.iter().flat_map(|client| (0..client.workers.1).map(move |number| (client, number)));
    join_all(workers.map(|(client, number)| client.work(number, upstream))).await;
}

impl Client {
    async fn work(&self, number: u32, upstream: &Upstream) {
        let start = Instant::now();
        let (least, most) = self.workers;
        // Stagger the workers, so that they do not send their requests at the same moment.
        sleep(PAUSE * number / most).await;
        loop {
            let wave =
                (1.0 + (TAU * start.elapsed().as_secs_f64() / self.period_seconds).sin()) / 2.0;
            let is_busy = f64::from(number) < f64::from(least) + wave * f64::from(most - least);
            if !is_busy || upstream.get(PATH, &[("impersonate-user", self.user)]).await.is_err() {
                sleep(PAUSE).await;
            }
        }
    }
}
