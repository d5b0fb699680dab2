//! Finds quadratic costs: work that grows with the product of the sizes of two parts of linked
//! objects. See `docs/development/robustness.md`.
//!
//! # How it works
//!
//! A sample is a few linked objects, such as a role, its binding and an access review.
//!
//! 1. Dry runs find each list, map and string of the sample that the server allows to grow.
//! 2. All of them grow at once, in four ways: with repeated items, with distinct items, with long
//!    names too, and beyond what is valid.
//! 3. The objects are created, updated and deleted. In between, a user and a node send a request
//!    that is forbidden.
//! 4. Valgrind counts the blocks of machine code that the server executes, including its
//!    controllers. The test fails if four times the items take more than five times the blocks in
//!    each of six attempts.
//! 5. A server restarts on the large objects of all samples. That may take no more work than the
//!    first start and the trials with these objects together.
//!
//! Memory is not measured. It shows only as the work of filling it. The number of a CRD's versions
//! stays fixed.
//!
//! `GROWTH_SAMPLES=bindings,flows` selects samples. `GROWTH_ITEMS` sets the items that each list
//! gains, up to 1,000; more items find cheaper products.
//!
//! These products remain, as in kube-apiserver:
//!
//! - a LimitRange's defaults and limits, times a pod's containers;
//! - the schema of a list's items, times those items;
//! - CEL expressions and webhook calls, times the size of the object;
//! - the different selectors of aggregated ClusterRoles, times all ClusterRoles;
//! - the lists of an RBAC rule in the escalation check, up to a limit.
//!
//! # Adding a sample
//!
//! When the server begins to watch or evaluate a kind, add a sample to `e2e/data/growth.json`.
//! Write `x-` in each name that may vary (`x_` in CEL), and `1000` for a number that may vary.
//! A list repeats its first item, or gets renamed copies of its last. Set `paced` if the kind's
//! controller pauses between passes.
//!
//! Under `fixed`, name the fields that must not grow, each with the reason. To find the cause of a
//! failure, add fields to `fixed` until the sample passes.

mod counted;
mod enlarge;

use std::collections::BTreeMap;

use e2e::case::{Body, Call, Sender};
use e2e::client::Client;
use e2e::server::Server;
use eventually::wait_for;
use serde::Deserialize;
use serde_json::{Value, json};

use self::enlarge::{GrowthMode, enlarged, places};
use crate::support::{Requests as _, json_call, server_binary};

/// The number of items in the smallest run, whose work is subtracted from that of the larger runs.
const BASE_ITEMS: usize = 8;
const DEFAULT_ITEMS: usize = 240;
/// The largest run adds this many times as many items as the middle run.
const FACTOR: usize = 4;
/// The allowed ratio between the work of the largest and the middle run. It leaves room for
/// sorting, whereas a quadratic cost approaches the square of [`FACTOR`].
const RATIO_MAX: f64 = 5.0;
/// The middle run counts as at least this much work, so that noise cannot produce a high ratio.
const NOISE_BLOCKS: u64 = 2_000_000;
/// A trial that exceeds the ratio is repeated, up to this many times in all.
const ATTEMPTS: usize = 6;

/// One object of a sample. A sample is a list of these.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct SampleObject {
    /// The collection's path, in which `NS` stands for `namespaces/` and the sample's namespace.
    to: String,
    user: Option<String>,
    object: Value,
    /// Fields that do not grow, each with the reason.
    #[serde(default)]
    fixed: BTreeMap<String, String>,
    /// Whether the controller of this kind pauses between passes.
    #[serde(default)]
    paced: bool,
    #[serde(skip)]
    growing: Vec<String>,
}

/// One sample, which grows in one way.
struct GrowthTrial<'a> {
    namespace: &'a str,
    steps: Vec<SampleObject>,
    way: GrowthMode,
}

fn send(client: &mut Client, call: &Call) -> (u16, String) {
    let response = client.call(call).unwrap();
    let start = &response.body[..response.body.len().min(600)];
    (response.head.status, String::from_utf8_lossy(start).into_owned())
}

