//! Shrinks patterns such as `\p{L}{1,512}`, whose automaton would hold a large class many times.
//!
//! Non-ASCII characters that no class or literal of a pattern distinguishes are interchangeable.
//! They are all replaced by one representative, both in the pattern and in the text to search.

use std::collections::BTreeMap;

use regex_syntax::hir::{
    Capture, Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Repetition,
};

/// The maximum number of distinct sets of non-ASCII characters in a pattern. Each set takes one bit
/// of a character's signature, a `u64` that says which sets contain the character.
const SETS_MAX: usize = 64;
const FIRST_NON_ASCII: char = '\u{80}';

/// For each range of interchangeable characters, its first character and its representative.
#[derive(Debug)]
pub(super) struct Alphabet(Vec<(char, char)>);

impl Alphabet {
    /// Returns a pattern's reduced alphabet, and the pattern rewritten to use it. Returns `None` if
    /// the pattern cannot be parsed, or has more than `SETS_MAX` sets.
    pub(super) fn reduce(pattern: &str) -> Option<(Self, String)> {
        let hir = regex_syntax::parse(pattern).ok()?;
        let mut sets = Vec::new();
        collect(&hir, &mut sets)?;

        // Each bound of a range flips the bit of its set.
        let mut flips = BTreeMap::from([(FIRST_NON_ASCII, 0_u64)]);
        for (bit, set) in sets.iter().enumerate() {
            for range in set.iter() {
                let after = (range.end()..=char::MAX).nth(1);
                for bound in after.into_iter().chain([range.start()]) {
                    *flips.entry(bound).or_default() ^= 1 << bit;
                }
            }
        }

        let mut signature = 0;
        let mut by_signature = BTreeMap::new();
        let runs = flips.into_iter().map(|(start, flipped)| {
            signature ^= flipped;
            (start, *by_signature.entry(signature).or_insert(start))
        });
        let alphabet = Self(runs.collect());

        let mut kept = ClassUnicode::new(by_signature.into_values().map(single));
        kept.push(ClassUnicodeRange::new('\0', '\x7f'));
        Some((alphabet, restricted(&hir, &kept).to_string()))
    }

    /// Replaces each character of the text with its representative.
    pub(super) fn translate(&self, text: &str) -> String {
        let translate = |character| {
            let after = self.0.partition_point(|(start, _)| *start <= character);
            after.checked_sub(1).map_or(character, |run| self.0[run].1)
        };
        text.chars().map(translate).collect()
    }
}

fn single(character: char) -> ClassUnicodeRange {
    ClassUnicodeRange::new(character, character)
}

fn collect(hir: &Hir, sets: &mut Vec<ClassUnicode>) -> Option<()> {
    let mut add = |mut set: ClassUnicode| {
        set.intersect(&ClassUnicode::new([ClassUnicodeRange::new(FIRST_NON_ASCII, char::MAX)]));
        if !set.ranges().is_empty() && !sets.contains(&set) {
            sets.push(set);
        }
        (sets.len() <= SETS_MAX).then_some(())
    };
    match hir.kind() {
        HirKind::Class(Class::Unicode(class)) => add(class.clone()),
        HirKind::Literal(literal) => {
            let mut characters = std::str::from_utf8(&literal.0).ok()?.chars();
            characters.try_for_each(|character| add(ClassUnicode::new([single(character)])))
        }
        other => other.subs().iter().try_for_each(|sub| collect(sub, sets)),
    }
}

fn restricted(hir: &Hir, kept: &ClassUnicode) -> Hir {
    let all = |subs: &[Hir]| subs.iter().map(|sub| restricted(sub, kept)).collect();
    match hir.kind() {
        HirKind::Class(Class::Unicode(class)) => {
            let mut common = kept.clone();
            common.intersect(class);
            Hir::class(Class::Unicode(common))
        }
        HirKind::Repetition(Repetition { min, max, greedy, sub }) => {
            // The group keeps a repetition of a repetition from being printed as a lazy one.
            let sub = Box::new(restricted(sub, kept));
            let sub = match sub.kind() {
                HirKind::Repetition(_) => {
                    Box::new(Hir::capture(Capture { index: 1, name: None, sub }))
                }
                _ => sub,
            };
            Hir::repetition(Repetition { min: *min, max: *max, greedy: *greedy, sub })
        }
        HirKind::Concat(subs) => Hir::concat(all(subs)),
        HirKind::Alternation(subs) => Hir::alternation(all(subs)),
        _ => hir.clone(),
    }
}
