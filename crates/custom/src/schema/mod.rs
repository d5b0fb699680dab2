//! Structural schemas, and what they do to objects.

mod correlate;
mod defaults;
mod embedded;
mod enumeration;
mod lists;
mod node;
mod openapi;
mod prune;
mod source;
#[cfg(test)]
mod tests;
mod types;
mod validate;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use api::schema::TypeDef;
use serde_json::Value;
use validation::field::{Error, ErrorList, ErrorType, Path, Shown};

pub(crate) use correlate::{Old, is_unchanged};
pub(crate) use embedded::validate as validate_embedded;
pub(crate) use lists::{shown, sorted};
pub(crate) use node::{Kind, ListKind, Node, RuleText};
pub(crate) use prune::prune as prune_node;
pub(crate) use validate::validate_below;

use source::Source;

const RULES_SKIPPED: &str = "some validation rules were not checked because the object was invalid; \
                             correct the existing errors to complete validation";

/// Why something is no structural schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchemaError {
    /// There is no such type.
    #[error("unknown type {0:?}")]
    UnknownType(String),
    /// A pattern is no regular expression.
    #[error("{0}")]
    Pattern(String),
    /// A rule in CEL does not compile.
    #[error("rule {rule:?}: {reason}")]
    Rule {
        /// The rule.
        rule: String,
        /// What is wrong with it.
        reason: String,
    },
}

/// The schema of a version. It holds its text and its type; everything else is built on first use.
#[derive(Debug)]
pub struct Schema {
    group: String,
    version: String,
    source: Arc<Source>,
    type_def: Arc<TypeDef>,
    openapi_v2: OnceLock<Value>,
    openapi_v3: OnceLock<Value>,
}

/// Reads the schemas of one kind. Versions with equal schemas share all that is built from them.
#[derive(Default)]
pub(crate) struct SchemaReader {
    by_json: BTreeMap<String, (Arc<Source>, Arc<TypeDef>)>,
}

impl SchemaReader {
    /// Reads a schema without compiling its rules.
    pub(crate) fn read(
        &mut self,
        kind: KindName<'_>,
        schema: &Value,
    ) -> Result<Schema, SchemaError> {
        let json = serde_json::to_string(schema).unwrap_or_default();
        let (source, type_def) = match self.by_json.get(&json) {
            Some((source, type_def)) => {
                (Arc::clone(source), Arc::new(types::renamed(kind, type_def)))
            }
            None => {
                let root = Node::parse(schema)?;
                let read =
                    (Arc::new(Source::new(&json, &root)), Arc::new(types::type_def(kind, &root)));
                self.by_json.insert(json, read.clone());
                read
            }
        };
        Ok(Schema {
            group: kind.group.to_owned(),
            version: kind.version.to_owned(),
            source,
            type_def,
            openapi_v2: OnceLock::new(),
            openapi_v3: OnceLock::new(),
        })
    }
}

/// The kind whose schema it is.
#[derive(Debug, Clone, Copy)]
pub struct KindName<'a> {
    /// Such as `example.com`.
    pub group: &'a str,
    /// Such as `v1`.
    pub version: &'a str,
    /// Such as `Widget`.
    pub kind: &'a str,
}

impl Schema {
    /// Compiles `schema.openAPIV3Schema` of a version.
    ///
    /// # Errors
    ///
    /// If the schema is not structural, or a rule in it does not compile.
    pub fn compile(kind: KindName<'_>, open_api_v3_schema: &Value) -> Result<Self, SchemaError> {
        let schema = SchemaReader::default().read(kind, open_api_v3_schema)?;
        schema.compile_rules()?;
        Ok(schema)
    }

    /// Compiles the rules now rather than for the first object.
    pub(crate) fn compile_rules(&self) -> Result<(), SchemaError> {
        self.source.rules().map(drop).map_err(SchemaError::clone)
    }

    fn root(&self) -> &Node {
        self.source.root()
    }

