//! From a request's body to an object in canonical form.

use api::decode::{Decoded, Tree, decode, parse_json};
use api::meta::DeleteOptions;
use api::schema::{Described as _, TypeDef};
use api::status::Status;
use serde_json::Value;
use validation::text::go_quote as quote;

use super::MediaType;
use super::protobuf::{self, DecodeError};
use super::raw::RawTexts;
use super::yaml::{self, RepeatedKeys};
use api::meta::GroupVersionKind;

mod type_meta;

use type_meta::found_kind;
pub use type_meta::not_text;

/// How many bytes of a body an error quotes.
const SUMMARY_BYTES: usize = 30;

/// What is to be done about unknown and duplicate fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldValidation {
    /// Nothing.
    Ignore,
    /// A warning for each.
    Warn,
    /// The request fails.
    Strict,
}

/// A body that was read.
#[derive(Debug, Clone, PartialEq)]
pub struct Body {
    /// The object, in canonical form; defaults are not yet filled in.
    pub object: Value,
    /// Texts for `Warning` headers.
    pub warnings: Vec<String>,
    /// Its raw JSON, where the object does not tell how that was sent.
    pub raw: RawTexts,
}

/// The kinds that are known, served or not.
pub trait Kinds {
    /// Whether someone registered the kind.
    fn is_known(&self, kind: &GroupVersionKind) -> bool;
}

/// Kinds that kube-apiserver registers anew for each group and version.
#[must_use]
pub fn is_in_each_version(kind: &str) -> bool {
    const KINDS: [&str; 7] = [
        "WatchEvent",
        "ListOptions",
        "GetOptions",
        "DeleteOptions",
        "CreateOptions",
        "UpdateOptions",
        "PatchOptions",
    ];
    KINDS.contains(&kind)
}

/// What bodies are read as.
pub trait ReadAs {
    /// The kind.
    fn kind(&self) -> &GroupVersionKind;

    /// Whether the kind is a Rust or recorded type. Bodies of others must say what they are, and
    /// are taken at their word until they are validated.
    fn is_typed(&self) -> bool;

    /// Reads a document.
    ///
    /// # Errors
    ///
    /// What has the wrong type, in words.
    fn decode(&self, tree: Tree) -> Result<Decoded, String>;

    /// The raw JSON of a body that is this object.
    fn raw_texts(&self, _text: &[u8], _media_type: MediaType, _object: &mut Value) -> RawTexts {
        RawTexts::default()
    }
}

/// A kind that no resource is of, such as Scale.
pub struct Typed<'a> {
    /// The kind.
    pub kind: &'a GroupVersionKind,
    /// Its type.
    pub type_def: &'a TypeDef,
}

impl ReadAs for Typed<'_> {
    fn kind(&self) -> &GroupVersionKind {
        self.kind
    }

    fn is_typed(&self) -> bool {
        true
    }

    fn decode(&self, tree: Tree) -> Result<Decoded, String> {
        decode(self.type_def, tree).map_err(|mismatch| mismatch.to_string())
    }
}

/// Reads a body as an object of the kind that the route takes.
///
/// # Errors
///
/// 400 in kube-apiserver's form.
pub fn read(
    text: &[u8],
    media_type: MediaType,
    read_as: &dyn ReadAs,
    kinds: &dyn Kinds,
    field_validation: FieldValidation,
) -> Result<Body, Status> {
    let kind = read_as.kind();
    if !read_as.is_typed() && media_type == MediaType::Protobuf {
        return Err(cannot_be_handled(kind, kind, NOT_MARSHALABLE));
    }
    let Parsed { tree, repeated_keys } =
        parse_strictly(text, media_type, Some(kind)).map_err(|unread| match &unread.kind {
            Some(found) => match check_kind(found, kind, kinds) {
                // A kind that has no form in protobuf may be known all the same.
                Err(WrongKind::Refused(why)) if unread.why == no_kind(found) => {
                    cannot_be_handled(found, kind, &why)
                }
                _ => cannot_be_handled(found, kind, &unread.why),
            },
            None => unrecognized(kind, &unread.why, text),
        })?;
    let found = found_kind(&tree, kind).map_err(|why| unrecognized(kind, &why, text))?;
    let names_kind = tree.text_member("kind").is_some_and(|kind| !kind.is_empty());
    let refuse = |why: &str| {
        if names_kind || read_as.is_typed() {
            cannot_be_handled(&found, kind, why)
        } else {
            unrecognized(kind, why, text)
        }
    };
    let checked = if read_as.is_typed() {
        check_version(&found, text)
            .map_err(WrongKind::Refused)
            .and_then(|()| check_kind(&found, kind, kinds))
    } else {
        check_type_meta(&tree, kind, text)
    };
    checked.map_err(|error| match error {
        WrongKind::Refused(why) => refuse(&why),
        WrongKind::OtherVersion(message) => Status::bad_request(message),
    })?;
    let Decoded { mut value, problems } =
        read_as.decode(tree.clone()).map_err(|why| refuse(&why))?;
    let warnings = match field_validation {
        FieldValidation::Ignore => Vec::new(),
        FieldValidation::Warn => [repeated_keys.lines, problems].concat(),
        FieldValidation::Strict => {
            let problems: Vec<String> =
                repeated_keys.message().into_iter().chain(problems).collect();
            if !problems.is_empty() {
                return Err(refuse(&format!("strict decoding error: {}", problems.join(", "))));
            }
            problems
        }
    };
    if read_as.is_typed() {
        set_type_meta(&mut value, kind);
    } else if (&found.group, &found.version) != (&kind.group, &kind.version) {
        return Err(Status::bad_request(other_version(&found, kind)));
    }
    let raw = read_as.raw_texts(text, media_type, &mut value);
    Ok(Body { object: value, warnings, raw })
}

