//! What `diff` lets happen to a protected level, and which changed levels it lists.

use api::flowcontrol::v1::{
    ExemptPriorityLevelConfiguration, FlowSchemaSpec, LimitResponse,
    LimitedPriorityLevelConfiguration, PriorityLevelConfigurationSpec, QueuingConfiguration,
};
use serde_json::{Value, json};

use crate::diff::compare;
use crate::support::{level, schema};

/// A level with 100 of the 600 seats, and a cap of 200.
fn own_level() -> Value {
    let mut level = level("own", 49, 100);
    level["spec"]["limited"]["limitResponse"]["queuing"] =
        json!({ "queues": 100, "handSize": 4, "queueLengthLimit": 50 });
    level
}

/// A copy of `object` with another value at a path below `spec`, such as `limited/lendablePercent`.
fn with(object: &Value, path: &str, value: Value) -> Value {
    let mut object = object.clone();
    *path.split('/').fold(&mut object["spec"], |parent, name| &mut parent[name]) = value;
    object
}

/// Checks that a change is listed, and that it fails with this text, or passes if that is empty.
fn assert_verdict(old: &[Value], new: &[Value], protected: &str, failure: &str) {
    let report = compare(old, new, protected);
    assert!(!report.moves.is_empty() || !report.levels.is_empty(), "{new:?}");
    assert_eq!(report.passes(), failure.is_empty(), "{report}");
    assert!(report.to_string().contains(failure), "{report}");
}

const QUEUES: &str = "limited/limitResponse/queuing/queues";
const HAND_SIZE: &str = "limited/limitResponse/queuing/handSize";
const LENGTH: &str = "limited/limitResponse/queuing/queueLengthLimit";

/// A path, its new value, and the failure. Each list of edits begins by naming all fields of its
/// types, so that a new field does not compile until it is judged here.
type Edit = (&'static str, Value, &'static str);

fn level_edits() -> Vec<Edit> {
    let PriorityLevelConfigurationSpec { level_type: _, limited: _, exempt: _ } =
        Default::default();
    let LimitedPriorityLevelConfiguration {
        nominal_concurrency_shares: _,
        lendable_percent: _,
        borrowing_limit_percent: _,
        limit_response: _,
    } = Default::default();
    let LimitResponse { response_type: _, queuing: _ } = Default::default();
    let QueuingConfiguration { queues: _, hand_size: _, queue_length_limit: _ } =
        Default::default();
    vec![
        // Only `exempt` can be exempt, so the server would ignore this level.
        ("type", json!("Exempt"), "nominal seats (100 -> 0)"),
        ("limited/nominalConcurrencyShares", json!(45), ""),
        ("limited/nominalConcurrencyShares", json!(42), "nominal seats (100 -> 88)"),
        ("limited/nominalConcurrencyShares", json!(60), "(most seats 200 -> 238)"),
        ("limited/lendablePercent", json!(10), ""),
        ("limited/lendablePercent", json!(11), "least seats (100 -> 89)"),
        ("limited/borrowingLimitPercent", json!(120), ""),
        ("limited/borrowingLimitPercent", json!(121), "(most seats 200 -> 221)"),
        ("limited/borrowingLimitPercent", json!(80), ""),
        ("limited/borrowingLimitPercent", json!(79), "(most seats 200 -> 179)"),
        ("limited/borrowingLimitPercent", Value::Null, "loses its cap"),
        ("limited/limitResponse", json!({ "type": "Reject" }), "capacity (5000 -> 0)"),
        (QUEUES, json!(200), ""),
        (QUEUES, json!(91), ""),
        (QUEUES, json!(90), "more of its queues (4 of 100 -> 4 of 90)"),
        (QUEUES, json!(89), "capacity (5000 -> 4450)"),
        (HAND_SIZE, json!(5), "more of its queues (4 of 100 -> 5 of 100)"),
        (HAND_SIZE, json!(3), "of one flow wait (200 -> 150)"),
        (LENGTH, json!(500), ""),
        (LENGTH, json!(45), ""),
        (LENGTH, json!(44), "capacity (5000 -> 4400)"),
    ]
}

fn exempt_edits() -> Vec<Edit> {
    let ExemptPriorityLevelConfiguration { nominal_concurrency_shares: _, lendable_percent: _ } =
        Default::default();
    vec![
        ("exempt/nominalConcurrencyShares", json!(20), "nominal seats (100 -> 46)"),
        ("exempt/lendablePercent", json!(50), "least seats (100 -> 50)"),
    ]
}

