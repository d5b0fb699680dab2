//! Tests kube-rs against the Faults in `manifests/rehearsal`, each `$REHEARSAL_ROUNDS` times
//! (default: once).

use std::pin::pin;
use std::time::Duration;

use apiserver::TestServer;
use futures::StreamExt as _;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Config, Error};
use kube_rs_client::PATIENCE;
use serde_json::{Value, json};
use tokio::time::timeout;

const FAULTS: &str = "/apis/rehearsal.apiserver.test/v1alpha1/faults";

struct Rehearsal {
    recipe: &'static str,
    admin: Client,
    developer: Client,
    /// A client with kube-rs's retries disabled.
    impatient: Client,
    /// The name of this round's objects.
    name: String,
}

async fn rehearse(recipe: &'static str, test: impl AsyncFn(&Rehearsal)) {
    let server = TestServer::builder().enable_rehearsal().start().await.unwrap();
    for round in 0..std::env::var("REHEARSAL_ROUNDS").map_or(1, |rounds| rounds.parse().unwrap()) {
        let kubeconfig = server.kubeconfig_as("developer", &["apiserver:administrators"]);
        let config = Config::try_from(Kubeconfig::from_yaml(&kubeconfig).unwrap()).unwrap();
        let mut impatient = config.clone();
        impatient.default_retry = false;
        let rehearsal = Rehearsal {
            recipe,
            admin: server.client().unwrap(),
            developer: config.try_into().unwrap(),
            impatient: impatient.try_into().unwrap(),
            name: format!("round-{round}"),
        };
        timeout(PATIENCE * 5, test(&rehearsal)).await.unwrap();
        rehearsal.end().await;
    }
}

impl Rehearsal {
    async fn begin(&self) {
        let manifest =
            std::fs::read(format!("../../../manifests/rehearsal/{}.yaml", self.recipe)).unwrap();
        let request = hyper::Request::post(FAULTS).header("content-type", "application/yaml");
        self.admin.request::<Value>(request.body(manifest).unwrap()).await.unwrap();
    }

    async fn end(&self) {
        let request = kube::core::Request::new(FAULTS)
            .delete_collection(&DeleteParams::default(), &ListParams::default());
        self.admin.request::<Value>(request.unwrap()).await.unwrap();
    }

    async fn status(&self, count: &str) -> i64 {
        let request =
            hyper::Request::get(format!("{FAULTS}/{}", self.recipe)).body(Vec::new()).unwrap();
        self.admin.request::<Value>(request).await.unwrap()["status"][count].as_i64().unwrap()
    }

    fn metadata(&self) -> ObjectMeta {
        ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() }
    }

    async fn create(&self, client: &Client) -> Result<ConfigMap, Error> {
        let object = ConfigMap { metadata: self.metadata(), ..ConfigMap::default() };
        Api::default_namespaced(client.clone()).create(&PostParams::default(), &object).await
    }
}

fn has_code<T>(result: &Result<T, Error>, code: u16) -> bool {
    matches!(result, Err(Error::Api(status)) if status.code == code)
}

#[tokio::test]
async fn too_many_requests() {
    rehearse("too-many-requests", async |rehearsal| {
        rehearsal.begin().await;
        // The Fault sends twenty 429s. Fifteen retries by kube-rs would take minutes, so use up all
        // but three 429s without retrying.
        for _ in 0..17 {
            assert!(has_code(&rehearsal.create(&rehearsal.impatient).await, 429));
        }
        rehearsal.create(&rehearsal.developer).await.unwrap();
        assert_eq!((rehearsal.status("matched").await, rehearsal.status("fired").await), (21, 20));
        assert!(has_code(&rehearsal.create(&rehearsal.admin).await, 409));
    })
    .await;
}

#[tokio::test]
async fn a_lost_response() {
    rehearse("lost-response", async |rehearsal| {
        rehearsal.begin().await;
        let lost = rehearsal.create(&rehearsal.developer).await;
        assert!(matches!(lost, Err(Error::Service(_) | Error::HyperError(_))), "{lost:?}");
        assert!(has_code(&rehearsal.create(&rehearsal.developer).await, 409));
    })
    .await;
}

#[tokio::test]
async fn an_expired_watch() {
    rehearse("expired-watch", async |rehearsal| {
        let objects = Api::<ConfigMap>::default_namespaced(rehearsal.developer.clone());
        let only_ours =
            watcher::Config::default().fields(&format!("metadata.name={}", rehearsal.name));
        let mut events = pin!(watcher::watcher(objects, only_ours));
        while !matches!(events.next().await.unwrap().unwrap(), Event::InitDone) {}

        rehearsal.begin().await;
        rehearsal.create(&rehearsal.admin).await.unwrap();
        let expired = events.next().await.unwrap();
        assert!(
            matches!(&expired, Err(watcher::Error::WatchError(status)) if status.code == 410),
            "{expired:?}"
        );
        assert!(matches!(events.next().await, Some(Ok(Event::Init))));
        assert!(matches!(events.next().await, Some(Ok(Event::InitApply(_)))));
    })
    .await;
}

/// kube-rs has no leader election, so the test renews the Lease as an elector would.
#[tokio::test]
async fn a_starved_lease_renewal() {
    rehearse("starved-leader-election", async |rehearsal| {
        let leases = Api::<Lease>::default_namespaced(rehearsal.developer.clone());
        let lease = Lease { metadata: rehearsal.metadata(), spec: None };
        leases.create(&PostParams::default(), &lease).await.unwrap();
        let options = PatchParams::default();
        let renewal = Patch::Merge(json!({"spec": {"holderIdentity": "a"}}));

        rehearsal.begin().await;
        while rehearsal.status("holding").await == 0 {}
        let mut renewing = pin!(leases.patch(&rehearsal.name, &options, &renewal));
        assert!(timeout(Duration::from_millis(200), &mut renewing).await.is_err());
        rehearsal.end().await;
        assert_eq!(renewing.await.unwrap().spec.unwrap().holder_identity.unwrap(), "a");
    })
    .await;
}
