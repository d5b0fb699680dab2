//! The `faults` resource: names, table columns, and validation that tags cannot express.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use api::json::Fields;
use api::schema::Described as _;
use api::time::parse_go_duration;
use kinds::table::{Column, Table, age_of, cell};
use kinds::table_choice::TableChoice;
use kinds::traits::Traits;
use openapi::resource::{GroupVersion, Resource as Described, Serves, Subresource, Verb};
use registry::objects::ObjectStore;
use registry::resources::{Resource, Strategy};
use serde::Deserialize as _;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};
use validation::flowcontrol::Context;
use validation::object_meta::{self, Metadata, NameRule};
use validation::rules::{CustomRules, Request, Validator};

use crate::{Fault, FaultSpec, GROUP, VERSION, reach};

const FAULTS_MAX: usize = 100;
const DELAY_MAX: Duration = Duration::from_secs(600);
const ACTIONS: [&str; 6] = ["respond", "disconnect", "hold", "delay", "occupy", "watch"];

static TABLE: Table = Table {
    columns: &[
        Column::NAME,
        Column::text("Action", "What happens to a request."),
        Column::text("Matched", "How many requests matched.").of_type("integer"),
        Column::text("Fired", "How many of them were affected.").of_type("integer"),
        Column::text("Holding", "How many are held now.").of_type("integer"),
        Column::AGE,
    ],
    cells: |fault, now| {
        let [name, matched, fired, holding] =
            ["/metadata/name", "/status/matched", "/status/fired", "/status/holding"]
                .map(|pointer| cell(fault, pointer));
        let action = ACTIONS.into_iter().find(|action| fault.member("spec").has(action));
        vec![name, action.into(), matched, fired, holding, age_of(fault, now)]
    },
    sort_key: None,
};

/// The store of Faults, once it is open.
pub(crate) type FaultStoreCell = Arc<OnceLock<Weak<ObjectStore>>>;

/// The resource `faults`, for validation without a server.
#[must_use]
pub fn resource() -> Resource {
    resource_with_store(FaultStoreCell::default())
}

#[expect(clippy::expect_used, reason = "every test of this crate builds the resource")]
pub(crate) fn resource_with_store(stored: FaultStoreCell) -> Resource {
    let type_def = Arc::clone(Fault::type_def().expect("a Fault is a struct"));
    let validator =
        Validator::of_built_in(&type_def, CustomRules::default()).expect("its tags are valid");

    let group_version = GroupVersion::new(GROUP, VERSION);
    let status = Subresource {
        name: "status".to_owned(),
        kind: "Fault".to_owned(),
        foreign: None,
        verbs: vec![Verb::Get],
        serves: Serves::Object(Arc::clone(&type_def)),
    };

    let described = Described {
        plural: "faults".to_owned(),
        singular: "fault".to_owned(),
        kind: "Fault".to_owned(),
        list_kind: "FaultList".to_owned(),
        namespaced: false,
        verbs: Verb::ALL.into(),
        short_names: Vec::new(),
        categories: Vec::new(),
        type_def,
        storage: Some(group_version.clone()),
        // A test reads the final status from the delete response.
        returns_deleted_object: true,
        subresources: vec![status],
        published: None,
    };

    Resource::built_in(
        &group_version,
        described,
        TableChoice::Own(&TABLE),
        Traits::GENERIC,
        Box::new(FaultStrategy { validator, stored }),
    )
}

pub(crate) fn delay(text: &str) -> Option<Duration> {
    let nanos = parse_go_duration(text).ok()?.try_into().ok()?;
    Some(Duration::from_nanos(nanos)).filter(|delay| *delay <= DELAY_MAX)
}

struct FaultStrategy {
    validator: Validator,
    stored: FaultStoreCell,
}

impl FaultStrategy {
    fn validate(&self, object: &Value, old: Option<&Value>) -> ErrorList {
        let mut errors = object_meta::validate(&Metadata::of(object), NameRule::DnsSubdomain);
        let options = &BTreeMap::new();
        errors.extend(self.validator.validate(Request { object, old, subresource: "", options }));
        validate_spec(&mut errors, object.member("spec"), &Path::new("spec"));
        errors
    }
}

impl Strategy for FaultStrategy {
    fn creation_refusal(&self) -> Option<&'static str> {
        let store = self.stored.get()?.upgrade()?;
        (store.peek_in("").len() >= FAULTS_MAX).then_some("there may be at most 100 Faults")
    }

    fn warnings(&self, object: &Value, _: Option<&Value>) -> Vec<String> {
        FaultSpec::deserialize(object.member("spec"))
            .as_ref()
            .map(reach::warnings)
            .unwrap_or_default()
    }

    fn validate_create(&self, object: &Value, _: Context<'_>) -> ErrorList {
        self.validate(object, None)
    }

    fn validate_update(&self, _: &str, object: &Value, old: &Value, _: Context<'_>) -> ErrorList {
        let mut errors = self.validate(object, Some(old));
        errors.extend(object_meta::validate_update(&Metadata::of(object), &Metadata::of(old)));
        // The action is immutable, because requests and watches that it already affects cannot be
        // moved to another action.
        let [spec, before] = [object, old].map(|each| each.member("spec"));
        for action in ACTIONS {
            let is_fixed = matches!(action, "occupy" | "watch");
            if spec.has(action) != before.has(action)
                || (is_fixed && spec.member(action) != before.member(action))
            {
                let detail = "may not change; delete the Fault and create another";
                errors.push(Error::forbidden(&Path::new("spec").child(action), detail));
            }
        }
        errors
    }
}