/// Why documents without a type are neither read nor written in protobuf.
pub const NOT_MARSHALABLE: &str = "object *unstructured.Unstructured does not implement the \
    protobuf marshalling interface and cannot be encoded to a protobuf message";

fn cannot_be_handled(found: &GroupVersionKind, kind: &GroupVersionKind, why: &str) -> Status {
    Status::bad_request(format!(
        "{} in version {} cannot be handled as a {}: {why}",
        found.kind,
        quote(&found.version),
        kind.kind
    ))
}

/// A document must say what it is.
fn check_type_meta(tree: &Tree, kind: &GroupVersionKind, text: &[u8]) -> Result<(), WrongKind> {
    let is_missing_in = |member| tree.text_member(member).is_none_or(str::is_empty);
    if is_missing_in("kind") {
        return Err(WrongKind::Refused(is_missing("Kind", text)));
    }
    if is_missing_in("apiVersion") {
        let nothing = GroupVersionKind::new("", "", "");
        return Err(WrongKind::OtherVersion(other_version(&nothing, kind)));
    }
    Ok(())
}

/// A group alone is no version; that of the route's own group goes without saying.
fn check_version(found: &GroupVersionKind, text: &[u8]) -> Result<(), String> {
    if found.version.is_empty() { Err(is_missing("apiVersion", text)) } else { Ok(()) }
}

fn is_missing(name: &str, text: &[u8]) -> String {
    format!("Object '{name}' is missing in '{}'", String::from_utf8_lossy(text))
}

/// Parses a body without looking at what it means.
///
/// # Errors
///
/// kube-apiserver's text for bodies that do not parse.
pub fn parse(text: &[u8], media_type: MediaType) -> Result<Tree, String> {
    parse_strictly(text, media_type, None).map(|parsed| parsed.tree).map_err(|unread| unread.why)
}

/// Reads the body of a deletion: options, of whatever group and version.
///
/// # Errors
///
/// kube-apiserver's text.
pub fn read_delete_options(text: &[u8], media_type: MediaType) -> Result<Value, String> {
    let expected = GroupVersionKind::new("meta.k8s.io", "v1", "DeleteOptions");
    let parsed = parse_strictly(text, media_type, Some(&expected));
    let tree = parsed.map_err(|unread| unread.why)?.tree;
    let found = found_kind(&tree, &expected)?;
    check_version(&found, text)?;
    if is_general(&found) {
        let kind = found.kind;
        return Err(format!("converting (v1.{kind}) to (v1.DeleteOptions): unknown conversion"));
    }
    if found.kind != expected.kind {
        return Err(no_kind(&found));
    }
    match DeleteOptions::type_def() {
        Some(type_def) => decode(type_def, tree).map(|read| read.value).map_err(|e| e.to_string()),
        None => Ok(tree.into_value()),
    }
}

/// A body that was parsed, and what the parser alone knows to be wrong with it. Members that stand
/// twice in JSON are still there in the tree.
struct Parsed {
    tree: Tree,
    repeated_keys: RepeatedKeys,
}

