//! Runs the `--simulate-state` example of `docs/guide/kind.md`, exactly as the page gives it.

use e2e::case::Call;
use e2e::http::Address;
use e2e::target::{TOKENS, Target};
use eventually::wait_for;
use serde_json::{Value, json};

use super::Home;
use crate::support::{PODS, json_call};

const PAGE: &str = include_str!("../../../../docs/guide/kind.md");

#[test]
fn an_image_is_missing_a_pod_is_slow_to_end_and_exec_is_refused() {
    let example = PAGE.split("```").find(|block| block.contains("--simulate-state")).unwrap();
    let (export, create) = example.trim_start_matches("sh\n").split_once('\n').unwrap();
    let home = Home::new();
    std::fs::copy(e2e::binary::home().join("data/tokens.csv"), home.path("tokens")).unwrap();
    home.ok(&format!(
        "{export}\nAPISERVER_FLAGS=\"$APISERVER_FLAGS --token-auth-file=tokens\"\n{create}"
    ));
    let target = Target::new(Address::parse(&home.listed("SERVER")).unwrap(), TOKENS);
    let send = |call: Call| -> Value {
        serde_json::from_slice(&target.call(&call).unwrap().body).unwrap()
    };
    let call = |method, name: &str| send(Call::of(method, format!("{PODS}/{name}")));

    for (name, image) in [("lost", "app:missing"), ("slow", "app"), ("web", "app")] {
        let metadata = json!({ "name": name, "labels": { "app": name } });
        let pod = json!({ "metadata": metadata, "spec": { "containers": [{ "name": "c", "image": image }] } });
        // Retry, because the default ServiceAccount may not exist yet.
        let create = json_call("POST", PODS, pod);
        wait_for("the pod's creation").until(|| send(create.clone()), |it| it["kind"] == "Pod");
    }
    let state = |name| call("GET", name)["status"]["containerStatuses"][0]["state"].take();
    wait_for("the failed pull")
        .until(|| state("lost"), |it| it["waiting"]["reason"] == "ImagePullBackOff");
    for name in ["slow", "web"] {
        wait_for("a running container").until(|| state(name), |it| it["running"].is_object());
    }
    let refusal = call("GET", "web/exec?command=true");
    assert_eq!(refusal["code"], 400);
    assert!(PAGE.contains(refusal["message"].as_str().unwrap()), "{refusal}");

    call("DELETE", "slow");
    call("DELETE", "web");
    wait_for("the end of web").until(|| call("GET", "web"), |it| it["code"] == 404);
    assert!(state("slow")["running"].is_object());
    call("DELETE", "slow?gracePeriodSeconds=1");
    wait_for("the end of slow").until(|| call("GET", "slow"), |it| it["code"] == 404);
}
