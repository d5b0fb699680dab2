//! Lets a caller run several writes at once, and still decide in which order they are stored.

use storage::Error;
use tokio::sync::watch;

tokio::task_local! {
    static IS_GRANTED: watch::Receiver<bool>;
}

/// Holds back the commit of a create or an update. If the permit is dropped without being granted,
/// the write fails and stores nothing.
#[derive(Debug)]
pub struct CommitPermit(watch::Sender<bool>);

impl CommitPermit {
    /// Returns a permit, and a future that runs `write` up to its commit and then waits for the
    /// permit. The write keeps its reservations meanwhile, so it must not need any that an earlier
    /// write needs too.
    pub fn required_by<F: Future>(write: F) -> (Self, impl Future<Output = F::Output>) {
        let (sender, is_granted) = watch::channel(false);
        (Self(sender), IS_GRANTED.scope(is_granted, write))
    }

    /// Lets the write commit.
    pub fn grant(self) {
        self.0.send_replace(true);
    }
}

/// Waits for the permit of the current write, if it needs one.
pub(super) async fn wait() -> Result<(), Error> {
    let Ok(mut is_granted) = IS_GRANTED.try_with(Clone::clone) else { return Ok(()) };
    // Boxed, so that the future of an ordinary write does not grow.
    let granted = Box::pin(is_granted.wait_for(|is_granted| *is_granted)).await;
    granted.map(drop).map_err(|_dropped| Error::Closed)
}
