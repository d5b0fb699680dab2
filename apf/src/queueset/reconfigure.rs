//! Reconfiguration of a running queue set.

use super::queue::FairQueue;
use super::{Configuration, Effects, Intake, QueueSet};
use crate::moment::Moment;

impl<T> QueueSet<T> {
    /// Applies a configuration. New queues are added at once, but surplus queues are removed later:
    /// when a request frees its seats, its queue is removed if there are still too many queues and
    /// that queue has no waiting or executing request.
    pub fn reconfigure(
        &mut self,
        now: Moment,
        configuration: Configuration,
        effects: &mut Effects<T>,
    ) {
        self.sync_virtual_time(now, effects);
        self.set_configuration(configuration);
        self.dispatch(now, effects);
    }

    pub(super) fn set_configuration(&mut self, configuration: Configuration) {
        self.configuration = configuration;
        if let Intake::Queue { queue_length_limit, .. } = configuration.intake {
            self.queue_length_limit = queue_length_limit;
        }
        let wanted = self.configured_queue_count();
        if wanted > self.queues.len() {
            self.queues.resize_with(wanted, FairQueue::default);
        }
    }

    /// The last configured queue length limit times the configured number of queues, each taken as
    /// at least 1. The utilization metric divides the number of waiting requests by this.
    #[must_use]
    pub(crate) fn waiting_capacity(&self) -> u64 {
        self.queue_length_limit.max(1) * (self.configured_queue_count() as u64).max(1)
    }
}
