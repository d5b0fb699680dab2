//! Polls a cluster for a fixed time, for `apf top`.

use std::io;
use std::time::Duration;

use insight::Objects;
use insight::live::{Monitor, Source};
use parking_lot::Mutex;
use signal_hook::consts::{SIGHUP, SIGQUIT};
use system::shutdown::{Shutdown, shutdown_on_signal};
use tokio::time::{Instant, sleep, sleep_until};

use super::poll::{self, now};
use super::proxy::Proxy;
use super::upstream::Upstream;
use super::{Kubectl, KubectlError};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
pub(crate) enum SurveyError {
    #[error(transparent)]
    Kubectl(#[from] KubectlError),
    #[error("cannot start to sample: {0}")]
    Start(#[from] io::Error),
    #[error("interrupted before the first sample")]
    Interrupted,
}

/// What was read from a cluster.
pub(crate) struct Survey {
    pub(crate) monitor: Monitor,
    /// The time from the first sample to the last scrape. On a slow server, it exceeds the duration.
    pub(crate) covered: Duration,
    /// `None` if the FlowSchemas and priority levels cannot be read.
    pub(crate) objects: Option<Objects>,
}

impl Survey {
    /// Samples the cluster for `duration`, or until a signal arrives. Calls `progress` each second
    /// with the time that has passed.
    pub(crate) fn take(
        kubectl: &Kubectl,
        duration: Duration,
        progress: impl Fn(Duration),
    ) -> Result<Self, SurveyError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let shutdown = shutdown_on_signal()?;
            // These would end the process at once, and leave `kubectl proxy` running.
            shutdown.initiate_on([SIGHUP, SIGQUIT])?;
            Box::pin(Self::poll(kubectl, duration, progress, &shutdown)).await
        })
    }

    async fn poll(
        kubectl: &Kubectl,
        duration: Duration,
        progress: impl Fn(Duration),
        shutdown: &Shutdown,
    ) -> Result<Self, SurveyError> {
        let start_proxy = || Proxy::start(kubectl, poll::PATHS.into_iter());

        // The time starts after the first requests, which may wait for a person to log in.
        let monitor = Mutex::new(Monitor::summing(now()));
        let connect = async {
            let proxy = start_proxy().await?;
            let upstream = proxy.upstream();
            let objects = read_objects(&upstream, &monitor).await;
            let took = poll::scrape(&upstream, &monitor).await;
            poll::sample(&upstream, &monitor).await;
            Ok::<_, SurveyError>((proxy, upstream, objects, took))
        };
        let connected = shutdown.initiated.run_until_cancelled(connect).await;
        let (mut proxy, upstream, objects, took) = connected.ok_or(SurveyError::Interrupted)??;

        // Nothing can be read, so there is nothing to wait for.
        let has_metrics = monitor.lock().seats().is_some();
        if !has_metrics && !monitor.lock().has_sampled() {
            return Ok(Self { monitor: monitor.into_inner(), covered: Duration::ZERO, objects });
        }

        let start = Instant::now();
        let follow_load = async {
            sleep(poll::FAST_INTERVAL).await;
            poll::follow_load(&upstream, &monitor, took).await
        };
        let show_progress = async {
            loop {
                progress(start.elapsed());
                sleep(PROGRESS_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = shutdown.initiated.cancelled() => {}
            () = sleep_until(start + duration) => {}
            error = proxy.ended() => return Err(error.into()),
            never = follow_load => match never {},
            () = show_progress => {}
        }

        // Without a last scrape, the 429s of up to ten seconds would be missing.
        let mut covered = start.elapsed();
        let finish = async {
            let upstream = if shutdown.initiated.is_cancelled() {
                // A terminal sends Ctrl-C to kubectl too.
                proxy = start_proxy().await?;
                proxy.upstream()
            } else {
                upstream
            };
            poll::sample(&upstream, &monitor).await;
            covered = start.elapsed();
            poll::scrape(&upstream, &monitor).await;
            Ok::<_, SurveyError>(())
        };
        let is_interrupted = shutdown.initiated.is_cancelled();
        let next_signal = if is_interrupted { &shutdown.immediate } else { &shutdown.initiated };
        next_signal.run_until_cancelled(finish).await.transpose()?;

        Ok(Self { monitor: monitor.into_inner(), covered, objects })
    }
}

async fn read_objects(upstream: &Upstream, monitor: &Mutex<Monitor>) -> Option<Objects> {
    let objects = poll::read_objects(upstream).await;
    objects.map_err(|why| monitor.lock().fail(Source::Objects, why.to_string())).ok()
}
