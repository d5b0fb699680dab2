//! Decides which updates the real Kubernetes components send as PATCH. It matters because `patch`
//! and `update` are authorized separately.

use api::json::Fields;

use crate::{Cluster, Controller, Program, Resource, Verb, Write};

pub(crate) fn is_patch(controller: &Controller, cluster: &Cluster, write: &Write) -> bool {
    match (write.verb, write.resource) {
        (Verb::UpdateStatus, Resource::Pod) if controller.program == Program::ControllerManager => {
            !controller.is_named("nodelifecycle") && !controller.is_named("disruption")
        }
        (Verb::Update, Resource::Pod) if controller.resource == Resource::StatefulSet => {
            adopts_or_orphans(cluster, write)
        }
        (Verb::Update, Resource::ReplicaSet | Resource::Revision) => {
            adopts_or_orphans(cluster, write)
        }
        (Verb::Update | Verb::UpdateStatus, Resource::Pod | Resource::Node | Resource::Service) => {
            true
        }
        _ => false,
    }
}

fn adopts_or_orphans(cluster: &Cluster, write: &Write) -> bool {
    let metadata = write.object.member("metadata");
    let live = cluster.get(write.resource, metadata.text("namespace"), metadata.text("name"));
    live.is_some_and(|it| {
        it.metadata().items("ownerReferences") != metadata.items("ownerReferences")
    })
}
