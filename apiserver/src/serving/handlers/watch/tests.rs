use codec::raw::RawTexts;
use serde_json::{Value, json};
use storage::cache::WATCHER_EVENTS_MAX;
use system::shutdown::Shutdown;

use crate::serving::testing::{request, send, start};

#[tokio::test(start_paused = true)]
async fn the_terminated_watchers_metric_counts_only_clients_that_read_too_slowly() {
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";
    let ready = start("", Shutdown::default()).await;
    let watch = async |path: &str| {
        send(&ready, request("admin", "GET", &format!("{path}?watch=1"), &Value::Null)).await
    };
    let _unread = (watch(SECRETS).await, watch("/api/v1/secrets").await);
    drop(watch(SECRETS).await);
    let served = ready.server.served();
    let store = served.stores.find("", "secrets").unwrap();
    let _controller = store.cache.subscribe_with_state();

    for number in 0..=WATCHER_EVENTS_MAX {
        let name = format!("s{number}");
        let secret = json!({ "metadata": { "name": name, "namespace": "default" } });
        store
            .create(&store.resource.key("default", &name), &secret, RawTexts::default())
            .await
            .unwrap();
    }
    let text = ready.server.metrics.scrape(&served);
    let counted =
        text.lines().filter(|line| line.starts_with("apiserver_terminated_watchers_total"));
    assert_eq!(
        Vec::from_iter(counted),
        [r#"apiserver_terminated_watchers_total{group="",resource="secrets"} 2"#]
    );
}
