//! Decides which waiting job gets the next CPU permit. This module has no lock and reads no clock;
//! the `turns` module provides both.
//!
//! 1. Pick the priority level with the fewest running jobs. In a tie, pick the level that has used
//!    the least CPU time recently. Then pick a user within that level in the same way.
//! 2. Run that user's started jobs before any new jobs, and otherwise in order of arrival.
//!
//! A `deletecollection` always queues as a new job, even after it has started.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use tokio::time::Instant;

use super::usage::RecentCpuUsage;

/// The number of extra CPU permits, beyond one per core, reserved for priority levels with no
/// running job. A poll cannot be preempted, so such a level would otherwise have to wait for
/// another level's long poll.
const EXTRA_PERMITS_FOR_IDLE_LEVELS: usize = 4;
/// The number of extra CPU permits for users with no running job. They let such a user run even if
/// other users of the same priority level hold all regular permits.
const EXTRA_PERMITS_FOR_IDLE_USERS: usize = 1;
/// How often the queue removes idle users and priority levels whose recent CPU usage has decayed to
/// zero.
const FORGET_INTERVAL: Duration = Duration::from_secs(1);

/// The key under which CPU time is accounted: the hashes of a priority level's name and a user
/// name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UserLane {
    level: u64,
    user: u64,
}

impl UserLane {
    pub(super) fn of(level: &str, user: &str) -> Self {
        let hash = |name: &str| {
            let mut hasher = DefaultHasher::new();
            name.hash(&mut hasher);
            hasher.finish()
        };
        Self { level: hash(level), user: hash(user) }
    }
}

/// Whether a job has begun its CPU-heavy work. If so, it may hold parsed objects, so it goes before
/// its user's new jobs to free that memory soon. A `deletecollection` stays `New`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WorkProgress {
    New,
    Begun,
}

pub(super) struct FairCpuQueue<Waiter> {
    cores: usize,
    running: usize,
    levels: BTreeMap<u64, LevelQueue<Waiter>>,
    last_forgotten: Instant,
}

struct LevelQueue<Waiter> {
    share: CpuShare,
    users: BTreeMap<u64, UserQueue<Waiter>>,
}

struct UserQueue<Waiter> {
    share: CpuShare,
    begun: VecDeque<Waiter>,
    new: VecDeque<Waiter>,
}

/// The CPU accounting of a priority level or a user: running jobs, waiting jobs and recent CPU
/// time.
struct CpuShare {
    running: usize,
    waiting: usize,
    usage: RecentCpuUsage,
}

impl CpuShare {
    fn new(now: Instant) -> Self {
        Self { running: 0, waiting: 0, usage: RecentCpuUsage::none(now) }
    }

    /// The sort key that decides who gets the next CPU time slice. The lowest key wins.
    fn rank(&self) -> (usize, RecentCpuUsage) {
        (self.running, self.usage)
    }

    fn is_recently_active(&self, now: Instant) -> bool {
        self.running > 0 || self.waiting > 0 || !self.usage.has_decayed_to_zero(now)
    }
}

impl<Waiter> FairCpuQueue<Waiter> {
    pub(super) fn new(cores: usize, now: Instant) -> Self {
        Self { cores, running: 0, levels: BTreeMap::new(), last_forgotten: now }
    }

    /// Starts a CPU time slice if the concurrency limits allow it, and returns whether it did. This
    /// does not jump the queue: any waiter that the limits allow has already been started.
    pub(super) fn try_start(&mut self, lane: UserLane, now: Instant) -> bool {
        let cores = self.cores;
        let running = self.running;
        let (level, user) = self.entry(lane, now);
        let has_room = running < concurrency_limit(cores, running, level, user.share.running);
        if has_room {
            level.running += 1;
            user.share.running += 1;
            self.running += 1;
        }
        has_room
    }

