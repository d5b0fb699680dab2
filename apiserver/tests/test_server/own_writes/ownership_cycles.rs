//! To break a possible ownership cycle, the garbage collector updates an object and then deletes
//! it. A webhook holds that update here, so that a user can change the object in between.

use std::sync::mpsc;

use super::*;

const MIDDLE: &str = "/api/v1/namespaces/default/secrets/middle";

fn owned_by(kind: &str, owner: &Value) -> Value {
    let metadata = &owner["metadata"];
    let reference = json!({"apiVersion": "v1", "kind": kind, "name": metadata["name"], "uid": metadata["uid"], "blockOwnerDeletion": true});
    json!({"metadata": {"ownerReferences": [reference]}})
}

/// Creates the ConfigMap `owner` and its dependent, the Secret `middle`. A dependent of `middle`
/// stays in foreground deletion, so the collector suspects a cycle.
async fn create_suspected_cycle(admin: &mut Client) {
    let owner = create(admin, CONFIG_MAPS, "owner", json!({})).await;
    let middle = create(admin, SECRETS, "middle", owned_by("ConfigMap", &owner)).await;
    let waiting = create(admin, CONFIG_MAPS, "waiting", owned_by("Secret", &middle)).await;

    let mut held = owned_by("ConfigMap", &waiting);
    held["metadata"]["finalizers"] = json!(["example.com/hold"]);
    create(admin, CONFIG_MAPS, "held", held).await;
    admin.delete(&format!("{CONFIG_MAPS}/waiting?propagationPolicy=Foreground")).await;
}

/// Deletes the owner, and runs `change` during the collector's update of `middle`. Returns the
/// metadata of `middle` once the collector has finished, or null if it is gone.
async fn middle_after(change: impl AsyncFnOnce(&mut Client)) -> Value {
    let (release, released) = mpsc::channel::<()>();
    let released = parking_lot::Mutex::new(released);
    let mock = Mock::start(move |seen| {
        let request = request_of(&seen.body);
        if summary(&request) == "generic-garbage-collector UPDATE secrets" {
            tokio::task::block_in_place(|| released.lock().recv().ok());
        }
        verdict(&request, true)
    });
    let mock = mock.await;
    let (_server, mut admin) = start(&[]).await;
    let hook = webhook(&client_config(&mock), &rules("UPDATE", &["secrets"]));
    create(&mut admin, WEBHOOKS, "a", hook).await;
    create_suspected_cycle(&mut admin).await;

    let owner = format!("{CONFIG_MAPS}/owner");
    admin.delete(&format!("{owner}?propagationPolicy=Foreground")).await;
    let reviews = async || mock.seen.lock().len();
    wait_for("the collector's update").until_async(reviews, |count| *count > 0).await;
    change(&mut admin).await;
    drop(release);

    wait_until_gone(&mut admin, &owner).await;
    let_controllers_work(&mut admin).await;
    match admin.get(MIDDLE).await {
        (404, _) => Value::Null,
        (_, mut middle) => middle["metadata"].take(),
    }
}

async fn replace_middle(admin: &mut Client, mut object: Value) {
    object["metadata"]["name"] = json!("middle");
    admin.call_ok("PUT", MIDDLE, &object).await;
}

fn assert_kept(metadata: &Value) {
    assert_eq!(metadata["name"], "middle");
    assert_eq!(metadata["deletionTimestamp"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_that_is_created_again_under_the_same_name_is_kept() {
    let create_again = async |admin: &mut Client| {
        admin.delete(MIDDLE).await;
        create(admin, SECRETS, "middle", json!({})).await;
    };
    assert_kept(&middle_after(create_again).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_whose_owner_reference_is_removed_is_kept() {
    assert_kept(&middle_after(async |admin| replace_middle(admin, json!({})).await).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_that_another_owner_adopts_is_kept_and_still_blocks_that_owner() {
    let adopt = async |admin: &mut Client| {
        let other = create(admin, CONFIG_MAPS, "other", json!({})).await;
        replace_middle(admin, owned_by("ConfigMap", &other)).await;
    };
    let middle = middle_after(adopt).await;
    assert_kept(&middle);
    assert_eq!(middle["ownerReferences"][0]["blockOwnerDeletion"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_orphaning_deletion_is_not_turned_into_a_foreground_deletion() {
    let orphan = async |admin: &mut Client| {
        // This keeps the collector from orphaning the dependent, so the finalizer stays visible.
        require(admin, "a", rules("UPDATE", &["configmaps"]), "object.metadata.name != 'waiting'")
            .await;
        admin.delete(&format!("{MIDDLE}?propagationPolicy=Orphan")).await;
    };
    assert_eq!(middle_after(orphan).await["finalizers"], json!(["orphan"]));
}
