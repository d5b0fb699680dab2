//! The compressed form of a value that etcd has rejected as too large.
//!
//! JSON can be six times as long as the protobuf that kube-apiserver stores. Deflate makes up for
//! that overhead even if the content is random, whereas LZ4 does not. A value is compressed before
//! it is encrypted.

use std::io::Read as _;

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::{ZlibDecoder, ZlibEncoder};
use tasks::run_blocking;

use crate::Options;
use crate::backend::Error;
use crate::sled::tools::Contents;

/// The prefix of a compressed value. Older versions of this server must fail on such a value
/// instead of serving an empty object. So the prefix looks like the name of an unknown encryption
/// key, which they print in their error. The last byte is not UTF-8, so they also reject the value
/// after decrypting it.
const MARK: &[u8] = b"k8s:enc:zlib:v1:upgrade to 0.1.9 or later:\xff";
/// The maximum compression ratio. A value that shrinks further is padded, so that etcd's quota
/// still bounds the memory that replicas need for the decompressed values.
const RATIO_MAX: usize = 8;

/// Whether a value, after any decryption, is in the compressed form.
#[must_use]
pub fn is_compressed(stored: &[u8]) -> bool {
    stored.starts_with(MARK)
}

/// The compressed form of a value.
///
/// # Errors
///
/// [`Error::TooLarge`] if the value exceeds the default size limit of the sled and memory backends.
pub fn compress(value: &[u8]) -> Result<Bytes, Error> {
    let limit_bytes = Options::default().value_bytes_max;
    if value.len() > limit_bytes {
        return Err(Error::TooLarge { limit_bytes });
    }
    let mut stored = MARK.to_vec();
    run_blocking(true, || ZlibEncoder::new(value, Compression::default()).read_to_end(&mut stored))
        .map_err(|error| Error::Corrupt(format!("a value cannot be compressed: {error}")))?;
    stored.resize(stored.len().max(value.len() / RATIO_MAX), 0);
    Ok(stored.into())
}

/// Decompresses a stored value. A value that is not compressed is returned unchanged.
///
/// # Errors
///
/// [`Error::Corrupt`] if the value is damaged.
pub fn decompress(key: &str, stored: Bytes) -> Result<Bytes, Error> {
    let Some(stream) = stored.strip_prefix(MARK) else { return Ok(stored) };
    let limit_bytes = Options::default().value_bytes_max;
    let mut decoder = ZlibDecoder::new(stream).take(limit_bytes as u64 + 1);
    let mut value = Vec::new();
    let why = match run_blocking(true, || decoder.read_to_end(&mut value)) {
        Ok(length) if length <= limit_bytes => return Ok(value.into_boxed_slice().into()),
        Ok(_) => Error::TooLarge { limit_bytes }.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Error::Corrupt(format!("{key} cannot be decompressed: {why}")))
}

/// Decompresses exported values, so that other tools and older versions of this server can read
/// them. A damaged value stays as it is, so that it does not prevent a backup.
pub fn decompress_all(contents: &mut Contents) {
    for entry in &mut contents.entries {
        if let Ok(value) = decompress(entry.key.as_str(), entry.value.clone()) {
            entry.value = value;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_releases_cannot_mistake_a_compressed_value_for_plain_text() {
        let stored = compress(b"{}").unwrap();
        assert!(stored.starts_with(b"k8s:enc:"));
        assert!(str::from_utf8(&stored[..MARK.len()]).is_err());
    }

    #[test]
    fn a_truncated_compressed_value_fails_to_decompress() {
        let value = "<row/>".repeat(10);
        let stored = compress(value.as_bytes()).unwrap();
        assert_eq!(decompress("/a", stored.clone()).unwrap(), value);
        for length in MARK.len()..stored.len() {
            let error = decompress("/a", stored.slice(..length)).unwrap_err();
            assert!(error.to_string().starts_with("/a cannot be decompressed: "), "{error}");
        }
    }

    #[test]
    fn a_repetitive_value_still_counts_against_the_quota() {
        let value = "x".repeat(8000);
        let stored = compress(value.as_bytes()).unwrap();
        assert_eq!(stored.len(), 1000);
        assert_eq!(decompress("/a", stored).unwrap(), value);
    }

    #[test]
    fn a_value_beyond_the_limit_is_neither_written_nor_read() {
        let limit_bytes = Options::default().value_bytes_max;
        let value = vec![0; limit_bytes + 1];
        assert_eq!(compress(&value), Err(Error::TooLarge { limit_bytes }));
        let mut stored = MARK.to_vec();
        ZlibEncoder::new(&value[..], Compression::fast()).read_to_end(&mut stored).unwrap();
        assert!(decompress("/a", stored.into()).is_err());
    }
}