fn schema_edits() -> Vec<Edit> {
    let FlowSchemaSpec {
        priority_level_configuration: _,
        matching_precedence: _,
        distinguisher_method: _,
        rules: _,
    } = Default::default();
    vec![
        ("priorityLevelConfiguration/name", json!("system"), "leave the protected level"),
        ("matchingPrecedence", json!(9950), "leave the protected level"),
        ("distinguisherMethod", Value::Null, "distinguisher (ByUser -> none)"),
        ("distinguisherMethod/type", json!("ByNamespace"), "(ByUser -> ByNamespace)"),
        ("rules", schema("a", "own", "shop")["spec"]["rules"].take(), "leave the protected level"),
    ]
}

#[test]
fn each_field_of_a_protected_level_and_of_its_flow_schema_is_judged() {
    let exempt = json!({ "kind": "PriorityLevelConfiguration", "metadata": { "name": "exempt" },
        "spec": { "type": "Exempt", "exempt": { "nominalConcurrencyShares": 49 } } });
    for (object, edits, others, protected) in [
        (own_level(), level_edits(), vec![], "own"),
        (exempt, exempt_edits(), vec![], "exempt"),
        (schema("a", "own", "*"), schema_edits(), vec![own_level()], "own"),
    ] {
        let old = [others.clone(), vec![object.clone()]].concat();
        for (path, value, failure) in edits {
            let new = [others.clone(), vec![with(&object, path, value)]].concat();
            assert_verdict(&old, &new, protected, failure);
        }
    }
}

#[test]
fn a_protected_level_may_not_get_a_cap_or_go_but_may_be_added() {
    let unlimited = with(&own_level(), "limited/borrowingLimitPercent", Value::Null);
    assert_verdict(&[unlimited], &[own_level()], "own", "gets a cap");
    assert_verdict(&[own_level()], &[], "own", "nominal seats (100 -> 0)");
    assert_verdict(&[], &[own_level()], "own", "");
}

#[test]
fn a_distinguisher_matters_only_in_a_protected_level_that_queues_on_both_sides() {
    let by_user = schema("a", "own", "*");
    let one_flow = with(&by_user, "distinguisherMethod", Value::Null);
    let mut renamed = one_flow.clone();
    renamed["metadata"]["name"] = json!("b");
    let queuing = own_level();
    let rejecting = with(&queuing, "limited/limitResponse", json!({ "type": "Reject" }));

    for (old, new, protected, failure) in [
        ([&queuing, &by_user], [&queuing, &renamed], "own", "lose their distinguisher"),
        ([&queuing, &by_user], [&queuing, &one_flow], "exempt", ""),
        ([&queuing, &one_flow], [&queuing, &by_user], "own", ""),
        ([&rejecting, &by_user], [&rejecting, &one_flow], "own", ""),
        ([&rejecting, &by_user], [&queuing, &one_flow], "own", ""),
    ] {
        assert_verdict(&old.map(Value::clone), &new.map(Value::clone), protected, failure);
    }
    let report = compare(&[queuing.clone(), by_user], &[queuing, one_flow], "exempt");
    assert!(report.to_string().contains("distinguisherMethod ByUser -> none\n"), "{report}");
}

#[test]
fn seats_must_change_by_over_a_tenth_both_before_and_after_rounding() {
    let beside = |shares| [own_level(), level("more", shares, 0)];
    assert_verdict(&[own_level()], &beside(30), "own", "");
    assert_verdict(&[own_level()], &beside(40), "own", "nominal seats (100 -> 89)");

    // 8.1 seats become 7.9, and so 9 become 8.
    let [old, new] = [125, 135].map(|shares| [level("more", shares, 0)]);
    assert_eq!(compare(&old, &new, "catch-all").levels[0].new.unwrap().nominal, 8);
    assert_verdict(&old, &new, "catch-all", "");

    // 0.96 seats become 0.48, but the level keeps its one seat.
    let [old, new] = [1000, 2250].map(|shares| [level("own", 2, 0), level("more", shares, 0)]);
    assert_verdict(&old, &new, "own", "");
}

#[test]
fn levels_that_are_not_edited_and_hardly_change_share_a_line() {
    let listed = |shares| {
        let report = compare(&[], &[level("more", shares, 0)], "exempt");
        let text = report.to_string();
        let lines =
            Vec::from_iter(text.lines().filter(|it| it.starts_with("  ")).map(str::to_owned));
        (report.levels.len(), lines)
    };
    let (count, lines) = listed(15);
    assert_eq!((count, lines.len()), (8, 2), "{lines:?}");
    assert!(lines[1].starts_with("  ~ 7 other levels, by under a tenth: catch-all, "), "{lines:?}");
    assert_eq!(listed(100).1.len(), 8);
}
