//! The export format, JSON Lines: a header, then one line for each key.
//!
//! ```text
//! {"format":"apiserver objects","version":1,"revision":9,"keys":2}
//! {"key":"/registry/…","created":2,"modified":5,"value":"{…}"}
//! {"key":"/registry/…","created":3,"modified":3,"base64":"…"}
//! ```
//!
//! UTF-8 values, which all unencrypted objects are, are written as strings and others in base64,
//! so that every byte is restored.

use std::io::{self, BufRead, BufReader, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use registry::records::layout::ENCRYPTED;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use storage::sled::tools::Contents;
use storage::{Key, KeyValue, Revision};

const FORMAT: &str = "apiserver objects";
const VERSION: u32 = 1;

/// The maximum length of a line; no object is that large.
const LINE_BYTES_MAX: u64 = 256 << 20;

/// The first line.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    format: String,
    version: u32,
    revision: u64,
    keys: usize,
}

/// The line for one key.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    key: String,
    created: u64,
    modified: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

/// Writes an export of `contents`.
pub(super) fn write(contents: &Contents, to: &mut dyn Write) -> io::Result<()> {
    let header = Header {
        format: FORMAT.to_owned(),
        version: VERSION,
        revision: contents.revision.0,
        keys: contents.entries.len(),
    };
    line(&header, to)?;
    for entry in &contents.entries {
        let text = std::str::from_utf8(&entry.value).ok();
        let written = Line {
            key: entry.key.as_str().to_owned(),
            created: entry.created.0,
            modified: entry.modified.0,
            value: text.map(str::to_owned),
            base64: text.is_none().then(|| STANDARD.encode(&entry.value)),
        };
        line(&written, to)?;
    }
    Ok(())
}

fn line(of: &impl Serialize, to: &mut dyn Write) -> io::Result<()> {
    serde_json::to_writer(&mut *to, of)?;
    to.write_all(b"\n")
}

/// Reads an export, even one that an editor or a Windows shell has re-encoded.
pub(super) fn read(from: &mut dyn BufRead) -> Result<Contents, String> {
    let text = api::text::decode_stream_strictly(from).map_err(|why| why.to_string())?;
    let from = &mut BufReader::new(text);

    let mut number = 0;
    let first = next(from, &mut number)?.ok_or("it is empty")?;
    let header: Header =
        serde_json::from_str(&first).map_err(|why| format!("line {number}: {why}"))?;
    if (header.format.as_str(), header.version) != (FORMAT, VERSION) {
        let format = header.format;
        let version = header.version;
        return Err(format!(
            "it holds {format:?} in version {version}, not {FORMAT:?} in {VERSION}"
        ));
    }

    let mut entries = Vec::new();
    while let Some(line) = next(from, &mut number)? {
        entries.push(entry(&line).map_err(|why| format!("line {number}: {why}"))?);
    }
    if entries.len() != header.keys {
        let found = entries.len();
        return Err(format!(
            "it has {found} keys and says that it has {}: it is cut off",
            header.keys
        ));
    }

    let mut contents = Contents { revision: Revision(header.revision), entries };
    // Earlier releases exported etcd's compressed values without decompressing them.
    storage::compressed::decompress_all(&mut contents);
    Ok(contents)
}

/// The next line that is not blank; `None` at the end. `number` counts the lines.
fn next(from: &mut dyn BufRead, number: &mut usize) -> Result<Option<String>, String> {
    loop {
        *number += 1;
        let mut line = Vec::new();
        let read = io::Read::take(&mut *from, LINE_BYTES_MAX).read_until(b'\n', &mut line);
        match read.map_err(|why| format!("line {number}: {why}"))? as u64 {
            0 => return Ok(None),
            LINE_BYTES_MAX => {
                return Err(format!(
                    "line {number}: it is longer than {} MiB",
                    LINE_BYTES_MAX >> 20
                ));
            }
            _ => {}
        }
        let text = api::text::decode(&line).map_err(|_| format!("line {number}: invalid UTF-8"))?;
        if !text.trim().is_empty() {
            return Ok(Some(text.into_owned()));
        }
    }
}

fn entry(line: &str) -> Result<KeyValue, String> {
    let line: Line = serde_json::from_str(line).map_err(|why| why.to_string())?;
    let value = match (line.value, line.base64) {
        (Some(text), None) => text.into_bytes(),
        (None, Some(text)) => STANDARD.decode(text).map_err(|why| why.to_string())?,
        _ => return Err("it needs either value or base64".to_owned()),
    };
    Ok(KeyValue {
        key: Key::new(&line.key),
        value: value.into(),
        created: Revision(line.created),
        modified: Revision(line.modified),
    })
}

/// Returns an error message for each object that is neither JSON nor encrypted.
pub(super) fn not_json(entries: &[KeyValue]) -> impl Iterator<Item = String> {
    let objects = entries.iter().filter(|entry| entry.key.as_str().starts_with("/registry/"));
    let objects = objects.filter(|entry| !entry.value.starts_with(ENCRYPTED.as_bytes()));
    objects.filter_map(|entry| {
        let why = serde_json::from_slice::<IgnoredAny>(&entry.value).err()?;
        Some(format!("the value of {}: {why}", entry.key.as_str()))
    })
}
