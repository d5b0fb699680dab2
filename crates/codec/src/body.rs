//! Decodes a request body into an object in canonical form.

use api::decode::{Decoded, Tree, decode, parse_json};
use api::loggable::{self, FieldWarning};
use api::meta::DeleteOptions;
use api::quote::go_quote as quote;
use api::schema::{Described as _, TypeDef};
use api::status::Status;
use serde_json::Value;

use super::MediaType;
use super::protobuf::{self, DecodeError};
use super::raw::RawTexts;
use super::yaml::{self, RepeatedKeys};
use api::meta::GroupVersionKind;

mod type_meta;

use type_meta::declared_kind;
pub use type_meta::not_text;

/// The maximum size of a request body.
pub const BODY_BYTES_MAX: usize = 3 * 1024 * 1024;

/// The response to a body that is larger than [`BODY_BYTES_MAX`].
#[must_use]
pub fn too_large() -> Status {
    Status::request_entity_too_large(&format!("limit is {BODY_BYTES_MAX}"))
}

/// How many bytes of a body an error quotes.
const SUMMARY_BYTES: usize = 30;

/// The `fieldValidation` parameter: how unknown and duplicate fields are handled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldValidation {
    /// They are not reported.
    Ignore,
    /// Each one causes a warning.
    Warn,
    /// The request fails.
    Strict,
}

/// A decoded body.
#[derive(Debug, Clone, PartialEq)]
pub struct Body {
    /// The object, in canonical form; defaults are not yet filled in.
    pub object: Value,
    /// The unknown and duplicate fields, for `Warning` headers.
    pub warnings: Vec<FieldWarning>,
    /// Raw JSON fields whose original text cannot be recovered from `object`.
    pub raw: RawTexts,
}

/// Tells which kinds are registered, whether or not the server serves them.
pub trait Kinds {
    /// Whether the kind is registered.
    fn is_known(&self, kind: &GroupVersionKind) -> bool;
}

/// Whether kube-apiserver registers this kind separately in every group and version.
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

/// The kind that a body is decoded as.
pub trait ReadAs {
    /// The kind that the route expects.
    fn kind(&self) -> &GroupVersionKind;

    /// Whether the kind has a fixed type, as built-in kinds do. If not, the body must have a
    /// `kind`, but only validation checks that it is the expected one.
    fn is_typed(&self) -> bool;

    /// The kind's type, by which the log names the field that does not decode.
    fn type_def(&self) -> &TypeDef;

    /// Decodes a parsed body into canonical form.
    ///
    /// # Errors
    ///
    /// A message that describes the type mismatch.
    fn decode(&self, tree: Tree) -> Result<Decoded, String>;

    /// Extracts the raw JSON from the body that `_object` was decoded from.
    fn raw_texts(&self, _text: &[u8], _media_type: MediaType, _object: &mut Value) -> RawTexts {
        RawTexts::default()
    }
}

/// Decodes a body with a given type. This is for reviews, and for subresource kinds such as Scale.
pub struct Typed<'a> {
    /// The kind.
    pub kind: &'a GroupVersionKind,
    /// The kind's type.
    pub type_def: &'a TypeDef,
}

impl ReadAs for Typed<'_> {
    fn kind(&self) -> &GroupVersionKind {
        self.kind
    }

    fn is_typed(&self) -> bool {
        true
    }

    fn type_def(&self) -> &TypeDef {
        self.type_def
    }

    fn decode(&self, tree: Tree) -> Result<Decoded, String> {
        decode(self.type_def, tree).map_err(|mismatch| mismatch.to_string())
    }
}

