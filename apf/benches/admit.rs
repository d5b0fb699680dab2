//! Benchmarks of classifying, admitting and releasing one request.
//!
//! Targets: below 1 µs with the default FlowSchemas, below 3 µs with 100.

#![expect(clippy::expect_used, clippy::panic, reason = "a benchmark that cannot run should say so")]

use std::future::Future;
use std::hint::black_box;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use apf::bootstrap;
use apf::controller::{Admitted, FlowController, Options, Rejected, Request};
use apf::digest::{RequestDigest, ResourceTarget, Target};
use apf::estimate::WorkEstimate;
use apf::gate::RequestDescription;
use apf::moment::Moment;
use apf::queue_wait_limit::QueueWaitLimit;
use apf::queueset::{Arrival, Arrived, Configuration, Effect, Effects, Intake, QueueSet};
use apf::shuffle_shard::{Dealer, flow_hash};
use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::time::SystemClock;
use criterion::{Criterion, criterion_group, criterion_main};
use features::Release;

const LEVEL: &str = "workload-low";

/// A client whose requests match `global-default`, the last FlowSchema before `catch-all`.
struct Client {
    user_name: &'static str,
    groups: Vec<String>,
    details: Arc<RequestDescription>,
}

impl Client {
    fn new(user_name: &'static str) -> Self {
        let groups = vec!["system:authenticated".to_owned()];
        Self { user_name, groups, details: Arc::default() }
    }

    fn request(&self) -> Request<'_> {
        let target = Target::Resource(ResourceTarget {
            verb: "get",
            api_group: "apps",
            resource: "deployments",
            namespace: "prod",
            name: "web",
            ..ResourceTarget::default()
        });
        Request {
            digest: RequestDigest { user_name: self.user_name, groups: &self.groups, target },
            precedent: None,
            query: "",
            arrived: tokio::time::Instant::now().into_std(),
            wait_limit: QueueWaitLimit::without_deadline(Duration::from_mins(1)),
            details: Arc::clone(&self.details) as _,
        }
    }
}

fn default_levels() -> Vec<Arc<PriorityLevelConfiguration>> {
    bootstrap::priority_levels().map(|object| Arc::new(object.build())).collect()
}

/// The default FlowSchemas, padded to `count` with copies of a service account FlowSchema.
fn flow_schemas(count: usize) -> Vec<Arc<FlowSchema>> {
    let defaults: Vec<FlowSchema> =
        bootstrap::flow_schemas(Release::default()).map(|object| object.build()).collect();
    let pattern = defaults
        .iter()
        .find(|schema| schema.metadata.name == "kube-system-service-accounts")
        .expect("it is among the defaults");
    let more = (defaults.len()..count).map(|number| {
        let mut schema = pattern.clone();
        schema.metadata.name = format!("tenant-{number}");
        LEVEL.clone_into(&mut schema.spec.priority_level_configuration.name);
        for account in schema.spec.rules.iter_mut().flat_map(|rule| &mut rule.subjects) {
            if let Some(account) = &mut account.service_account {
                account.namespace = format!("tenant-{number}");
            }
        }
        schema
    });
    defaults.iter().cloned().chain(more).map(Arc::new).collect()
}

fn controller_with_schemas(schemas: usize) -> FlowController {
    let controller = FlowController::new(Options::default(), &SystemClock);
    drop(controller.digest(flow_schemas(schemas), default_levels()));
    controller
}

fn poll_once(
    future: Pin<&mut dyn Future<Output = Result<Admitted, Rejected>>>,
) -> Poll<Result<Admitted, Rejected>> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

fn admit_and_drop(controller: &FlowController, request: &Request<'_>) {
    let admission = std::pin::pin!(controller.admit(request));
    match poll_once(admission) {
        Poll::Ready(Ok(admitted)) => drop(black_box(admitted)),
        other => drop(black_box(other)),
    }
}

fn bench_uncontended(criterion: &mut Criterion) {
    for count in [11, 100] {
        let controller = controller_with_schemas(count);
        let client = Client::new("alice");
        let name = format!("serve one request, {count} FlowSchemas");
        criterion.bench_function(&name, |bencher| {
            let request = client.request();
            bencher.iter(|| admit_and_drop(&controller, &request));
        });
    }
    let controller = controller_with_schemas(11);
    let client = Client::new("alice");
    criterion.bench_function("classify one request, 11 FlowSchemas", |bencher| {
        let request = client.request();
        bencher.iter(|| black_box(controller.classify(&request.digest)));
    });
}

