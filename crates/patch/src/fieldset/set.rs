//! A set of field paths, stored as a trie.

use super::{Path, PathElement};

/// A set of paths. Owning a path does not mean owning what is below it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FieldSet {
    /// Sorted by element. Most levels have few elements, so a `BTreeMap` would waste memory.
    nodes: Vec<(PathElement, TrieNode)>,
}

/// A trie node. It is a member of the set, has children, or both.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct TrieNode {
    member: bool,
    below: FieldSet,
}

impl FieldSet {
    /// The empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether the set has no path.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// How many paths are in the set.
    #[must_use]
    pub fn len(&self) -> usize {
        self.nodes.iter().map(|(_, node)| usize::from(node.member) + node.below.len()).sum()
    }

    /// Adds a path. The empty path, the object itself, is never in a set.
    pub fn insert(&mut self, path: &[PathElement]) {
        let Some((first, rest)) = path.split_first() else { return };
        let place = self.place(first).unwrap_or_else(|place| {
            self.nodes.insert(place, (first.clone(), TrieNode::default()));
            place
        });
        let (_, node) = &mut self.nodes[place];
        if rest.is_empty() {
            node.member = true;
        } else {
            node.below.insert(rest);
        }
    }

    /// Whether the path itself is in the set.
    #[must_use]
    pub fn contains(&self, path: &[PathElement]) -> bool {
        match path {
            [] => false,
            [last] => self.has(last),
            [first, rest @ ..] => self.below(first).is_some_and(|below| below.contains(rest)),
        }
    }

    /// Whether the one-element path is in the set.
    #[must_use]
    pub fn has(&self, element: &PathElement) -> bool {
        self.node(element).is_some_and(|node| node.member)
    }

    /// The paths below `element`, relative to it; `None` if there are none.
    #[must_use]
    pub fn below(&self, element: &PathElement) -> Option<&Self> {
        self.node(element).map(|node| &node.below).filter(|below| !below.is_empty())
    }

    fn place(&self, element: &PathElement) -> Result<usize, usize> {
        self.nodes.binary_search_by(|(found, _)| found.cmp(element))
    }

    fn node(&self, element: &PathElement) -> Option<&TrieNode> {
        self.place(element).ok().map(|place| &self.nodes[place].1)
    }

    /// The paths that are in either set.
    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        let mut union = self.clone();
        union.add(other.clone());
        union
    }

    /// [`Self::union`] in place.
    pub(crate) fn add(&mut self, other: Self) {
        let mut new = Vec::new();
        for (element, node) in other.nodes {
            match self.place(&element) {
                Ok(place) => {
                    self.nodes[place].1.member |= node.member;
                    self.nodes[place].1.below.add(node.below);
                }
                Err(_) => new.push((element, node)),
            }
        }
        if !new.is_empty() {
            self.nodes.append(&mut new);
            self.nodes.sort_by(|(left, _), (right, _)| left.cmp(right));
        }
    }

    /// Adds many sets. They are merged in halves, as in a merge sort, because adding them one by
    /// one would take quadratic time.
    pub(crate) fn add_all(&mut self, mut others: Vec<Self>) {
        while let Some(mut joined) = others.pop() {
            joined.add_all(others.split_off(others.len() / 2));
            self.add(joined);
        }
    }

    /// The paths that are in both sets.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let mut both = FieldSetBuilder::default();
        for (element, node) in &self.nodes {
            if let Some(theirs) = other.node(element) {
                let below = node.below.intersection(&theirs.below);
                both.add(|| element.clone(), node.member && theirs.member, below);
            }
        }
        both.finish()
    }

    /// Whether every path of this set is also in `other`.
    pub(crate) fn is_subset(&self, other: &Self) -> bool {
        self.nodes.iter().all(|(element, node)| {
            let Some(theirs) = other.node(element) else { return false };
            (theirs.member || !node.member) && node.below.is_subset(&theirs.below)
        })
    }

    /// The paths that are not in the other set.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        let mut difference = self.clone();
        difference.remove(other);
        difference
    }

    /// [`Self::difference`] in place.
    pub(crate) fn remove(&mut self, other: &Self) {
        self.nodes.retain_mut(|(element, node)| {
            let Some(theirs) = other.node(element) else { return true };
            node.member &= !theirs.member;
            node.below.remove(&theirs.below);
            node.member || !node.below.is_empty()
        });
    }

    /// Removes the paths of `other` and all their descendants.
    pub fn remove_recursively(&mut self, other: &Self) {
        self.nodes.retain_mut(|(element, node)| {
            let Some(theirs) = other.node(element) else { return true };
            node.below.remove_recursively(&theirs.below);
            !theirs.member && (node.member || !node.below.is_empty())
        });
    }

    /// All paths. At each level, the paths that end there come before the longer ones.
    #[must_use]
    pub fn paths(&self) -> Vec<Path> {
        self.first_paths(&mut { usize::MAX })
    }

    /// Like [`Self::paths`], but stops when the formatted paths have used up `room_bytes`.
    pub(crate) fn first_paths(&self, room_bytes: &mut usize) -> Vec<Path> {
        let mut paths = Vec::new();
        self.push_paths(&mut Vec::new(), &mut paths, room_bytes);
        paths
    }

    fn push_paths(
        &self,
        prefix: &mut Vec<PathElement>,
        paths: &mut Vec<Path>,
        room_bytes: &mut usize,
    ) {
        for (element, _) in self.nodes.iter().filter(|(_, node)| node.member) {
            if *room_bytes == 0 {
                return;
            }
            let path = Path(prefix.iter().chain([element]).cloned().collect());
            *room_bytes = room_bytes.saturating_sub(path.to_string().len());
            paths.push(path);
        }
        for (element, node) in &self.nodes {
            prefix.push(element.clone());
            node.below.push_paths(prefix, paths, room_bytes);
            prefix.pop();
        }
    }

    /// Iterates over the top level: each element, whether it is in the set, and its children.
    pub(crate) fn children(&self) -> impl ExactSizeIterator<Item = (&PathElement, bool, &Self)> {
        self.nodes.iter().map(|(element, node)| (element, node.member, &node.below))
    }
}

