use serde_json::{Value, json};
use validation::field::ErrorList;

use super::*;

/// A defaulted CRD whose spec fields are overridden by `spec`.
fn definition(spec: &Value) -> Value {
    let mut definition = json!({
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"kind": "Widget", "listKind": "WidgetList", "plural": "widgets", "singular": "widget"},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object"}}}],
            "conversion": {"strategy": "None"},
        },
        "status": {"storedVersions": ["v1"]},
    });
    for (key, value) in spec.as_object().unwrap() {
        definition["spec"][key] = value.clone();
    }
    definition
}

fn errors_of(definition: &Value) -> Vec<String> {
    let mut errors = ErrorList::default();
    validate_create(&mut errors, definition, Release::default());
    errors.iter().map(ToString::to_string).collect()
}

/// The validation errors of a CRD whose objects have this schema for `spec`.
fn of_spec(spec: &Value) -> Vec<String> {
    of_schema(&json!({"type": "object", "properties": {"spec": spec}}))
}

fn of_schema(schema: &Value) -> Vec<String> {
    let mut definition = definition(&json!({}));
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"] = schema.clone();
    errors_of(&definition)
}

const ROOT: &str = "spec.validation.openAPIV3Schema";

#[test]
fn a_minimal_crd_is_valid() {
    assert_eq!(errors_of(&definition(&json!({}))), Vec::<String>::new());
}

#[test]
fn invalid_crds_get_the_recorded_errors() {
    let spec = json!({"type": "object", "properties": {"size": {"minimum": 1}}});
    assert_eq!(
        of_spec(&spec),
        [format!(
            "{ROOT}.properties[spec].properties[size].type: Required value: must not be empty for specified object fields"
        )]
    );

    let spec = json!({"type": "object", "properties": {
        "color": {"type": "string", "enum": ["red", "blue"], "default": "green"}}});
    assert_eq!(
        of_spec(&spec),
        [format!(
            "{ROOT}.properties[spec].properties[color].default: Unsupported value: \"green\": supported values: \"red\", \"blue\""
        )]
    );

    assert_eq!(
        errors_of(&definition(&json!({"scope": "Galaxy"}))),
        [
            "spec.scope: Unsupported value: \"Galaxy\": supported values: \"Cluster\", \"Namespaced\""
        ]
    );

    let mut invalid = definition(&json!({}));
    invalid["metadata"]["name"] = json!("wrong.example.com");
    assert_eq!(
        errors_of(&invalid),
        [
            "metadata.name: Invalid value: \"wrong.example.com\": must be spec.names.plural+\".\"+spec.group"
        ]
    );

    let mut invalid = definition(&json!({}));
    invalid["spec"]["versions"][0]["storage"] = json!(false);
    invalid["status"] = json!({"storedVersions": []});
    assert_eq!(
        errors_of(&invalid),
        [
            "spec.versions: Invalid value: [{\"Name\":\"v1\",\"Served\":true,\"Storage\":false,\"Deprecated\":false,\"DeprecationWarning\":null,\"Schema\":null,\"Subresources\":null,\"AdditionalPrinterColumns\":null,\"SelectableFields\":null}]: must have exactly one version marked as storage version",
            "status.storedVersions: Invalid value: null: must have at least one stored version",
        ]
    );

    let mut invalid = definition(&json!({}));
    invalid["spec"]["versions"][0]["schema"] = json!(null);
    assert_eq!(errors_of(&invalid), ["spec.versions[0].schema.openAPIV3Schema: Required value"]);

    let mut invalid = definition(&json!({"group": "k8s.io"}));
    invalid["metadata"]["name"] = json!("widgets.k8s.io");
    assert_eq!(
        errors_of(&invalid),
        [
            "metadata.annotations[api-approved.kubernetes.io]: Required value: protected groups must have approval annotation \"api-approved.kubernetes.io\", see https://github.com/kubernetes/enhancements/pull/1111"
        ]
    );
}

#[test]
fn names_must_be_dns_1035_labels() {
    let names =
        json!({"kind": "1Widget", "listKind": "1Widget", "plural": "widgets", "singular": "a.b"});
    let errors = errors_of(&definition(&json!({"names": names})));
    assert!(errors[0].starts_with("spec.names.singular: Invalid value: \"a.b\": a DNS-1035 label"));
    assert!(errors[1].contains("may have mixed case, but should otherwise match: a DNS-1035"));
    assert!(errors[3].ends_with("kind and listKind may not be the same"), "{errors:?}");
}

