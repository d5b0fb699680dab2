//! Measures the nesting depth of an expression before parsing, because the parser and every tree
//! walk use stack for each level.

use std::iter::Peekable;
use std::str::Chars;

/// The depth limit, for brackets and for chains such as `1 + 1 + 1`.
const LEVELS_MAX: usize = 250;

/// The state inside one pair of brackets. A chain of `&&` adds no depth, because the parser
/// balances it.
#[derive(Debug, Default)]
struct Bracketed {
    /// The greatest height among finished arguments and operands of `&&`.
    tallest: usize,
    /// The height of the current chain of left-associative operators.
    chain: usize,
    /// The height of the operand after the last operator.
    operand: usize,
    /// The number of `?` so far; the last branch is nested in all of them.
    conditionals: usize,
}

impl Bracketed {
    fn operator(&mut self) {
        self.chain = self.chain.max(self.operand) + 1;
        self.operand = 0;
    }

    fn finish_operand(&mut self) {
        let right = self.operand + usize::from(self.chain > 0);
        self.tallest = self.tallest.max(self.chain).max(right);
        self.chain = 0;
        self.operand = 0;
    }

    fn finish_argument(&mut self) {
        self.finish_operand();
        self.tallest += self.conditionals;
        self.conditionals = 0;
    }

    fn height(&self) -> usize {
        let right = self.operand + usize::from(self.chain > 0);
        self.tallest.max(self.chain).max(right) + self.conditionals
    }
}

/// kube-apiserver's message if the expression is too deep.
pub(super) fn problem(text: &str) -> Option<&'static str> {
    let mut scan = DepthScanner { rest: text.chars().peekable(), open: vec![Bracketed::default()] };
    while let Some(character) = scan.rest.next() {
        scan.take(character);
        if scan.nesting() >= LEVELS_MAX {
            return Some("expression recursion limit exceeded: 250");
        }
        if scan.open.last().is_some_and(|last| last.height() > LEVELS_MAX) {
            return Some("max recursion depth exceeded");
        }
    }
    None
}

struct DepthScanner<'t> {
    rest: Peekable<Chars<'t>>,
    open: Vec<Bracketed>,
}

impl DepthScanner<'_> {
    fn nesting(&self) -> usize {
        let conditionals: usize = self.open.iter().map(|level| level.conditionals).sum();
        self.open.len() - 1 + conditionals
    }

    fn take(&mut self, character: char) {
        if character == '_' || character.is_alphanumeric() {
            return self.word(character);
        }

        match character {
            '"' | '\'' => return self.quoted(character, false),
            '/' if self.rest.peek() == Some(&'/') => {
                while self.rest.next_if(|next| *next != '\n').is_some() {}
                return;
            }
            ')' | ']' | '}' => return self.close(),
            _ => {}
        }

        let Some(level) = self.open.last_mut() else { return };
        match character {
            '(' | '{' => self.open.push(Bracketed::default()),
            '[' => {
                level.operand += 1;
                self.rest.next_if_eq(&'?');
                self.open.push(Bracketed::default());
            }
            '.' => {
                level.operand += 1;
                self.rest.next_if_eq(&'?');
            }
            '+' | '-' | '*' | '/' | '%' => level.operator(),
            '<' | '>' | '=' => {
                self.rest.next_if_eq(&'=');
                level.operator();
            }
            '!' if self.rest.next_if_eq(&'=').is_some() => level.operator(),
            '&' | '|' | ':' => level.finish_operand(),
            ',' => level.finish_argument(),
            '?' => {
                level.finish_operand();
                level.conditionals += 1;
            }
            _ => {}
        }
    }

    fn close(&mut self) {
        if self.open.len() < 2 {
            return;
        }
        if let (Some(inner), Some(outer)) = (self.open.pop(), self.open.last_mut()) {
            outer.operand = outer.operand.max(inner.height() + 1);
        }
    }

    /// Scans an identifier, a number or the prefix of a string literal.
    fn word(&mut self, first: char) {
        let mut word = String::from(first);
        while let Some(next) = self.rest.next_if(|next| *next == '_' || next.is_alphanumeric()) {
            word.push(next);
        }
        if let Some(quote) = self.rest.next_if(|next| matches!(next, '"' | '\'')) {
            let is_raw = word.contains(['r', 'R']);
            return self.quoted(quote, is_raw);
        }
        if word == "in"
            && let Some(level) = self.open.last_mut()
        {
            level.operator();
        }
    }

    /// Scans the rest of a string literal, which may be triple-quoted.
    fn quoted(&mut self, quote: char, is_raw: bool) {
        let more = usize::from(self.rest.next_if_eq(&quote).is_some());
        let more = more + usize::from(more == 1 && self.rest.next_if_eq(&quote).is_some());
        let needed = match more {
            0 => 1,
            1 => return,
            _ => 3,
        };
        let mut seen = 0;
        while let Some(character) = self.rest.next() {
            if character == '\\' && !is_raw {
                self.rest.next();
            }
            seen = if character == quote { seen + 1 } else { 0 };
            if seen == needed {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deep(before: &str, middle: &str, after: &str, times: usize) -> Option<&'static str> {
        problem(&(before.repeat(times) + middle + &after.repeat(times)))
    }

    #[test]
    fn brackets_and_chains_may_have_as_many_levels_as_in_kube_apiserver() {
        let nested = Some("expression recursion limit exceeded: 250");
        let long = Some("max recursion depth exceeded");
        for (before, middle, after, most, problem) in [
            ("(", "1", ")", 249, nested),
            ("[", "1", "]", 249, nested),
            ("{1: ", "1", "}", 249, nested),
            ("true ? 1 : ", "1", "", 249, nested),
            ("[1].all(x, ", "true", ")", 249, nested),
            ("size([", "1", "])", 124, nested),
            ("", "1", " + 1", 250, long),
            ("", "self", ".a", 250, long),
            ("", "self", "[0]", 250, long),
            ("", "1", " in 1", 250, long),
            ("", "[1]", ".map(x, x)", 249, long),
        ] {
            assert_eq!(deep(before, middle, after, most), None, "{before}{middle}{after}");
            assert_eq!(deep(before, middle, after, most + 1), problem, "{before}{middle}{after}");
        }
    }

    #[test]
    fn siblings_strings_and_comments_add_no_depth() {
        for (middle, after) in [
            ("true", " && self.a.b == 1 + 2"),
            ("true", " || (true ? 1 : 2) == 1"),
            ("[1", ", 1 + 1"),
            ("''", " + '((((' == '' && true || r'\\' == ''"),
            ("'''", "''(("),
            ("1", " // ((((("),
        ] {
            assert_eq!(deep("", middle, after, 1_000), None, "{middle}{after}");
        }
    }

    #[test]
    fn depth_adds_up_across_brackets() {
        let chain = "1".to_owned() + &" + 1".repeat(200);
        assert_eq!(problem(&format!("({chain}) + 1")), None);
        assert!(deep("(", &chain, ")", 60).is_some());
        assert!(deep("f(1, ", &chain, ") + 1", 30).is_some());
    }
}
