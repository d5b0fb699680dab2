//! The last step of a create or an update.

use serde_json::Value;
use storage::Error;
use tokio::sync::watch;

use super::WriteContext;
use super::reservations::WriteReservations;
use super::size_limit::{PutError, PutRequest};
use crate::objects::ObjectEntry;
use crate::objects::text_search::UnparsedText;

/// Lets a caller run several writes at once, and still decide in which order they are stored. A
/// write with a permit in its options runs up to its commit, and waits there for a `true`. If the
/// sender is dropped before that, the write fails and stores nothing.
///
/// The write keeps its reservations meanwhile, so it must not need any that an earlier write needs.
#[derive(Debug, Clone)]
pub struct CommitPermit(pub watch::Receiver<bool>);

impl WriteContext<'_> {
    /// Stores an object in its storage version, and then commits or cancels its reservations.
    pub(super) async fn commit_object(
        &self,
        object: Value,
        unparsed: Option<UnparsedText<'_>>,
        put: PutRequest<'_>,
        reserved: WriteReservations<'_>,
    ) -> Result<ObjectEntry, PutError> {
        let encoded = self.store.encode(put.key, object, put.raw, unparsed);
        let stored = async {
            let encoded = encoded?;
            self.wait_for_commit_permit().await?;
            self.put_within_limit(&encoded.value, &put).await
        }
        .await;
        reserved.commit_or_cancel(stored.as_ref().err()).await;
        stored
    }

    async fn wait_for_commit_permit(&self) -> Result<(), Error> {
        let Some(mut permit) = self.options.commit_permit.clone() else { return Ok(()) };
        // Boxed, so that the future of an ordinary write does not grow.
        let granted = Box::pin(permit.0.wait_for(|is_granted| *is_granted)).await;
        granted.map(drop).map_err(|_dropped| Error::Closed)
    }
}