/// Decodes a request body as an object of the kind that the route expects.
///
/// # Errors
///
/// A 400 Status with kube-apiserver's message.
pub fn read(
    text: &[u8],
    media_type: MediaType,
    read_as: &dyn ReadAs,
    kinds: &dyn Kinds,
    field_validation: FieldValidation,
) -> Result<Body, Status> {
    let kind = read_as.kind();
    if !read_as.is_typed() && media_type == MediaType::Protobuf {
        return Err(cannot_be_handled(kind, kind, NOT_MARSHALABLE)
            .with_loggable_cause("a custom resource cannot be sent as protobuf"));
    }

    let wrong_kind = |status: Status| {
        let version = kind.group_version();
        status.with_loggable_cause(format!("expected kind {} and apiVersion {version}", kind.kind))
    };
    let ParsedBody { tree, repeated_keys } =
        parse_body(text, media_type, Some(kind)).map_err(|error| {
            let status = match &error.kind {
                Some(found) => match check_kind(found, kind, kinds) {
                    // A kind without a protobuf encoding can still be known. Report it as the wrong
                    // kind then, as for a JSON body.
                    Err(WrongKind::Rejected(why)) if error.lacks_encoding => {
                        cannot_be_handled(found, kind, &why)
                    }
                    _ => cannot_be_handled(found, kind, &error.why),
                },
                None => unrecognized_object(kind, &error.why, text),
            };
            if error.lacks_encoding { wrong_kind(status) } else { unparsable(status, media_type) }
        })?;

    let found = declared_kind(&tree, kind)
        .map_err(|why| wrong_kind(unrecognized_object(kind, &why, text)))?;
    let names_kind = tree.text_member("kind").is_some_and(|kind| !kind.is_empty());
    let refuse = |why: &str| {
        if names_kind || read_as.is_typed() {
            cannot_be_handled(&found, kind, why)
        } else {
            unrecognized_object(kind, why, text)
        }
    };

    let checked = if read_as.is_typed() {
        check_version(&found, text)
            .map_err(WrongKind::Rejected)
            .and_then(|()| check_kind(&found, kind, kinds))
    } else {
        check_type_meta(&tree, kind, text)
    };
    checked.map_err(|error| match error {
        WrongKind::Rejected(why) => wrong_kind(refuse(&why)),
        WrongKind::OtherVersion(message) => wrong_kind(Status::bad_request(message)),
    })?;

    // Decoding consumes the tree. Faults are rare, so the text is parsed again to describe them.
    let as_sent = || {
        parse_body(text, media_type, Some(kind)).map_or(Value::Null, |body| body.tree.into_value())
    };
    let Decoded { mut value, problems } = read_as.decode(tree).map_err(|why| {
        let cause = loggable::decoding_failure(read_as.type_def(), text.len(), as_sent);
        refuse(&why).with_loggable_cause(cause)
    })?;

    // Unknown fields of a protobuf body, such as those of newer releases, are dropped silently.
    let is_checked =
        media_type != MediaType::Protobuf && field_validation != FieldValidation::Ignore;
    let mut warnings = Vec::new();
    if is_checked && !(problems.is_empty() && repeated_keys.lines.is_empty()) {
        let all = [repeated_keys.lines.as_slice(), problems.as_slice()].concat();
        warnings = loggable::field_warnings(read_as.type_def(), all, text.len(), as_sent);
        if field_validation == FieldValidation::Strict {
            let problems = Vec::from_iter(repeated_keys.message().into_iter().chain(problems));
            return Err(refuse(&format!("strict decoding error: {}", problems.join(", ")))
                .with_loggable_cause(loggable::strict_failure(warnings)));
        }
    }

    if read_as.is_typed() {
        set_type_meta(&mut value, kind);
    } else if (&found.group, &found.version) != (&kind.group, &kind.version) {
        return Err(wrong_kind(Status::bad_request(version_mismatch_message(&found, kind))));
    }

    let raw = read_as.raw_texts(text, media_type, &mut value);
    Ok(Body { object: value, warnings, raw })
}

/// Gives the refusal of a body with a syntax error its loggable cause.
#[must_use]
pub fn unparsable(status: Status, media_type: MediaType) -> Status {
    let format = match media_type {
        MediaType::Json => "JSON",
        MediaType::Yaml => "YAML",
        MediaType::Protobuf => "protobuf",
    };
    status.with_loggable_cause(format!("the body is not valid {format}"))
}

/// The error for encoding or decoding an unstructured object in protobuf.
pub(crate) const NOT_MARSHALABLE: &str = "object *unstructured.Unstructured does not implement the \
    protobuf marshalling interface and cannot be encoded to a protobuf message";

fn cannot_be_handled(found: &GroupVersionKind, kind: &GroupVersionKind, why: &str) -> Status {
    Status::bad_request(format!(
        "{} in version {} cannot be handled as a {}: {why}",
        found.kind,
        quote(&found.version),
        kind.kind
    ))
}

/// Checks that the body of a custom resource has a `kind` and an `apiVersion`.
fn check_type_meta(tree: &Tree, kind: &GroupVersionKind, text: &[u8]) -> Result<(), WrongKind> {
    let is_missing_in = |field| tree.text_member(field).is_none_or(str::is_empty);
    if is_missing_in("kind") {
        return Err(WrongKind::Rejected(missing_field_message("Kind", text)));
    }
    if is_missing_in("apiVersion") {
        let nothing = GroupVersionKind::new("", "", "");
        return Err(WrongKind::OtherVersion(version_mismatch_message(&nothing, kind)));
    }
    Ok(())
}

/// Rejects an `apiVersion` without a version, such as `other/`. If it names the route's group or no
/// group, the version has already been defaulted.
fn check_version(found: &GroupVersionKind, text: &[u8]) -> Result<(), String> {
    if found.version.is_empty() { Err(missing_field_message("apiVersion", text)) } else { Ok(()) }
}

/// The error for a `text` without the field `name` of its type.
#[must_use]
pub fn missing_field_message(name: &str, text: &[u8]) -> String {
    format!("Object '{name}' is missing in '{}'", String::from_utf8_lossy(text))
}

/// Parses a body without decoding it into a type.
///
/// # Errors
///
/// kube-apiserver's message for a body that does not parse.
pub fn parse(text: &[u8], media_type: MediaType) -> Result<Tree, String> {
    parse_body(text, media_type, None).map(|parsed| parsed.tree).map_err(|error| error.why)
}

