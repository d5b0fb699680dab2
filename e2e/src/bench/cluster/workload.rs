//! The phases of the workload, in order.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::driver::{self, Driver, FULL_WATCHES, count_pods, milliseconds_per_request};
use super::manifests::manifest;
use super::objects::{self, Pod, pods_of_app, pods_of_node};
use super::table::{Figure, Unit};
use super::watchers::Http;
use super::{Encoding, Size};
use crate::bench::common::SETTLED_WAIT;
use crate::case::{Body, Call};
use crate::clock::{now, poll};
use crate::error::Error;
use crate::harness::{APPLY_PATCH, Folder, Program, wait_until};

// The maximum number of requests in one round of a phase. A smaller cluster gets fewer.
const PATCHES: usize = 2_000;
const PATCHES_UNDER_NODE_WATCHES: usize = 2_000;
const PATCHES_UNDER_FULL_WATCHES: usize = 300;
const MIXED_CREATES: usize = 3_000;
const SITES: usize = 1_500;
const GETS: usize = 2_000;
const LISTS: usize = 200;

/// The patches under unfiltered watches are split into rounds with new watches, because in one long
/// round kube-apiserver would end the watches that fall behind.
const FULL_WATCH_ROUNDS: usize = 3;

/// Makes lists come from the watch cache. With an etcd older than 3.4.31 or 3.5.13, kube-apiserver
/// reads other lists from etcd.
const CACHED: &str = "&resourceVersion=0";

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const ALL_SITES: &str = "/apis/example.test/v1/sites";

/// A server whose pods were all deleted.
pub(super) struct EmptiedServer {
    driver: Driver,
    figures: Vec<Figure>,
    _folder: Folder,
}

impl EmptiedServer {
    /// Waits for `rest`, samples memory once more, and returns all figures.
    pub(super) fn rest(mut self, rest: Duration) -> Vec<Figure> {
        std::thread::sleep(rest);
        let name = format!("memory {} s after deleting all pods", rest.as_secs());
        self.figures.push(Figure::memory(name, self.driver.running.resident_kilobytes()));
        self.figures
    }
}

pub(super) fn run(
    program: &Program,
    size: Size,
    encoding: Encoding,
) -> Result<EmptiedServer, Error> {
    let folder = Folder::new()?;
    let mut driver = Driver::new(driver::start(program, folder.path(), size)?, size, encoding)?;
    let idle = driver.running.resident_kilobytes();

    let mut figures = creates(&driver)?;
    let with_pods = driver.running.resident_kilobytes();
    check_first_pod(&driver)?;
    figures.extend(reads(&driver)?);
    figures.extend(patches(&mut driver)?);
    figures.push(time("apply a custom resource", applies(&driver)?));

    let at_the_end = driver.running.resident_kilobytes();
    let of_etcd = driver.running.etcd_kilobytes();
    let restart = restart(program, &driver, folder.path())?;
    figures.push(time("update a custom resource's status", status_updates(&driver)?));
    figures.push(time("create objects of mixed shapes", mixed_creates(&driver)?));
    figures.push(time("delete a pod", deletions(&driver)?));

    let for_a_pod = with_pods.saturating_sub(idle) as f64 / size.pods as f64;
    figures.extend([
        Figure::memory("memory without pods", idle),
        Figure::memory("memory with the pods", with_pods),
        Figure::new("memory for a pod", for_a_pod, Unit::Kilobytes),
        Figure::memory("memory at the end", at_the_end),
        Figure::memory("memory at the end, without etcd", at_the_end.saturating_sub(of_etcd)),
    ]);
    figures.extend(restart);
    Ok(EmptiedServer { driver, figures, _folder: folder })
}

fn time(name: impl Into<String>, milliseconds: f64) -> Figure {
    Figure::new(name, milliseconds, Unit::ProcessorMilliseconds)
}

fn creates(driver: &Driver) -> Result<Vec<Figure>, Error> {
    let pods = driver.size.pods;
    let etcd = driver.running.etcd_stopwatch()?;
    let whole = driver.create_pods(0..pods)?;
    let of_etcd = milliseconds_per_request(etcd.used()?, pods);
    Ok(vec![time("create a pod", whole), time("create a pod, without etcd", whole - of_etcd)])
}

/// Checks that the first pod was stored as if it had been created with JSON.
fn check_first_pod(driver: &Driver) -> Result<(), Error> {
    let stored = driver.first_pod()?;
    // The dry run uses the next pod's namespace, where the first pod's name is free.
    let dry_run = Call::of("POST", format!("{}?dryRun=All", driver.pod(1).collection()))
        .with_header("Content-Type", Encoding::Json.media_type())
        .with_body(Body::Bytes(driver.pod(0).body(Encoding::Json)));
    let expected = driver.target().require(&dry_run)?;
    for field in ["/spec", "/metadata/labels"] {
        let [stored, expected] =
            [&stored, &expected].map(|pod| pod.pointer(field).unwrap_or_default());
        if stored != expected {
            return Err(Error::Http(format!("{field} of a pod is {stored}, not {expected}")));
        }
    }
    Ok(())
}

