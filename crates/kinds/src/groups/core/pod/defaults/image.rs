//! The default pull policy, which depends on the tag of an image reference.

/// The maximum length of a repository path, not counting the registry.
const PATH_LENGTH_MAX: usize = 255;
/// The registry of an image that names none.
const DEFAULT_REGISTRY: &str = "docker.io";

/// Returns `Always` if the image's tag is `latest`, or if it has neither tag nor digest. Any other
/// reference, including an invalid one, gets `IfNotPresent`. Upstream: `ParseImageName`.
pub(super) fn pull_policy(image: &str) -> &'static str {
    let name = match image.split_once('@') {
        Some((tagged, digest)) if is_digest(digest) => tagged.strip_suffix(":latest"),
        Some(_) => None,
        // 64 hex digits are an image ID, which is not a valid name.
        None if is_lowercase_hex(image, 64) => None,
        // A tag other than `latest` is not stripped, so `is_name` rejects the name.
        None => Some(image.strip_suffix(":latest").unwrap_or(image)),
    };
    if name.is_some_and(is_name) { "Always" } else { "IfNotPresent" }
}

fn is_digest(digest: &str) -> bool {
    match digest.split_once(':') {
        Some(("sha256", hash)) => is_lowercase_hex(hash, 64),
        Some(("sha384", hash)) => is_lowercase_hex(hash, 96),
        Some(("sha512", hash)) => is_lowercase_hex(hash, 128),
        _ => false,
    }
}

fn is_lowercase_hex(text: &str, length: usize) -> bool {
    text.len() == length && consists_of(text, |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Whether `name` is a valid repository path, with or without a registry.
/// Upstream: `ParseNormalizedNamed`.
fn is_name(name: &str) -> bool {
    let (registry, path) = match name.split_once('/') {
        Some((first, rest)) if is_registry(first) => (first, rest),
        _ => (DEFAULT_REGISTRY, name),
    };
    let is_official =
        matches!(registry, DEFAULT_REGISTRY | "index.docker.io") && !path.contains('/');
    let implied_prefix = if is_official { "library/" } else { "" };
    implied_prefix.len() + path.len() <= PATH_LENGTH_MAX && path.split('/').all(is_path_component)
}

fn is_registry(text: &str) -> bool {
    let is_plain_word = !text.bytes().any(|byte| matches!(byte, b'.' | b':' | b'A'..=b'Z'));
    if is_plain_word {
        return text == "localhost";
    }
    let host = match text.rsplit_once(':') {
        Some((host, port)) if consists_of(port, |byte| byte.is_ascii_digit()) => host,
        _ => text,
    };
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => consists_of(address, |byte| byte.is_ascii_hexdigit() || byte == b':'),
        None => host.split('.').all(is_host_label),
    }
}

fn is_host_label(label: &str) -> bool {
    consists_of(label, |byte| byte.is_ascii_alphanumeric() || byte == b'-')
        && !label.starts_with('-')
        && !label.ends_with('-')
}

/// Lowercase letters and digits, joined by a dot, by one or two underscores, or by dashes.
fn is_path_component(component: &str) -> bool {
    let is_alphanumeric = |character: char| matches!(character, 'a'..='z' | '0'..='9');
    let is_separator =
        |text: &str| matches!(text, "." | "_" | "__") || text.bytes().all(|byte| byte == b'-');
    component.starts_with(is_alphanumeric)
        && component.ends_with(is_alphanumeric)
        && component.split(is_alphanumeric).all(is_separator)
}

fn consists_of(text: &str, is_allowed: fn(u8) -> bool) -> bool {
    !text.is_empty() && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_image_is_always_pulled() {
        for image in [
            "img",
            "img:latest",
            "r.example.com:5000/a/img",
            "REGION.example/team/app",
            "PROJECT/app",
            "[::1]:5000/a__b/c---d.e",
            "a_b.c/img",
            &format!("r:1/img:latest@sha256:{}", "0".repeat(64)),
            &"x".repeat(247),
            &format!("localhost/{}", "x".repeat(255)),
        ] {
            assert_eq!(pull_policy(image), "Always", "{image}");
        }
    }

    #[test]
    fn an_image_with_another_tag_or_only_a_digest_is_pulled_once() {
        for image in ["img:1", "r:5000/img:1", &format!("img@sha256:{}", "0".repeat(64))] {
            assert_eq!(pull_policy(image), "IfNotPresent", "{image}");
        }
    }

    #[test]
    fn an_invalid_reference_defaults_to_if_not_present() {
        for image in [
            "",
            "Bad",
            "a//b",
            "img:",
            "r.example/MY_PROJECT/app:latest",
            "MY_REGISTRY/app",
            "[registry]/app",
            "host:port/app",
            "-r.example/app",
            "__image__",
            "a..b",
            "img:1:latest",
            "img:latest@sha256:0",
            &"f".repeat(64),
            &"x".repeat(248),
            &format!("localhost/{}", "x".repeat(256)),
        ] {
            assert_eq!(pull_policy(image), "IfNotPresent", "{image}");
        }
    }
}
