//! The grammar of image references, and the default pull policy, which depends on the tag.

/// The maximum length of a repository path, not counting the registry.
const PATH_LENGTH_MAX: usize = 255;
const TAG_LENGTH_MAX: usize = 128;
/// The grammar wants this many hex digits in a digest of any algorithm.
const HASH_LENGTH_MIN: usize = 32;
/// The registry of an image that names none.
const DEFAULT_REGISTRY: &str = "docker.io";

/// Why a text is not an image reference, in the words of the kubelet's parser.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    /// The text is an image's ID.
    #[error("invalid repository name ({0}), cannot specify 64-byte hexadecimal strings")]
    Id(String),
    /// This repository path has a capital letter.
    #[error("invalid reference format: repository name ({0:.500}) must be lowercase")]
    UppercasePath(String),
    /// The text would be valid in lowercase.
    #[error("repository name must be lowercase")]
    Uppercase,
    /// The text does not follow the grammar.
    #[error("invalid reference format")]
    Format,
    /// The repository path is too long.
    #[error("repository name must not be more than {PATH_LENGTH_MAX} characters")]
    PathTooLong,
    /// The digest's algorithm is not SHA-256, SHA-384 or SHA-512.
    #[error("unsupported digest algorithm")]
    DigestAlgorithm,
    /// The digest's length does not fit its algorithm.
    #[error("invalid checksum digest length")]
    DigestLength,
    /// The digest has a capital letter where only lowercase is allowed.
    #[error("invalid checksum digest format")]
    DigestFormat,
}

/// The parts of a reference that follows the grammar.
struct Reference<'a> {
    path: &'a str,
    tag: Option<&'a str>,
    /// The algorithm and the hash.
    digest: Option<(&'a str, &'a str)>,
}

/// Returns why a kubelet refuses this image, if it does.
#[must_use]
pub fn image_error(image: &str) -> Option<ImageError> {
    is_latest(image).err()
}

/// Returns `Always` for the latest image. Any other reference, including an invalid one, gets
/// `IfNotPresent`.
pub(super) fn pull_policy(image: &str) -> &'static str {
    if is_latest(image) == Ok(true) { "Always" } else { "IfNotPresent" }
}

/// Whether the image's tag is `latest`, or it has neither tag nor digest. The order of the checks
/// decides which error is reported. Upstream: `ParseImageName`, `ParseNormalizedNamed`.
fn is_latest(image: &str) -> Result<bool, ImageError> {
    if is_lowercase_hex(image) && image.len() == 64 {
        return Err(ImageError::Id(image.to_owned()));
    }

    let (registry, rest) = match image.split_once('/') {
        Some(("index.docker.io", rest)) => (DEFAULT_REGISTRY, rest),
        Some((first, rest)) if is_meant_as_registry(first) => (first, rest),
        _ => (DEFAULT_REGISTRY, image),
    };
    let is_official = registry == DEFAULT_REGISTRY && !rest.contains('/');
    let implied_prefix = if is_official { "library/" } else { "" };
    let untagged = rest.split_once(':').map_or(rest, |(before, _)| before);
    if untagged.contains(char::is_uppercase) {
        return Err(ImageError::UppercasePath(format!("{implied_prefix}{untagged}")));
    }

    let qualified = [registry, "/", implied_prefix, rest].concat();
    let Some(Reference { path, tag, digest }) = split(&qualified) else {
        let is_only_uppercase = split(&qualified.to_lowercase()).is_some();
        return Err(if is_only_uppercase { ImageError::Uppercase } else { ImageError::Format });
    };
    if path.len() > PATH_LENGTH_MAX {
        return Err(ImageError::PathTooLong);
    }
    if let Some((algorithm, hash)) = digest {
        check_digest(algorithm, hash)?;
    }
    Ok(tag.map_or(digest.is_none(), |tag| tag == "latest"))
}

fn is_meant_as_registry(first: &str) -> bool {
    first == "localhost" || first.contains(['.', ':']) || first.contains(char::is_uppercase)
}

