//! The phases of the workload, in order.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::manifests::manifest;
use super::objects::{self, Pod, pods_of_app, pods_of_node};
use super::session::{self, FULL_WATCHES, Session, count_pods, each};
use super::table::{Figure, Unit};
use super::watchers::Http;
use super::{Encoding, Size};
use crate::bench::common::SETTLED_WAIT;
use crate::case::{Body, Call};
use crate::clock::{now, poll};
use crate::error::Error;
use crate::harness::{APPLY_PATCH, Folder, Program, wait_until};

/// The maximum number of requests in each phase. A small cluster gets one per pod.
const PATCHES: usize = 2_000;
const PATCHES_UNDER_NODE_WATCHES: usize = 2_000;
const PATCHES_UNDER_FULL_WATCHES: usize = 300;
const MIXED_CREATES: usize = 3_000;
const SITES: usize = 1_500;
const GETS: usize = 2_000;
const LISTS: usize = 200;

/// The patches under full watches are repeated with new watches, because in one long phase
/// kube-apiserver would end those that fall behind.
const FULL_WATCH_ROUNDS: usize = 3;

/// Makes lists come from the watch cache. With etcd 3.4, kube-apiserver reads other lists from
/// etcd.
const CACHED: &str = "&resourceVersion=0";

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const ALL_SITES: &str = "/apis/example.test/v1/sites";

/// A server whose pods were all deleted.
pub(super) struct Emptied {
    session: Session,
    figures: Vec<Figure>,
    _folder: Folder,
}

impl Emptied {
    /// Waits for `rest`, samples memory once more, and returns all figures.
    pub(super) fn rest(mut self, rest: Duration) -> Vec<Figure> {
        std::thread::sleep(rest);
        let name = format!("memory {} s after deleting all pods", rest.as_secs());
        self.figures.push(Figure::memory(name, self.session.running.resident_kilobytes()));
        self.figures
    }
}

pub(super) fn run(program: &Program, size: Size, encoding: Encoding) -> Result<Emptied, Error> {
    let folder = Folder::new()?;
    let mut session = Session::new(session::start(program, folder.path(), size)?, size, encoding)?;
    let idle = session.running.resident_kilobytes();
    let mut figures = creates(&session)?;
    let with_pods = session.running.resident_kilobytes();
    check_first_pod(&session)?;
    figures.extend(reads(&session)?);
    figures.extend(patches(&mut session)?);
    figures.push(time("apply a custom resource", applies(&session)?));
    let at_the_end = session.running.resident_kilobytes();
    let of_etcd = session.running.etcd_kilobytes();
    let restart = restart(program, &session, folder.path())?;
    figures.push(time("update a custom resource's status", status_updates(&session)?));
    figures.push(time("create objects of mixed shapes", mixed_creates(&session)?));
    figures.push(time("delete a pod", deletions(&session)?));
    let for_a_pod = with_pods.saturating_sub(idle) as f64 / size.pods as f64;
    figures.extend([
        Figure::memory("memory without pods", idle),
        Figure::memory("memory with the pods", with_pods),
        Figure::new("memory for a pod", for_a_pod, Unit::Kilobytes),
        Figure::memory("memory at the end", at_the_end),
        Figure::memory("memory at the end, without etcd", at_the_end.saturating_sub(of_etcd)),
    ]);
    figures.extend(restart);
    Ok(Emptied { session, figures, _folder: folder })
}

fn time(name: impl Into<String>, milliseconds: f64) -> Figure {
    Figure::new(name, milliseconds, Unit::ProcessorMilliseconds)
}

fn creates(session: &Session) -> Result<Vec<Figure>, Error> {
    let (pods, etcd) = (session.size.pods, session.running.etcd_stopwatch()?);
    let whole = session.create_pods(0..pods)?;
    let of_etcd = each(etcd.used()?, pods);
    Ok(vec![time("create a pod", whole), time("create a pod, without etcd", whole - of_etcd)])
}

/// Fails unless the stored pod is the one that JSON describes, whatever encoding created it.
fn check_first_pod(session: &Session) -> Result<(), Error> {
    let stored = session.first_pod()?;
    // Another namespace, so that the name is free.
    let dry_run = Call::of("POST", format!("{}?dryRun=All", session.pod(1).collection()))
        .with_header("Content-Type", Encoding::Json.media_type())
        .with_body(Body::Bytes(session.pod(0).body(Encoding::Json)));
    let expected = session.target().require(&dry_run)?;
    for field in ["/spec", "/metadata/labels"] {
        let [stored, expected] =
            [&stored, &expected].map(|pod| pod.pointer(field).unwrap_or_default());
        if stored != expected {
            return Err(Error::Http(format!("{field} of a pod is {stored}, not {expected}")));
        }
    }
    Ok(())
}

