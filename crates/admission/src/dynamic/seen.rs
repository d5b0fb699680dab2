//! What expressions see of a request.

use api::status::Status;
use expressions::admission::{ResourceAccess, Subject};
use serde_json::Value;

use super::hook::Sent;
use super::request::{Objects, Request};
use super::sender::Sender;
use registry::resources::Resource;

/// A request with its objects, had it been made for another version of its resource.
pub(super) struct Seen<'r> {
    sender: Sender<'r>,
    addressed: ResourceAccess,
    sent: Sent,
    described: Value,
    namespace: Option<Value>,
}

impl<'r> Seen<'r> {
    pub(super) async fn of(
        request: &Request<'r>,
        resource: &Resource,
        objects: Objects<'_>,
    ) -> Result<Self, Status> {
        let sent = Sent::new(request, resource, objects).await;
        Ok(Self {
            sender: request.sender,
            addressed: request.addressed(),
            sent: sent.map_err(|why| Status::internal_error(&why))?,
            described: Value::Object(request.described(resource)),
            namespace: request.surrounding_namespace(objects),
        })
    }

    /// The same as expressions name it, or why it cannot be.
    pub(super) fn subject(&self) -> Result<Subject<'_>, String> {
        let Self { sent, described, namespace, .. } = self;
        let (object, old) = (sent.object.as_ref(), sent.old.as_ref());
        let subject = Subject::new(object, old, described, namespace.as_ref());
        let subject = subject.map_err(|error| error.to_string())?;
        Ok(subject.with_authority(&self.sender, self.addressed.clone()))
    }
}
