//! Reservations that plugins and hooks hold across the commit.

use api::status::Status;
use serde_json::Value;

use super::WriteContext;
use crate::Registry;
use crate::admission::{Attributes, Reservation};

/// The reservations of one write.
pub(super) struct Reserved<'a> {
    registry: &'a Registry,
    held: Vec<Box<dyn Reservation>>,
}

impl<'c> WriteContext<'c> {
    /// Takes the reservations of the plugins and then those of the hook: all, or none.
    pub(super) async fn reserve(
        &self,
        request: &Attributes<'_>,
        object: &mut Value,
    ) -> Result<Reserved<'c>, Status> {
        let (registry, mut held) = (self.registry, Vec::new());
        let taken = async {
            registry.admission.reserve(request, object, &mut held).await?;
            held.extend(registry.hooks.allocate(self, object, request.old).await?);
            Ok(())
        };
        let taken = taken.await;
        let reserved = Reserved { registry, held };
        match taken {
            Ok(()) => Ok(reserved),
            Err(status) => {
                reserved.cancel().await;
                Err(status)
            }
        }
    }
}

impl Reserved<'_> {
    pub(super) async fn cancel(self) {
        self.finish(false).await;
    }

    /// Ends the reservations, the last one first.
    pub(super) async fn finish(self, is_stored: bool) {
        for held in self.held.into_iter().rev() {
            if is_stored { held.commit(self.registry) } else { held.cancel(self.registry) }.await;
        }
    }
}