#[test]
fn scope_and_kind_are_immutable_once_established() {
    let mut old = definition(&json!({}));
    old["status"]["conditions"] = json!([{"type": "Established", "status": "True"}]);
    let names = json!({"kind": "Gadget", "listKind": "GadgetList", "plural": "widgets", "singular": "widget"});
    let new = definition(&json!({"names": names, "scope": "Cluster"}));
    let mut errors = ErrorList::default();
    validate_update(&mut errors, &new, &old, Release::default());
    let fields: Vec<&str> = errors.iter().map(|error| error.field.as_str()).collect();
    assert_eq!(fields, ["spec.scope", "spec.names.kind"]);
}

#[test]
fn an_update_checks_the_approval_only_if_its_state_changes() {
    let with_approval = |annotation: &str| {
        let mut crd = definition(&json!({"group": "a.k8s.io"}));
        crd["metadata"] = json!({
            "name": "widgets.a.k8s.io",
            "annotations": {"api-approved.kubernetes.io": annotation},
        });
        crd
    };
    for (stored, count) in [("https://h/1\n", 0), ("https://h/1", 1)] {
        let mut errors = ErrorList::default();
        validate_update(
            &mut errors,
            &with_approval("https://h/2\n"),
            &with_approval(stored),
            Release::default(),
        );
        assert_eq!(errors.iter().count(), count, "{stored:?}");
    }
}

