//! RE2 regular expressions, as in Go's `regexp`, on top of the `regex` crate.
//!
//! Both run in linear time. They differ in what they accept, so patterns are checked and rewritten
//! before they are compiled.
//!
//! Contention: the cache of compiled patterns is locked to look up or add a pattern, but not while
//! compiling. Patterns that compile to over 1 MiB have a lock of their own, and are compiled one at
//! a time.

mod alphabet;
mod syntax;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};

use alphabet::Alphabet;

/// The normal size limit for a compiled pattern.
pub(crate) const COMPILED_BYTES_MAX: usize = 1 << 20;
/// A higher size limit, which at most `LARGE_COUNT_MAX` patterns may use at a time.
const LARGE_BYTES_MAX: usize = 16 << 20;
const LARGE_COUNT_MAX: usize = 16;
pub(crate) const TOO_LARGE: &str = "expression too large";
pub(crate) const TOO_DEEP: &str = "expression nests too deeply";

/// The large patterns in use in this process.
static LARGE: LargePatterns = LargePatterns(Mutex::new(Vec::new()));

/// The patterns from `Pattern::compile` that are in use in this process. They are shared because
/// CRDs repeat a few patterns in thousands of places.
static SHARED: Mutex<PatternCache> =
    Mutex::new(PatternCache { by_source: BTreeMap::new(), sweep_at: 0 });

/// The patterns of normal size that were compiled last. They stay in use, because a CRD's validation
/// drops its patterns just before they are needed to serve it, and to validate its sibling CRDs.
static RECENT: Mutex<VecDeque<Pattern>> = Mutex::new(VecDeque::new());
const RECENT_COUNT_MAX: usize = 32;

struct PatternCache {
    by_source: BTreeMap<String, Weak<Matcher>>,
    /// The number of entries at which those of dropped patterns are next removed.
    sweep_at: usize,
}

impl PatternCache {
    fn find(&self, text: &str) -> Option<Pattern> {
        Some(Pattern { regex: self.by_source.get(text)?.upgrade()?, text: text.to_owned() })
    }

    /// Adds a pattern and returns it. If another thread added an equal one meanwhile, returns that.
    fn add(&mut self, pattern: Pattern) -> Pattern {
        if let Some(known) = self.find(&pattern.text) {
            return known;
        }
        if self.by_source.len() >= self.sweep_at {
            self.by_source.retain(|_, regex| regex.strong_count() > 0);
            self.sweep_at = 2 * self.by_source.len();
        }
        self.by_source.insert(pattern.text.clone(), Arc::downgrade(&pattern.regex));
        pattern
    }
}

/// Large patterns by source. They are shared and limited in number, to bound memory.
struct LargePatterns(Mutex<Vec<(String, Weak<Matcher>)>>);

impl LargePatterns {
    /// Returns `None` if the pattern exceeds even `LARGE_BYTES_MAX`, or if all slots are taken.
    fn compile(&self, text: &str) -> Option<Pattern> {
        let mut all = self.0.lock();
        all.retain(|(_, regex)| regex.strong_count() > 0);
        let mut same = all.iter().filter(|(known, _)| known == text);
        if let Some(regex) = same.find_map(|(_, regex)| regex.upgrade()) {
            return Some(Pattern { text: text.to_owned(), regex });
        }
        if all.len() >= LARGE_COUNT_MAX {
            return None;
        }
        let pattern = Pattern::reduced(text, LARGE_BYTES_MAX)
            .or_else(|| Pattern::compile_within(text, LARGE_BYTES_MAX).ok())?;
        all.push((text.to_owned(), Arc::downgrade(&pattern.regex)));
        Some(pattern)
    }
}

/// A compiled pattern with its source.
#[derive(Debug, Clone)]
pub struct Pattern {
    /// The source, for error messages.
    pub text: String,
    regex: Arc<Matcher>,
}

#[derive(Debug)]
struct Matcher {
    regex: Regex,
    /// If set, `regex` uses this reduced alphabet, and text must be translated before matching.
    alphabet: Option<Alphabet>,
}

/// An invalid pattern, with the message of Go's `regexp`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {reason}: `{part}`")]
pub struct PatternError {
    reason: &'static str,
    part: String,
}

