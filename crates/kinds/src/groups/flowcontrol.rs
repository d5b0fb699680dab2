//! API group `flowcontrol.apiserver.k8s.io`.

use api::flowcontrol::{GROUP, v1};
use api::time::Timestamp;
use serde_json::{Value, json};

use crate::common::cells::{NONE, age_of, cell};
use crate::common::fields::{condition, integer, name, number, optional_or, string, text};
use crate::common::objects::rename;
use crate::kind::{Column, Conversion, Kind, Table};

pub(super) const KINDS: &[Kind] = &[
    Kind::new("flowcontrol.apiserver.k8s.io", "FlowSchema", "flowschemas")
        .table(&FLOW_SCHEMA)
        .conversion(identity_conversion)
        .status_rules_as_update(),
    Kind::new(
        "flowcontrol.apiserver.k8s.io",
        "PriorityLevelConfiguration",
        "prioritylevelconfigurations",
    )
    .table(&PRIORITY_LEVEL_CONFIGURATION)
    .conversion(level_conversion)
    .status_rules_as_update(),
];

/// The versions before v1, newest first. They are disabled by default.
pub const OLDER_VERSIONS: [&str; 3] = ["v1beta3", "v1beta2", "v1beta1"];

/// The v1beta3 annotation that stops zero concurrency shares from being defaulted.
pub const PRESERVE_ZERO: &str = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares";

const NOMINAL: &str = "nominalConcurrencyShares";
const ASSURED: &str = "assuredConcurrencyShares";
const DEFAULT_SHARES: i64 = 30;

/// How a beta version represents the concurrency shares of a `Limited` priority level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shares {
    /// The name of the field in `spec.limited`.
    pub member: &'static str,
    /// Whether the version honours the [`PRESERVE_ZERO`] annotation.
    pub preserves_zero: bool,
}

/// Returns how `version` represents shares, or `None` for v1 and unknown versions.
#[must_use]
pub fn shares(version: &str) -> Option<Shares> {
    match version {
        "v1beta3" => Some(Shares { member: NOMINAL, preserves_zero: true }),
        "v1beta1" | "v1beta2" => Some(Shares { member: ASSURED, preserves_zero: false }),
        _ => None,
    }
}

impl Shares {
    /// Defaults zero or missing shares, unless [`PRESERVE_ZERO`] applies.
    pub fn fill_default(self, level: &mut Value) {
        let kept = self.preserves_zero && has_annotation(level);
        let Some(limited) = level.pointer_mut("/spec/limited").filter(|v| v.is_object()) else {
            return;
        };
        if limited[self.member].as_i64().unwrap_or(0) == 0 && !kept {
            limited[self.member] = json!(DEFAULT_SHARES);
        }
    }
}

fn rename_shares(level: &mut Value, names: &[(&str, &str)]) {
    if let Some(limited) = level.pointer_mut("/spec/limited") {
        rename(limited, names);
    }
}

fn annotate_zero_shares(level: &mut Value) {
    let shares = level.pointer("/spec/limited").map(|limited| limited[NOMINAL].as_i64());
    if shares == Some(Some(0)) {
        set_annotation(level, true);
    }
}

fn has_annotation(level: &Value) -> bool {
    level.pointer("/metadata/annotations").is_some_and(|all| all.get(PRESERVE_ZERO).is_some())
}

fn set_annotation(level: &mut Value, present: bool) {
    let Some(Value::Object(metadata)) = level.get_mut("metadata") else { return };
    if present {
        let annotations = metadata.entry("annotations").or_insert_with(|| json!({}));
        if annotations.is_null() {
            *annotations = json!({});
        }
        annotations[PRESERVE_ZERO] = json!("");
        return;
    }
    let Some(Value::Object(annotations)) = metadata.get_mut("annotations") else { return };
    annotations.shift_remove(PRESERVE_ZERO);
    if annotations.is_empty() {
        metadata.shift_remove("annotations");
    }
}

/// The conversion between `v1` and a beta version whose objects have the same fields.
fn identity_conversion(version: &str) -> Option<Conversion> {
    let same = Conversion { group: GROUP, version: v1::VERSION, to_hub: |_| {}, from_hub: |_| {} };
    shares(version).map(|_| same)
}

fn level_conversion(version: &str) -> Option<Conversion> {
    let same = identity_conversion(version)?;
    Some(if shares(version)?.preserves_zero {
        Conversion {
            to_hub: |level| set_annotation(level, false),
            from_hub: annotate_zero_shares,
            ..same
        }
    } else {
        Conversion {
            to_hub: |level| rename_shares(level, &[(ASSURED, NOMINAL)]),
            from_hub: |level| rename_shares(level, &[(NOMINAL, ASSURED)]),
            ..same
        }
    })
}

/// Rows are sorted by precedence.
static FLOW_SCHEMA: Table = Table {
    columns: &[
        Column::NAME,
        Column::text(
            "PriorityLevel",
            "The priority level that serves the requests this FlowSchema claims.",
        ),
        Column::text(
            "MatchingPrecedence",
            "The rank among matching FlowSchemas: the lowest number wins.",
        ),
        Column::text(
            "DistinguisherMethod",
            "How the requests are told apart into flows, if they are at all.",
        ),
        Column::AGE,
        Column::text(
            "MissingPL",
            "Whether the priority level that the FlowSchema names does not exist.",
        ),
    ],
    cells: flow_schema,
    sort_key: Some(|object| integer(object, "/spec/matchingPrecedence")),
};

