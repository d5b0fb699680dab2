//! The queue for long steps. Priority levels are served in rotation, and so are the users of a level.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

/// A step cannot be interrupted. So that a level need not wait for another level's step to end, a
/// level that has no turn may take one of these although all cores are in use.
const SPARE_TURNS: usize = 4;
/// How long a turn is kept for a waiter. A response body is not polled while its client reads nothing.
const OFFER_MAX: Duration = Duration::from_millis(500);

/// A user in a priority level.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane {
    level: u64,
    user: u64,
}

impl Lane {
    pub(super) fn of(level: &str, user: &str) -> Self {
        let hash = |name: &str| {
            let mut hasher = DefaultHasher::new();
            name.hash(&mut hasher);
            hasher.finish()
        };
        Self { level: hash(level), user: hash(user) }
    }
}

#[derive(Clone)]
pub(super) struct Turns(Arc<Mutex<Queue>>);

/// The right to run one long step. Dropping it lets the next waiter run.
pub(super) struct Turn {
    turns: Turns,
    level: u64,
}

/// A turn on its way to a waiter. It is withdrawn after [`OFFER_MAX`].
struct Offer {
    turn: Arc<Mutex<Option<Turn>>>,
    _withdrawal: Option<AbortOnDropHandle<()>>,
}

type Waiter = oneshot::Sender<Offer>;

struct Queue {
    cores: usize,
    running: usize,
    /// The levels that have a turn or a waiter.
    levels: BTreeMap<u64, Level>,
    last_level: u64,
}

#[derive(Default)]
struct Level {
    running: usize,
    /// By user; no queue is empty.
    waiters: BTreeMap<u64, VecDeque<Waiter>>,
    last_user: u64,
}

impl Turns {
    pub(super) fn new(cores: usize) -> Self {
        let queue = Queue { cores, running: 0, levels: BTreeMap::new(), last_level: 0 };
        Self(Arc::new(Mutex::new(queue)))
    }

    /// Waits for a turn. It is cancel-safe.
    pub(super) async fn take(&self, lane: Lane) -> Turn {
        loop {
            let Some(offered) = self.0.lock().start_or_enqueue(lane) else {
                return Turn { turns: self.clone(), level: lane.level };
            };
            let turn = offered.await.ok().and_then(|offer| offer.turn.lock().take());
            if let Some(turn) = turn {
                return turn;
            }
        }
    }

    /// Takes every turn, including the spare ones.
    #[cfg(test)]
    pub(super) fn take_all(&self) -> Vec<Turn> {
        let mut queue = self.0.lock();
        let levels = 0..(queue.cores + SPARE_TURNS) as u64;
        let take = |level| {
            assert!(queue.start_or_enqueue(Lane { level, user: 0 }).is_none());
            Turn { turns: self.clone(), level }
        };
        levels.map(take).collect()
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let next = self.turns.0.lock().finish(self.level);
        if let Some((level, waiter)) = next {
            // If the waiter has just left, dropping the offer passes the turn on.
            drop(waiter.send(Offer::of(Self { turns: self.turns.clone(), level })));
        }
    }
}

impl Offer {
    fn of(turn: Turn) -> Self {
        let turn = Arc::new(Mutex::new(Some(turn)));
        let offered = Arc::downgrade(&turn);
        let withdraw = async move {
            tokio::time::sleep(OFFER_MAX).await;
            let unclaimed = offered.upgrade().and_then(|turn| turn.lock().take());
            drop(unclaimed);
        };
        let withdrawal = Handle::try_current().ok().map(|runtime| runtime.spawn(withdraw));
        Self { turn, _withdrawal: withdrawal.map(AbortOnDropHandle::new) }
    }
}

impl Queue {
    fn has_room_for(&self, level: &Level) -> bool {
        let limit = if level.running == 0 { self.cores + SPARE_TURNS } else { self.cores };
        self.running < limit
    }

    /// Starts a turn and returns `None`, or returns where one will be offered.
    fn start_or_enqueue(&mut self, lane: Lane) -> Option<oneshot::Receiver<Offer>> {
        let mut level = self.levels.remove(&lane.level).unwrap_or_default();
        let offered = if self.has_room_for(&level) {
            self.running += 1;
            level.running += 1;
            None
        } else {
            let (waiter, offered) = oneshot::channel();
            level.waiters.entry(lane.user).or_default().push_back(waiter);
            Some(offered)
        };
        self.levels.insert(lane.level, level);
        offered
    }

