//! Tests which writes wait for a quota recount, and how they end. No quota controller runs here.

use std::time::Duration;

use super::*;

fn namespace() -> Value {
    object("v1", "Namespace", json!({}))
}

fn quota() -> Value {
    let hard = json!({ "persistentvolumeclaims": "5" });
    let status = json!({ "hard": hard, "used": { "persistentvolumeclaims": "0" } });
    namespaced("v1", "ResourceQuota", json!({ "spec": { "hard": hard }, "status": status }))
}

/// A cluster with a quota that has no status yet.
async fn with_uncounted_quota(locks: &QuotaLocks) -> TestCluster {
    let mut cluster = TestCluster::start().await;
    cluster.create(&namespace()).await.unwrap();
    cluster.create(&quota()).await.unwrap();
    cluster.registry.admission = chain(&Config::default(), &DynamicAdmission::default(), locks);
    cluster.user = Some(Arc::new(User::new("alice")));
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_create_that_waits_for_a_quota_does_not_outlive_its_namespace() {
    for is_counted in [false, true] {
        let locks = QuotaLocks::default();
        let cluster = with_uncounted_quota(&locks).await;
        if is_counted {
            cluster.update(&quota(), Subresource::STATUS).await.unwrap();
        }
        // The create waits for a recount or, if the quota is counted, for this lock.
        let lock = locks.lock("a").await;
        let claim = claim();
        let mut create = Box::pin(cluster.create(&claim));
        assert!(tokio::time::timeout(Duration::from_secs(1), &mut create).await.is_err());
        for gone in [namespace(), quota()] {
            cluster.delete(&gone, &Default::default()).await.unwrap();
        }
        drop(lock);
        assert!(create.await.unwrap_err().message.contains("has just been deleted"));
        assert_eq!(cluster.get(&claim).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn only_growth_waits_for_a_recount_and_only_for_the_built_in_controller() {
    let locks = QuotaLocks::default();
    let cluster = with_uncounted_quota(&locks).await;
    assert_eq!(cluster.create(&claim()).await.unwrap_err().code, 429);

    locks.leave_to_others(true);
    let created = cluster.create(&claim()).await.unwrap();

    locks.leave_to_others(false);
    let labelled = with(created, "metadata", "labels", json!({ "a": "b" }));
    cluster.update(&labelled, Subresource::NONE).await.unwrap();
}