fn assert_succeeds(client: &mut Client, call: &Call) {
    // A new CRD is served a moment later.
    let (code, text) =
        wait_for("the resource").until(|| send(client, call), |(code, _)| *code != 404);
    assert!(code < 300, "{} got {code}: {text}", call.method);
}

impl SampleObject {
    fn post(&self, query: &str, object: Value) -> Call {
        let user = Sender::Named(self.user.as_deref().unwrap_or("admin").to_owned());
        json_call("POST", format!("{}{query}", self.to), object).sent_by(user)
    }

    fn dry_run(&self, client: &mut Client, way: GrowthMode, count: usize) -> u16 {
        let object = enlarged(&self.object, &self.growing, way, count);
        send(client, &self.post("?dryRun=All", object)).0
    }

    /// Returns the object's path, unless it is a review.
    fn create(&self, client: &mut Client, way: GrowthMode, count: usize) -> Option<String> {
        let valid_count = if way == GrowthMode::Invalid { 0 } else { count };
        let object = enlarged(&self.object, &self.growing, way, valid_count);
        let path = object["metadata"]["name"].as_str().map(|name| format!("{}/{name}", self.to));
        assert_succeeds(client, &self.post("", object));
        if way == GrowthMode::Invalid {
            self.dry_run(client, way, count);
        }
        path
    }
}

impl<'a> GrowthTrial<'a> {
    /// Finds out with dry runs which places of the sample the server allows to grow.
    fn plan(
        server: &Server,
        namespace: &'a str,
        mut steps: Vec<SampleObject>,
        way: GrowthMode,
    ) -> Self {
        let client = &mut Client::connect(server.target()).unwrap();
        let mut paths = Vec::new();

        for step in &mut steps {
            step.to = step.to.replace("NS", &format!("namespaces/{namespace}"));
            if step.user.is_none() {
                assert_succeeds(client, &step.post("?dryRun=All", step.object.clone()));
            }

            let fixed: Vec<_> = step.fixed.keys().cloned().collect();
            for place in places(&step.object, "", way, &fixed) {
                step.growing.push(place);
                if way != GrowthMode::Invalid && step.dry_run(client, way, BASE_ITEMS) >= 300 {
                    step.growing.pop();
                }
            }
            paths.extend(step.create(client, way, BASE_ITEMS));
        }
        delete(client, &paths);
        Self { namespace, steps, way }
    }

    fn create(&self, client: &mut Client, count: usize) -> Vec<String> {
        self.steps.iter().filter_map(|step| step.create(client, self.way, count)).collect()
    }

    /// The work of creating, updating, using and deleting the objects.
    fn work(&self, server: &Server, blocks: &impl Fn() -> u64, count: usize) -> u64 {
        let client = &mut Client::connect(server.target()).unwrap();
        let before = blocks();
        let paths = self.create(client, count);

        // Skip the updates if a controller pauses between passes, because the number of its passes
        // would depend on timing.
        let is_paced = self.way != GrowthMode::Invalid && self.steps.iter().any(|step| step.paced);
        let updated = if is_paced { &[] } else { paths.as_slice() };
        for path in updated {
            let patch = Body::Json(json!({ "metadata": { "annotations": { "changed": "yes" } } }));
            let call = Call::of("PATCH", path).with_body(patch);
            assert_succeeds(
                client,
                &call.with_header("Content-Type", "application/merge-patch+json"),
            );
        }

        // No rule allows these requests, so the authorizers cannot stop at an early match.
        for user in ["alice", "node"] {
            let call = Call::of("GET", format!("/api/v1/namespaces/{}/secrets/s", self.namespace));
            assert_eq!(send(client, &call.sent_by(Sender::Named(user.to_owned()))).0, 403);
        }

        // Wait until the server is idle, so that the controllers see the objects before the
        // deletion.
        blocks();
        if is_paced {
            counted::wait_for_delayed_passes(blocks);
        }
        delete(client, &paths);
        blocks() - before
    }
}

