//! Groups that APIServices promise and other servers would serve. No request is passed on to them: a
//! version that is not served here is answered as kube-apiserver answers for a server that it cannot
//! reach.

use serde_json::{Value, json};

use super::plain;
use crate::request::Authorized;
use crate::response::{Failure, Reply};
use crate::state::Server;
use registry::objects::{ObjectEntry, ObjectStore};

const API_SERVICES: (&str, &str) = ("apiregistration.k8s.io", "apiservices");

/// The answer to a path below such a group; `None` if nobody promised it.
pub(super) fn answer(
    server: &Server,
    request: &Authorized,
    path: &str,
) -> Option<Result<Reply, Failure>> {
    let rest = path.strip_prefix("/apis/")?;
    match rest.trim_end_matches('/').split('/').collect::<Vec<_>>()[..] {
        [""] => None,
        [group] => {
            let versions = versions(server, group);
            (!versions.is_empty()).then(|| plain(request, Some(document(group, &versions))))
        }
        [group, version, ..] => {
            let name = format!("{version}.{group}");
            let served = server.served();
            let store = served.stores.find(API_SERVICES.0, API_SERVICES.1)?;
            let promised = store.cache.peek(&store.resource.key("", &name))?;
            spec(store, &promised)["service"]
                .is_object()
                .then(|| Ok(Reply::text(503, "service unavailable\n")))
        }
        [] => None,
    }
}

/// The promised versions of a group, the first choice first.
fn versions(server: &Server, group: &str) -> Vec<String> {
    let served = server.served();
    let Some(store) = served.stores.find(API_SERVICES.0, API_SERVICES.1) else {
        return Vec::new();
    };
    let mut versions: Vec<(i64, String)> = Vec::new();
    for entry in store.cache.peek_list().entries.iter() {
        let spec = spec(store, entry);
        if spec["group"] == group && spec["service"].is_object() {
            let priority = spec["versionPriority"].as_i64().unwrap_or_default();
            let version = spec["version"].as_str().unwrap_or_default();
            versions.push((-priority, version.to_owned()));
        }
    }
    versions.sort();
    versions.into_iter().map(|(_, version)| version).collect()
}

fn spec(store: &ObjectStore, entry: &ObjectEntry) -> Value {
    entry.object.value(&store.resource)["spec"].take()
}

fn document(group: &str, versions: &[String]) -> Value {
    let versions: Vec<Value> = versions
        .iter()
        .map(|version| json!({ "groupVersion": format!("{group}/{version}"), "version": version }))
        .collect();
    json!({
        "kind": "APIGroup",
        "apiVersion": "v1",
        "name": group,
        "versions": versions,
        "preferredVersion": versions.first(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_version_of_a_group_is_preferred() {
        let document = document("a.b", &["v2".to_owned(), "v1".to_owned()]);
        assert_eq!(document["preferredVersion"]["groupVersion"], "a.b/v2");
        assert_eq!(document["versions"][1]["version"], "v1");
    }
}