#[test]
fn only_an_unchanged_schema_may_exceed_the_cost_limit_of_a_rule_but_not_the_total() {
    let version = |name: &str, rule: &str| {
        let spec = json!({"type": "object", "additionalProperties": {"type": "string"},
            "x-kubernetes-validations": [{"rule": rule}]});
        json!({"name": name, "served": true, "storage": name == "v1",
            "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}})
    };
    let stored = version("v1", "self.a.matches('a')");
    let other = "self.a.matches('b')";
    let old = definition(&json!({"versions": [stored]}));
    // The errors: the rule exceeds its limit, it contributes to the total, the total is too high.
    assert_eq!(errors_of(&old).len(), 3);
    for (versions, count) in [
        (json!([stored]), 2),
        (json!([version("v2", "true"), stored]), 2),
        (json!([version("v1", other)]), 3),
        (json!([stored, version("v2", other)]), 5),
    ] {
        let mut errors = ErrorList::default();
        validate_update(
            &mut errors,
            &definition(&json!({"versions": versions})),
            &old,
            Release::default(),
        );
        assert_eq!(errors.iter().count(), count, "{versions}");
    }
}

/// A CRD whose `spec` has one rule, and the fields `a` and `b`, both with the schema `field`.
fn with_two_fields(field: &Value, rule: &Value) -> Value {
    let spec = json!({"type": "object", "properties": {"a": field, "b": field},
        "x-kubernetes-validations": [rule]});
    definition(&json!({"versions": [{"name": "v1", "served": true, "storage": true,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}}]}))
}

fn update_errors(new: &Value, old: &Value, release: &str) -> String {
    let mut errors = ErrorList::default();
    validate_update(&mut errors, new, old, Release::containing(release).unwrap());
    errors.iter().map(ToString::to_string).collect()
}

#[test]
fn only_an_expression_that_already_mixed_objects_may_still_do_so() {
    let object = json!({"type": "object"});
    let number = json!({"type": "integer"});
    let described = json!({"type": "object", "description": "changed"});
    for (rule, changed) in [
        (json!({"rule": "self.a != self.b"}), json!({"rule": "self.b != self.a"})),
        (
            json!({"rule": "true", "messageExpression": "self.a == self.b ? 'a' : 'b'"}),
            json!({"rule": "true", "messageExpression": "self.a == self.b ? 'b' : 'a'"}),
        ),
    ] {
        let stored = with_two_fields(&object, &rule);
        assert_eq!(update_errors(&stored, &stored, "1.37"), "");
        assert_eq!(update_errors(&with_two_fields(&described, &rule), &stored, "1.37"), "");

        for errors in [
            errors_of(&stored).concat(),
            update_errors(&with_two_fields(&object, &changed), &stored, "1.37"),
            update_errors(&stored, &with_two_fields(&number, &rule), "1.37"),
        ] {
            assert!(errors.contains("found no matching overload"), "{rule}: {errors}");
        }
    }
}

#[test]
fn only_a_stored_expression_may_call_a_function_that_the_release_does_not_offer_yet() {
    let list = json!({"type": "array", "maxItems": 4, "items": {"type": "integer"}});
    let with_rule = |rule: &str| with_two_fields(&list, &json!({"rule": rule}));
    let stored = with_rule("self.a.sort() == self.b");
    assert_eq!(update_errors(&stored, &stored, "1.34"), "");

    let errors = update_errors(&with_rule("self.b.sort() == self.a"), &stored, "1.34");
    assert!(errors.contains("undeclared reference to 'sort'"), "{errors}");
}

#[test]
fn an_unchanged_default_must_pass_transition_rules() {
    let of = |rule: &str| {
        of_spec(
            &json!({"type": "integer", "default": 5, "x-kubernetes-validations": [{"rule": rule}]}),
        )
    };
    assert_eq!(of("self == oldSelf"), Vec::<String>::new());
    let why = "Invalid value: 5: failed rule: self != oldSelf";
    assert_eq!(of("self != oldSelf"), [format!("{ROOT}.properties[spec].default: {why}")]);
}

#[test]
fn defaults_are_validated_at_the_root_and_as_decoded_metadata() {
    let embedded = |metadata: Value, default: Value| {
        let mut schema = json!({"type": "object", "x-kubernetes-embedded-resource": true,
            "properties": {"metadata": metadata}});
        if !default.is_null() {
            schema["default"] = json!({"apiVersion": "v1", "kind": "A", "metadata": default});
        }
        of_spec(&schema).concat()
    };
    let required =
        json!({"type": "object", "required": ["x"], "properties": {"x": {"type": "string"}}});
    assert!(embedded(required, json!({"x": "a"})).ends_with("default.metadata.x: Required value"));
    let mistyped = embedded(json!({"type": "object"}), json!("x"));
    assert!(
        mistyped.ends_with("cannot unmarshal string into Go value of type v1.ObjectMeta"),
        "{mistyped}"
    );
    let name = json!({"type": "string", "default": "a", "x-kubernetes-validations": [{"rule": "self != 'a'"}]});
    let ruled = embedded(json!({"type": "object", "properties": {"name": name}}), Value::Null);
    assert!(ruled.ends_with("failed rule: self != 'a'"), "{ruled}");

    let mut root = definition(&json!({}));
    root["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["default"] = json!({});
    let missing =
        ["apiVersion", "kind"].map(|name| format!("{ROOT}.default.{name}: Required value"));
    assert_eq!(errors_of(&root), missing);
}

#[test]
fn non_structural_schemas_are_rejected() {
    let found = of_spec(&json!({"type": "object", "properties": {
        "a": {},
        "b": {"type": "array"},
        "c": {"type": "array", "items": {}},
        "d": {"x-kubernetes-int-or-string": true, "anyOf": [{"type": "integer"}, {"type": "string"}]},
        "e": {"type": "text"},
        "f": {"type": "string", "anyOf": [{"type": "string", "default": "x"}], "pattern": "("},
    }}));

    let of = |path: &str| format!("{ROOT}.properties[spec].properties{path}");
    assert_eq!(
        found,
        [
            of("[a].type: Required value: must not be empty for specified object fields"),
            of("[b].items: Required value: must be specified"),
            of("[c].items.type: Required value: must not be empty for specified array items"),
            of("[f].anyOf[0].default: Forbidden: must be undefined to be structural"),
            of("[f].anyOf[0].type: Forbidden: must be empty to be structural"),
            of(
                "[f].pattern: Invalid value: \"(\": must be a valid regular expression, but isn't: error parsing regexp: missing closing ): `(`"
            ),
            of(
                "[e].type: Unsupported value: \"text\": supported values: \"array\", \"boolean\", \"integer\", \"number\", \"object\", \"string\""
            ),
        ]
    );
}

#[test]
fn the_root_schema_and_its_metadata_are_restricted() {
    let found = of_schema(&json!({"type": "object", "additionalProperties": {"type": "string"}}));
    assert_eq!(
        found,
        [format!("{ROOT}.additionalProperties: Forbidden: must not be used at the root")]
    );

    let found = of_schema(&json!({"type": "object", "properties": {
        "metadata": {"type": "object", "properties": {"labels": {"type": "object"}}}}}));
    assert_eq!(
        found,
        [format!(
            "{ROOT}.properties[metadata]: Forbidden: must not specify anything other than name and generateName, but metadata is implicitly specified"
        )]
    );

    let found = of_schema(&json!({"type": "object", "properties": {
        "metadata": {"type": "object", "properties": {"name": {"type": "string", "maxLength": 5}}}}}));
    assert_eq!(found, Vec::<String>::new());

    let found =
        of_schema(&json!({"type": "object", "allOf": [{"properties": {"x": {"minimum": 1}}}]}));
    assert_eq!(
        found,
        [format!(
            "{ROOT}.properties[x]: Required value: because it is defined in {ROOT}.allOf[0].properties[x]"
        )]
    );
}

#[test]
fn unsupported_keywords_are_rejected() {
    let found = of_spec(&json!({"type": "object", "properties": {
        "a": {"type": "array", "items": {"type": "string"}, "uniqueItems": true},
        "b": {"type": "object", "properties": {"x": {"type": "string"}}, "additionalProperties": {"type": "string"}},
        "c": {"type": "object", "$ref": "#/x", "definitions": {"x": {"type": "string"}}},
        "d": {"type": "string", "x-kubernetes-list-type": "bag"},
        "e": {"type": "array", "x-kubernetes-list-type": "map", "items": {"type": "object", "nullable": true, "properties": {"k": {"type": "string"}}}, "x-kubernetes-list-map-keys": ["k", "z"]},
    }}));

    let of = |path: &str| format!("{ROOT}.properties[spec].properties{path}");
    assert_eq!(
        found,
        [
            of(
                "[a].uniqueItems: Forbidden: uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
            ),
            of(
                "[b].additionalProperties: Forbidden: additionalProperties and properties are mutual exclusive"
            ),
            of("[c].definitions: Forbidden: definitions is not supported"),
            of("[c].$ref: Forbidden: $ref is not supported"),
            of(
                "[d].type: Invalid value: \"string\": must be array if x-kubernetes-list-type is specified"
            ),
            of(
                "[d].x-kubernetes-list-type: Unsupported value: \"bag\": supported values: \"atomic\", \"set\", \"map\""
            ),
            of(
                "[e].x-kubernetes-list-map-keys: Invalid value: [\"k\",\"z\"]: entries must all be names of item properties"
            ),
            of(
                "[e].items.nullable: Forbidden: cannot be nullable when x-kubernetes-list-type is map"
            ),
            of(
                "[e].items.properties[k].default: Required value: this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property"
            ),
        ]
    );
}

#[test]
fn defaults_must_be_valid_and_have_no_unknown_fields() {
    let found = of_spec(&json!({"type": "object", "properties": {
        "a": {"type": "object", "default": {"x": 1}},
        "b": {"type": "object", "default": {"y": "no"}, "properties": {"y": {"type": "integer"}}},
    }}));
    let of = |path: &str| format!("{ROOT}.properties[spec].properties{path}");
    assert_eq!(
        found,
        [
            of("[a].default: Invalid value: {\"x\":1}: must not have unknown fields"),
            of(
                "[b].default.y: Invalid value: \"string\": y in body must be of type integer: \"string\""
            ),
        ]
    );

    let found = of_schema(
        &json!({"type": "object", "properties": {"kind": {"type": "string", "default": "X"}}}),
    );
    assert_eq!(
        found,
        [format!("{ROOT}.properties[kind].default: Forbidden: must not be set in top-level kind")]
    );
}

#[test]
fn columns_paths_and_selectable_fields_are_checked() {
    let mut invalid = definition(&json!({}));
    let version = &mut invalid["spec"]["versions"][0];
    version["additionalPrinterColumns"] =
        json!([{"name": "", "type": "text", "jsonPath": "x", "format": "y"}]);
    version["subresources"] =
        json!({"scale": {"specReplicasPath": ".status.n", "statusReplicasPath": ""}});
    version["selectableFields"] =
        json!([{"jsonPath": ".spec.z"}, {"jsonPath": ".metadata.name"}, {"jsonPath": ".spec"}]);
    version["schema"]["openAPIV3Schema"] = json!({"type": "object", "properties": {
        "metadata": {"type": "object", "properties": {"name": {"type": "string"}}},
        "spec": {"type": "object", "properties": {"a": {"type": "string"}}}}});

    assert_eq!(
        errors_of(&invalid),
        [
            "spec.subresources.scale.specReplicasPath: Invalid value: \".status.n\": should be a json path under .spec",
            "spec.subresources.scale.statusReplicasPath: Required value",
            "spec.additionalPrinterColumns[0].name: Required value",
            "spec.additionalPrinterColumns[0].type: Invalid value: \"text\": must be one of boolean,date,integer,number,string",
            "spec.additionalPrinterColumns[0].format: Invalid value: \"y\": must be one of byte,date,date-time,double,float,int32,int64,password",
            "spec.additionalPrinterColumns[0].JSONPath: Invalid value: \"x\": must be a simple json path starting with .",
            "spec.selectableFields[0].jsonPath: Invalid value: \".spec.z\": is an invalid path: does not refer to a valid field",
            "spec.selectableFields[1].jsonPath: Invalid value: \".metadata.name\": must not point to fields in metadata",
            "spec.selectableFields[2].jsonPath: Invalid value: \".spec\": must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.",
        ]
    );
}

#[test]
fn differing_versions_get_per_version_error_paths() {
    let versions = json!([
        {"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}},
        {"name": "v2", "served": true, "storage": false, "schema": {"openAPIV3Schema": {}},
            "deprecationWarning": "x"},
    ]);
    assert_eq!(
        errors_of(&definition(&json!({"versions": versions}))),
        [
            "spec.versions[1].deprecationWarning: Invalid value: \"x\": can only be set for deprecated versions",
            "spec.versions[1].schema.openAPIV3Schema.type: Required value: must not be empty at the root",
        ]
    );
}

#[test]
fn conversion_webhooks_need_https_and_a_known_review_version() {
    let found = errors_of(&definition(&json!({"conversion": {"strategy": "Webhook", "webhook": {
        "clientConfig": {"url": "http://example.com"}, "conversionReviewVersions": ["v2"]}}})));
    assert_eq!(
        found,
        [
            "spec.conversion.webhookClientConfig.url: Invalid value: \"http\": 'https' is the only allowed URL scheme; desired format: https://host[/path]",
            "spec.conversion.conversionReviewVersions: Invalid value: [\"v2\"]: must include at least one of v1, v1beta1",
        ]
    );
}

#[test]
fn parses_columns_selectable_fields_and_subresources() {
    let mut value = definition(&json!({}));
    let version = &mut value["spec"]["versions"][0];
    version["deprecated"] = json!(true);
    version["subresources"] = json!({"status": {}, "scale": {"specReplicasPath": ".spec.n", "statusReplicasPath": ".status.n"}});
    version["additionalPrinterColumns"] = json!([
        {"name": "Size", "type": "integer", "jsonPath": ".spec.size"},
        {"name": "When", "type": "date", "jsonPath": ".spec.when"},
    ]);
    version["selectableFields"] = json!([{"jsonPath": ".spec.color"}]);

    let parsed = Definition::parse(&value, Release::default()).unwrap();
    let version = parsed.storage_version().unwrap();
    assert_eq!(version.deprecation_warning.as_deref(), Some("example.com/v1 Widget is deprecated"));
    assert!(version.status && parsed.namespaced && parsed.conversion == Conversion::None);

    let object = json!({"spec": {"size": 3.0, "when": "2024-01-01T00:00:00Z", "color": "red"}});
    assert_eq!(version.columns[0].cell(&object), Cell::Value(json!(3)));
    let when = Timestamp::from_unix_seconds(1_704_067_200).unwrap();
    assert_eq!(version.columns[1].cell(&object), Cell::Since(when));
    assert_eq!(version.columns[1].cell(&json!({})), Cell::Value(json!(null)));

    let field = &version.selectable_fields[0];
    assert_eq!(
        (field.selector(), field.selected(&object)),
        ("spec.color".to_owned(), "red".to_owned())
    );

    let mut scaled = json!({});
    assert!(version.scale.as_ref().unwrap().spec_replicas.set(&mut scaled, json!(2)));
    assert_eq!(scaled, json!({"spec": {"n": 2}}));
    assert!(!version.scale.as_ref().unwrap().spec_replicas.set(&mut json!({"spec": 1}), json!(2)));
}

#[test]
fn columns_show_floats_and_zero_times_as_go_does() {
    let mut value = definition(&json!({}));
    value["spec"]["versions"][0]["additionalPrinterColumns"] = json!([
        {"name": "Text", "type": "string", "jsonPath": ".spec"},
        {"name": "When", "type": "date", "jsonPath": ".spec"},
    ]);
    let parsed = Definition::parse(&value, Release::default()).unwrap();
    for (column, spec, cell) in [
        (0, json!(1_234_567.5), "1.2345675e+06"),
        (0, json!(0.00001), "1e-05"),
        (0, json!(12_345_678), "12345678"),
        (1, json!("0001-01-01T00:00:00Z"), "<unknown>"),
        (1, json!("0001-01-01T01:00:00+01:00"), "<unknown>"),
        (1, json!("null"), "<unknown>"),
        (1, json!("2001-01-01 00:00:00Z"), "<invalid>"),
    ] {
        let found = parsed.versions[0].columns[column].cell(&json!({ "spec": spec }));
        assert_eq!(found, Cell::Value(cell.into()), "{spec}");
    }
}

#[test]
fn invalid_or_too_costly_cel_rules_are_rejected() {
    let spec = |rules: Value| {
        json!({"type": "object", "x-kubernetes-validations": rules,
        "properties": {"a": {"type": "integer"}, "list": {"type": "array", "items": {"type": "string"}}}})
    };
    let path = format!("{ROOT}.properties[spec].x-kubernetes-validations[0]");
    let bad_value = |rule: &str| {
        format!(
            "{{\"Rule\":\"{rule}\",\"Message\":\"\",\"MessageExpression\":\"\",\"Reason\":null,\"FieldPath\":\"\",\"OptionalOldSelf\":null}}"
        )
    };

    assert_eq!(
        of_spec(&spec(json!([{"rule": "self.z"}]))),
        [format!(
            "{path}.rule: Invalid value: {}: compilation failed: ERROR: <input>:1:5: undefined field 'z'\n | self.z\n | ....^",
            bad_value("self.z")
        )]
    );

    assert_eq!(
        of_spec(&spec(json!([{"rule": "self.a"}]))),
        [format!(
            "{path}.rule: Invalid value: {}: cel expression must evaluate to a bool",
            bad_value("self.a")
        )]
    );

    assert_eq!(
        of_spec(&spec(json!([{"rule": " "}]))),
        [format!("{path}.rule: Required value: rule is not specified")]
    );
    assert!(of_spec(&spec(json!([{"rule": "self.a ="}])))[0].contains("Syntax error"));

    assert_eq!(
        of_spec(&spec(
            json!([{"rule": "self.a > 0", "fieldPath": ".z", "reason": "No", "messageExpression": "1"}])
        )),
        [
            format!(
                "{path}.reason: Unsupported value: \"No\": supported values: \"FieldValueDuplicate\", \"FieldValueForbidden\", \"FieldValueInvalid\", \"FieldValueRequired\""
            ),
            format!("{path}.fieldPath: Invalid value: \".z\": must be a valid path"),
        ]
    );

    let found = of_spec(&spec(json!([{"rule": "self.list.all(a, self.list.all(b, a == b))"}])));
    assert_eq!(
        found,
        [
            format!(
                "{path}.rule: Forbidden: estimated rule cost exceeds budget by factor of more than 100x (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"
            ),
            format!(
                "{path}.rule: Forbidden: contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
            ),
            format!(
                "{ROOT}: Forbidden: x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema exceeds budget by factor of more than 100x (try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared)"
            ),
        ]
    );

    let items = json!({"type": "object", "properties": {"list": {"type": "array", "items": {"type": "string",
        "maxLength": 5, "x-kubernetes-validations": [{"rule": "self == oldSelf"}]}, "maxItems": 5}}});
    assert_eq!(
        of_spec(&items),
        [format!(
            "{ROOT}.properties[spec].properties[list].items.x-kubernetes-validations[0].rule: Invalid value: \"self == oldSelf\": oldSelf cannot be used on the uncorrelatable portion of the schema within {ROOT}.properties[spec].properties[list]"
        )]
    );
}