    pub(super) fn enqueue(
        &mut self,
        lane: UserLane,
        progress: WorkProgress,
        waiter: Waiter,
        now: Instant,
    ) {
        let (level, user) = self.entry(lane, now);
        level.waiting += 1;
        user.share.waiting += 1;
        match progress {
            WorkProgress::New => user.new.push_back(waiter),
            WorkProgress::Begun => user.begun.push_back(waiter),
        }
    }

    pub(super) fn has_waiters(&self) -> bool {
        self.levels.values().any(|level| level.share.waiting > 0)
    }

    /// Ends a CPU time slice, and charges `cpu_time` to its user and priority level. Afterwards,
    /// call [`Self::start_next`] until it returns `None`.
    pub(super) fn finish(&mut self, lane: UserLane, cpu_time: Duration, now: Instant) {
        self.running -= 1;
        let (level, user) = self.entry(lane, now);
        for share in [level, &mut user.share] {
            share.running -= 1;
            share.usage.add(cpu_time, now);
        }
        if now - self.last_forgotten >= FORGET_INTERVAL {
            self.last_forgotten = now;
            self.levels.retain(|_, level| {
                level.users.retain(|_, user| user.share.is_recently_active(now));
                !level.users.is_empty() || level.share.is_recently_active(now)
            });
        }
    }

    /// Dequeues the next waiter and counts it as running, if the concurrency limits allow that.
    pub(super) fn start_next(&mut self, now: Instant) -> Option<(UserLane, Waiter)> {
        let waiting_levels = self.levels.iter().filter(|(_, level)| level.share.waiting > 0);
        let candidates = waiting_levels.filter_map(|(key, level)| {
            let (user, share) = level.next_user()?;
            let limit = concurrency_limit(self.cores, self.running, &level.share, share.running);
            (self.running < limit).then_some((level.share.rank(), UserLane { level: *key, user }))
        });
        let (_, lane) = candidates.min()?;
        let (level, user) = self.entry(lane, now);
        let waiter = user.begun.pop_front().or_else(|| user.new.pop_front())?;
        for share in [level, &mut user.share] {
            share.waiting -= 1;
            share.running += 1;
        }
        self.running += 1;
        Some((lane, waiter))
    }

    /// Returns the accounting of the lane's priority level and the queue of its user. Creates them
    /// if they are missing.
    fn entry(&mut self, lane: UserLane, now: Instant) -> (&mut CpuShare, &mut UserQueue<Waiter>) {
        let new_level = || LevelQueue { share: CpuShare::new(now), users: BTreeMap::new() };
        let new_user = || UserQueue {
            share: CpuShare::new(now),
            begun: VecDeque::new(),
            new: VecDeque::new(),
        };
        let level = self.levels.entry(lane.level).or_insert_with(new_level);
        (&mut level.share, level.users.entry(lane.user).or_insert_with(new_user))
    }
}

impl<Waiter> LevelQueue<Waiter> {
    fn next_user(&self) -> Option<(u64, &CpuShare)> {
        let users = self.users.iter().map(|(key, user)| (*key, &user.share));
        users.filter(|(_, share)| share.waiting > 0).min_by_key(|(_, share)| share.rank())
    }
}