fn flow_schema(object: &Value, now: Timestamp) -> Vec<Value> {
    let dangling = condition(object, "/status/conditions", "Dangling");
    vec![
        name(object),
        text(object, "/spec/priorityLevelConfiguration/name"),
        number(object, "/spec/matchingPrecedence"),
        optional_or(object, "/spec/distinguisherMethod/type", NONE),
        age_of(object, now),
        dangling.map_or("?", |condition| string(condition, "/status")).into(),
    ]
}

static PRIORITY_LEVEL_CONFIGURATION: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Type", "Whether the level is Limited or Exempt from limits."),
        Column::text(
            "NominalConcurrencyShares",
            "The level's part of the server's seats, in proportion to all shares.",
        ),
        Column::text("Queues", "How many queues the waiting requests stand in."),
        Column::text("HandSize", "How many of the queues each flow is dealt."),
        Column::text(
            "QueueLengthLimit",
            "How many requests may wait in one queue before more are refused.",
        ),
        Column::AGE,
    ],
    |object, now| {
        let queuing = |field| cell(object, &format!("/spec/limited/limitResponse/queuing/{field}"));
        vec![
            name(object),
            text(object, "/spec/type"),
            cell(object, "/spec/limited/nominalConcurrencyShares"),
            queuing("queues"),
            queuing("handSize"),
            queuing("queueLengthLimit"),
            age_of(object, now),
        ]
    },
);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::{cells, some_cells};
    use crate::convert;

    const LEVEL: &str = "PriorityLevelConfiguration";

    fn level(shares: i64) -> Value {
        json!({
            "metadata": { "name": "a" },
            "spec": { "type": "Limited", "limited": { NOMINAL: shares, "lendablePercent": 0 } },
        })
    }

    #[test]
    fn v1beta2_renames_shares_and_keeps_field_order() {
        let conversion = convert::of(GROUP, "v1beta2", LEVEL).unwrap();
        let mut old = level(7);
        (conversion.from_hub)(&mut old);
        let text = old["spec"]["limited"].to_string();
        assert_eq!(text, r#"{"assuredConcurrencyShares":7,"lendablePercent":0}"#);
        (conversion.to_hub)(&mut old);
        assert_eq!(old, level(7));
    }

    #[test]
    fn the_v1beta3_annotation_preserves_zero_shares() {
        let conversion = convert::of(GROUP, "v1beta3", LEVEL).unwrap();
        let mut old = level(0);
        (conversion.from_hub)(&mut old);
        assert_eq!(old["metadata"]["annotations"][PRESERVE_ZERO], "");
        shares("v1beta3").unwrap().fill_default(&mut old);
        assert_eq!(old["spec"]["limited"][NOMINAL], 0);
        (conversion.to_hub)(&mut old);
        assert_eq!(old, level(0));
    }

    #[test]
    fn without_the_annotation_zero_shares_are_the_default() {
        let mut old = level(0);
        shares("v1beta3").unwrap().fill_default(&mut old);
        assert_eq!(old, level(DEFAULT_SHARES));
        let mut old = json!({ "spec": { "limited": { ASSURED: 0 } } });
        shares("v1beta2").unwrap().fill_default(&mut old);
        assert_eq!(old["spec"]["limited"][ASSURED], DEFAULT_SHARES);
    }

    #[test]
    fn flow_schemas_show_a_missing_priority_level() {
        let mut object = json!({
            "metadata": {"name": "f"},
            "spec": {
                "matchingPrecedence": 150, "priorityLevelConfiguration": {"name": "no-such"},
                "distinguisherMethod": {"type": "ByNamespace"},
            },
        });
        assert_eq!(
            cells(&FLOW_SCHEMA, &object),
            json!(["f", "no-such", 150, "ByNamespace", "<unknown>", "?"])
        );
        object["status"] = json!({"conditions": [{"type": "Dangling", "status": "True"}]});
        assert_eq!(some_cells(&FLOW_SCHEMA, &object, &["MissingPL"]), json!(["True"]));
        assert_eq!(FLOW_SCHEMA.sort_key.map(|key| key(&object)), Some(150));
    }

    #[test]
    fn exempt_levels_show_none_of_their_numbers() {
        let object = json!({
            "metadata": {"name": "exempt"},
            "spec": {"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0}},
        });
        assert_eq!(
            cells(&PRIORITY_LEVEL_CONFIGURATION, &object),
            json!(["exempt", "Exempt", "<none>", "<none>", "<none>", "<none>", "<unknown>"])
        );
        let object = json!({"metadata": {"name": "l"}, "spec": {"type": "Limited", "limited": {
            "nominalConcurrencyShares": 7,
            "limitResponse": {"queuing": {"queues": 16, "handSize": 4, "queueLengthLimit": 5}},
        }}});
        assert_eq!(
            cells(&PRIORITY_LEVEL_CONFIGURATION, &object),
            json!(["l", "Limited", 7, 16, 4, 5, "<unknown>"])
        );
    }
}
