//! The tokens of label selectors.

/// A token and, for identifiers, its text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SelectorToken<'a> {
    Identifier(&'a str),
    In,
    NotIn,
    Not,
    Equals,
    DoubleEquals,
    NotEquals,
    GreaterThan,
    LessThan,
    Comma,
    Open,
    Close,
    End,
}

impl<'a> SelectorToken<'a> {
    /// The token as it is written in a selector.
    pub(super) fn text(self) -> &'a str {
        match self {
            Self::Identifier(text) => text,
            Self::In => "in",
            Self::NotIn => "notin",
            Self::Not => "!",
            Self::Equals => "=",
            Self::DoubleEquals => "==",
            Self::NotEquals => "!=",
            Self::GreaterThan => ">",
            Self::LessThan => "<",
            Self::Comma => ",",
            Self::Open => "(",
            Self::Close => ")",
            Self::End => "",
        }
    }

    /// Turns the keywords `in` and `notin` into identifiers, for positions where a key or value is
    /// expected.
    pub(super) fn keyword_as_identifier(self) -> Self {
        match self {
            Self::In | Self::NotIn => Self::Identifier(self.text()),
            other => other,
        }
    }
}

/// Splits a selector into tokens; the last one is always [`SelectorToken::End`].
pub(super) fn tokens(selector: &str) -> Vec<SelectorToken<'_>> {
    let mut tokens = Vec::new();
    let mut rest = selector.trim_start_matches(is_space);
    // As in kube-apiserver, a NUL character is treated as the end of the input. The exception is a
    // NUL directly after an identifier, which ends only that identifier.
    while let Some(first) = rest.chars().next().filter(|first| *first != '\0') {
        let (token, length) =
            if is_symbol(first) { lex_symbol(rest) } else { lex_identifier(rest) };
        tokens.push(token);
        rest = &rest[length..];
        if !is_symbol(first) {
            rest = rest.strip_prefix('\0').unwrap_or(rest);
        }
        rest = rest.trim_start_matches(is_space);
    }
    tokens.push(SelectorToken::End);
    tokens
}

fn lex_symbol(text: &str) -> (SelectorToken<'_>, usize) {
    let two = [("==", SelectorToken::DoubleEquals), ("!=", SelectorToken::NotEquals)];
    if let Some((symbol, token)) = two.iter().find(|(symbol, _)| text.starts_with(symbol)) {
        return (*token, symbol.len());
    }
    let token = match text.as_bytes()[0] {
        b'=' => SelectorToken::Equals,
        b'!' => SelectorToken::Not,
        b'<' => SelectorToken::LessThan,
        b'>' => SelectorToken::GreaterThan,
        b',' => SelectorToken::Comma,
        b'(' => SelectorToken::Open,
        _ => SelectorToken::Close,
    };
    (token, 1)
}

fn lex_identifier(text: &str) -> (SelectorToken<'_>, usize) {
    let ends = |character| is_symbol(character) || is_space(character) || character == '\0';
    let end = text.find(ends).unwrap_or(text.len());
    let token = match &text[..end] {
        "in" => SelectorToken::In,
        "notin" => SelectorToken::NotIn,
        name => SelectorToken::Identifier(name),
    };
    (token, end)
}

fn is_symbol(character: char) -> bool {
    matches!(character, '=' | '!' | '(' | ')' | ',' | '>' | '<')
}

fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\r' | '\n')
}
