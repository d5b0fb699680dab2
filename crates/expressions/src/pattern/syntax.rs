//! Checks a pattern by the grammar of Go's `regexp`, and rewrites it for the `regex` crate.
//!
//! The output has no capture groups and no flag groups such as `(?i)`: each atom carries its own
//! flags.

use super::PatternError;

/// The limit on a repetition count, and on the product of nested counts.
const REPEAT_MAX: u32 = 1_000;
const BAD_ESCAPE: &str = "invalid escape sequence";
const BAD_RANGE: &str = "invalid character class range";
const BAD_COUNT: &str = "invalid repeat count";
/// A class that matches nothing. It replaces surrogate code points, which no string can contain.
const NOTHING: &str = r"[^\x00-\x{10FFFF}]";
const POSIX_CLASSES: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

type Parsed<T> = Result<T, PatternError>;

/// A pattern in the syntax of the `regex` crate.
pub(super) struct Rewritten<'t> {
    pub(super) text: String,
    /// The Unicode classes, each as rewritten and as written. Their names are checked later,
    /// because only the `regex` crate knows all of them.
    classes: Vec<(String, &'t str)>,
}

impl Rewritten<'_> {
    /// The error for the first Unicode class that does not exist.
    pub(super) fn unknown_class(&self) -> Option<PatternError> {
        let unknown = self.classes.iter().find(|(class, _)| regex_syntax::parse(class).is_err());
        unknown.map(|(_, written)| PatternError::new(BAD_RANGE, written))
    }
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    multi_line: bool,
    dot_matches_all: bool,
    ungreedy: bool,
}

/// The state of an open group.
#[derive(Clone, Copy, Default)]
struct Group {
    flags: Flags,
    /// The product of the repetition counts in the last atom; `None` if there is no atom to repeat.
    last: Option<u32>,
    /// The highest product of repetition counts in this group so far.
    highest: u32,
}

struct Parser<'t> {
    whole: &'t str,
    rest: &'t str,
    out: Rewritten<'t>,
    group: Group,
    outer: Vec<Group>,
}

pub(super) fn rewrite(text: &str) -> Parsed<Rewritten<'_>> {
    let out = Rewritten { text: String::new(), classes: Vec::new() };
    let mut parser =
        Parser { whole: text, rest: text, out, group: Group::default(), outer: Vec::new() };
    let mut previous_repetition = None;
    while !parser.rest.is_empty() {
        let start = parser.rest;
        if let Some(counts) = parser.counts() {
            parser.repeat(counts, start, previous_repetition)?;
            previous_repetition = Some(start);
        } else {
            parser.term()?;
            previous_repetition = None;
        }
    }
    if !parser.outer.is_empty() {
        return Err(PatternError::new("missing closing )", text));
    }
    Ok(parser.out)
}

