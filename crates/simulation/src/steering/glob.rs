//! Glob patterns for images and command lines: `*` matches any text, and `#` captures a number.
//!
//! Each part between stars matches at its earliest position, so matching never backtracks.

/// Matches the whole text `all` against `glob`, and returns the numbers that each `#` captured.
pub(crate) fn captures<'a>(glob: &str, all: &'a str) -> Option<Vec<&'a str>> {
    let mut numbers = Vec::new();
    let mut text = all;
    let mut parts = glob.split('*').enumerate().peekable();
    while let Some((index, part)) = parts.next() {
        let kept = numbers.len();
        let is_last = parts.peek().is_none();
        let literals: Vec<_> = part.split('#').collect();
        let last_start = if index == 0 { 0 } else { all.len() };
        text = (all.len() - text.len()..=last_start).find_map(|start| {
            numbers.truncate(kept);
            match_part_at(&literals, all, start, &mut numbers)
                .filter(|rest| !is_last || rest.is_empty())
        })?;
    }
    Some(numbers)
}

/// Matches `literals` at `start`, with a number between each pair, and returns the remaining text.
fn match_part_at<'a>(
    literals: &[&str],
    all: &'a str,
    start: usize,
    numbers: &mut Vec<&'a str>,
) -> Option<&'a str> {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let (first, others) = literals.split_first()?;
    others.iter().try_fold(all.get(start..)?.strip_prefix(first)?, |text, literal| {
        // Never start a number in the middle of a digit sequence, so that long sequences are
        // scanned once.
        if all.as_bytes()[..all.len() - text.len()].last().is_some_and(u8::is_ascii_digit) {
            return None;
        }
        let whole = Some(digits(text)).filter(|length| *length > 0)?;
        let fraction = text[whole..].strip_prefix('.').filter(|_| !literal.starts_with('.'));
        let (number, rest) = text.split_at(whole + fraction.map_or(0, |it| 1 + digits(it)));
        numbers.push(number);
        rest.strip_prefix(literal)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_text_must_match() {
        for (glob, text, expected) in [
            ("db", "db", Some(vec![])),
            ("db", "db:1", None),
            ("db*", "my/db", None),
            ("*", "", Some(vec![])),
            ("a*a", "a", None),
            ("*é*:#.#", "x/café:1.25", Some(vec!["1", "25"])),
            ("*sleep #", "sleep 1 sleep 0.5", Some(vec!["0.5"])),
            ("sleep #", "sleep ", None),
            ("*1#", "v123", None),
            ("*#s", "a 123456789012345678901s", Some(vec!["123456789012345678901"])),
            (&format!("{}b", "*a".repeat(60)), &"a".repeat(1000), None),
        ] {
            assert_eq!(captures(glob, text), expected, "{glob}");
        }
    }
}
