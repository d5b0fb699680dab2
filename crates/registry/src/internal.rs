//! Items for the other crates of the workspace. They may change in any commit.

use std::sync::Arc;

use api::status::{Details, Reason, Status};

use crate::catalog::Catalog;
use crate::objects::{Object, ObjectStore};
use crate::resources::Resource;
use crate::write::running::ObjectParent;

pub use crate::admission::chain::{TimedPlugin, timed_chain};
pub use crate::admission::timing::{AdmissionStep, AdmissionTimer};
pub use crate::context::{
    DependencyWait, RequestContext, WriteDependency, current_context, in_context,
};
pub use crate::conversion::as_read;
pub use crate::hooks::rbac::is_binding_adopted;
pub use crate::modes::{predates_upgrade, set_upgrade_time};
pub use crate::resources::custom::ca_bundle::check_servable;
pub use crate::resources::disabled::{is_disabled, is_group_disabled};
pub use crate::resources::missing::{is_version_missing, missing_versions_of};
pub use crate::runtime_config::with_later_versions;
pub use crate::write::committing::UncancellableWrite;
pub use crate::write::label_source::LabelSource;
pub use custom::internal::{RuleWork, time_rules_with};

/// Builds a 429 that clients retry after a second, for example for a request that has waited too
/// long for a configuration change to take effect.
#[must_use]
pub fn try_again_later(cause: &str) -> Status {
    let message = format!("{cause}, please try again later");
    let again = Details { retry_after_seconds: 1, ..Details::default() };
    Status::failure(429, Some(Reason::TooManyRequests), message).with_details(again)
}

/// Registers the channel `to`, which then receives the key and revision of every create and update
/// that this replica makes in `store`. A message is sent once the watch cache has the write, and is
/// dropped if the channel is full. Only the first call for a store has an effect.
pub fn report_writes(
    store: &ObjectStore,
    to: tokio::sync::mpsc::Sender<(storage::Key, storage::Revision)>,
) {
    drop(store.written.set(to));
}

/// Returns the length of the object's cached protobuf encoding (see [`Object::message`]), or `None`
/// if no encoding is cached yet.
#[must_use]
pub fn kept_message_len(object: &Object) -> Option<usize> {
    Some(object.message.get()?.as_ref()?.len())
}

/// Whether the stored value could not be read. Such an object is cached without content.
#[must_use]
pub fn is_damaged(object: &Object) -> bool {
    object.metadata.uid.is_empty()
}

/// Waits until the running creates in a namespace are stored or rejected. They may have passed
/// admission before the namespace began to terminate.
pub async fn wait_for_creates(registry: &crate::Registry, namespace: &str) {
    registry.catalog.wait_for_writes(ObjectParent::Namespace(namespace.to_owned())).await;
}

/// Like [`wait_for_creates`], for the creates and updates of a CRD's custom resources. They may have
/// been checked against its former definition.
pub async fn wait_for_writes_of_crd(catalog: &Catalog, name: &str) {
    catalog.wait_for_writes(ObjectParent::Crd(name.to_owned())).await;
}

/// Runs admission webhooks and policies on the server's own writes.
pub mod own_writes {
    pub use crate::own_writes::{
        ControllerUser, SERVER, deletion_needs_admission, set_may_have_webhooks_or_policies,
        without_admission, write_needs_admission,
    };
}

/// Whether the resource has a conversion webhook whose Service is backed only by simulated pods, so
/// that there is no real server to call. Always false without `--simulate-nodes`.
#[must_use]
pub fn has_simulated_converter(catalog: &Catalog, resource: &Resource) -> bool {
    resource.reviewed.as_ref().is_some_and(|webhook| webhook.is_simulated(catalog))
}

/// Undoes a write once an outage of etcd is over.
pub mod undo {
    pub use crate::objects::undo::{after_outage, finished, restore_status};
}

/// Admission for objects that are never stored, such as a TokenReview.
pub mod unstored {
    pub use crate::admission::unstored::{clear_system_fields, is_shown, mutate, resource_of};
}

/// Extracts parts of an object from its JSON text, without parsing all of it.
pub mod parts {
    pub use crate::objects::parts::{
        is_in_grace_period, is_written_as_its_value, metadata_len, metadata_message,
        prepare_metadata_message, push_metadata, push_metadata_message, without_managed_fields,
    };
    pub use crate::objects::rows::{TableRow, row, row_cost, row_fields};
}

/// Whether the resource belongs to a CRD with more than one version, counting versions that are not
/// served.
#[must_use]
pub fn has_several_versions(resource: &Resource) -> bool {
    resource.crd_versions.has_multiple_versions()
}

/// Sets the server that handles calls to webhooks behind the Service `default/kubernetes`.
pub fn set_loopback(catalog: &Catalog, server: Arc<dyn https::internal::Loopback>) {
    catalog.loopback.get_or_init(|| server);
}

/// Prevents requests from being handled with an outdated version of a CRD.
pub mod crd_changes {
    pub use crate::crd_changes::{
        CrdRequirement, CrdState, crd_name, end_watches_if_retired, retire, set_in_force,
        wait_for_crd, was_overtaken,
    };
}

/// Keeps CPU-heavy work from blocking the threads that serve connections.
pub mod work {
    pub use crate::work::{
        CpuCost, RunsOn, StepState, announce, end_step, run_controller, run_step, without_turns,
    };
}

/// Cached discovery and OpenAPI documents and response bodies.
pub mod kept {
    pub use crate::documents::kept::{all_groups, body, core_groups, find_v3, v3_index};
}

/// Decides whether this server or an aggregated API server serves a group version.
pub mod serving {
    pub use crate::serving::{
        AUTOMANAGED, AggregatedKindLookup, KindLocation, KindMapping, api_service_of, catch_up,
        holds_api_services, is_hidden, is_taken_over, locate, locate_owner, mapping, maps_to,
        preferred, with_discovery,
    };
}

/// How many times an unconditional write is attempted if it keeps conflicting with concurrent
/// writes.
pub const CONFLICT_TRIES: u32 = 100;

/// Returns a store's backend, for access to keys that do not hold Kubernetes objects.
#[must_use]
pub fn backend_of(store: &ObjectStore) -> Arc<dyn storage::Backend> {
    Arc::clone(&store.backend)
}
