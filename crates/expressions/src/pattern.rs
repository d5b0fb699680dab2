//! RE2 regular expressions, as in Go's `regexp`, on top of the `regex` crate.
//!
//! Both run in linear time. They differ in the Perl classes (ASCII only in RE2) and in the syntax
//! inside brackets, so patterns are rewritten before they are compiled.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};

/// Size limits for a compiled pattern: the normal one, and a higher one for a few large patterns.
/// `\p{L}{1,256}` needs most of the higher one.
pub(crate) const COMPILED_BYTES_MAX: usize = 1 << 20;
const LARGE_BYTES_MAX: usize = 16 << 20;
const LARGE_COUNT_MAX: usize = 16;
const TOO_LARGE: &str = "expression too large";

/// The large patterns in use in this process.
static LARGE: Large = Large(Mutex::new(Vec::new()));

/// All patterns in use in this process. CRDs repeat a few of them in thousands of places.
static SHARED: Mutex<Shared> = Mutex::new(Shared { by_source: BTreeMap::new(), sweep_at: 0 });

struct Shared {
    by_source: BTreeMap<String, Weak<Regex>>,
    /// The size at which the entries of dropped patterns are removed.
    sweep_at: usize,
}

impl Shared {
    fn find(&self, text: &str) -> Option<Pattern> {
        Some(Pattern { regex: self.by_source.get(text)?.upgrade()?, text: text.to_owned() })
    }

    /// Returns the equal pattern that another thread added meanwhile, if there is one.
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
struct Large(Mutex<Vec<(String, Weak<Regex>)>>);

impl Large {
    /// `None` if the pattern is too large even for this, or all slots are taken.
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
        let pattern = Pattern::compile_within(text, LARGE_BYTES_MAX).ok()?;
        all.push((text.to_owned(), Arc::downgrade(&pattern.regex)));
        Some(pattern)
    }
}

/// A compiled pattern with its source.
#[derive(Debug, Clone)]
pub struct Pattern {
    /// The source, for error messages.
    pub text: String,
    pub(crate) regex: Arc<Regex>,
}

/// An invalid pattern, with the message of Go's `regexp`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {reason}: `{part}`")]
pub struct PatternError {
    reason: &'static str,
    part: String,
}

impl PatternError {
    pub(crate) fn is_of_size(&self) -> bool {
        self.reason == TOO_LARGE
    }
}

impl Pattern {
    /// Compiles an RE2 expression, or shares an equal one that is in use.
    ///
    /// # Errors
    ///
    /// [`PatternError`] if it is malformed or too large.
    pub fn compile(text: &str) -> Result<Self, PatternError> {
        if let Some(known) = SHARED.lock().find(text) {
            return Ok(known);
        }
        let compiled = match Self::compile_within(text, COMPILED_BYTES_MAX) {
            Err(error) if error.is_of_size() => LARGE.compile(text).ok_or(error),
            compiled => compiled,
        }?;
        Ok(SHARED.lock().add(compiled))
    }

    pub(crate) fn compile_within(text: &str, bytes_max: usize) -> Result<Self, PatternError> {
        let error = |reason| PatternError { reason, part: text.to_owned() };
        let rewritten = rewrite(text)?;
        let regex = RegexBuilder::new(&rewritten).size_limit(bytes_max).octal(true).build();
        let regex = regex.map_err(|problem| match problem {
            regex::Error::CompiledTooBig(_) => error(TOO_LARGE),
            problem => reason(text, &problem.to_string()),
        })?;
        Ok(Self { text: text.to_owned(), regex: Arc::new(regex) })
    }

    /// Whether the expression matches anywhere in the text.
    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }
}

/// Translates an error of the `regex` crate into Go's.
fn reason(text: &str, problem: &str) -> PatternError {
    let whole = |reason| PatternError { reason, part: text.to_owned() };
    let part = |reason, part: &str| PatternError { reason, part: part.to_owned() };
    for look_around in ["(?=", "(?!", "(?<=", "(?<!"] {
        if text.contains(look_around) {
            let shown = look_around.get(..3).unwrap_or(look_around);
            return part("invalid or unsupported Perl syntax", shown);
        }
    }
    if problem.contains("unclosed group") {
        whole("missing closing )")
    } else if problem.contains("unopened group") {
        whole("unexpected )")
    } else if problem.contains("unclosed character class") {
        let start = text.rfind('[').unwrap_or(0);
        part("missing closing ]", text.get(start..).unwrap_or(text))
    } else if problem.contains("repetition operator missing expression") {
        let operator = text.find(['*', '+', '?']).and_then(|at| text.get(at..=at));
        part("missing argument to repetition operator", operator.unwrap_or("*"))
    } else if problem.contains("invalid character class range") {
        let dash = text.find('-').unwrap_or(0);
        let around = text.get(dash.saturating_sub(1)..(dash + 2).min(text.len()));
        part("invalid character class range", around.unwrap_or(text))
    } else if problem.contains("unrecognized escape sequence") {
        let start = text.find('\\').unwrap_or(0);
        part("invalid escape sequence", text.get(start..start + 2).unwrap_or(text))
    } else if problem.contains("repetition") {
        let start = text.find('{').unwrap_or(0);
        let end = text.find('}').map_or(text.len(), |at| at + 1);
        part("invalid repeat count", text.get(start..end).unwrap_or(text))
    } else {
        whole("invalid or unsupported Perl syntax")
    }
}

