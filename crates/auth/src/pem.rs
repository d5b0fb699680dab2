//! Finds and decodes PEM blocks in the same way as Go's `encoding/pem`.

use base64::Engine as _;
use base64::alphabet;
use base64::engine::general_purpose::{GeneralPurpose, PAD};

/// Base64 that ignores the unused bits of the last character, as Go does.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

/// A PEM block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The block's type, such as `CERTIFICATE`.
    pub label: String,
    /// The decoded content.
    pub der: Vec<u8>,
    /// Whether the block has headers, such as the `Proc-Type` of an encrypted key.
    pub has_headers: bool,
}

/// A block with a malformed begin line, without a matching end line, or with invalid base64.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the PEM block that begins in line {line} is cut off or is no base64")]
pub struct BrokenBlock {
    /// The line number, from 1.
    pub line: usize,
}

impl Block {
    /// Whether the block is a certificate. A block with headers is not.
    #[must_use]
    pub fn is_certificate(&self) -> bool {
        self.label == "CERTIFICATE" && !self.has_headers
    }

    /// Whether the block is a private key, in any format.
    #[must_use]
    pub fn is_private_key(&self) -> bool {
        self.label.ends_with("PRIVATE KEY")
    }
}

/// Encodes one PEM block.
#[must_use]
pub fn encode(label: &str, der: &[u8]) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), config)
}

/// Returns the PEM blocks of a text. A block must begin at the start of a line. Text between
/// blocks is skipped.
#[must_use]
pub fn blocks(text: &str) -> Vec<Result<Block, BrokenBlock>> {
    let mut blocks = Vec::new();
    let mut open: Option<(usize, Vec<&str>)> = None;
    for (index, line) in text.lines().map(|line| line.trim_end_matches([' ', '\t'])).enumerate() {
        if line.starts_with(BEGIN) {
            let unended = open.replace((index + 1, vec![line]));
            blocks.extend(unended.map(|(line, _)| Err(BrokenBlock { line })));
        } else if let Some((first, lines)) = &mut open {
            lines.push(line);
            if line.starts_with(END) {
                blocks.push(block(lines).ok_or(BrokenBlock { line: *first }));
                open = None;
            }
        }
    }
    blocks.extend(open.map(|(line, _)| Err(BrokenBlock { line })));
    blocks
}

/// Returns the block at the first `-----BEGIN`. Returns `None` if that block is broken or does not
/// begin at the start of a line.
pub(crate) fn first_block(text: &str) -> Option<Block> {
    let (before, rest) = text.split_at(text.find(BEGIN)?);
    let first = blocks(rest).into_iter().next()?.ok();
    first.filter(|_| before.is_empty() || before.ends_with('\n'))
}

fn block(lines: &[&str]) -> Option<Block> {
    let [first, inner @ .., last] = lines else { return None };
    let label = first.strip_prefix(BEGIN)?.strip_suffix(DASHES)?;
    let is_whole = last.strip_prefix(END)?.strip_suffix(DASHES)? == label;
    let headers = inner.iter().take_while(|line| line.contains(':')).count();
    let body = inner[headers..].iter().flat_map(|line| line.bytes());
    let body: Vec<u8> = body.filter(|byte| !b" \t\r".contains(byte)).collect();
    let der = BASE64.decode(body).ok()?;
    is_whole.then(|| Block { label: label.to_owned(), der, has_headers: headers > 0 })
}

/// Normalizes a file's bytes so that [`blocks`] finds every block. This undoes what editors and
/// `cat` may have done: another encoding, byte order marks, indentation, or a missing line break
/// between two blocks.
///
/// # Errors
/// The file is in an unsupported encoding.
pub fn text_of_file(bytes: &[u8]) -> Result<String, api::text::EncodingError> {
    let is_stray = |character: char| {
        character.is_whitespace() || character.is_control() || character == '\u{feff}'
    };
    let mut text = String::new();
    for line in api::text::with_line_feeds(api::text::decode_lossy(bytes)?).lines() {
        let mut line = line.trim_matches(is_stray);
        if let Some(label) = line.strip_prefix(END).and_then(|rest| rest.find(DASHES)) {
            let (end, rest) = line.split_at(END.len() + label + DASHES.len());
            text.extend([end, "\n"]);
            line = rest.trim_matches(is_stray);
            if line.is_empty() {
                continue;
            }
        }
        text.extend([line, "\n"]);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Vec<Result<Vec<u8>, usize>> {
        let short =
            |block: Result<Block, BrokenBlock>| block.map(|it| it.der).map_err(|it| it.line);
        blocks(text).into_iter().map(short).collect()
    }

    #[test]
    fn files_read_the_same_however_they_were_saved() {
        let one = encode("CERTIFICATE", &[1; 100]);
        let two = encode("CERTIFICATE", &[2]);
        let both = format!("{one}{two}");
        let windows = format!("\u{feff}{one}\u{feff}{two}").replace('\n', "\r\n");
        for bytes in [
            format!("\u{feff}{one}\u{feff}{two}").into_bytes(),
            windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            both.replace('\n', "\r").into_bytes(),
            both.replace('\n', " \n\n\t").into_bytes(),
            format!("{}{}\u{1a}\0", one.trim_end(), two.trim_end()).into_bytes(),
            [b"friendlyName: Z\xfcrich\n", both.as_bytes(), b"\xff"].concat(),
        ] {
            let text = text_of_file(&bytes).unwrap();
            assert_eq!(found(&text), [Ok(vec![1; 100]), Ok(vec![2])], "{text}");
        }
    }

    #[test]
    fn unmarked_utf_16_is_an_error_instead_of_a_file_without_blocks() {
        let bytes: Vec<_> = encode("X", &[1]).encode_utf16().flat_map(u16::to_le_bytes).collect();
        let error = text_of_file(&bytes).unwrap_err().to_string();
        assert!(error.starts_with("UTF-16 without a byte order mark is not supported"), "{error}");
    }

    #[test]
    fn a_block_that_is_commented_out_stays_out() {
        let lines = encode("CERTIFICATE", &[1]);
        let text: String = lines.lines().map(|line| format!("# {line}\n")).collect();
        assert_eq!(found(&text_of_file(text.as_bytes()).unwrap()), []);
    }

    #[test]
    fn a_broken_block_does_not_hide_the_next() {
        let good = encode("X", &[1]);
        let text = format!("-----BEGIN X-----\nAQ\n{good}{}", good.replace("AQ", "!!"));
        assert_eq!(found(&text), [Err(1), Ok(vec![1]), Err(6)]);
    }

    #[test]
    fn a_block_with_headers_is_not_a_certificate() {
        let text = encode("CERTIFICATE", &[1]).replacen('\n', "\nProc-Type: 4,ENCRYPTED\n\n", 1);
        assert!(!blocks(&text)[0].as_ref().unwrap().is_certificate());
    }
}