fn reads(session: &Session) -> Result<[Figure; 3], Error> {
    let Size { pods, nodes } = session.size;
    let apps = Pod::apps(session.size);
    session.expect_pods(pods_of_node(0) + CACHED, pods.div_ceil(nodes))?;
    session.expect_pods(pods_of_app(0) + CACHED, pods.div_ceil(apps))?;
    let get = session.read(GETS.min(pods), |number| session.pod(number).path())?;
    let of_node = session.read(LISTS.min(nodes), |node| pods_of_node(node) + CACHED)?;
    let of_app = session.read(LISTS.min(apps), |app| pods_of_app(app) + CACHED)?;
    Ok([
        time("get a pod", get),
        time("list the pods of one node", of_node),
        time("list pods by label", of_app),
    ])
}

fn patches(session: &mut Session) -> Result<[Figure; 4], Error> {
    let Size { pods, nodes } = session.size;
    let unwatched = session.patch_pods(PATCHES.min(pods), &mut [])?;

    let count = PATCHES_UNDER_NODE_WATCHES.min(pods);
    let by_nodes = session.patch_pods(count, &mut session.watch_nodes(count)?)?;

    let count = PATCHES_UNDER_FULL_WATCHES.min(pods);
    let rounds = FULL_WATCH_ROUNDS.min(pods / count);
    let mut under_full_watches = |http| {
        let round = |_| session.patch_pods(count, &mut session.watch_all(count, http)?);
        (0..rounds).map(round).sum::<Result<f64, Error>>().map(|sum| sum / rounds as f64)
    };
    let (by_all, over_http_2) = (under_full_watches(Http::One)?, under_full_watches(Http::Two)?);
    Ok([
        time("patch a pod's status", unwatched),
        time(format!("a patch under {nodes} watches by node"), by_nodes),
        time(format!("a patch under {FULL_WATCHES} watches of all pods"), by_all),
        time(format!("a patch under {FULL_WATCHES} watches over HTTP/2"), over_http_2),
    ])
}

/// Measures applies that change existing custom resources. These have no protobuf encoding.
fn applies(session: &Session) -> Result<f64, Error> {
    let target = session.target();
    target.require(&Call::json("POST", CRDS, &objects::crd()))?;
    wait_until("the CRD", SETTLED_WAIT, || {
        session.running.targets().all(|it| it.serves(ALL_SITES))
    })?;
    let apply = |max_replicas| {
        move |number| {
            let (path, site) = objects::site(number, max_replicas);
            Call::patch(format!("{path}?fieldManager=bench"), APPLY_PATCH, &site)
        }
    };
    let count = SITES.min(session.size.pods);
    session.write(0..count, 201, apply(5))?;
    session.write(0..count, 200, apply(6))
}

/// Measures the first status of each custom resource that was applied, and a change of it.
fn status_updates(session: &Session) -> Result<f64, Error> {
    let round = |replicas| {
        let sites = session.target().require(&Call::get(ALL_SITES))?;
        session.write(0..SITES.min(session.size.pods), 200, |number| {
            let (path, site) = objects::site_with_status(sites["items"][number].clone(), replicas);
            Call::json("PUT", path, &site)
        })
    };
    Ok(round(1)?.midpoint(round(2)?))
}

/// Manifests are sent as JSON in either encoding.
fn mixed_creates(session: &Session) -> Result<f64, Error> {
    session.write(0..MIXED_CREATES.min(session.size.pods), 201, |number| {
        let (path, object) = manifest(number);
        session.request("POST", path).with_body(Body::Json(object))
    })
}

/// Measures a restart: starts a second server on a copy of the files, as a kill would leave them.
/// The first server stays alive, because its memory is the last figure.
fn restart(program: &Program, session: &Session, files: &Path) -> Result<[Figure; 2], Error> {
    let Size { pods, nodes } = session.size;
    let copied = Folder::new()?;
    session.running.while_paused(|| {
        copy(files, copied.path()).map_err(Error::file(files))?;
        let begin = now();
        let restarted = session::start(program, copied.path(), session.size)?;
        restarted.wait_for_timed_start()?;
        let list = session.request("GET", pods_of_node(0) + CACHED);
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

fn deletions(session: &Session) -> Result<f64, Error> {
    let cost = session.write(0..session.size.pods, 200, |number| {
        session.request("DELETE", format!("{}?gracePeriodSeconds=0", session.pod(number).path()))
    })?;
    session.expect_pods("/api/v1/pods?limit=1".to_owned(), 0)?;
    Ok(cost)
}