    /// Ends a turn, and starts that of the next waiter if there is room for it.
    fn finish(&mut self, level: u64) -> Option<(u64, Waiter)> {
        self.running -= 1;
        self.levels.entry(level).and_modify(|level| level.running -= 1);
        let next = self.start_next();
        self.levels.retain(|_, level| level.running > 0 || !level.waiters.is_empty());
        next
    }

    /// The level with the fewest turns goes first. Among equals, the rotation decides.
    fn start_next(&mut self) -> Option<(u64, Waiter)> {
        loop {
            let (&key, _) = in_rotation(&self.levels, self.last_level)
                .filter(|(_, level)| !level.waiters.is_empty() && self.has_room_for(level))
                .min_by_key(|(_, level)| level.running)?;
            let level = self.levels.get_mut(&key)?;
            if let Some(waiter) = level.next_waiter().filter(|waiter| !waiter.is_closed()) {
                level.running += 1;
                self.running += 1;
                self.last_level = key;
                return Some((key, waiter));
            }
        }
    }
}

impl Level {
    fn next_waiter(&mut self) -> Option<Waiter> {
        let (&user, _) = in_rotation(&self.waiters, self.last_user).next()?;
        self.last_user = user;
        let mut waiters = self.waiters.remove(&user)?;
        let next = waiters.pop_front();
        if !waiters.is_empty() {
            self.waiters.insert(user, waiters);
        }
        next
    }
}

/// All entries, starting after the key `last` and ending with it.
fn in_rotation<T>(entries: &BTreeMap<u64, T>, last: u64) -> impl Iterator<Item = (&u64, &T)> {
    entries.range((Bound::Excluded(last), Bound::Unbounded)).chain(entries.range(..=last))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn lane(level: u64, user: u64) -> Lane {
        Lane { level, user }
    }

    /// The order in which waiters get the single turn that `holder` gives up.
    async fn order_served(turns: &Turns, holder: Turn, lanes: &[Lane]) -> Vec<Lane> {
        let served = Mutex::new(Vec::new());
        let waiters = lanes.iter().map(async |lane| {
            let _turn = turns.take(*lane).await;
            served.lock().push(*lane);
        });
        let release = async { drop(holder) };
        futures_util::future::join(futures_util::future::join_all(waiters), release).await;
        served.into_inner()
    }

    #[tokio::test]
    async fn a_level_does_not_wait_for_the_backlog_of_another() {
        let turns = Turns::new(2);
        let _running = [turns.take(lane(1, 1)).await, turns.take(lane(1, 1)).await];
        let mut backlog = Box::pin(turns.take(lane(1, 1)));
        assert!(backlog.as_mut().now_or_never().is_none());

        let other_level = turns.take(lane(2, 1)).now_or_never();
        assert!(other_level.is_some());
        assert!(turns.take(lane(2, 1)).now_or_never().is_none());
    }

    #[tokio::test]
    async fn the_users_of_a_level_are_served_in_rotation() {
        let turns = Turns::new(1);
        let holder = turns.take(lane(1, 1)).await;
        let [alice, bob] = [lane(1, 1), lane(1, 2)];
        let order = order_served(&turns, holder, &[alice, alice, alice, bob, bob]).await;
        assert_eq!(order, [alice, bob, alice, bob, alice]);
    }

    #[tokio::test]
    async fn levels_are_served_in_rotation_when_all_turns_are_taken() {
        let turns = Turns::new(1);
        let mut taken = turns.take_all();
        let [low, high] = [lane(101, 1), lane(102, 1)];
        let order = order_served(&turns, taken.remove(0), &[low, low, low, high, high]).await;
        assert_eq!(order, [low, high, low, high, low]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiter_that_left_or_is_never_polled_keeps_no_turn() {
        let turns = Turns::new(1);
        let holder = turns.take(lane(1, 1)).await;
        assert!(turns.take(lane(1, 1)).now_or_never().is_none());
        let mut stalled = Box::pin(turns.take(lane(1, 1)));
        assert!(stalled.as_mut().now_or_never().is_none());

        assert_eq!(order_served(&turns, holder, &[lane(1, 1)]).await, [lane(1, 1)]);
        drop(stalled.await);
        let queue = turns.0.lock();
        assert_eq!((queue.running, queue.levels.len()), (0, 0));
    }
}
