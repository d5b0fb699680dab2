//! Seeds from the certificate chains with which the `https` crate compares its verifier to Go's.

use std::io;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Seeds;
use super::vectors::lines;

pub(super) fn seeds(repository: &Path, seeds: &mut Seeds) -> io::Result<()> {
    for file in ["verdicts/chains.jsonl", "src/x509/recorded.jsonl"] {
        for case in lines(&repository.join("crates/https").join(file))? {
            let mut input = vec![u8::from(case["host"].is_string())];
            for text in ["chain", "roots"].iter().filter_map(|key| case[key].as_array()).flatten() {
                let der =
                    STANDARD.decode(text.as_str().unwrap_or_default()).map_err(io::Error::other)?;
                input.extend(u16::try_from(der.len()).map_err(io::Error::other)?.to_be_bytes());
                input.extend(der);
            }
            seeds.insert(("certificate_chain", input));
        }
    }
    Ok(())
}
