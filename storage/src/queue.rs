//! The sending end of a watcher's channel, bounded in bytes as well as in events.

use std::collections::VecDeque;

use tokio::sync::mpsc;

/// Smaller events do not count towards the byte limit, because the channel's capacity bounds them
/// well enough.
const LARGE_EVENT_BYTES_MIN: usize = 8 << 10;

#[derive(Debug)]
pub(crate) struct EventSender<T> {
    sender: mpsc::Sender<T>,
    bytes_max: usize,
    /// How many events have been sent.
    sent: usize,
    /// The sequence number and size of each large event that may still be in the channel, oldest
    /// first.
    large: VecDeque<(usize, usize)>,
    large_bytes: usize,
}

impl<T> EventSender<T> {
    pub(crate) fn new(events_max: usize, bytes_max: usize) -> (Self, mpsc::Receiver<T>) {
        let (sender, receiver) = mpsc::channel(events_max);
        (Self { sender, bytes_max, sent: 0, large: VecDeque::new(), large_bytes: 0 }, receiver)
    }

    /// Sends an event, unless the channel is full or closed. An empty channel accepts an event of
    /// any size.
    pub(crate) fn try_send(&mut self, event: T, bytes: usize) -> bool {
        if bytes >= LARGE_EVENT_BYTES_MIN {
            self.forget_received_events();
            if self.large_bytes >= self.bytes_max {
                return false;
            }
            self.large.push_back((self.sent, bytes));
            self.large_bytes += bytes;
        }
        self.sent += 1;
        self.sender.try_send(event).is_ok()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub(crate) fn unread(&self) -> usize {
        self.sender.max_capacity() - self.sender.capacity()
    }

    /// Returns how full the channel is, from 0 to 1, relative to its event limit or its byte limit,
    /// whichever is closer.
    pub(crate) fn fullness(&mut self) -> f64 {
        self.forget_received_events();
        self.fraction_of_capacity(self.unread(), self.large_bytes)
    }

    /// Returns the fraction of the channel's capacity that this many `events`, totalling `bytes`,
    /// would use.
    pub(crate) fn fraction_of_capacity(&self, events: usize, bytes: usize) -> f64 {
        let by_events = events as f64 / self.sender.max_capacity() as f64;
        by_events.max(bytes as f64 / self.bytes_max as f64).min(1.0)
    }

    fn forget_received_events(&mut self) {
        let received = self.sent - self.unread();
        while let Some((_, bytes)) = self.large.pop_front_if(|(number, _)| *number < received) {
            self.large_bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEGABYTE: usize = 1 << 20;

    #[test]
    fn only_unread_events_count_towards_the_limit() {
        let (mut queue, mut receiver) = EventSender::new(100, 3 * MEGABYTE);
        assert!(queue.try_send((), MEGABYTE) && queue.try_send((), MEGABYTE));
        // The receiver stays two events behind, so the unread bytes never exceed the limit.
        for bytes in [MEGABYTE, 1, MEGABYTE].repeat(100) {
            assert!(queue.try_send((), bytes));
            receiver.try_recv().unwrap();
        }
        while receiver.try_recv().is_ok() {}
        let taken =
            std::iter::repeat_with(|| queue.try_send((), MEGABYTE)).take_while(|is_sent| *is_sent);
        assert_eq!(taken.count(), 3);
    }
}
