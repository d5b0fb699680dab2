//! Says of each APIService whether the server that it names can be asked (upstream: the availability
//! controllers of the aggregator).

use std::sync::Arc;

use api::status::Status;
use kinds::api_service::{Availability, availability, service_of, status};
use serde_json::Value;

use super::until_stopped;
use super::watched::{Watched, find_all};
use super::writer::Kind;
use crate::handlers::{Part, Proposal};
use crate::objects::metadata;
use crate::server::Server;
use crate::service_resolver as services;

const FIELD_MANAGER: &str = "kube-apiserver";

/// Looks at all of them, and again when something changes that they depend on.
pub(super) fn start(server: &Arc<Server>) -> Result<(), String> {
    // Groups can be switched off.
    let Ok(mut kinds) = find_all(server, "apiregistration.k8s.io", &["apiservices"]) else {
        return Ok(());
    };
    kinds.extend(find_all(server, "", &["services"])?);
    kinds.extend(find_all(server, "discovery.k8s.io", &["endpointslices"]).unwrap_or_default());
    let mut watched = Watched::new(kinds);
    until_stopped(server, async move {
        loop {
            pass(&watched.kinds).await;
            watched.changed().await;
        }
    });
    Ok(())
}

async fn pass(kinds: &[Kind]) {
    let Some(kind) = kinds.first() else { return };
    for entry in kind.store.cache.peek_list().entries.iter() {
        let object = entry.object.value(&kind.store.resource);
        let found = look(&kind.server, &object);
        let name = &entry.object.metadata.name;
        if let Err(error) = tell(kind, name, &object, &found).await {
            tracing::error!(name, error = error.message, "an APIService could not be told of");
        }
    }
}

/// Looks whether what an APIService needs is there.
fn look(server: &Server, api_service: &Value) -> Availability {
    let Some((namespace, name)) = service_of(api_service) else {
        return availability(api_service, None, &[]);
    };
    let served = server.served();
    let service = services::read(&served, "", "services", namespace, name);
    availability(api_service, service.as_ref(), &services::slices(&served, namespace, name))
}

async fn tell(kind: &Kind, name: &str, object: &Value, found: &Availability) -> Result<(), Status> {
    let now = kind.server.clock.timestamp().to_string();
    if status(&object["status"], found, &now).is_none() {
        return Ok(());
    }
    let uid = metadata::uid(object);
    let context = kind.context(FIELD_MANAGER, "", name, Part::STATUS);
    let propose = |live: &Value| {
        let mut object = live.clone();
        if let Some(status) = status(&live["status"], found, &now) {
            object["status"] = status;
        }
        Ok(Proposal { object, applied: false, uid: uid.clone() })
    };
    match context.update(propose).await {
        Ok(_) => Ok(()),
        // It was deleted meanwhile, or made anew.
        Err(status) if matches!(status.code, 404 | 409) => Ok(()),
        Err(status) => Err(status),
    }
}