fn reads(driver: &Driver) -> Result<[Figure; 3], Error> {
    let Size { pods, nodes } = driver.size;
    let apps = Pod::apps(driver.size);
    driver.expect_pods(pods_of_node(0) + CACHED, pods.div_ceil(nodes))?;
    driver.expect_pods(pods_of_app(0) + CACHED, pods.div_ceil(apps))?;
    let get = driver.read(GETS.min(pods), |number| driver.pod(number).path())?;
    let of_node = driver.read(LISTS.min(nodes), |node| pods_of_node(node) + CACHED)?;
    let of_app = driver.read(LISTS.min(apps), |app| pods_of_app(app) + CACHED)?;
    Ok([
        time("get a pod", get),
        time("list the pods of one node", of_node),
        time("list pods by label", of_app),
    ])
}

fn patches(driver: &mut Driver) -> Result<[Figure; 4], Error> {
    let Size { pods, nodes } = driver.size;
    let unwatched = driver.patch_pods(PATCHES.min(pods), &mut [])?;

    let count = PATCHES_UNDER_NODE_WATCHES.min(pods);
    let by_nodes = driver.patch_pods(count, &mut driver.watch_nodes(count)?)?;

    let count = PATCHES_UNDER_FULL_WATCHES.min(pods);
    let rounds = FULL_WATCH_ROUNDS.min(pods / count);
    let mut under_full_watches = |http| {
        let round = |_| driver.patch_pods(count, &mut driver.watch_all(count, http)?);
        (0..rounds).map(round).sum::<Result<f64, Error>>().map(|sum| sum / rounds as f64)
    };
    let by_all = under_full_watches(Http::One)?;
    let over_http_2 = under_full_watches(Http::Two)?;
    Ok([
        time("patch a pod's status", unwatched),
        time(format!("a patch under {nodes} watches by node"), by_nodes),
        time(format!("a patch under {FULL_WATCHES} watches of all pods"), by_all),
        time(format!("a patch under {FULL_WATCHES} watches over HTTP/2"), over_http_2),
    ])
}

/// Measures server-side applies that change existing custom resources. They use JSON, because
/// custom resources have no protobuf encoding.
fn applies(driver: &Driver) -> Result<f64, Error> {
    let target = driver.target();
    target.require(&Call::json("POST", CRDS, &objects::crd()))?;
    wait_until("the CRD", SETTLED_WAIT, || {
        driver.running.targets().all(|it| it.serves(ALL_SITES))
    })?;
    let apply = |max_replicas| {
        move |number| {
            let (path, site) = objects::site(number, max_replicas);
            Call::patch(format!("{path}?fieldManager=bench"), APPLY_PATCH, &site)
        }
    };

    let count = SITES.min(driver.size.pods);
    driver.write(0..count, 201, apply(5))?;
    driver.write(0..count, 200, apply(6))
}

/// Measures two status updates of each custom resource: one adds the status, and one changes it.
fn status_updates(driver: &Driver) -> Result<f64, Error> {
    let round = |replicas| {
        let sites = driver.target().require(&Call::get(ALL_SITES))?;
        driver.write(0..SITES.min(driver.size.pods), 200, |number| {
            let (path, site) = objects::site_with_status(sites["items"][number].clone(), replicas);
            Call::json("PUT", path, &site)
        })
    };
    Ok(round(1)?.midpoint(round(2)?))
}

/// Measures creates of several kinds. The request bodies are JSON, whatever the driver's encoding.
fn mixed_creates(driver: &Driver) -> Result<f64, Error> {
    driver.write(0..MIXED_CREATES.min(driver.size.pods), 201, |number| {
        let (path, object) = manifest(number);
        driver.request("POST", path).with_body(Body::Json(object))
    })
}

/// Measures a restart: starts a second server on a copy of the files, as a kill would leave them.
/// The first server stays alive, because its memory is the last figure.
fn restart(program: &Program, driver: &Driver, files: &Path) -> Result<[Figure; 2], Error> {
    let Size { pods, nodes } = driver.size;
    let copied = Folder::new()?;
    driver.running.while_paused(|| {
        copy(files, copied.path()).map_err(Error::file(files))?;
        let begin = now();
        let restarted = driver::start(program, copied.path(), driver.size)?;
        restarted.wait_for_timed_start()?;
        let list = driver.request("GET", pods_of_node(0) + CACHED);
        let listed = || count_pods(restarted.target(), &list).ok();
        if poll(SETTLED_WAIT, Duration::from_millis(10), listed) != Some(pods.div_ceil(nodes)) {
            return Err(Error::Http("pods are missing after a restart".to_owned()));
        }
        Ok([
            Figure::new(
                "restart until pods are listed",
                begin.elapsed().as_secs_f64(),
                Unit::Seconds,
            ),
            Figure::memory("memory after the restart", restarted.resident_kilobytes()),
        ])
    })
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            std::fs::create_dir(&to)?;
            std::fs::set_permissions(&to, entry.metadata()?.permissions())?;
            copy(&entry.path(), &to)?;
        } else {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}

fn deletions(driver: &Driver) -> Result<f64, Error> {
    let cost = driver.write(0..driver.size.pods, 200, |number| {
        driver.request("DELETE", format!("{}?gracePeriodSeconds=0", driver.pod(number).path()))
    })?;
    driver.expect_pods("/api/v1/pods?limit=1".to_owned(), 0)?;
    Ok(cost)
}
