//! Starts the program of `e2e/oracle`, a reference that serves only CRDs and custom resources.

use std::path::Path;
use std::time::Duration;

use super::Plan;
use super::compare::Outcome;
use crate::bench::process::{self, Process};
use crate::binary::home;
use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::http::Address;
use crate::target::{TOKENS, Target};

const READY_WAIT: Duration = Duration::from_secs(120);
const READY_POLL: Duration = Duration::from_millis(100);

/// The scenarios and kinds whose sequences need no built-in kind.
const SCENARIOS: &str = "crd-migration crd-ratcheting crd-rules crd-versions \
    CustomResourceDefinition Gadget Route Shape";

/// The oracle and its etcd. Dropping it kills both.
pub struct Oracle {
    target: Target,
    _processes: [Process; 2],
}

impl Oracle {
    /// Starts both with their files below `folder`, and waits until they are ready.
    ///
    /// # Errors
    ///
    /// If a binary does not become ready, or the oracle was built for another release.
    pub fn start(
        binary: &Path,
        etcd: &Path,
        folder: &Path,
        release: &str,
        gates: &str,
    ) -> Result<Self, Error> {
        let (etcd, url) = process::etcd(etcd, folder)?;
        let (port, log) = (process::free_port()?, folder.join("oracle.log"));
        let flags = [
            format!("--secure-port={port}"),
            format!("--etcd-servers={url}"),
            format!("--token-auth-file={}", home().join("data/tokens.csv").display()),
            format!("--feature-gates={gates}"),
        ];
        let mut server = Process::start(binary, &log, &flags)?;
        let target = Target::new(Address::parse(&format!("https://127.0.0.1:{port}"))?, TOKENS);
        let get = |path| target.call(&Call::of("GET", path)).map(|it| Outcome::of(&it));
        let is_ready = || get("/readyz").is_ok_and(|it| it.is_accepted());
        poll(READY_WAIT, READY_POLL, || (server.has_ended() || is_ready()).then_some(()));
        if !is_ready() {
            let log = std::fs::read_to_string(&log).map_err(Error::file(&log))?;
            let last = log.lines().last().unwrap_or_default();
            return Err(Error::program("the oracle", format!("did not become ready: {last}")));
        }
        let built = format!("1.{}", get("/version")?.body["minor"].as_str().unwrap_or("?"));
        if built != release {
            return Err(Error::program(
                "the oracle",
                format!("was built for {built}, not {release}"),
            ));
        }
        Ok(Self { target, _processes: [server, etcd] })
    }

    /// The server's address and tokens.
    #[must_use]
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Adds the oracle's seeds to a plan, and limits sequences to those that it can serve.
    pub fn complete(plan: &mut Plan, sends_sequences: bool) {
        plan.manifests.push(home().join("data/oracle/seeds.yaml"));
        if sends_sequences && plan.kinds.is_empty() {
            plan.kinds = SCENARIOS.split(' ').map(str::to_owned).collect();
        }
    }
}