/// The concurrency limit that applies to one user: the user gets a CPU time slice only while fewer
/// than this many slices are running in total.
fn concurrency_limit(
    cores: usize,
    running: usize,
    level: &CpuShare,
    turns_of_user: usize,
) -> usize {
    if level.running == 0 {
        cores + EXTRA_PERMITS_FOR_IDLE_USERS + EXTRA_PERMITS_FOR_IDLE_LEVELS
    } else if turns_of_user == 0 && level.running == running {
        cores + EXTRA_PERMITS_FOR_IDLE_USERS
    } else {
        cores
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    fn lane(level: u64, user: u64) -> UserLane {
        UserLane { level, user }
    }

    /// Simulates a minute in which each lane always has eight jobs. `lanes` gives the duration of
    /// each lane's jobs in milliseconds. Returns the CPU seconds that each lane got.
    fn simulate_cpu_seconds(cores: usize, lanes: &[(UserLane, u32)]) -> Vec<f64> {
        let start = Instant::now();
        let mut queue = FairCpuQueue::new(cores, start);
        for (index, (lane, _)) in lanes.iter().enumerate() {
            for _ in 0..8 {
                queue.enqueue(*lane, WorkProgress::New, index, start);
            }
        }
        let mut now = start;
        let mut running: Vec<(Instant, usize)> = Vec::new();
        let mut seconds = vec![0.0; lanes.len()];
        while now < start + Duration::from_secs(60) {
            while let Some((_, index)) = queue.start_next(now) {
                running.push((now + lanes[index].1 * MILLISECOND, index));
            }
            running.sort();
            let (end, index) = running.remove(0);
            let (lane, milliseconds) = lanes[index];
            now = end;
            seconds[index] += (milliseconds * MILLISECOND).as_secs_f64();
            queue.enqueue(lane, WorkProgress::New, index, now);
            queue.finish(lane, milliseconds * MILLISECOND, now);
        }
        seconds
    }

    fn assert_about_equal(seconds: &[f64]) {
        let mean = seconds.iter().sum::<f64>() / seconds.len() as f64;
        assert!(seconds.iter().all(|own| (own / mean - 1.0).abs() < 0.15), "{seconds:?}");
    }

    #[test]
    fn users_get_equal_cpu_time_regardless_of_job_length() {
        let steps = [500, 500, 300, 100, 10, 5];
        let lanes: Vec<_> = (0..).zip(steps).map(|(user, step)| (lane(1, user), step)).collect();
        assert_about_equal(&simulate_cpu_seconds(2, &lanes));
    }

    #[test]
    fn priority_levels_get_equal_cpu_time_regardless_of_user_count_and_job_length() {
        let steps = [500, 500, 500, 500, 300, 300, 100, 10, 5];
        let lanes: Vec<_> = (0..).zip(steps).map(|(level, step)| (lane(level, 1), step)).collect();
        assert_about_equal(&simulate_cpu_seconds(1, &lanes));

        let lanes = [(lane(1, 1), 200), (lane(1, 2), 200), (lane(1, 3), 200), (lane(2, 1), 5)];
        let seconds = simulate_cpu_seconds(2, &lanes);
        assert_about_equal(&[seconds[..3].iter().sum(), seconds[3]]);
    }

    #[test]
    fn an_idle_level_or_user_gets_an_extra_permit_when_all_cores_are_taken() {
        let now = Instant::now();
        let mut queue = FairCpuQueue::<()>::new(2, now);
        let [alice, bob, carol, other_level] = [lane(1, 1), lane(1, 2), lane(1, 3), lane(2, 1)];
        let lanes = [alice, alice, alice, bob, bob, carol, other_level, other_level];
        let started = lanes.map(|lane| queue.try_start(lane, now));
        assert_eq!(started, [true, true, false, true, false, false, true, false]);
    }

    #[test]
    fn started_jobs_run_before_new_jobs_of_the_same_user() {
        let now = Instant::now();
        let mut queue = FairCpuQueue::new(1, now);
        for (progress, name) in [
            (WorkProgress::New, "first new"),
            (WorkProgress::Begun, "first begun"),
            (WorkProgress::New, "second new"),
            (WorkProgress::Begun, "second begun"),
        ] {
            queue.enqueue(lane(1, 1), progress, name, now);
        }
        let order = std::iter::from_fn(|| {
            let (lane, name) = queue.start_next(now)?;
            queue.finish(lane, MILLISECOND, now);
            Some(name)
        });
        assert_eq!(
            Vec::from_iter(order),
            ["first begun", "second begun", "first new", "second new"]
        );
    }

    #[test]
    fn idle_users_are_removed_from_the_queue() {
        let start = Instant::now();
        let mut queue = FairCpuQueue::<()>::new(1, start);
        for second in 0..1000 {
            let now = start + Duration::from_secs(second);
            assert!(queue.try_start(lane(1, second), now));
            queue.finish(lane(1, second), MILLISECOND, now);
        }
        assert!(queue.levels[&1].users.len() < 40);
    }
}