fn delete(client: &mut Client, paths: &[String]) {
    for path in paths.iter().rev() {
        assert_succeeds(client, &Call::of("DELETE", format!("{path}?gracePeriodSeconds=0")));
        wait_for("the deletion")
            .until(|| send(client, &Call::of("GET", path)), |(code, _)| *code == 404);
    }
}

#[test]
#[ignore = "slow: runs the server under Valgrind for several minutes"]
fn no_cost_is_the_product_of_two_parts() {
    if eventually::skip_without("valgrind") {
        return;
    }
    let items = std::env::var("GROWTH_ITEMS").map_or(DEFAULT_ITEMS, |it| it.parse().unwrap());
    let chosen = std::env::var("GROWTH_SAMPLES").ok();
    let text = std::fs::read(e2e::binary::home().join("data/growth.json")).unwrap();
    let mut samples: BTreeMap<String, Vec<SampleObject>> = serde_json::from_slice(&text).unwrap();
    samples.retain(|name, _| chosen.as_ref().is_none_or(|it| it.split(',').any(|it| it == name)));
    assert!(!samples.is_empty(), "no sample is named {chosen:?}");

    let binary = server_binary();
    let [folder, plain_folder] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let server = counted::start(&binary, folder.path());
    let blocks = || counted::blocks(&server, folder.path());
    let mut start_work_max = blocks();

    // Delete the default aggregated roles, because aggregating them would outweigh a sample's work.
    let defaults = ["admin", "edit", "view"]
        .map(|it| format!("/apis/rbac.authorization.k8s.io/v1/clusterroles/{it}"));
    delete(&mut Client::connect(server.target()).unwrap(), &defaults);

    let mut kept = Vec::new();
    let mut findings = Vec::new();
    let plain = counted::launch(&binary, plain_folder.path()).start().unwrap();
    for (name, steps) in &samples {
        for server in [&server, &plain] {
            let namespace = Body::Json(json!({ "metadata": { "name": name } }));
            let call = Call::of("POST", "/api/v1/namespaces").with_body(namespace);
            server.response(&call);
        }
        for way in
            [GrowthMode::Repeated, GrowthMode::Distinct, GrowthMode::Long, GrowthMode::Invalid]
        {
            let trial = GrowthTrial::plan(&plain, name, steps.clone(), way);
            let work = |added| trial.work(&server, &blocks, BASE_ITEMS + added);
            if way == GrowthMode::Repeated {
                // Warm up, so that the one-time work at the first use of a kind is not measured.
                work(0);
            }

            let measure = |_| {
                let [base, small, large] = [0, items / FACTOR, items].map(work);
                let ratio = large.saturating_sub(base) as f64
                    / small.saturating_sub(base).max(NOISE_BLOCKS) as f64;
                eprintln!("{name}, {way:?}: {base}, {small} and {large} blocks, ratio {ratio:.1}");
                (ratio <= RATIO_MAX).then_some(large)
            };
            // Retry, because a controller may make an extra pass in one run. A quadratic cost
            // exceeds the ratio every time.
            match (0..ATTEMPTS).find_map(measure) {
                None => findings.push(format!("{name}, {way:?}")),
                Some(large) if way == GrowthMode::Long => {
                    start_work_max += large;
                    kept.push(trial);
                }
                Some(_) => {}
            }
        }
    }
    assert!(findings.is_empty(), "the work grows faster than the objects: {findings:#?}");

    for trial in kept {
        trial.create(&mut Client::connect(plain.target()).unwrap(), BASE_ITEMS + items);
    }
    drop((plain, server));
    let restarted = counted::start(&binary, plain_folder.path());
    let start_work = counted::blocks(&restarted, plain_folder.path());
    assert!(
        start_work <= start_work_max,
        "a restart takes {start_work} blocks, more than the first start and the writes: {start_work_max}"
    );
}
