//! The set of queues that have waiting requests.

/// Sorted queue indexes. The set is small and changes often while requests wait, so a `Vec` that
/// reuses its allocation beats a tree.
#[derive(Debug, Default)]
pub(super) struct NonEmptyQueues(Vec<usize>);

impl NonEmptyQueues {
    pub(super) fn insert(&mut self, index: usize) {
        if let Err(position) = self.0.binary_search(&index) {
            self.0.insert(position, index);
        }
    }

    pub(super) fn remove(&mut self, index: usize) {
        if let Ok(position) = self.0.binary_search(&index) {
            self.0.remove(position);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Iterates over all indexes once, starting at or after `first` and wrapping around.
    pub(super) fn cycle_from(&self, first: usize) -> impl Iterator<Item = usize> + '_ {
        let position = self.0.partition_point(|index| *index < first);
        let (before, after) = self.0.split_at(position);
        after.iter().chain(before).copied()
    }

    /// Shifts indexes down after the empty queue `removed` is deleted.
    pub(super) fn decrement_indexes_after(&mut self, removed: usize) {
        for index in self.0.iter_mut().filter(|index| **index > removed) {
            *index -= 1;
        }
    }

    #[cfg(test)]
    pub(super) fn contains(&self, index: usize) -> bool {
        self.0.binary_search(&index).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cycle_from_visits_every_queue_once() {
        let mut non_empty = NonEmptyQueues::default();
        for index in [5, 1, 9, 5] {
            non_empty.insert(index);
        }
        assert_eq!(non_empty.cycle_from(2).collect::<Vec<_>>(), [5, 9, 1]);
        assert_eq!(non_empty.cycle_from(0).collect::<Vec<_>>(), [1, 5, 9]);
        assert_eq!(non_empty.cycle_from(10).collect::<Vec<_>>(), [1, 5, 9]);
        non_empty.remove(5);
        non_empty.decrement_indexes_after(3);
        assert_eq!(non_empty.cycle_from(0).collect::<Vec<_>>(), [1, 8]);
        assert_eq!(non_empty.len(), 2);
    }
}