/// Decodes the body of a DELETE request as DeleteOptions of any group and version.
///
/// # Errors
///
/// kube-apiserver's message for a body that is not a valid DeleteOptions.
pub fn read_delete_options(text: &[u8], media_type: MediaType) -> Result<Value, String> {
    let expected = GroupVersionKind::new("meta.k8s.io", "v1", "DeleteOptions");
    let parsed = parse_body(text, media_type, Some(&expected));
    let tree = parsed.map_err(|error| error.why)?.tree;
    let found = declared_kind(&tree, &expected)?;
    check_version(&found, text)?;

    if is_unversioned(&found) {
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

/// A parsed body, with the duplicate keys that the YAML parser found. Duplicate JSON fields remain
/// in the tree, and decoding reports them.
struct ParsedBody {
    tree: Tree,
    repeated_keys: RepeatedKeys,
}

/// A parse error, with the body's kind if it is known.
struct ParseError {
    kind: Option<GroupVersionKind>,
    why: String,
    /// Whether the error is that the kind has no protobuf encoding.
    lacks_encoding: bool,
}

impl From<String> for ParseError {
    fn from(why: String) -> Self {
        Self { kind: None, why, lacks_encoding: false }
    }
}

impl From<DecodeError> for ParseError {
    fn from(error: DecodeError) -> Self {
        error.to_string().into()
    }
}

/// Parses a body and collects its duplicate YAML keys. A protobuf body may omit its kind if
/// `expected` is given.
fn parse_body(
    text: &[u8],
    media_type: MediaType,
    expected: Option<&GroupVersionKind>,
) -> Result<ParsedBody, ParseError> {
    let tree = match media_type {
        MediaType::Json => parse_json(text)
            .map_err(|error| format!("couldn't get version/kind; json parse error: {error}"))?,
        MediaType::Yaml => {
            let yaml::Document { tree, repeated_keys } = yaml::read(text)?;
            return Ok(ParsedBody { tree, repeated_keys });
        }
        MediaType::Protobuf => {
            let envelope = protobuf::Envelope::open(text)?;
            let kind = envelope.kind(expected)?;
            let lookup = |kind: &GroupVersionKind| protobuf::known::wire_type(kind).cloned();
            let decoded = protobuf::decode_tree(&envelope, expected, &lookup);
            let (_kind, tree) = decoded.map_err(|error| match error {
                DecodeError::NoKind(kind) => {
                    ParseError { why: no_kind(&kind), kind: Some(kind), lacks_encoding: true }
                }
                other => {
                    ParseError { why: other.to_string(), kind: Some(kind), lacks_encoding: false }
                }
            })?;
            tree
        }
    };

    Ok(ParsedBody { tree, repeated_keys: RepeatedKeys::default() })
}

/// Sets `kind` and `apiVersion` as the object's first fields.
pub fn set_type_meta(object: &mut Value, kind: &GroupVersionKind) {
    if let Value::Object(fields) = object {
        fields.shift_remove("kind");
        fields.shift_remove("apiVersion");
        fields.shift_insert(0, "kind".to_owned(), kind.kind.as_str().into());
        fields.shift_insert(1, "apiVersion".to_owned(), kind.group_version().into());
    }
}

enum WrongKind {
    Rejected(String),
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
    if !is_unversioned(found) && !kinds.is_known(found) {
        return Err(WrongKind::Rejected(no_kind(found)));
    }

    if found.group == expected.group && found.kind == expected.kind {
        return Err(WrongKind::OtherVersion(version_mismatch_message(found, expected)));
    }

    let of_all = is_unversioned(found) || is_in_each_version(&found.kind);
    let package = if of_all { "v1" } else { &found.version };
    Err(WrongKind::Rejected(format!(
        "converting ({package}.{}) to ({}.{}): unknown conversion",
        found.kind,
        expected.internal_package(),
        expected.kind
    )))
}

/// Whether a kind is unversioned, which means that it is the same in all groups and versions.
fn is_unversioned(kind: &GroupVersionKind) -> bool {
    const UNVERSIONED: [&str; 5] =
        ["Status", "APIVersions", "APIGroupList", "APIGroup", "APIResourceList"];
    UNVERSIONED.contains(&kind.kind.as_str())
}

fn version_mismatch_message(found: &GroupVersionKind, expected: &GroupVersionKind) -> String {
    format!(
        "the API version in the data ({}) does not match the expected API version ({})",
        found.group_version(),
        expected.group_version()
    )
}

/// The error for an unregistered kind.
#[must_use]
pub fn no_kind(kind: &GroupVersionKind) -> String {
    format!(
        "no kind {} is registered for version {} in scheme \"apiserver\"",
        quote(&kind.kind),
        quote(&kind.group_version())
    )
}

fn unrecognized_object(kind: &GroupVersionKind, why: &str, text: &[u8]) -> Status {
    Status::bad_request(format!(
        "the object provided is unrecognized (must be of type {}): {why} ({})",
        kind.kind,
        body_excerpt(text)
    ))
}

/// The start of a body for an error message: as text if it looks like JSON, else in hexadecimal.
fn body_excerpt(text: &[u8]) -> String {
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
