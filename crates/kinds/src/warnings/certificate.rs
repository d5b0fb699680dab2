//! Secrets that are to hold a certificate and its key: whether they do.

use api::json::Fields;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::Warnings;

const KEY: &str = "PRIVATE KEY";
const CERTIFICATE: &str = "CERTIFICATE";

/// What is said of a Secret of type `kubernetes.io/tls`. Whether key and certificate belong together is
/// not looked at.
pub(super) fn of_secret(secret: &Value, warnings: &mut Warnings) {
    if secret.text("type") != "kubernetes.io/tls" {
        return;
    }
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| {
        let bytes = STANDARD.decode(secret.member("data").text(name)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    });
    let fault = certificate_fault(&blocks(&certificate)).or_else(|| key_fault(&blocks(&key)));
    let fault = fault.or_else(|| malformed(&blocks(&certificate)));
    fault.into_iter().for_each(|fault| warnings.say(fault));
}

/// A part of a PEM text.
struct Block<'t> {
    label: &'t str,
    bytes: Vec<u8>,
}

/// The blocks of a PEM text that can be read.
fn blocks(text: &str) -> Vec<Block<'_>> {
    let mut blocks = Vec::new();
    let mut rest = text;
    while let Some((_, begun)) = rest.split_once("-----BEGIN ") {
        rest = begun;
        let Some((label, after)) = begun.split_once("-----") else { break };
        let Some((body, after)) = after.split_once(&format!("-----END {label}-----")) else {
            continue;
        };
        // Headers stand before an empty line.
        let body = body.trim_start().split_once("\n\n").map_or(body, |(_, body)| body);
        let body: String = body.split_ascii_whitespace().collect();
        if let Ok(bytes) = STANDARD.decode(body) {
            blocks.push(Block { label, bytes });
            rest = after;
        }
    }
    blocks
}

fn certificate_fault(blocks: &[Block<'_>]) -> Option<String> {
    let labels: Vec<&str> = blocks.iter().map(|block| block.label).collect();
    match labels.as_slice() {
        labels if labels.contains(&CERTIFICATE) => None,
        [] => Some("tls: failed to find any PEM data in certificate input".to_owned()),
        [label] if label.ends_with(KEY) => Some(
            "tls: failed to find certificate PEM data in certificate input, but did find a \
             private key; PEM inputs may have been switched"
                .to_owned(),
        ),
        labels => Some(format!(
            "tls: failed to find \"CERTIFICATE\" PEM block in certificate input after skipping \
             PEM blocks of the following types: [{}]",
            labels.join(" ")
        )),
    }
}

fn key_fault(blocks: &[Block<'_>]) -> Option<String> {
    let labels: Vec<&str> = blocks.iter().map(|block| block.label).collect();
    match labels.as_slice() {
        labels if labels.iter().any(|label| label.ends_with(KEY)) => None,
        [] => Some("tls: failed to find any PEM data in key input".to_owned()),
        [CERTIFICATE] => Some(
            "tls: found a certificate rather than a key in the PEM for the private key".to_owned(),
        ),
        labels => Some(format!(
            "tls: failed to find PEM block with type ending in \"PRIVATE KEY\" in key input after \
             skipping PEM blocks of the following types: [{}]",
            labels.join(" ")
        )),
    }
}

/// Whether the first certificate cannot be one: all are a sequence.
fn malformed(blocks: &[Block<'_>]) -> Option<String> {
    const SEQUENCE: u8 = 0x30;
    let certificate = blocks.iter().find(|block| block.label == CERTIFICATE)?;
    let is_sequence = certificate.bytes.first() == Some(&SEQUENCE);
    (!is_sequence).then(|| "x509: malformed certificate".to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pem(label: &str, bytes: &[u8]) -> String {
        format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(bytes))
    }

    fn said(certificate: &str, key: &str) -> String {
        let [certificate, key] = [certificate, key].map(|text| STANDARD.encode(text));
        let secret = json!({
            "type": "kubernetes.io/tls", "data": { "tls.crt": certificate, "tls.key": key },
        });
        let mut warnings = Warnings::default();
        of_secret(&secret, &mut warnings);
        warnings.0.join("; ")
    }

    #[test]
    fn what_is_no_certificate_or_no_key_is_told() {
        let (certificate, key) = (pem("CERTIFICATE", &[0x30, 0]), pem("RSA PRIVATE KEY", b"k"));
        assert_eq!(said(&certificate, &key), "");
        assert_eq!(said("x", "y"), "tls: failed to find any PEM data in certificate input");
        assert!(said(&key, &certificate).ends_with("PEM inputs may have been switched"));
        assert!(said(&(pem("A", b"a") + &pem("B", b"b")), &key).ends_with("types: [A B]"));
        assert_eq!(said(&certificate, ""), "tls: failed to find any PEM data in key input");
        assert!(said(&certificate, &certificate).starts_with("tls: found a certificate rather"));
        assert!(said(&certificate, &pem("A", b"a")).ends_with("types: [A]"));
        assert_eq!(said(&pem("CERTIFICATE", b"abc"), &key), "x509: malformed certificate");
    }

    #[test]
    fn blocks_without_an_end_are_none() {
        assert!(blocks("-----BEGIN A-----\nYQ==\n").is_empty());
        assert!(blocks("-----BEGIN A").is_empty());
        assert_eq!(blocks("-----BEGIN A-----\nB: c\n\nYQ==\n-----END A-----")[0].bytes, b"a");
    }
}
