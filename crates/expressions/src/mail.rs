//! Mail addresses by RFC 5322, as far as Go's `net/mail` accepts them.
//!
//! Except for `is_address`, each function reads one production from the start of a text and returns
//! the rest.

use std::net::IpAddr;

const BLANKS: [char; 2] = [' ', '\t'];

/// Whether the text is one address: bare, in angle brackets after a name, or alone in a group.
pub(crate) fn is_address(text: &str) -> bool {
    let in_group = || {
        let member = phrase(text)?.strip_prefix(':')?;
        comments(mailbox(member)?)?.strip_prefix(';')
    };
    mailbox(text).or_else(in_group).and_then(comments).is_some_and(str::is_empty)
}

fn mailbox(text: &str) -> Option<&str> {
    address(text).or_else(|| {
        let rest = phrase(text).unwrap_or_else(|| text.trim_start_matches(BLANKS));
        address(rest.strip_prefix('<')?)?.strip_prefix('>')
    })
}

fn address(text: &str) -> Option<&str> {
    let text = text.trim_start_matches(BLANKS);
    let rest = quoted(text).filter(|_| !text.starts_with("\"\"")).or_else(|| dot_atom(text))?;
    let domain = rest.strip_prefix('@')?.trim_start_matches(BLANKS);
    let Some(literal) = domain.strip_prefix('[') else { return dot_atom(domain) };
    let (literal, rest) = literal.split_once(']')?;
    literal.parse::<IpAddr>().ok().map(|_| rest)
}

/// One or more words of a display name, and the comments after them.
fn phrase(text: &str) -> Option<&str> {
    fn word(text: &str) -> Option<&str> {
        let text = text.trim_start_matches(BLANKS);
        quoted(text).or_else(|| atom(text))
    }
    comments(std::iter::successors(word(text), |rest| word(rest)).last()?)
}

fn atom(text: &str) -> Option<&str> {
    let is_atom = |each: char| {
        !each.is_ascii() || (each.is_ascii_graphic() && !"()<>[]:;@\\,\"".contains(each))
    };
    Some(text.trim_start_matches(is_atom)).filter(|rest| rest.len() < text.len())
}

fn dot_atom(text: &str) -> Option<&str> {
    atom(text).filter(|rest| !text[..text.len() - rest.len()].split('.').any(str::is_empty))
}

fn quoted(text: &str) -> Option<&str> {
    let mut characters = text.strip_prefix('"')?.chars();
    loop {
        let character = match characters.next()? {
            '"' => return Some(characters.as_str()),
            '\\' => characters.next()?,
            other => other,
        };
        if character.is_ascii_control() && character != '\t' {
            return None;
        }
    }
}

/// Skips whitespace and comments, which may be nested; `None` if a comment is not closed.
fn comments(text: &str) -> Option<&str> {
    let mut depth = 0_usize;
    let mut characters = text.chars();
    loop {
        let rest = characters.as_str();
        match (characters.next(), depth) {
            (Some('('), _) => depth += 1,
            (Some(' ' | '\t'), _) => {}
            (_, 0) => return Some(rest),
            (Some(')'), _) => depth -= 1,
            (Some('\\'), _) => _ = characters.next(),
            (Some(_), _) => {}
            (None, _) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_those_that_go_accepts() {
        for good in ["a@b", "\"a b\"@b.c", " A B <a@b> ", "a@b (A (B))", "a@[192.0.2.1]", "G: a@b;"]
        {
            assert!(is_address(good), "{good}");
        }
        for bad in
            ["a", "a@", "a..b@c", "a@b.", "a b@c", "a@b, c@d", "A, B <a@b>", "\"\"@b", "a@b ("]
        {
            assert!(!is_address(bad), "{bad}");
        }
    }
}
