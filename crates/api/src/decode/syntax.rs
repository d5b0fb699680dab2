//! Reports JSON syntax errors with the messages of Go's decoder, as kube-apiserver does. This code
//! runs only after `serde_json` has failed.

/// kube-apiserver's message for invalid JSON.
///
/// `None` if the syntax is valid. Too deep nesting, numbers out of range and the faults that
/// [`replace_invalid_unicode`] repairs are not syntax errors.
pub(super) fn error(text: &[u8]) -> Option<String> {
    Scanner { text, at: 0, open: Vec::new() }.document().err()
}

/// Replaces invalid UTF-8 bytes and escaped lone surrogates with U+FFFD, as kube-apiserver does.
/// Returns `None` if there is nothing to replace.
pub(super) fn replace_invalid_unicode(text: &[u8]) -> Option<String> {
    let mut whole = String::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        whole.push_str(chunk.valid());
        whole.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    let paired = replace_lone_surrogates(&whole);
    (paired.as_bytes() != text).then_some(paired)
}

fn replace_lone_surrogates(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let taken = match (escaped_code_unit(rest), rest.get(6..).and_then(escaped_code_unit)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 12,
            (Some(0xd800..=0xdfff), _) => {
                out.push(char::REPLACEMENT_CHARACTER);
                rest = &rest[6..];
                continue;
            }
            (Some(_), _) => 6,
            (None, _) => 1 + rest[1..].chars().next().map_or(0, char::len_utf8),
        };
        out.push_str(&rest[..taken]);
        rest = &rest[taken..];
    }
    out + rest
}

/// The UTF-16 code unit of an escape such as `\u00e9` at the start of `text`.
fn escaped_code_unit(text: &str) -> Option<u16> {
    let digits = text.strip_prefix("\\u")?.get(..4)?;
    if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u16::from_str_radix(digits, 16).ok()
}

/// The kind of an unclosed container.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OpenContainer {
    Object,
    List,
}

/// The token that the scanner expects next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    Value,
    ValueOrEnd,
    Key,
    KeyOrEnd,
    AfterValue,
}

struct Scanner<'t> {
    text: &'t [u8],
    at: usize,
    open: Vec<OpenContainer>,
}

const END: &str = "unexpected end of JSON input";