    fn kind(&self) -> KindName<'_> {
        KindName { group: &self.group, version: &self.version, kind: &self.type_def.name }
    }

    /// Takes away what the schema does not know, but nothing of `apiVersion`, `kind` and `metadata` of
    /// the object itself. Gives the paths of what was taken, such as `spec.bogus` or
    /// `spec.items[0].x`, in the order in which kube-apiserver names them: `unknown field "spec.bogus"`.
    pub fn prune(&self, object: &mut Value) -> Vec<String> {
        prune::prune(self.root(), object, true)
    }

    /// Fills in the defaults of what is left out, and replaces or takes away `null` where the schema
    /// does not allow it: when an object comes in, when it was patched, and when it is read from the
    /// store.
    pub fn apply_defaults(&self, object: &mut Value) {
        self.drop_nulls(object);
        self.fill_defaults(object);
    }

    /// The first half of it, for objects that were converted from another version: they have the
    /// defaults of the version in which they are stored, and no others.
    pub fn drop_nulls(&self, object: &mut Value) {
        defaults::drop_nulls(Some(self.root()), object);
    }

    /// The second half of it, for objects that were applied: `null` stays, and is refused where the
    /// schema does not allow it.
    pub fn fill_defaults(&self, object: &mut Value) {
        defaults::fill(self.root(), object);
    }

    /// Reads the type and the metadata of the objects inside an object, as those of the object itself
    /// are read.
    ///
    /// # Errors
    ///
    /// If there is one whose type or metadata cannot be read.
    pub fn read_embedded(&self, object: &mut Value) -> Result<(), Error> {
        embedded::read(self.root(), object, &Path::nil(), false)
    }

    /// What is wrong with an object: its schema first, then what lists and embedded objects promise,
    /// then rules in CEL. With the object that it replaces, transition rules are checked too, and what
    /// is wrong but was so before is let through (ratcheting).
    ///
    /// Of the metadata of the object itself only what the schema says is looked at.
    #[must_use]
    pub fn validate(&self, object: &Value, old: Option<&Value>) -> ErrorList {
        self.validate_after(ErrorList::default(), object, old)
    }

    /// The same after `errors` in the metadata, which may keep the rules from running.
    #[must_use]
    pub fn validate_after(
        &self,
        mut errors: ErrorList,
        object: &Value,
        old: Option<&Value>,
    ) -> ErrorList {
        errors.extend(validate::validate(self.root(), object, old, ""));
        self.complete(errors, object, old)
    }

    /// The same where only the status was written: of the schema, that of the status is looked at, by
    /// itself.
    #[must_use]
    pub fn validate_status(&self, object: &Value, old: &Value) -> ErrorList {
        let status = self.root().property("status").zip(object.get("status"));
        let errors = status.map(|(node, status)| {
            validate_below(node, status, old.get("status"), &Path::new("status"))
        });
        self.complete(errors.unwrap_or_default(), object, Some(old))
    }

    /// What the schema says by itself, and what more there is to say.
    fn complete(&self, mut errors: ErrorList, object: &Value, old: Option<&Value>) -> ErrorList {
        errors.extend(embedded::validate(self.root(), object, &Path::nil(), false));
        let in_lists = lists::validate(self.root(), object);
        let was_wrong = || old.is_some_and(|old| !lists::validate(self.root(), old).is_empty());
        if !in_lists.is_empty() && !was_wrong() {
            errors.extend(in_lists);
        }
        let rules = match self.source.rules() {
            Ok(Some(rules)) => rules,
            Ok(None) => return errors,
            Err(error) => {
                let detail = format!("rule compile error: {error}");
                errors.push(Error::invalid(&Path::nil(), Shown::omitted(), detail));
                return errors;
            }
        };
        if errors.iter().any(keeps_rules_from_running) {
            errors.push(Error::invalid(&Path::nil(), Shown::null(), RULES_SKIPPED));
        } else {
            errors.extend(rules.validate(self.root(), object, old));
        }
        errors
    }

    /// Whether it has `x-kubernetes-validations` anywhere.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        self.source.has_rules
    }

    /// What rules in CEL say of a changed object and [`validate`](Self::validate) lets through, for it
    /// was so before.
    #[must_use]
    pub fn tolerated(&self, object: &Value, old: &Value) -> ErrorList {
        let rules = self.source.rules().ok().flatten();
        rules.map(|rules| rules.tolerated(self.root(), object, old)).unwrap_or_default()
    }

    /// Whether the rules were skipped in a validation that gave these errors.
    #[must_use]
    pub fn skipped_rules(errors: &ErrorList) -> bool {
        errors.iter().any(|error| error.to_string().ends_with(RULES_SKIPPED))
    }

    /// The type, for server-side apply and managed fields. Not for decoding: what has the wrong type is
    /// refused by [`validate`](Self::validate), in other words. Types that keep what they do not
    /// declare are `open`.
    #[must_use]
    pub fn type_def(&self) -> &Arc<TypeDef> {
        &self.type_def
    }

    /// The schema for the OpenAPI v2 document, with `x-kubernetes-group-version-kind`; its definition is
    /// named by `type_def().openapi_name`. What version 2 cannot say is left out.
    #[must_use]
    pub fn openapi_v2(&self) -> &Value {
        self.openapi_v2.get_or_init(|| self.to_openapi_v2())
    }

    /// The same, built anew and not kept.
    #[must_use]
    pub fn to_openapi_v2(&self) -> Value {
        openapi::v2(self.kind(), self.source.value())
    }

    /// The schema for the OpenAPI v3 document, with `x-kubernetes-group-version-kind`. `metadata` refers
    /// to `#/components/schemas/io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta`.
    #[must_use]
    pub fn openapi_v3(&self) -> &Value {
        self.openapi_v3.get_or_init(|| self.to_openapi_v3())
    }

    /// The same, built anew and not kept.
    #[must_use]
    pub fn to_openapi_v3(&self) -> Value {
        openapi::v3(self.kind(), self.source.value())
    }
}

/// Errors after which rules would only say the same again, in words that help less.
fn keeps_rules_from_running(error: &Error) -> bool {
    matches!(
        error.error_type,
        ErrorType::NotSupported
            | ErrorType::Required
            | ErrorType::TooLong
            | ErrorType::TooMany
            | ErrorType::TypeInvalid
    )
}