impl PatternError {
    fn new(reason: &'static str, part: &str) -> Self {
        Self { reason, part: part.to_owned() }
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.reason == TOO_LARGE
    }

    pub(crate) fn is_too_deep(&self) -> bool {
        self.reason == TOO_DEEP
    }
}

impl Pattern {
    /// Compiles an RE2 expression, or shares an equal one that is in use.
    ///
    /// # Errors
    ///
    /// [`PatternError`] if it is malformed, too large or nested too deeply.
    pub fn compile(text: &str) -> Result<Self, PatternError> {
        match Self::compile_unless_large(text) {
            Err(error) if error.is_too_large() => {
                let large = Self::reduced(text, COMPILED_BYTES_MAX).or_else(|| LARGE.compile(text));
                Ok(SHARED.lock().add(large.ok_or(error)?))
            }
            compiled => compiled,
        }
    }

    fn compile_unless_large(text: &str) -> Result<Self, PatternError> {
        if let Some(known) = SHARED.lock().find(text) {
            return Ok(known);
        }
        let compiled = Self::compile_within(text, COMPILED_BYTES_MAX)?;
        let shared = SHARED.lock().add(compiled);

        let mut recent = RECENT.lock();
        recent.truncate(RECENT_COUNT_MAX - 1);
        recent.push_front(shared.clone());
        Ok(shared)
    }

    pub(crate) fn compile_within(text: &str, bytes_max: usize) -> Result<Self, PatternError> {
        let rewritten = syntax::rewrite(text)?;
        let regex = RegexBuilder::new(&rewritten.text).size_limit(bytes_max).build();
        let regex = regex.map_err(|problem| match problem {
            regex::Error::CompiledTooBig(_) => PatternError::new(TOO_LARGE, text),
            _ => rewritten.unknown_class().unwrap_or_else(|| PatternError::new(TOO_DEEP, text)),
        })?;
        Ok(Self { text: text.to_owned(), regex: Arc::new(Matcher { regex, alphabet: None }) })
    }

    /// Compiles a valid pattern with a reduced alphabet (see `alphabet`). Returns `None` if the
    /// alphabet cannot be reduced, or if the pattern still exceeds `bytes_max`.
    pub(crate) fn reduced(text: &str, bytes_max: usize) -> Option<Self> {
        let (alphabet, reduced) = Alphabet::reduce(&syntax::rewrite(text).ok()?.text)?;
        let regex = RegexBuilder::new(&reduced).size_limit(bytes_max).build().ok()?;
        let matcher = Matcher { regex, alphabet: Some(alphabet) };
        Some(Self { text: text.to_owned(), regex: Arc::new(matcher) })
    }