/// Reads `[HOST/]PATH[:TAG][@ALGORITHM:HASH]`.
fn split(reference: &str) -> Option<Reference<'_>> {
    let (tagged, digest) = match reference.split_once('@') {
        Some((tagged, digest)) => (tagged, Some(digest.split_once(':')?)),
        None => (reference, None),
    };
    let (name, tag) = match tagged.rsplit_once(':') {
        // A colon before a slash belongs to the host.
        Some((name, tag)) if !tag.contains('/') => (name, Some(tag)),
        _ => (tagged, None),
    };
    let path = match name.split_once('/') {
        Some((first, rest)) if is_host_and_port(first) => rest,
        _ => name,
    };

    let is_valid = path.split('/').all(is_path_component)
        && tag.is_none_or(is_tag)
        && digest.is_none_or(|(algorithm, hash)| has_form_of_digest(algorithm, hash));
    is_valid.then_some(Reference { path, tag, digest })
}

fn is_tag(tag: &str) -> bool {
    consists_of(tag, |byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
        && !tag.starts_with(['.', '-'])
        && tag.len() <= TAG_LENGTH_MAX
}

fn has_form_of_digest(algorithm: &str, hash: &str) -> bool {
    let is_word = |word: &str| {
        word.starts_with(char::is_alphabetic) && consists_of(word, |it| it.is_ascii_alphanumeric())
    };
    algorithm.split(['-', '_', '+', '.']).all(is_word)
        && consists_of(hash, |byte| byte.is_ascii_hexdigit())
        && hash.len() >= HASH_LENGTH_MIN
}

fn check_digest(algorithm: &str, hash: &str) -> Result<(), ImageError> {
    let length = match algorithm {
        "sha256" => 64,
        "sha384" => 96,
        "sha512" => 128,
        _ if algorithm.contains(char::is_uppercase) => return Err(ImageError::DigestFormat),
        _ => return Err(ImageError::DigestAlgorithm),
    };
    if hash.len() != length {
        return Err(ImageError::DigestLength);
    }
    if is_lowercase_hex(hash) { Ok(()) } else { Err(ImageError::DigestFormat) }
}

fn is_lowercase_hex(text: &str) -> bool {
    consists_of(text, |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn is_host_and_port(text: &str) -> bool {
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
    fn a_reference_with_a_valid_tag_or_digest_has_no_error() {
        for image in [
            "app:V1.30_a-b",
            "app:_",
            "localhost:5000",
            "Registry.example:5000/team/app:1",
            &format!("app:{}", "1".repeat(128)),
            &format!("app:1@sha512:{}", "a".repeat(128)),
        ] {
            assert_eq!(image_error(image), None, "{image}");
        }
    }

    #[test]
    fn each_invalid_reference_has_the_kubelets_error() {
        let uppercase = |path: &str| ImageError::UppercasePath(path.to_owned());
        let digest =
            |algorithm, digit: &str, count| format!("app@{algorithm}:{}", digit.repeat(count));
        for (image, expected) in [
            ("app:", ImageError::Format),
            (":1", ImageError::Format),
            ("/app:1", ImageError::Format),
            ("r.example/:1", ImageError::Format),
            ("app:1.30+", ImageError::Format),
            ("app:-1", ImageError::Format),
            ("app:1:2", ImageError::Format),
            ("app:é", ImageError::Format),
            ("app:<no value>", ImageError::Format),
            ("https://r.example/app", ImageError::Format),
            ("app:1@", ImageError::Format),
            (&format!("app:{}", "1".repeat(129)), ImageError::Format),
            ("App:1", uppercase("library/App")),
            ("r.example/team/Äpp", uppercase("team/Äpp")),
            ("MY_REGISTRY/app", ImageError::Uppercase),
            (&"f".repeat(64), ImageError::Id("f".repeat(64))),
            (&"x".repeat(248), ImageError::PathTooLong),
            (&digest("sha256", "0", 31), ImageError::Format),
            (&digest("sha256", "0", 32), ImageError::DigestLength),
            (&digest("sha256", "A", 64), ImageError::DigestFormat),
            (&digest("md5", "0", 32), ImageError::DigestAlgorithm),
        ] {
            assert_eq!(image_error(image), Some(expected), "{image}");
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