/// Why a body could not be read, and of what kind it would be as far as that is known.
struct Unread {
    kind: Option<GroupVersionKind>,
    why: String,
}

impl From<String> for Unread {
    fn from(why: String) -> Self {
        Self { kind: None, why }
    }
}

impl From<DecodeError> for Unread {
    fn from(error: DecodeError) -> Self {
        error.to_string().into()
    }
}

/// Binary bodies need not say what they are if they are expected to be of a kind.
fn parse_strictly(
    text: &[u8],
    media_type: MediaType,
    expected: Option<&GroupVersionKind>,
) -> Result<Parsed, Unread> {
    let tree = match media_type {
        MediaType::Json => parse_json(text)
            .map_err(|error| format!("couldn't get version/kind; json parse error: {error}"))?,
        MediaType::Yaml => {
            let yaml::Document { tree, repeated_keys } = yaml::read(text)?;
            return Ok(Parsed { tree, repeated_keys });
        }
        MediaType::Protobuf => {
            let kind = protobuf::Envelope::open(text)?.kind(expected)?;
            let (_kind, object) =
                protobuf::known::read(text, expected).map_err(|error| match error {
                    DecodeError::NoKind(kind) => Unread { why: no_kind(&kind), kind: Some(kind) },
                    other => Unread { why: other.to_string(), kind: Some(kind) },
                })?;
            parse_json(object.to_string().as_bytes()).map_err(|error| error.to_string())?
        }
    };
    Ok(Parsed { tree, repeated_keys: RepeatedKeys::default() })
}

/// Writes `kind` and `apiVersion` in front of an object.
pub fn set_type_meta(object: &mut Value, kind: &GroupVersionKind) {
    if let Value::Object(members) = object {
        members.shift_remove("kind");
        members.shift_remove("apiVersion");
        members.shift_insert(0, "kind".to_owned(), kind.kind.as_str().into());
        members.shift_insert(1, "apiVersion".to_owned(), kind.group_version().into());
    }
}

enum WrongKind {
    Refused(String),
    OtherVersion(String),
}

fn check_kind(
    found: &GroupVersionKind,
    expected: &GroupVersionKind,
    kinds: &dyn Kinds,
) -> Result<(), WrongKind> {
    if found == expected {
        return Ok(());
    }
    if !is_general(found) && !kinds.is_known(found) {
        return Err(WrongKind::Refused(no_kind(found)));
    }
    if found.group == expected.group && found.kind == expected.kind {
        return Err(WrongKind::OtherVersion(other_version(found, expected)));
    }
    let of_all = is_general(found) || is_in_each_version(&found.kind);
    let package = if of_all { "v1" } else { &found.version };
    Err(WrongKind::Refused(format!(
        "converting ({package}.{}) to ({}.{}): unknown conversion",
        found.kind,
        expected.internal_package(),
        expected.kind
    )))
}

/// Whether a kind is the same in all groups and versions.
fn is_general(kind: &GroupVersionKind) -> bool {
    const GENERAL: [&str; 5] =
        ["Status", "APIVersions", "APIGroupList", "APIGroup", "APIResourceList"];
    GENERAL.contains(&kind.kind.as_str())
}

fn other_version(found: &GroupVersionKind, expected: &GroupVersionKind) -> String {
    format!(
        "the API version in the data ({}) does not match the expected API version ({})",
        found.group_version(),
        expected.group_version()
    )
}

/// The error for a kind that nobody registered.
#[must_use]
pub fn no_kind(kind: &GroupVersionKind) -> String {
    format!(
        "no kind {} is registered for version {} in scheme \"apiserver\"",
        quote(&kind.kind),
        quote(&kind.group_version())
    )
}

fn unrecognized(kind: &GroupVersionKind, why: &str, text: &[u8]) -> Status {
    Status::bad_request(format!(
        "the object provided is unrecognized (must be of type {}): {why} ({})",
        kind.kind,
        summary(text)
    ))
}

/// The start of a body: as text if it looks like JSON, else in hexadecimal digits.
fn summary(text: &[u8]) -> String {
    let Some(first) = text.first() else { return "<empty>".to_owned() };
    let cut = &text[..text.len().min(SUMMARY_BYTES)];
    let shown = if *first == b'{' {
        String::from_utf8_lossy(cut).into_owned()
    } else {
        cut.iter().map(|byte| format!("{byte:02x}")).collect()
    };
    if text.len() > SUMMARY_BYTES { format!("{shown} ...") } else { shown }
}

#[cfg(test)]
mod tests;
