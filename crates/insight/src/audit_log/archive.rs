//! Unpacks audit logs from gzip files and tar archives.

use std::io::{self, Cursor, Read};

use flate2::read::MultiGzDecoder;

use super::bounds::ReadBudget;

const GZIP: &[u8] = b"\x1f\x8b";
/// Two layers, because AWS Firehose compresses logs again that CloudWatch has already compressed.
const GZIP_LAYERS_MAX: usize = 2;
const TAR: &[u8] = b"ustar";
const TAR_OFFSET: usize = 257;
/// The size limit for all headers of one file in a tar archive: its long name, extended attributes
/// and sparse map.
const TAR_HEADER_BYTES_MAX: u64 = 1 << 20;
const UNSUPPORTED: [(&str, &[u8]); 4] = [
    ("zip", b"PK\x03\x04"),
    ("zstd", b"\x28\xb5\x2f\xfd"),
    ("xz", b"\xfd7zXZ"),
    ("bzip2", b"BZh9"),
];

/// Calls `each` with the path and content of every regular file in a tar archive, which may be
/// gzipped. Input that is not a tar archive is passed as a single file without a path.
///
/// # Errors
///
/// Any error from reading `input`, from unpacking it, or from `each`.
pub(crate) fn files(
    input: impl Read,
    mut each: impl FnMut(Option<&str>, &mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let (head, mut input) = decompressed(input)?;
    // A text file could have `ustar` at this offset by chance, but only a tar header has NUL bytes.
    if !(head.get(TAR_OFFSET..) == Some(TAR) && head.contains(&0)) {
        return each(None, &mut input);
    }

    let budget = ReadBudget::new("a tar header", TAR_HEADER_BYTES_MAX);
    for entry in tar::Archive::new(budget.reader(input, None)).entries()? {
        let mut entry = entry?;
        // The size of a sparse file includes its holes, which the archive does not hold.
        let is_sparse = entry.header().entry_type().is_gnu_sparse();
        budget.renew_after(if is_sparse { entry.header().entry_size()? } else { entry.size() });
        if entry.header().entry_type().is_file() {
            let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            each(Some(&path), &mut entry)?;
        }
    }
    Ok(())
}

/// Removes gzip compression, if any. Returns the first bytes of the content, for detecting its
/// format, and a reader of the whole content.
pub(super) fn decompressed<'r>(input: impl Read + 'r) -> io::Result<(Vec<u8>, Box<dyn Read + 'r>)> {
    let (mut head, mut input) = peek(input)?;
    for _ in 0..GZIP_LAYERS_MAX {
        if head.starts_with(GZIP) {
            (head, input) = peek(MultiGzDecoder::new(input))?;
        }
    }
    match UNSUPPORTED.iter().find(|(_, start)| head.starts_with(start)) {
        Some((name, _)) => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("it is packed with {name}, and only gzip and tar are read: unpack it first"),
        )),
        None => Ok((head, input)),
    }
}

fn peek<'r>(mut input: impl Read + 'r) -> io::Result<(Vec<u8>, Box<dyn Read + 'r>)> {
    let mut head = Vec::new();
    input.by_ref().take((TAR_OFFSET + TAR.len()) as u64).read_to_end(&mut head)?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(input))))
}