impl Scanner<'_> {
    fn document(&mut self) -> Result<(), String> {
        let mut next = Expected::Value;
        loop {
            self.skip_space();
            if self.at == self.text.len() && self.open.is_empty() && next == Expected::AfterValue {
                return Ok(());
            }
            let byte = self.take()?;
            next = match next {
                Expected::Key | Expected::KeyOrEnd => self.key(byte, next)?,
                Expected::ValueOrEnd if byte == b']' => self.close(),
                Expected::Value | Expected::ValueOrEnd => self.value(byte)?,
                Expected::AfterValue => self.after_value(byte)?,
            };
        }
    }

    fn key(&mut self, byte: u8, next: Expected) -> Result<Expected, String> {
        match byte {
            b'}' if next == Expected::KeyOrEnd => return Ok(self.close()),
            b'"' => self.string()?,
            other => return Err(invalid(other, "looking for beginning of object key string")),
        }
        self.skip_space();
        match self.take()? {
            b':' => Ok(Expected::Value),
            other => Err(invalid(other, "after object key")),
        }
    }

    fn value(&mut self, byte: u8) -> Result<Expected, String> {
        match byte {
            b'{' => {
                self.open.push(OpenContainer::Object);
                return Ok(Expected::KeyOrEnd);
            }
            b'[' => {
                self.open.push(OpenContainer::List);
                return Ok(Expected::ValueOrEnd);
            }
            b'"' => self.string()?,
            b't' => self.literal("true")?,
            b'f' => self.literal("false")?,
            b'n' => self.literal("null")?,
            b'-' => match self.take_or_space() {
                digit @ b'0'..=b'9' => self.number(digit)?,
                other => return Err(invalid(other, "in numeric literal")),
            },
            digit @ b'0'..=b'9' => self.number(digit)?,
            other => return Err(invalid(other, "looking for beginning of value")),
        }
        Ok(Expected::AfterValue)
    }

    fn after_value(&mut self, byte: u8) -> Result<Expected, String> {
        match (self.open.last(), byte) {
            (Some(OpenContainer::Object), b',') => Ok(Expected::Key),
            (Some(OpenContainer::List), b',') => Ok(Expected::Value),
            (Some(OpenContainer::Object), b'}') | (Some(OpenContainer::List), b']') => {
                Ok(self.close())
            }
            (Some(OpenContainer::Object), other) => {
                Err(invalid(other, "after object key:value pair"))
            }
            (Some(OpenContainer::List), other) => Err(invalid(other, "after array element")),
            (None, other) => Err(invalid(other, "after top-level value")),
        }
    }

    fn close(&mut self) -> Expected {
        self.open.pop();
        Expected::AfterValue
    }

    /// Scans a string after its opening quote.
    fn string(&mut self) -> Result<(), String> {
        loop {
            match self.take()? {
                b'"' => return Ok(()),
                b'\\' => self.escape()?,
                control @ 0..0x20 => return Err(invalid(control, "in string literal")),
                _ => {}
            }
        }
    }

    fn escape(&mut self) -> Result<(), String> {
        match self.take_or_space() {
            b'b' | b'f' | b'n' | b'r' | b't' | b'\\' | b'/' | b'"' => Ok(()),
            b'u' => {
                for _ in 0..4 {
                    let digit = self.take_or_space();
                    if !digit.is_ascii_hexdigit() {
                        return Err(invalid(digit, "in \\u hexadecimal character escape"));
                    }
                }
                Ok(())
            }
            other => Err(invalid(other, "in string escape code")),
        }
    }

    /// Scans `true`, `false` or `null` after its first letter.
    fn literal(&mut self, word: &str) -> Result<(), String> {
        for expected in word.bytes().skip(1) {
            let byte = self.take_or_space();
            if byte != expected {
                let expected = char::from(expected);
                return Err(invalid(byte, &format!("in literal {word} (expecting '{expected}')")));
            }
        }
        Ok(())
    }

    /// Scans a number after its first digit.
    fn number(&mut self, first: u8) -> Result<(), String> {
        if first != b'0' {
            self.skip_digits();
        }
        if self.peek() == Some(b'.') {
            self.at += 1;
            self.digits("after decimal point in numeric literal")?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.digits("in exponent of numeric literal")?;
        }
        Ok(())
    }

    fn digits(&mut self, place: &str) -> Result<(), String> {
        let byte = self.take_or_space();
        if !byte.is_ascii_digit() {
            return Err(invalid(byte, place));
        }
        self.skip_digits();
        Ok(())
    }

    fn skip_digits(&mut self) {
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
    }

    fn skip_space(&mut self) {
        while self.peek().is_some_and(|byte| matches!(byte, b' ' | b'\t' | b'\r' | b'\n')) {
            self.at += 1;
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    fn take(&mut self) -> Result<u8, String> {
        let byte = self.peek().ok_or(END)?;
        self.at += 1;
        Ok(byte)
    }

    /// The next byte, or a space at the end of the input, which every caller rejects.
    fn take_or_space(&mut self) -> u8 {
        self.take().unwrap_or(b' ')
    }
}

fn invalid(byte: u8, place: &str) -> String {
    let shown = match byte {
        b'\'' => r"\'".to_owned(),
        b'"' => "\"".to_owned(),
        b'\\' => r"\\".to_owned(),
        b'\t' => r"\t".to_owned(),
        b'\n' => r"\n".to_owned(),
        b'\r' => r"\r".to_owned(),
        0x07 => r"\a".to_owned(),
        0x08 => r"\b".to_owned(),
        0x0b => r"\v".to_owned(),
        0x0c => r"\f".to_owned(),
        0..0x20 | 0x7f => format!("\\x{byte:02x}"),
        0x80..=0xa0 | 0xad => format!("\\u{byte:04x}"),
        printable => char::from(printable).to_string(),
    };
    format!("invalid character '{shown}' {place}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax_errors_have_kube_apiservers_messages() {
        for (text, expected) in [
            ("", END),
            ("[1", END),
            ("{\"a", END),
            ("1.", "invalid character ' ' after decimal point in numeric literal"),
            ("nul", "invalid character ' ' in literal null (expecting 'l')"),
            ("\"\\", "invalid character ' ' in string escape code"),
            ("hello", "invalid character 'h' looking for beginning of value"),
            ("{'a':1}", r"invalid character '\'' looking for beginning of object key string"),
            ("{\"a\":1,}", "invalid character '}' looking for beginning of object key string"),
            ("[1,]", "invalid character ']' looking for beginning of value"),
            ("{\"a\" 1}", "invalid character '1' after object key"),
            ("{\"a\":01}", "invalid character '1' after object key:value pair"),
            ("[1 2]", "invalid character '2' after array element"),
            ("{} x", "invalid character 'x' after top-level value"),
            ("[tru]", "invalid character ']' in literal true (expecting 'e')"),
            ("\"\t\"", r"invalid character '\t' in string literal"),
            (r#""\x""#, "invalid character 'x' in string escape code"),
            (r#""\u12""#, "invalid character '\"' in \\u hexadecimal character escape"),
            ("[-]", "invalid character ']' in numeric literal"),
            ("[1.]", "invalid character ']' after decimal point in numeric literal"),
            ("[1e+]", "invalid character ']' in exponent of numeric literal"),
        ] {
            assert_eq!(error(text.as_bytes()).as_deref(), Some(expected), "{text}");
        }

        assert_eq!(
            error(b"\x81").unwrap(),
            r"invalid character '\u0081' looking for beginning of value"
        );
    }

    #[test]
    fn valid_json_has_no_error() {
        for text in
            ["{}", " [1, -0.5e+3, \"\\u00e9\\n\", {\"a\": null, \"b\": [true, false]}] ", "0"]
        {
            assert_eq!(error(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn lone_surrogates_and_invalid_utf_8_are_replaced() {
        assert_eq!(replace_invalid_unicode(br#""\ud83d\ude00 \\ud800 \n""#), None);
        assert_eq!(
            replace_invalid_unicode(br#""\ud800x\udc00""#).unwrap(),
            "\"\u{fffd}x\u{fffd}\""
        );
        assert_eq!(replace_invalid_unicode(b"\"\xff\xfe\"").unwrap(), "\"\u{fffd}\u{fffd}\"");
        assert_eq!(
            replace_invalid_unicode(br#""\ud800\ud83d\ude00""#).unwrap(),
            "\"\u{fffd}\\ud83d\\ude00\""
        );
    }
}