impl<'t> Parser<'t> {
    fn next(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let next = characters.next();
        self.rest = characters.as_str();
        next
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// The text that was consumed since `self.rest` was equal to `start`.
    fn since(&self, start: &'t str) -> &'t str {
        &start[..start.len() - self.rest.len()]
    }

    fn error<T>(&self, reason: &'static str, start: &'t str) -> Parsed<T> {
        Err(PatternError::new(reason, self.since(start)))
    }

    fn atom(&mut self, text: &str) {
        let (open, close) = if self.group.flags.ignores_case { ("(?i:", ")") } else { ("", "") };
        self.out.text.extend([open, text, close]);
        self.group.last = Some(1);
    }

    fn literal(&mut self, code: u32) {
        self.atom(&char::from_u32(code).map_or_else(|| NOTHING.to_owned(), quoted));
    }

    fn term(&mut self) -> Parsed<()> {
        let start = self.rest;
        let flags = self.group.flags;

        match self.next().unwrap_or_default() {
            '(' => self.open(start)?,
            ')' => {
                let unexpected = || PatternError::new("unexpected )", self.whole);
                let outer = self.outer.pop().ok_or_else(unexpected)?;
                let inner = self.group.highest;
                let highest = outer.highest.max(inner);
                self.group = Group { flags: outer.flags, last: Some(inner.max(1)), highest };
                self.out.text.push(')');
            }
            '|' => {
                self.group.last = None;
                self.out.text.push('|');
            }
            '^' => self.atom(if flags.multi_line { "(?m:^)" } else { "^" }),
            '$' => self.atom(if flags.multi_line { "(?m:$)" } else { "$" }),
            '.' => self.atom(if flags.dot_matches_all { "(?s:.)" } else { "." }),
            '[' => {
                let class = self.class(start)?;
                self.atom(&class);
            }
            '\\' => self.escape(start)?,
            other => self.literal(other.into()),
        }
        Ok(())
    }

    /// Reads a repetition operator, and returns its minimum and maximum count. A `{` that does not
    /// start a valid operator is left unread, and becomes a literal.
    fn counts(&mut self) -> Option<(u32, Option<u32>)> {
        for (operator, counts) in [("*", (0, None)), ("+", (1, None)), ("?", (0, Some(1)))] {
            if self.eat(operator) {
                return Some(counts);
            }
        }
        let (min, rest) = number(self.rest.strip_prefix('{')?)?;
        let (max, rest) = match rest.strip_prefix(',') {
            None => (Some(min), rest),
            Some(rest) => number(rest).map_or((None, rest), |(max, rest)| (Some(max), rest)),
        };
        self.rest = rest.strip_prefix('}')?;
        Some((min, max))
    }

    fn repeat(
        &mut self,
        (min, max): (u32, Option<u32>),
        start: &'t str,
        previous: Option<&'t str>,
    ) -> Parsed<()> {
        let count = max.unwrap_or(min);
        if min > count || count > REPEAT_MAX {
            return self.error(BAD_COUNT, start);
        }

        let is_lazy = self.eat("?") != self.group.flags.ungreedy;
        if let Some(previous) = previous {
            return self.error("invalid nested repetition operator", previous);
        }
        let Some(nested) = self.group.last else {
            return self.error("missing argument to repetition operator", start);
        };

        let product = nested * count.max(1);
        if product > REPEAT_MAX {
            return self.error(BAD_COUNT, start);
        }

        self.group.last = Some(product);
        self.group.highest = self.group.highest.max(product);
        let max = max.map(|max| max.to_string()).unwrap_or_default();
        self.out.text.extend([&*format!("{{{min},{max}}}"), if is_lazy { "?" } else { "" }]);
        Ok(())
    }

    /// Reads what follows `(`: the start of a group, or flags for the rest of the current group.
    fn open(&mut self, start: &'t str) -> Parsed<()> {
        let mut flags = self.group.flags;
        if self.eat("?P<") || self.eat("?<") {
            let (name, rest) = self.rest.split_once('>').unwrap_or_default();
            self.rest = rest;
            if name.is_empty() || !name.chars().all(|c| c == '_' || c.is_ascii_alphanumeric()) {
                return self.error("invalid named capture", start);
            }
        } else if self.eat("?") && self.flags(&mut flags, start)? == ')' {
            self.group.flags = flags;
            return Ok(());
        }
        self.outer.push(std::mem::replace(&mut self.group, Group { flags, ..Group::default() }));
        self.out.text.push_str("(?:");
        Ok(())
    }

    /// Reads flags such as `i-s`, and returns the `:` or `)` that ends them.
    fn flags(&mut self, flags: &mut Flags, start: &'t str) -> Parsed<char> {
        let mut sets = true;
        let mut previous = None;
        loop {
            let next = self.next();
            match next {
                Some('i') => flags.ignores_case = sets,
                Some('m') => flags.multi_line = sets,
                Some('s') => flags.dot_matches_all = sets,
                Some('U') => flags.ungreedy = sets,
                Some('-') if sets => sets = false,
                Some(end @ (':' | ')')) if previous != Some('-') => return Ok(end),
                _ => return self.error("invalid or unsupported Perl syntax", start),
            }
            previous = next;
        }
    }

    /// Reads what follows a backslash outside of brackets.
    fn escape(&mut self, start: &'t str) -> Parsed<()> {
        let anchors = [("A", r"\A"), ("z", r"\z"), ("b", r"(?-u:\b)"), ("B", r"(?-u:\B)")];
        if let Some((_, anchor)) = anchors.into_iter().find(|(name, _)| self.eat(name)) {
            self.atom(anchor);
        } else if self.eat("Q") {
            let (literal, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
            self.rest = rest;
            for character in literal.chars() {
                self.literal(character.into());
            }
        } else {
            self.rest = start;
            if let Some(class) = self.escaped_class()? {
                self.atom(&class);
            } else {
                let code = self.character()?;
                self.literal(code);
            }
        }
        Ok(())
    }

    /// Reads one character, escaped or not.
    fn character(&mut self) -> Parsed<u32> {
        let start = self.rest;
        if !self.eat("\\") {
            return Ok(self.next().unwrap_or_default().into());
        }

        let is_octal = |text: &str| text.starts_with(|next: char| next.is_digit(8));
        let code = match self.next() {
            None => return Err(PatternError::new("trailing backslash at end of expression", "")),
            // Any other single digit would be a backreference.
            Some(first @ '0'..='7') if first == '0' || is_octal(self.rest) => {
                let more = self.rest.chars().take(2).take_while(|next| next.is_digit(8)).count();
                self.rest = &self.rest[more..];
                u32::from_str_radix(&self.since(start)[1..], 8).ok()
            }
            Some('x') => self.hexadecimal(),
            Some('a') => Some(7),
            Some('t') => Some(9),
            Some('n') => Some(10),
            Some('v') => Some(11),
            Some('f') => Some(12),
            Some('r') => Some(13),
            Some(other) => {
                (other.is_ascii() && !other.is_ascii_alphanumeric()).then(|| other.into())
            }
        };
        code.map_or_else(|| self.error(BAD_ESCAPE, start), Ok)
    }

    /// Reads what follows `\x`: two hexadecimal digits, or any number of them in braces.
    fn hexadecimal(&mut self) -> Option<u32> {
        if !self.eat("{") {
            let high = self.next()?;
            let low = self.next()?;
            return Some(high.to_digit(16)? * 16 + low.to_digit(16)?);
        }
        let mut code = self.next()?.to_digit(16)?;
        while code <= char::MAX.into() {
            match self.next()? {
                '}' => return Some(code),
                digit => code = code * 16 + digit.to_digit(16)?,
            }
        }
        None
    }

    /// Reads a Perl class such as `\d`, which is ASCII only, or a Unicode class.
    fn escaped_class(&mut self) -> Parsed<Option<String>> {
        let start = self.rest;
        let &[b'\\', letter, ..] = start.as_bytes() else { return Ok(None) };
        let mut negated = letter.is_ascii_uppercase();

        let perl = match letter.to_ascii_lowercase() {
            b'd' => Some("0-9"),
            b'w' => Some("0-9A-Za-z_"),
            b's' => Some(r"\t\n\x0C\r "),
            b'p' => None,
            _ => return Ok(None),
        };
        self.rest = &start[2..];

        let members = if let Some(members) = perl {
            members.to_owned()
        } else {
            let name = self.class_name();
            negated ^= name.starts_with('^');
            let Some(members) = unicode_class(name.strip_prefix('^').unwrap_or(name)) else {
                return self.error(BAD_RANGE, start);
            };
            self.out.classes.push((members.clone(), self.since(start)));
            members
        };
        Ok(Some(format!("[{}{members}]", if negated { "^" } else { "" })))
    }

    /// Reads the name of a Unicode class: one letter, or a name in braces. The name is empty if the
    /// braces are not closed.
    fn class_name(&mut self) -> &'t str {
        let start = self.rest;
        if self.next() != Some('{') {
            return self.since(start);
        }
        let (name, rest) = self.rest.split_once('}').unwrap_or_default();
        self.rest = rest;
        name
    }

    /// Reads what follows `[`.
    fn class(&mut self, start: &'t str) -> Parsed<String> {
        let mut class = String::from(if self.eat("^") { "[^" } else { "[" });
        let mut is_first = true;
        while std::mem::take(&mut is_first) || !self.eat("]") {
            if self.rest.is_empty() {
                return self.error("missing closing ]", start);
            }
            if let Some(posix) = self.posix_class()? {
                class.push_str(posix);
            } else if let Some(escaped) = self.escaped_class()? {
                class.push_str(&escaped);
            } else {
                class.push_str(&self.range()?);
            }
        }
        Ok(class + "]")
    }

    /// Reads a class such as `[:alpha:]`.
    fn posix_class(&mut self) -> Parsed<Option<&'t str>> {
        let start = self.rest;
        let Some(inner) = start.strip_prefix("[:") else { return Ok(None) };
        let inner = inner.strip_prefix('^').unwrap_or(inner);
        let after = inner.trim_start_matches(|next: char| next.is_ascii_alphanumeric());
        let Some(rest) = after.strip_prefix(":]") else { return Ok(None) };
        self.rest = rest;
        if !POSIX_CLASSES.contains(&&inner[..inner.len() - after.len()]) {
            return self.error(BAD_RANGE, start);
        }
        Ok(Some(self.since(start)))
    }

    /// Reads a character or a range of them, and leaves out the surrogates.
    fn range(&mut self) -> Parsed<String> {
        let start = self.rest;
        let low = self.character()?;
        let is_range = self.rest.len() > 1 && !self.rest.starts_with("-]") && self.eat("-");
        let high = if is_range { self.character()? } else { low };
        if high < low {
            return self.error(BAD_RANGE, start);
        }
        let low = char::from_u32(low).unwrap_or('\u{E000}');
        let high = char::from_u32(high).unwrap_or('\u{D7FF}');
        Ok(if low > high { NOTHING.to_owned() } else { [quoted(low), quoted(high)].join("-") })
    }
}

fn quoted(character: char) -> String {
    if character.is_ascii_alphanumeric() {
        return character.into();
    }
    format!(r"\x{{{:X}}}", u32::from(character))
}

/// A decimal number without leading zeros, and what follows it.
fn number(text: &str) -> Option<(u32, &str)> {
    let rest = text.trim_start_matches(|next: char| next.is_ascii_digit());
    let digits = &text[..text.len() - rest.len()];
    let is_number = digits == "0" || digits.starts_with(|first| first != '0');
    is_number.then(|| (digits.parse().unwrap_or(u32::MAX), rest))
}

/// Rewrites the name of a Unicode class; `None` if Go rejects it. Go knows general categories, and
/// scripts by their full names, but no other properties.
fn unicode_class(name: &str) -> Option<String> {
    const CATEGORY_ENDS: [&str; 14] = [
        "letter",
        "mark",
        "number",
        "punctuation",
        "symbol",
        "separator",
        "other",
        "control",
        "format",
        "privateuse",
        "unassigned",
        "digit",
        "punct",
        "cntrl",
    ];
    const SHORT_SCRIPTS: [&str; 9] =
        ["ahom", "cham", "kawi", "lisu", "miao", "modi", "newa", "thai", "toto"];

    let name = name.replace(['_', '-', ' '], "").to_ascii_lowercase();
    let is_category =
        (name.len() <= 2 && name != "yi") || CATEGORY_ENDS.iter().any(|end| name.ends_with(end));
    match &*name {
        _ if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphabetic()) => None,
        "cs" | "surrogate" => Some(NOTHING.to_owned()),
        "any" | "ascii" | "assigned" => Some(format!(r"\p{{{name}}}")),
        _ if is_category => Some(format!(r"\p{{gc={name}}}")),
        // Any other four-letter name is a script code, which the `regex` crate knows and Go does
        // not.
        _ if name.len() == 4 && !SHORT_SCRIPTS.contains(&&*name) => None,
        _ => Some(format!(r"\p{{sc={name}}}")),
    }
}
