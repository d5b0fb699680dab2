//! Reads and writes objects in JSON, YAML and protobuf as kube-apiserver does, and negotiates
//! between these media types. Pure: no I/O and no HTTP types.

pub mod accept;
pub mod body;
pub mod continue_token;
#[cfg(test)]
#[path = "../../patch/src/growth.rs"]
mod growth;
pub mod json;
pub mod older_versions;
pub mod protobuf;
pub mod raw;
#[cfg(test)]
mod round_trips;
pub mod yaml;

/// A media type in which objects can be read and written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MediaType {
    /// `application/json`
    Json,
    /// `application/yaml`
    Yaml,
    /// `application/vnd.kubernetes.protobuf`
    Protobuf,
}

impl MediaType {
    /// Every media type, in the server's order of preference. Error messages use the same order.
    pub const ALL: [Self; 3] = [Self::Json, Self::Yaml, Self::Protobuf];

    /// The media type as written in a `Content-Type` header.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Yaml => "application/yaml",
            Self::Protobuf => "application/vnd.kubernetes.protobuf",
        }
    }

    /// Parses a `Content-Type`. Parameters are ignored, but must be well formed.
    #[must_use]
    pub fn parse(content_type: &str) -> Option<Self> {
        let (essence, parameters) = content_type.split_once(';').unwrap_or((content_type, ""));
        let essence = essence.trim();
        let found = Self::ALL.into_iter().find(|media| media.name().eq_ignore_ascii_case(essence));
        found.filter(|_| are_valid_parameters(parameters))
    }
}

/// Whether `text` is valid media type parameters: names with token or quoted-string values.
fn are_valid_parameters(text: &str) -> bool {
    let mut rest = text.trim();
    let mut seen = Vec::new();
    while !rest.is_empty() {
        let Some((name, behind)) = split_first_parameter(rest) else { return false };
        if seen.contains(&name) {
            return false;
        }
        seen.push(name);

        rest = match behind.trim_start().strip_prefix(';') {
            Some(next) => next.trim(),
            None if behind.trim().is_empty() => "",
            None => return false,
        };
    }
    true
}

/// The name of the first parameter, and the text after its value.
fn split_first_parameter(text: &str) -> Option<(String, &str)> {
    let is_token = |c: char| c.is_ascii_graphic() && !"()<>@,;:\\\"/[]?=".contains(c);
    let end = |text: &str| text.find(|c| !is_token(c)).unwrap_or(text.len());
    let (name, rest) = text.split_at(end(text));
    let value = rest.trim_start().strip_prefix('=')?.trim_start();
    let behind = match value.strip_prefix('"') {
        Some(quoted) => &quoted[quoted.find('"')? + 1..],
        None if end(value) == 0 => return None,
        None => &value[end(value)..],
    };
    (!name.is_empty()).then(|| (name.to_ascii_lowercase(), behind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_ignored_but_must_be_well_formed() {
        for text in ["", "; charset=utf-8", ";a=b; c=\"d e\"", ";", "; a=b;"] {
            let content_type = format!("application/json{text}");
            assert_eq!(MediaType::parse(&content_type), Some(MediaType::Json), "{text}");
        }
        for text in ["; bad", ";;", "; =x", "; a=", "; a=\"b", "; a=b c", "; a=b; A=c"] {
            assert_eq!(MediaType::parse(&format!("application/json{text}")), None, "{text}");
        }
    }
}
