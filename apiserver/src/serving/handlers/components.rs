//! ComponentStatuses: the health of control plane components. The only component reported is the
//! server's storage backend.

use std::sync::{Arc, LazyLock};

use api::status::{GroupResource, Status};
use features::Release;
use http::Method;
use kinds::table;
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

static RESOURCE: LazyLock<Option<Arc<Resource>>> = LazyLock::new(|| {
    let core = GroupVersion::new("", "v1");
    let mut recorded = recorded::group_versions().iter();
    let core = recorded.find(|recorded| *recorded.group_version() == core)?;
    let described = core
        .resources_in(Release::default())
        .into_iter()
        .find(|resource| resource.plural == PLURAL)?;
    let table = table::in_release("", PLURAL, Release::LATEST);
    Some(Arc::new(Resource::built_in(
        core.group_version(),
        described,
        table,
        Box::new(ReadOnlyStrategy),
    )))
});

/// The strategy of a read-only kind, with nothing to validate.
struct ReadOnlyStrategy;

impl Strategy for ReadOnlyStrategy {
    fn validate_create(&self, _: &Value, _: Context<'_>) -> ErrorList {
        ErrorList::default()
    }

    fn validate_update(&self, _: &Value, _: &Value, _: Context<'_>) -> ErrorList {
        ErrorList::default()
    }
}

/// The component name in a path, empty for a list; `None` for other paths.
pub(super) fn find(group: &str, version: &str, parts: &[&str]) -> Option<String> {
    match (group, version, parts) {
        ("", "v1", [PLURAL]) => Some(String::new()),
        ("", "v1", [PLURAL, name]) if !name.is_empty() => Some((*name).to_owned()),
        _ => None,
    }
}

pub(super) async fn serve(
    server: &Server,
    request: &AuthorizedRequest,
    name: &str,
) -> Result<HandlerReply, Status> {
    let Some(resource) = &*RESOURCE else { return Err(Status::unknown_resource()) };
    if request.parts.method != Method::GET || request.info.verb == "watch" {
        return Err(Status::method_not_allowed());
    }
    check_accept(request, if name.is_empty() { &LIST_TYPES } else { &OBJECT_TYPES })?;
    warn_if_deprecated(&request.record, resource);
    let accepted = request.negotiate(&accept::OBJECT)?;
    let presenter = ObjectPresenter::of(request, resource, accepted, server.clock.timestamp())?;
    let store = storage_component_status(server.storage_status().failure.as_deref());
    let store = Object::unstored(store, resource.layout);
    match name {
        "" => {
            let options = ListOptions::read(&request.query, false)?;
            check_supported(&options, resource)?;
            let key = Key::new(STORE);
            let bytes = store.item_len();
            let entry = Entry { key, modified: Revision(0), bytes, object: store };
            let selected = selects(&options, resource, &entry.object).then(|| Arc::new(entry));
            let entries = PageEntries::Picked(selected.into_iter().collect());
            let page = ListPage { entries, meta: ListMeta::default() };
            respond_with_list(&server.cpu, request, resource, presenter.form, page).await
        }
        STORE => presenter.object(200, &store),
        other => Err(Status::not_found(GroupResource { group: "", resource: SINGULAR }, other)),
    }
}

/// The ComponentStatus of the storage backend.
fn storage_component_status(failure: Option<&str>) -> Value {
    let condition = match failure {
        None => json!({ "type": "Healthy", "status": "True", "message": "ok" }),
        Some(why) => json!({ "type": "Healthy", "status": "False", "error": why }),
    };
    json!({ "metadata": { "name": STORE }, "conditions": [condition] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_select_all_components_or_one() {
        assert_eq!(find("", "v1", &[PLURAL]).as_deref(), Some(""));
        assert_eq!(find("", "v1", &[PLURAL, "etcd-0"]).as_deref(), Some("etcd-0"));
        assert_eq!(find("", "v1", &[PLURAL, "etcd-0", "status"]), None);
        assert_eq!(find("apps", "v1", &[PLURAL]), None);
    }

    #[test]
    fn the_kind_is_known_and_deprecated() {
        let resource = RESOURCE.as_ref().unwrap();
        assert_eq!(resource.kind.kind, "ComponentStatus");
        assert!(resource.deprecation.is_some());
    }

    #[test]
    fn a_failing_store_reports_its_error() {
        assert_eq!(storage_component_status(None)["conditions"][0]["message"], "ok");
        let failed = storage_component_status(Some("disk full"));
        assert_eq!(failed["conditions"][0]["status"], "False");
        assert_eq!(failed["conditions"][0]["error"], "disk full");
    }
}
