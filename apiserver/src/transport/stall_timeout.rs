//! Answers that nobody takes. HTTP/2 lets clients say how much of an answer they want, and one that
//! wants nothing of it holds all of it, while its connection is as lively as any.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use hyper::body::Body as _;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::{ConnectionInfo, in_pieces, limits};

/// What is smaller is not looked after: with all the streams of a connection it is a megabyte.
const SMALL_BYTES: usize = 4 * 1024;

/// When something of each of a connection's large answers was last taken.
#[derive(Debug, Default)]
pub(super) struct Pace {
    answers: Mutex<Answers>,
    begun: Notify,
}

#[derive(Debug, Default)]
struct Answers {
    next: u64,
    taken_at: BTreeMap<u64, Instant>,
}

impl Pace {
    /// Ends when nothing of some answer was taken for [`limits::ANSWER_STALL_MAX`].
    pub(super) async fn stuck(&self) {
        loop {
            self.begun.notified().await;
            while let Some(since) = self.slowest() {
                let due = since + limits::ANSWER_STALL_MAX;
                if due <= Instant::now() {
                    return;
                }
                sleep_until(due).await;
            }
        }
    }

    fn slowest(&self) -> Option<Instant> {
        self.answers.lock().taken_at.values().min().copied()
    }

    fn begin(&self) -> u64 {
        let mut answers = self.answers.lock();
        let number = answers.next;
        answers.next += 1;
        answers.taken_at.insert(number, Instant::now());
        self.begun.notify_one();
        number
    }
}

/// A body that is looked after, if it is large and all of it is there. Streams, such as watches,
/// have bounds of their own.
pub(super) fn paced(body: Body, connection: &Arc<ConnectionInfo>) -> Body {
    let is_large = body
        .size_hint()
        .exact()
        .is_some_and(|bytes| usize::try_from(bytes).is_ok_and(|bytes| bytes > SMALL_BYTES));
    if !is_large {
        return body;
    }
    let paced = Paced { number: connection.pace.begin(), connection: Arc::clone(connection) };
    in_pieces(body, move || paced.taken())
}

/// An answer that is looked after until this is dropped.
struct Paced {
    number: u64,
    connection: Arc<ConnectionInfo>,
}

impl Paced {
    fn taken(&self) {
        self.connection.pace.answers.lock().taken_at.insert(self.number, Instant::now());
    }
}

impl Drop for Paced {
    fn drop(&mut self) {
        self.connection.pace.answers.lock().taken_at.remove(&self.number);
    }
}