fn validate_spec(errors: &mut ErrorList, spec: &Value, path: &Path) {
    if spec.has("occupy") {
        for member in ["rules", "userAgentPrefix", "skip", "times"] {
            if !spec.is_blank(member) {
                let detail = "may not be set with occupy, which affects a whole priority level";
                errors.push(Error::forbidden(&path.child(member), detail));
            }
        }
    } else if spec.is_blank("rules") {
        errors.push(Error::required(&path.child("rules"), "without rules no request matches"));
    }

    errors.extend(validation::flowcontrol::validate_rules(spec.items("rules")));
    validate_names(errors, spec, &path.child("resourceNames"));

    if spec.flag("afterCommit") && !spec.has("respond") && !spec.has("disconnect") {
        let detail = "may only be set with respond or disconnect";
        errors.push(Error::forbidden(&path.child("afterCommit"), detail));
    }
    if let Some(text) = spec.member("delay").as_str().filter(|text| delay(text).is_none()) {
        let detail = "must be a duration from 0 to 10m, such as 250ms";
        errors.push(Error::invalid(&path.child("delay"), text, detail));
    }

    let respond = spec.member("respond");
    for member in ["reason", "message"] {
        if respond.int("code") == Some(429) && !respond.is_blank(member) {
            let detail = "may not be set for code 429, which has flow control's own text";
            errors.push(Error::forbidden(&path.child("respond").child(member), detail));
        }
    }
}

fn validate_names(errors: &mut ErrorList, spec: &Value, path: &Path) {
    let names = spec.items("resourceNames");
    for (index, name) in names.iter().filter_map(Value::as_str).enumerate() {
        if name.is_empty() || name.contains(['*', '/']) {
            errors.push(Error::invalid(
                &path.index(index),
                name,
                "must be the name of one object, without its namespace",
            ));
        }
    }
    if !names.is_empty()
        && FaultSpec::deserialize(spec).is_ok_and(|it| !reach::has_named_requests(&it))
    {
        let detail =
            "needs a rule for requests that name an object; create and deletecollection do not";
        errors.push(Error::forbidden(path, detail));
    }
}

#[cfg(test)]
mod tests {
    use api::decode::Tree;
    use serde_json::json;
    use validation::flowcontrol::Gates;
    use validation::lifecycle::Silent;

    use super::*;

    #[test]
    fn the_validator_skips_only_the_apf_tags_of_the_rules() {
        let error = Validator::new(Fault::type_def().unwrap(), CustomRules::default()).unwrap_err();
        assert!(error.is_only_about_apf_tags(), "{error}");
    }

    fn fault(mut spec: Value) -> Value {
        let rule = json!({"subjects": [{"kind": "User", "user": {"name": "a"}}],
            "nonResourceRules": [{"verbs": ["get"], "nonResourceURLs": ["*"]}]});
        spec.set_absent("rules", json!([rule]));
        let fault = json!({"metadata": {"name": "a", "resourceVersion": "1"}, "spec": spec});
        resource().decode(Tree::from(fault)).unwrap().value
    }

    fn errors(spec: Value, old: Option<Value>) -> Vec<String> {
        let rules = resource().strategy;
        let context = Context { gates: Gates::default(), observer: &Silent };
        let errors = match old {
            None => rules.validate_create(&fault(spec), context),
            Some(old) => rules.validate_update("", &fault(spec), &fault(old), context),
        };
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn each_invalid_spec_gets_its_own_error() {
        for (spec, expected) in [
            (json!({}), "spec: Invalid value: \"\": must specify one of: `respond`"),
            (json!({"hold": {}, "delay": "1s"}), "must specify exactly one of"),
            (json!({"respond": {"code": 200}}), "spec.respond.code: Invalid value: 200"),
            (json!({"respond": {"code": 429, "reason": "A"}}), "spec.respond.reason: Forbidden"),
            (json!({"watch": {"end": "close"}}), "spec.watch.end: Unsupported value"),
            (json!({"delay": "-1s"}), "spec.delay: Invalid value"),
            (json!({"delay": "11m"}), "spec.delay: Invalid value"),
            (json!({"hold": {}, "resourceNames": ["a"]}), "spec.resourceNames: Forbidden"),
            (json!({"hold": {}, "skip": -1}), "spec.skip: Invalid value: -1"),
            (json!({"hold": {}, "afterCommit": true}), "spec.afterCommit: Forbidden"),
            (json!({"hold": {}, "rules": []}), "spec.rules: Required value"),
            (json!({"occupy": {"priorityLevel": "a"}}), "spec.rules: Forbidden"),
        ] {
            let found = errors(spec, None);
            assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
        }
        let found = errors(json!({"disconnect": {}, "rules": [{}]}), None);
        assert!(found[0].starts_with("spec.rules[0].subjects: Required value"), "{found:?}");
    }

    #[test]
    fn an_update_keeps_the_action() {
        let held = json!({"hold": {}});
        assert_eq!(errors(json!({"hold": {"release": 2}}), Some(held.clone())), [""; 0]);
        assert_eq!(errors(json!({"disconnect": {}}), Some(held)).len(), 2);
    }
}
