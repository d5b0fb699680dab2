//! ComponentStatuses: the health of control plane components. kube-apiserver calls the ports of
//! the scheduler and the controller manager. This server reports what it knows without a call.

use std::sync::{Arc, LazyLock};

use api::json::Fields as _;
use api::status::{GroupResource, Status};
use api::time::Timestamp;
use features::Release;
use kinds::table_choice::TableChoice;
use kinds::traits::Traits;
use openapi::recorded;
use openapi::resource::GroupVersion;
use serde_json::{Value, json};
use storage::cache::Entry;
use storage::{Key, Revision};
use validation::field::ErrorList;
use validation::flowcontrol::Context;

use super::options::ListOptions;
use super::present::{ListMeta, ObjectPresenter, respond_with_list};
use super::read::{ListPage, PageEntries};
use super::selection::{check_supported, selects};
use super::{LIST_TYPES, OBJECT_TYPES, check_accept, warn_if_deprecated};
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::HandlerReply;
use crate::serving::server::Server;
use codec::accept;
use registry::objects::Object;
use registry::resources::{Resource, Strategy};

const PLURAL: &str = "componentstatuses";
/// The resource name in kube-apiserver's NotFound error.
const SINGULAR: &str = "componentstatus";
/// kube-apiserver's name for its first etcd server.
const STORE: &str = "etcd-0";
/// The other components. The leader of each holds the Lease `kube-NAME` in `kube-system`.
const PROGRAMS: [&str; 2] = ["controller-manager", "scheduler"];

static RESOURCE: LazyLock<Option<Arc<Resource>>> = LazyLock::new(|| {
    let core = GroupVersion::new("", "v1");
    let mut recorded = recorded::group_versions().iter();
    let core = recorded.find(|recorded| *recorded.group_version() == core)?;
    let described = core
        .resources(Release::default())
        .into_iter()
        .find(|resource| resource.plural == PLURAL)?;
    let table = TableChoice::in_release("", PLURAL, Release::LATEST);
    Some(Arc::new(Resource::built_in(
        core.group_version(),
        described,
        table,
        Traits::GENERIC,
        Box::new(ReadOnlyStrategy),
    )))
});

/// The strategy of a read-only kind, with nothing to validate.
struct ReadOnlyStrategy;

impl Strategy for ReadOnlyStrategy {
    fn validate_create(&self, _: &Value, _: Context<'_>) -> ErrorList {
        ErrorList::default()
    }

    fn validate_update(&self, _: &str, _: &Value, _: &Value, _: Context<'_>) -> ErrorList {
        ErrorList::default()
    }
}

pub(super) async fn serve(
    server: &Server,
    request: &AuthorizedRequest,
    name: &str,
) -> Result<HandlerReply, Status> {
    let Some(resource) = &*RESOURCE else { return Err(Status::unknown_resource()) };
    if request.info.verb == "watch" {
        return Err(Status::method_not_allowed());
    }
    check_accept(request, if name.is_empty() { &LIST_TYPES } else { &OBJECT_TYPES })?;
    warn_if_deprecated(&request.record, resource);
    let accepted = request.negotiate(&accept::OBJECT)?;
    let presenter =
        ObjectPresenter::of(request, resource, accepted, server.registry.clock.timestamp())?;

    let mut components = conditions(server).into_iter().map(|(name, condition)| {
        let status = json!({ "metadata": { "name": name }, "conditions": [condition] });
        (name, Object::unstored(status, resource.layout))
    });
    if !name.is_empty() {
        return match components.find(|(known, _)| *known == name) {
            Some((_, object)) => presenter.object(200, &object),
            None => Err(Status::not_found(GroupResource { group: "", resource: SINGULAR }, name)),
        };
    }

    let options = ListOptions::read(&request.query, false)?;
    check_supported(&options, resource)?;
    let selected = components.filter(|(_, object)| selects(&options, resource, object));
    let entries = selected.map(|(name, object)| {
        let bytes = object.item_len();
        Arc::new(Entry::new(Key::new(name), Revision(0), bytes, object))
    });
    let page =
        ListPage { entries: PageEntries::Picked(entries.collect()), meta: ListMeta::default() };
    respond_with_list(&server.cpu, request, resource, presenter.form, page).await
}

/// Each component's name, and its condition `Healthy`.
fn conditions(server: &Server) -> [(&'static str, Value); 3] {
    let store = storage_condition(server.storage_status().failure.as_deref());
    let [first, second] = PROGRAMS.map(|name| (name, program_condition(server, name)));
    [(STORE, store), first, second]
}

fn healthy() -> Value {
    json!({ "type": "Healthy", "status": "True", "message": "ok" })
}

fn storage_condition(failure: Option<&str>) -> Value {
    failure
        .map_or_else(healthy, |why| json!({ "type": "Healthy", "status": "False", "error": why }))
}

/// The condition of the scheduler or the controller manager. It is healthy if this server simulates
/// nodes or the component's Lease is held. Otherwise its health is unknown, because it may be
/// running without leader election.
fn program_condition(server: &Server, name: &str) -> Value {
    let name = format!("kube-{name}");
    let lease =
        server.registry.catalog.now().object("coordination.k8s.io", "leases", "kube-system", &name);
    if server.settings.simulation.is_some()
        || lease.is_some_and(|lease| is_held(&lease, server.registry.clock.timestamp()))
    {
        return healthy();
    }
    let message = format!("nobody holds the Lease kube-system/{name}");
    json!({ "type": "Healthy", "status": "Unknown", "message": message })
}

fn is_held(lease: &Value, now: Timestamp) -> bool {
    let spec = lease.member("spec");
    let renewed = spec.text("renewTime").parse::<Timestamp>();
    let seconds = spec.int("leaseDurationSeconds").unwrap_or_default();
    !spec.text("holderIdentity").is_empty()
        && renewed.is_ok_and(|renewed| now.unix_seconds() < renewed.unix_seconds() + seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kind_is_known_and_deprecated() {
        let resource = RESOURCE.as_ref().unwrap();
        assert_eq!(resource.kind.kind, "ComponentStatus");
        assert!(resource.deprecation.is_some());
    }

    #[test]
    fn a_failing_store_reports_its_error() {
        assert_eq!(storage_condition(None)["message"], "ok");
        let failed = storage_condition(Some("disk full"));
        assert_eq!(failed["status"], "False");
        assert_eq!(failed["error"], "disk full");
    }
}
