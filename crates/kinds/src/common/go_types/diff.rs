//! Unified diffs. Lines are matched as in Python's `difflib`: first the longest run of equal lines,
//! then the lines before and after it.

use std::collections::BTreeMap;
use std::ops::Range;

/// The number of unchanged lines shown around a change.
const CONTEXT: usize = 3;
/// If the new input has at least this many lines, a line that makes up more than about 1% of it
/// cannot start a run of matching lines.
const MANY_LINES: usize = 200;
/// The maximum number of pairs of equal lines to examine. Inputs that need more get a coarser diff.
const STEPS_MAX: usize = 2_000_000;

/// The diff from `old` to `new`; empty if they are equal.
pub(super) fn unified(old: &str, new: &str) -> String {
    let [old, new]: [Vec<&str>; 2] = [old, new].map(|text| text.lines().collect());
    let mut out = String::new();
    for hunk in hunks(parts(&LineMatcher::new(&old, &new).matches())) {
        let Some((first, last)) = hunk.first().zip(hunk.last()) else { continue };
        let olds = first.old.start..last.old.end;
        let news = first.new.start..last.new.end;
        out.push_str(&format!("@@ -{} +{} @@\n", span(&olds), span(&news)));
        for DiffPart { old: olds, new: news, is_equal } in hunk {
            if is_equal {
                push_lines(&mut out, ' ', &old, olds);
            } else {
                push_lines(&mut out, '-', &old, olds);
                push_lines(&mut out, '+', &new, news);
            }
        }
    }
    out
}

fn push_lines(out: &mut String, mark: char, lines: &[&str], range: Range<usize>) {
    for line in lines.get(range).unwrap_or_default() {
        out.push(mark);
        out.push_str(line);
        out.push('\n');
    }
}

/// Formats a line range for a hunk header, counting from 1.
fn span(range: &Range<usize>) -> String {
    match range.len() {
        0 => format!("{},0", range.start),
        1 => (range.start + 1).to_string(),
        length => format!("{},{length}", range.start + 1),
    }
}

/// A range of lines that is either equal in both inputs or replaced.
#[derive(Debug, Clone)]
struct DiffPart {
    old: Range<usize>,
    new: Range<usize>,
    is_equal: bool,
}

impl DiffPart {
    /// The first lines of an equal part.
    fn head(&self, lines: usize) -> Self {
        let skipped = self.old.len().saturating_sub(lines);
        let old = self.old.end - skipped;
        let new = self.new.end - skipped;
        Self { old: self.old.start..old, new: self.new.start..new, is_equal: true }
    }

    /// The last lines of an equal part.
    fn end(&self, lines: usize) -> Self {
        let skipped = self.old.len().saturating_sub(lines);
        let old = self.old.start + skipped;
        let new = self.new.start + skipped;
        Self { old: old..self.old.end, new: new..self.new.end, is_equal: true }
    }
}

/// Splits both inputs into alternating equal and replaced parts.
fn parts(runs: &[MatchingRun]) -> Vec<DiffPart> {
    let mut parts = Vec::new();
    let mut old = 0;
    let mut new = 0;
    for run in runs {
        let old_end = run.old + run.length;
        let new_end = run.new + run.length;
        if old < run.old || new < run.new {
            parts.push(DiffPart { old: old..run.old, new: new..run.new, is_equal: false });
        }
        if run.length > 0 {
            parts.push(DiffPart { old: run.old..old_end, new: run.new..new_end, is_equal: true });
        }
        (old, new) = (old_end, new_end);
    }
    parts
}

/// Groups changes into hunks with context lines. Nearby changes share a hunk.
fn hunks(mut parts: Vec<DiffPart>) -> Vec<Vec<DiffPart>> {
    if let Some(first) = parts.first_mut().filter(|part| part.is_equal) {
        *first = first.end(CONTEXT);
    }
    if let Some(last) = parts.last_mut().filter(|part| part.is_equal) {
        *last = last.head(CONTEXT);
    }

    let mut hunks = Vec::new();
    let mut hunk = Vec::new();
    for part in parts {
        if part.is_equal && part.old.len() > 2 * CONTEXT {
            hunk.push(part.head(CONTEXT));
            hunks.push(std::mem::replace(&mut hunk, vec![part.end(CONTEXT)]));
        } else {
            hunk.push(part);
        }
    }
    hunks.push(hunk);
    hunks.retain(|hunk| hunk.iter().any(|part| !part.is_equal));
    hunks
}

/// A run of equal lines: its start in each input, and its length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MatchingRun {
    old: usize,
    new: usize,
    length: usize,
}

struct LineMatcher<'t> {
    old: &'t [&'t str],
    new: &'t [&'t str],
    /// The indexes at which each line occurs in the new input. Frequent lines are left out (see
    /// `MANY_LINES`).
    positions: BTreeMap<&'t str, Vec<usize>>,
    steps_left: usize,
}