/// Measures a request while another core keeps admitting requests to the same priority level.
fn bench_contended(criterion: &mut Criterion) {
    let controller = controller_with_schemas(11);
    let stop = AtomicBool::new(false);
    let here = Client::new("alice");
    let there = Client::new("bob");
    criterion.bench_function("serve one request, another core does so too", |bencher| {
        stop.store(false, Ordering::Relaxed);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let request = there.request();
                while !stop.load(Ordering::Relaxed) {
                    admit_and_drop(&controller, &request);
                }
            });
            let request = here.request();
            bencher.iter(|| admit_and_drop(&controller, &request));
            stop.store(true, Ordering::Relaxed);
        });
    });
}

/// Measures queuing and then cancelling one request, while 10,000 requests from 1000 users wait.
fn bench_cancel_with_ten_thousand_waiting(criterion: &mut Criterion) {
    const WAITING: usize = 10_000;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .expect("a runtime can be made");
    let _inside = runtime.enter();

    let controller = FlowController::new(Options::default(), &SystemClock);
    let mut levels = default_levels();
    for level in &mut levels {
        let level = Arc::make_mut(level);
        let queuing =
            level.spec.limited.as_mut().and_then(|limited| limited.limit_response.queuing.as_mut());
        if let Some(queuing) = queuing {
            queuing.queue_length_limit = i32::MAX;
        }
    }
    drop(controller.digest(flow_schemas(11), levels));

    let clients: Vec<Client> = (0..1000)
        .map(|number| Client::new(Box::leak(format!("user-{number}").into_boxed_str())))
        .collect();
    let requests: Vec<Request<'_>> =
        (0..2 * WAITING).map(|number| clients[number % clients.len()].request()).collect();

    let mut executing = std::collections::VecDeque::new();
    let mut waiting = std::collections::VecDeque::new();
    for request in &requests {
        let mut admission = Box::pin(controller.admit(request));
        match poll_once(admission.as_mut()) {
            Poll::Ready(Ok(admitted)) => executing.push_back(admitted),
            Poll::Ready(Err(rejected)) => panic!("no room to wait: {rejected:?}"),
            Poll::Pending if waiting.len() < WAITING => waiting.push_back(admission),
            Poll::Pending => break,
        }
    }
    assert_eq!(waiting.len(), WAITING);

    let newcomer = Client::new("newcomer");
    let mut group = criterion.benchmark_group("10000 waiting");
    group.bench_function("come and give up", |bencher| {
        let request = newcomer.request();
        bencher.iter(|| admit_and_drop(&controller, &request));
    });
    group.finish();

    drop((executing, waiting));
}

/// Measures a queue set with 10,000 waiting requests, without the controller around it. In each
/// iteration, one request finishes, one is dispatched and one arrives.
fn queue_set_with_ten_thousand_waiting(criterion: &mut Criterion) {
    const WAITING: u64 = 10_000;
    let start = Moment::now();
    let dealer = Dealer::new(128, 6).expect("the sizes of the default levels");
    let intake = Intake::Queue { dealer, queue_length_limit: WAITING };
    let mut set = QueueSet::new(start, Configuration { intake, concurrency_limit: 56 });

    let mut effects = Effects::new();
    let mut number = 0;
    let mut now = start;
    let mut arrive = |set: &mut QueueSet<()>, now, effects: &mut Effects<()>| {
        number += 1;
        let hash = flow_hash("global-default", &format!("user-{}", number % 1000));
        let arrival = Arrival { work: WorkEstimate::ONE_SEAT, hash, data: () };
        assert!(!matches!(set.arrive(now, arrival, effects), Arrived::Rejected(..)));
    };

    while set.totals().waiting < WAITING {
        arrive(&mut set, now, &mut effects);
    }

    let mut executing = std::collections::VecDeque::new();
    criterion.bench_function("10000 waiting, one ends, one is dispatched, one comes", |bencher| {
        bencher.iter(|| {
            for effect in effects.drain(..) {
                if let Effect::Dispatched { id, .. } = effect {
                    executing.push_back(id);
                }
            }
            now += Duration::from_micros(50);
            let first = executing.pop_front().expect("all seats are taken");
            black_box(set.finish(now, first, &mut effects));
            arrive(&mut set, now, &mut effects);
        });
    });

    assert_eq!(set.totals().waiting, WAITING);
}

criterion_group!(
    benches,
    bench_uncontended,
    bench_contended,
    bench_cancel_with_ten_thousand_waiting,
    queue_set_with_ten_thousand_waiting
);
criterion_main!(benches);