struct Rewriter<'t> {
    rest: std::iter::Peekable<std::str::Chars<'t>>,
    out: String,
}

/// Rewrites RE2 syntax for the `regex` crate.
fn rewrite(text: &str) -> Result<String, PatternError> {
    let mut rewriter = Rewriter { rest: text.chars().peekable(), out: String::new() };
    while let Some(character) = rewriter.rest.next() {
        match character {
            '\\' => rewriter.escape(text)?,
            '[' => rewriter.class(text)?,
            '*' | '+' | '?' => rewriter.repetition(character)?,
            '{' if !rewriter.is_at_counts() => rewriter.out.push_str(r"\{"),
            other => rewriter.out.push(other),
        }
    }
    Ok(rewriter.out)
}

impl Rewriter<'_> {
    /// A repetition operator cannot follow another, except for the `?` that makes it lazy.
    fn repetition(&mut self, operator: char) -> Result<(), PatternError> {
        self.out.push(operator);
        if self.out.ends_with("(?") {
            return Ok(());
        }
        if self.rest.peek() == Some(&'?') {
            self.rest.next();
            self.out.push('?');
        }
        match self.rest.peek() {
            Some(next @ ('*' | '+' | '?')) => {
                let part = format!("{operator}{next}");
                Err(PatternError { reason: "invalid nested repetition operator", part })
            }
            _ => Ok(()),
        }
    }

    fn escape(&mut self, text: &str) -> Result<(), PatternError> {
        let Some(character) = self.rest.next() else {
            return Err(PatternError {
                reason: "trailing backslash at end of expression",
                part: text
                    .chars()
                    .last()
                    .filter(|last| *last != '\\')
                    .map(String::from)
                    .unwrap_or_default(),
            });
        };
        match character {
            'b' => self.out.push_str(r"(?-u:\b)"),
            'B' => self.out.push_str(r"(?-u:\B)"),
            'Q' => self.literal(),
            other => match short_class(other) {
                Some((negated, members)) => {
                    let caret = if negated { "^" } else { "" };
                    self.out.extend(["[", caret, members, "]"]);
                }
                None => self.escaped(other)?,
            },
        }
        Ok(())
    }

    /// Copies an escape sequence that means the same inside and outside brackets.
    fn escaped(&mut self, character: char) -> Result<(), PatternError> {
        // A single digit would be a backreference.
        let is_octal = self.rest.peek().is_some_and(|next| next.is_digit(8));
        if matches!((character, is_octal), ('Z' | '8' | '9', _) | ('1'..='7', false)) {
            let part = format!("\\{character}");
            return Err(PatternError { reason: "invalid escape sequence", part });
        }
        match character {
            '<' | '>' => self.out.push(character),
            other => self.out.extend(['\\', other]),
        }
        if matches!(character, 'p' | 'P' | 'x') {
            if self.rest.peek() == Some(&'{') {
                self.out.extend(std::iter::from_fn(|| self.rest.next_if(|next| *next != '}')));
            }
            self.out.extend(self.rest.next());
        }
        Ok(())
    }

    /// Whether `:name:]` follows.
    fn is_at_class_name(&self) -> bool {
        let mut rest = self.rest.clone();
        let is_of_name = |next: &char| next.is_ascii_alphabetic() || *next == '^';
        rest.next() == Some(':') && rest.skip_while(is_of_name).take(2).eq([':', ']'])
    }

    /// Whether `n}`, `n,}` or `n,m}` follows; any other brace is a literal.
    fn is_at_counts(&self) -> bool {
        let mut rest = self.rest.clone();
        let mut has_comma = false;
        let is_within = |next: &char| {
            next.is_ascii_digit() || (*next == ',' && !std::mem::replace(&mut has_comma, true))
        };
        rest.next_if(char::is_ascii_digit).is_some() && rest.skip_while(is_within).take(1).eq(['}'])
    }

    /// `\Q…\E`: the text in between is literal.
    fn literal(&mut self) {
        let mut literal = String::new();
        while let Some(character) = self.rest.next() {
            if character == '\\' && self.rest.peek() == Some(&'E') {
                self.rest.next();
                break;
            }
            literal.push(character);
        }
        self.out.push_str(&regex::escape(&literal));
    }

    fn class(&mut self, text: &str) -> Result<(), PatternError> {
        self.out.push('[');
        if self.rest.peek() == Some(&'^') {
            self.rest.next();
            self.out.push('^');
        }
        let (mut first, mut is_named) = (true, false);
        while let Some(character) = self.rest.next() {
            match character {
                ']' if !first => {
                    self.out.push(']');
                    return Ok(());
                }
                ']' => self.out.push_str(r"\]"),
                '[' if self.is_at_class_name() => {
                    is_named = true;
                    self.out.push('[');
                }
                ':' if first => self.out.push_str(r"\:"),
                '[' => self.out.push_str(r"\["),
                '&' | '~' => self.out.extend(['\\', character]),
                '-' if first => self.out.push_str(r"\-"),
                '-' if self.rest.peek() == Some(&'-') => {
                    self.rest.next();
                    self.out.push_str(r"-\-");
                }
                ':' if self.rest.peek() == Some(&']') && is_named => {
                    is_named = false;
                    self.rest.next();
                    self.out.push_str(":]");
                }
                '\\' => self.escape_in_class(text)?,
                other => self.out.push(other),
            }
            first = false;
        }
        let start = text.rfind('[').unwrap_or(0);
        let part = text.get(start..).unwrap_or(text).to_owned();
        Err(PatternError { reason: "missing closing ]", part })
    }

    fn escape_in_class(&mut self, text: &str) -> Result<(), PatternError> {
        match self.rest.next() {
            None => Err(PatternError { reason: "missing closing ]", part: text.to_owned() }),
            Some(character) => {
                match short_class(character) {
                    Some((true, members)) => self.out.extend(["[^", members, "]"]),
                    Some((false, members)) => self.out.push_str(members),
                    None => self.escaped(character)?,
                }
                // A class cannot start a range.
                let is_class = short_class(character).is_some() || matches!(character, 'p' | 'P');
                if is_class && self.rest.next_if_eq(&'-').is_some() {
                    self.out.push_str(r"\-");
                }
                Ok(())
            }
        }
    }
}