/// Builds one level of a set from elements in any order.
#[derive(Debug, Default)]
pub(crate) struct FieldSetBuilder(Vec<(PathElement, TrieNode)>);

impl FieldSetBuilder {
    /// Adds an element if it is a member of the set or has children.
    pub(crate) fn add(
        &mut self,
        element: impl FnOnce() -> PathElement,
        member: bool,
        below: FieldSet,
    ) {
        if member || !below.is_empty() {
            self.0.push((element(), TrieNode { member, below }));
        }
    }

    /// Builds the set. If an element was added twice, the last one wins.
    pub(crate) fn finish(self) -> FieldSet {
        let mut nodes = self.0;
        if !nodes.is_sorted_by(|(left, _), (right, _)| left < right) {
            nodes.reverse();
            nodes.sort_by(|(left, _), (right, _)| left.cmp(right));
            nodes.dedup_by(|(left, _), (right, _)| left == right);
        }
        FieldSet { nodes }
    }
}

impl FromIterator<Path> for FieldSet {
    fn from_iter<I: IntoIterator<Item = Path>>(paths: I) -> Self {
        // Sort first, so that each insert is an append.
        let mut paths: Vec<Path> = paths.into_iter().collect();
        paths.sort();
        let mut set = Self::new();
        for path in paths {
            set.insert(&path.0);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(paths: &[&str]) -> FieldSet {
        paths.iter().map(|path| Path::of_fields(&path.split('.').collect::<Vec<_>>())).collect()
    }

    #[test]
    fn sets_combine_path_by_path() {
        let left = set(&["a", "a.b", "a.c", "d"]);
        let right = set(&["a", "a.b", "d.e", "f"]);
        assert_eq!(left.union(&right), set(&["a", "a.b", "a.c", "d", "d.e", "f"]));
        assert_eq!(left.intersection(&right), set(&["a", "a.b"]));
        assert_eq!(left.difference(&right), set(&["a.c", "d"]));
        assert_eq!(right.difference(&left), set(&["d.e", "f"]));
        assert!(left.difference(&left).is_empty());
    }

    #[test]
    fn a_recursive_difference_takes_away_what_is_below() {
        let without = |path| {
            let mut left = set(&["a", "a.b", "a.c.d", "e"]);
            left.remove_recursively(&set(&[path]));
            left
        };
        assert_eq!(without("a"), set(&["e"]));
        assert_eq!(without("a.c"), set(&["a", "a.b", "e"]));
    }

    #[test]
    fn members_are_listed_before_what_is_below_them() {
        let paths: Vec<String> =
            set(&["a.b", "c", "a", "a.d.e"]).paths().iter().map(Path::to_string).collect();
        assert_eq!(paths, [".a", ".c", ".a.b", ".a.d.e"]);
    }

    #[test]
    fn owning_a_path_is_not_owning_what_is_above_or_below_it() {
        let set = set(&["a.b"]);
        let contains = |names: &[&str]| set.contains(&Path::of_fields(names).0);
        assert!(contains(&["a", "b"]));
        assert!(!contains(&["a"]) && !contains(&["a", "b", "c"]) && !contains(&[]));
        assert_eq!(set.len(), 1);
    }
}