    /// Whether the expression matches anywhere in the text.
    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        let Matcher { regex, alphabet } = &*self.regex;
        match alphabet {
            None => regex.is_match(text),
            Some(alphabet) => regex.is_match(&alphabet.translate(text)),
        }
    }

    /// The first `count` matches in the text.
    pub(crate) fn find<'t>(&self, text: &'t str, count: usize) -> Vec<&'t str> {
        let Matcher { regex, alphabet } = &*self.regex;
        let Some(alphabet) = alphabet else {
            return regex.find_iter(text).take(count).map(|found| found.as_str()).collect();
        };
        let translated = alphabet.translate(text);
        // A character and its representative may differ in byte length, so map the offsets back.
        let starts = |text: &str| Vec::from_iter(text.char_indices().map(|(at, _)| at));
        let from = starts(&translated);
        let to = starts(text);
        let original = |at| from.binary_search(&at).map_or(text.len(), |index| to[index]);
        let found = regex.find_iter(&translated).take(count);
        found.map(|found| &text[original(found.start())..original(found.end())]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, text: &str) -> bool {
        Pattern::compile(pattern).unwrap().is_match(text)
    }

    #[test]
    fn short_classes_are_ascii() {
        assert!(matches(r"^\d+$", "12") && !matches(r"^\d+$", "١"));
        assert!(matches(r"^[\w-]+$", "a-b") && !matches(r"^\w$", "é"));
        assert!(matches(r"^\W$", "é") && matches(r"^[^\s]$", "\u{a0}") && matches(r"^[\D]$", "x"));
        assert!(matches(r"a\b", "aé"));
    }

    #[test]
    fn special_characters_in_classes_and_quotes_are_literal() {
        assert!(matches(r"^[[a]+$", "[a[") && matches("^[]a]+$", "]a"));
        assert!(matches(r"^[[:alpha:]&&b-]+$", "x&-") && matches(r"^[+--]$", ","));
        assert!(matches(r"^\Qa.b\E$", "a.b") && !matches(r"^\Qa.b\E$", "axb"));
    }

    #[test]
    fn errors_have_kube_apiservers_messages() {
        for (pattern, text) in [
            ("(a", "error parsing regexp: missing closing ): `(a`"),
            ("a[b", "error parsing regexp: missing closing ]: `[b`"),
            ("*a", "error parsing regexp: missing argument to repetition operator: `*`"),
            ("(?=a)", "error parsing regexp: invalid or unsupported Perl syntax: `(?=`"),
            (r"[\u0041]", r"error parsing regexp: invalid escape sequence: `\u`"),
            ("a{1,1024}", "error parsing regexp: invalid repeat count: `{1,1024}`"),
            ("(a{40}){40}", "error parsing regexp: invalid repeat count: `{40}`"),
            ("a{2}+", "error parsing regexp: invalid nested repetition operator: `{2}+`"),
            (r"\p{Alpha}", r"error parsing regexp: invalid character class range: `\p{Alpha}`"),
            ("[[:no:]]", "error parsing regexp: invalid character class range: `[:no:]`"),
            ("(?x)a", "error parsing regexp: invalid or unsupported Perl syntax: `(?x`"),
            ("a)", "error parsing regexp: unexpected ): `a)`"),
        ] {
            assert_eq!(Pattern::compile(pattern).unwrap_err().to_string(), text);
        }
    }

    #[test]
    fn what_only_go_accepts_matches_as_in_go() {
        assert!(matches(r"^[^\p{Cs}]*$", "aé") && matches(r"^[^\x{D800}-\x{DFFF}]$", "\u{E000}"));
        assert!(matches(r"\p{^Greek}", "a") && !matches(r"\p{^Greek}", "α"));
        assert!(matches("(?P<n>a)|(?P<n>b)", "b") && matches(r"^a{01}\_\101$", "a{01}_A"));
        assert!(matches("^(?i)a(?-i)b$", "Ab") && !matches("^((?i)a)b$", "AB"));
    }

    #[test]
    fn a_large_class_may_be_repeated_often() {
        let pattern = Pattern::compile(r"[\p{L}\p{Z}\p{N}_.:/=+\-@]{2,512}€?").unwrap();
        assert!(pattern.regex.alphabet.is_some());
        assert!(pattern.is_match("日本") && !pattern.is_match("日☃本"));
        assert_eq!(pattern.find("☃日本€☃aé£", 9), ["日本€", "aé"]);
    }

    #[test]
    fn large_patterns_are_shared_and_limited_in_number() {
        let large = LargePatterns(Mutex::default());
        let compile = |number: usize| large.compile(&number.to_string());
        let mut held: Vec<_> = (0..LARGE_COUNT_MAX).map(compile).collect();
        assert!(compile(0).is_some() && compile(LARGE_COUNT_MAX).is_none());
        held.pop();
        assert!(compile(LARGE_COUNT_MAX).is_some());
    }

    #[test]
    fn a_bracket_and_colon_outside_a_posix_class_are_literal() {
        assert!(Pattern::compile("^[a[:]+[[:digit:]]$").unwrap().is_match("a[:1"));
    }

    #[test]
    fn equal_patterns_are_compiled_once_and_dropped_ones_are_forgotten() {
        let [one, other] = ["^shared$"; 2].map(|text| Pattern::compile(text).unwrap());
        assert!(Arc::ptr_eq(&one.regex, &other.regex));
        let mut shared = PatternCache { by_source: BTreeMap::new(), sweep_at: 0 };
        shared.add(one);
        for number in 0..20 {
            let text = format!("^dropped{number}$");
            shared.add(Pattern::compile_within(&text, COMPILED_BYTES_MAX).unwrap());
        }
        assert!(shared.by_source.len() <= 3 && shared.find("^shared$").is_some());
    }
}