/// Whether a Perl class such as `\d` is negated, and its ranges.
fn short_class(character: char) -> Option<(bool, &'static str)> {
    let members = match character.to_ascii_lowercase() {
        'd' => "0-9",
        'w' => "0-9A-Za-z_",
        's' => r"\t\n\x0C\r ",
        _ => return None,
    };
    Some((character.is_ascii_uppercase(), members))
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
    fn brackets_hold_what_stands_in_them() {
        assert!(matches(r"^[[a]+$", "[a[") && matches("^[]a]+$", "]a"));
        assert!(matches(r"^[[:alpha:]&&b-]+$", "x&-") && matches(r"^[+--]$", ","));
        assert!(matches(r"^\Qa.b\E$", "a.b") && !matches(r"^\Qa.b\E$", "axb"));
    }

    #[test]
    fn what_is_wrong_is_said_in_kube_apiservers_words() {
        for (pattern, text) in [
            ("(a", "error parsing regexp: missing closing ): `(a`"),
            ("a[b", "error parsing regexp: missing closing ]: `[b`"),
            ("*a", "error parsing regexp: missing argument to repetition operator: `*`"),
            ("(?=a)", "error parsing regexp: invalid or unsupported Perl syntax: `(?=`"),
            ("a)", "error parsing regexp: unexpected ): `a)`"),
        ] {
            assert_eq!(Pattern::compile(pattern).unwrap_err().to_string(), text);
        }
    }

    #[test]
    fn large_expressions_are_shared_and_only_so_many_are_in_use() {
        let large = Large(Mutex::default());
        let compile = |number: usize| large.compile(&number.to_string());
        let mut held: Vec<_> = (0..LARGE_COUNT_MAX).map(compile).collect();
        assert!(compile(0).is_some() && compile(LARGE_COUNT_MAX).is_none());
        held.pop();
        assert!(compile(LARGE_COUNT_MAX).is_some());
    }

    #[test]
    fn a_bracket_and_a_colon_that_begin_no_name_stand_for_themselves() {
        assert!(Pattern::compile("^[a[:]+[[:digit:]]$").unwrap().is_match("a[:1"));
    }

    #[test]
    fn equal_patterns_are_compiled_once_and_dropped_ones_are_forgotten() {
        let [one, other] = ["^shared$"; 2].map(|text| Pattern::compile(text).unwrap());
        assert!(Arc::ptr_eq(&one.regex, &other.regex));
        let mut shared = Shared { by_source: BTreeMap::new(), sweep_at: 0 };
        shared.add(one);
        for number in 0..20 {
            shared.add(Pattern::compile(&format!("^dropped{number}$")).unwrap());
        }
        assert!(shared.by_source.len() <= 3 && shared.find("^shared$").is_some());
    }
}
