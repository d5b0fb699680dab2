//! The fields that field selectors support.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use api::quote::go_quote;
use serde_json::Value;

use super::Layout;
use crate::objects::Object;

const NAME: &str = "metadata.name";
const NAMESPACE: &str = "metadata.namespace";

/// The selectable fields of a kind, besides name and namespace.
#[derive(Debug, Clone)]
pub struct SelectableFields {
    /// The kind's own selectable fields, most of which are paths into the object. `None` if it has
    /// only name and namespace, in which case an unsupported field gets a different error message.
    own: Option<Cow<'static, [Cow<'static, str>]>>,
    /// The fields that the watch cache reads from each object, sorted.
    cached: Arc<[String]>,
    /// Maps a field's name to its name in the storage version, where the two differ.
    renamed: &'static [(&'static str, &'static str)],
    namespaced: bool,
    /// Builds the error message for an unsupported field.
    error: fn(&str) -> String,
}

impl SelectableFields {
    /// The selectable fields of a built-in resource.
    #[must_use]
    pub fn of(group: &str, plural: &str) -> Self {
        let own = kinds::selectable_fields(group, plural)
            .map(|fields| fields.iter().map(|field| Cow::Borrowed(*field)));
        let error = kinds::selector_error(group, plural);
        let own: Option<Cow<'_, [_]>> = own.map(Iterator::collect);
        let cached = sorted(own.iter().flat_map(|own| own.iter()).map(Cow::to_string));
        let renamed = kinds::renamed_fields(group, plural);
        Self { own, cached, renamed, namespaced: kinds::selects_namespace(group, plural), error }
    }

    /// The selectable fields of a custom resource.
    #[must_use]
    pub fn custom(fields: impl IntoIterator<Item = String>, namespaced: bool) -> Self {
        let cached = sorted(fields);
        let own = Some(cached.iter().cloned().map(Cow::Owned).collect());
        let error = |field: &str| format!("field label not supported: {field}");
        Self { own, cached, renamed: &[], namespaced, error }
    }

    /// Makes the watch cache extract every field that is selectable in any version of the CRD.
    #[must_use]
    pub(crate) fn with_cached_fields_of(self, of_any_version: &Self) -> Self {
        Self { cached: Arc::clone(&of_any_version.cached), ..self }
    }

    pub(crate) fn cached(&self) -> &Arc<[String]> {
        &self.cached
    }

    /// Whether the watch cache extracts this field, so that [`Object::field`] can return it.
    #[must_use]
    pub fn is_cached(&self, field: &str) -> bool {
        field == NAME || field == NAMESPACE || self.cached.iter().any(|cached| cached == field)
    }

    /// The name of a field in the storage version.
    #[must_use]
    pub fn stored_name<'a>(&self, field: &'a str) -> &'a str {
        self.renamed.iter().find(|(served, _)| *served == field).map_or(field, |(_, stored)| stored)
    }

    /// Checks that a field is selectable.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message for an unsupported field.
    pub fn check(&self, field: &str) -> Result<(), String> {
        match &self.own {
            _ if field == NAME || (field == NAMESPACE && self.namespaced) => Ok(()),
            Some(own) if own.iter().any(|own| own == field) || self.stored_name(field) != field => {
                Ok(())
            }
            Some(_) => Err((self.error)(field)),
            None => Err(format!(
                "{} is not a known field selector: only \"{NAME}\", \"{NAMESPACE}\"",
                go_quote(field)
            )),
        }
    }
}

/// Returns the value of `field` as the string that a field selector is compared with. For fields
/// other than name and namespace, pass the parsed object as `whole`, or the result is `None`.
#[must_use]
pub fn field_text<'a>(
    object: &'a Object,
    whole: Option<&'a Value>,
    field: &str,
) -> Option<Cow<'a, str>> {
    match field {
        NAME => return Some(Cow::Borrowed(&object.metadata.name)),
        NAMESPACE => return Some(Cow::Borrowed(&object.metadata.namespace)),
        _ => {}
    }
    let whole = whole?;
    let at = |path: &str| whole.pointer(&format!("/{}", path.replace('.', "/"))).cloned();
    Some(selectable_text(field, object.layout, at))
}

/// The string that a field selector compares with. `at` finds the value at a dotted path.
pub(crate) fn selectable_text(
    field: &str,
    layout: Layout,
    mut at: impl FnMut(&str) -> Option<Value>,
) -> Cow<'static, str> {
    let (value, if_unset) = match field {
        // A custom resource's field is a plain path, even if a built-in kind has one of that name.
        _ if layout == Layout::Sorted => (at(field), ""),
        // An Event without `source.component` is matched by its `reportingComponent`.
        "source" => {
            let component = at("source.component").filter(|text| *text != "");
            (component.or_else(|| at("reportingComponent")), "")
        }
        "status.successful" => (at("status.succeeded"), "0"),
        "status.replicas" => (at(field), "0"),
        "spec.hostNetwork" | "spec.unschedulable" => (at(field), "false"),
        // kube-apiserver accepts the selector, but never gives the field a value.
        "status.podIPs" => (None, ""),
        _ => (at(field), ""),
    };

    match value {
        None | Some(Value::Null) => Cow::Borrowed(if_unset),
        Some(Value::String(text)) => Cow::Owned(text),
        Some(other) => Cow::Owned(other.to_string()),
    }
}

fn sorted(names: impl IntoIterator<Item = String>) -> Arc<[String]> {
    names.into_iter().collect::<BTreeSet<_>>().into_iter().collect()
}

/// Whether any of `fields` is something other than name or namespace, so that `field_text` needs
/// the parsed object.
#[must_use]
pub fn needs_whole<'a>(mut fields: impl Iterator<Item = &'a str>) -> bool {
    fields.any(|field| field != NAME && field != NAMESPACE)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_unsupported_field_error_depends_on_the_kind() {
        let pods = SelectableFields::of("", "pods");
        assert_eq!(pods.check("spec.nodeName"), Ok(()));
        assert_eq!(
            pods.check("spec.bogus"),
            Err("field label not supported: spec.bogus".to_owned())
        );
        assert_eq!(
            SelectableFields::of("batch", "jobs").check("spec.bogus"),
            Err("field label \"spec.bogus\" not supported for Job".to_owned())
        );
        let other = SelectableFields::of("apps", "deployments").check("spec.bogus").unwrap_err();
        assert!(other.starts_with("\"spec.bogus\" is not a known field selector"), "{other}");
    }

    #[test]
    fn unset_fields_have_their_zero_value() {
        let pod = json!({ "spec": { "hostNetwork": true } });
        let object = Object::unstored(pod.clone(), Layout::Typed);
        let text = |field| field_text(&object, Some(&pod), field).unwrap();
        assert_eq!(text("spec.hostNetwork"), "true");
        assert_eq!(text("status.phase"), "");
        assert_eq!(text("status.replicas"), "0");
    }
}
