//! Starts the program of `e2e/oracle`, a reference that serves only CRDs and custom resources.

use std::path::Path;

use super::Plan;
use crate::binary::home;
use crate::case::Call;
use crate::error::Error;
use crate::harness::{Program, Running};
use crate::target::Target;

/// The scenarios and kinds whose sequences need only CRDs and custom resources.
const SCENARIOS: &str = "crd-migration crd-ratcheting crd-rules crd-versions \
    CustomResourceDefinition Gadget Route Shape";

/// The oracle and its etcd. Dropping it kills both.
pub struct Oracle(Running);

impl Oracle {
    /// Starts the oracle and etcd with their files below `folder`, and waits until they are ready.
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
        let program = Program::Oracle { binary: binary.into(), etcd: etcd.into() };
        let running = program.start_with(folder, &[format!("--feature-gates={gates}")])?;
        running.wait_until_ready()?;
        let version = running.target().require(&Call::get("/version"))?;
        let built = format!("1.{}", version["minor"].as_str().unwrap_or("?"));
        if built != release {
            return Err(Error::program(
                "the oracle",
                format!("was built for {built}, not {release}"),
            ));
        }
        Ok(Self(running))
    }

    /// The server's address and tokens.
    #[must_use]
    pub fn target(&self) -> &Target {
        self.0.target()
    }

    /// Adds the oracle's seeds to a plan. A plan for sequences that names no kinds is limited to
    /// the scenarios that the oracle can serve.
    pub fn complete(plan: &mut Plan, sends_sequences: bool) {
        plan.manifests.push(home().join("data/oracle/seeds.yaml"));
        if sends_sequences && plan.kinds.is_empty() {
            plan.kinds = SCENARIOS.split(' ').map(str::to_owned).collect();
        }
    }
}