impl<'t> LineMatcher<'t> {
    fn new(old: &'t [&'t str], new: &'t [&'t str]) -> Self {
        let mut positions: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, line) in new.iter().enumerate() {
            positions.entry(line).or_default().push(index);
        }
        if new.len() >= MANY_LINES {
            let max_count = new.len() / 100 + 1;
            positions.retain(|_, positions| positions.len() <= max_count);
        }
        Self { old, new, positions, steps_left: STEPS_MAX }
    }

    /// Returns all runs of equal lines in order, and then an empty run at the end of both inputs.
    fn matches(mut self) -> Vec<MatchingRun> {
        let mut runs = Vec::new();
        let mut open = vec![(0..self.old.len(), 0..self.new.len())];
        while let Some((old, new)) = open.pop() {
            let run = self.longest(&old, &new);
            if run.length > 0 {
                open.push((old.start..run.old, new.start..run.new));
                open.push((run.old + run.length..old.end, run.new + run.length..new.end));
                runs.push(run);
            }
        }
        runs.sort_unstable();

        let end = MatchingRun { old: self.old.len(), new: self.new.len(), length: 0 };
        let mut joined: Vec<MatchingRun> = Vec::new();
        for run in runs {
            match joined.last_mut() {
                Some(last)
                    if last.old + last.length == run.old && last.new + last.length == run.new =>
                {
                    last.length += run.length;
                }
                _ => joined.push(run),
            }
        }
        joined.push(end);
        joined
    }

    fn longest(&mut self, old: &Range<usize>, new: &Range<usize>) -> MatchingRun {
        let mut best = MatchingRun { old: old.start, new: new.start, length: 0 };
        // For each line of the new input, the length of the run that ends at that line and at the
        // previous line of the old input.
        let mut lengths: BTreeMap<usize, usize> = BTreeMap::new();
        for index in old.clone() {
            let positions = self.old.get(index).and_then(|line| self.positions.get(line));
            let positions = positions.map(Vec::as_slice).unwrap_or_default();
            let mut next = BTreeMap::new();
            for position in positions.iter().copied().filter(|position| new.contains(position)) {
                if self.steps_left == 0 {
                    return best;
                }
                self.steps_left -= 1;
                let before = position.checked_sub(1).and_then(|before| lengths.get(&before));
                let length = before.copied().unwrap_or(0) + 1;
                next.insert(position, length);
                if length > best.length {
                    best =
                        MatchingRun { old: index + 1 - length, new: position + 1 - length, length };
                }
            }
            lengths = next;
        }

        self.extend(best, old, new)
    }

    /// Extends a run over adjacent equal lines, including the frequent ones that the search skips.
    fn extend(&self, mut run: MatchingRun, old: &Range<usize>, new: &Range<usize>) -> MatchingRun {
        let equal = |old: usize, new: usize| self.old.get(old) == self.new.get(new);
        while run.old > old.start && run.new > new.start && equal(run.old - 1, run.new - 1) {
            run = MatchingRun { old: run.old - 1, new: run.new - 1, length: run.length + 1 };
        }
        while run.old + run.length < old.end
            && run.new + run.length < new.end
            && equal(run.old + run.length, run.new + run.length)
        {
            run.length += 1;
        }
        run
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbered(count: usize) -> Vec<String> {
        (0..count).map(|number| format!("{number}\n")).collect()
    }

    #[test]
    fn nearby_changes_share_a_hunk() {
        let old = numbered(30);
        let mut new = old.clone();
        new[4] = "x\n".to_owned();
        new.remove(9);
        new.insert(20, "y\n".to_owned());
        assert_eq!(
            unified(&old.concat(), &new.concat()),
            "@@ -2,12 +2,11 @@\n 1\n 2\n 3\n-4\n+x\n 5\n 6\n 7\n 8\n-9\n 10\n 11\n 12\n\
             @@ -19,6 +18,7 @@\n 18\n 19\n 20\n+y\n 21\n 22\n 23\n"
        );
        assert_eq!(unified(&old.concat(), &old.concat()), "");
        assert_eq!(unified("a", ""), "@@ -1 +0,0 @@\n-a\n");
    }

    #[test]
    fn frequent_lines_in_a_long_input_start_no_run() {
        let few = "a\n".repeat(150);
        let many = "a\n".repeat(199);
        assert!(unified(&few, &("b\n".to_owned() + &few)).starts_with("@@ -1,3 +1,4 @@\n+b\n"));
        let replaced = unified(&many, &("b\n".to_owned() + &many));
        assert!(replaced.starts_with("@@ -1,199 +1,200 @@\n-a\n"), "{replaced}");
    }
}
