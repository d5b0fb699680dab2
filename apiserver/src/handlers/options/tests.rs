use registry::options::DeleteOptions;
use serde_json::Value;

use super::*;

fn list(query: &str) -> String {
    ListOptions::read(&Query::parse(query), false).map_or_else(|s| s.message, |_| String::new())
}

fn watch(query: &str) -> String {
    ListOptions::read(&Query::parse(query), true).map_or_else(|s| s.message, |_| String::new())
}

#[test]
fn lists_refuse_matches_that_make_no_sense() {
    assert_eq!(
        list("resourceVersionMatch=Bogus"),
        "ListOptions.meta.k8s.io \"\" is invalid: [resourceVersionMatch: Forbidden: \
         resourceVersionMatch is forbidden unless resourceVersion is provided, \
         resourceVersionMatch: Unsupported value: \"Bogus\": supported values: \"Exact\", \
         \"NotOlderThan\", \"\"]"
    );
    assert_eq!(list("resourceVersionMatch=NotOlderThan&resourceVersion=0"), "");
}

#[test]
fn a_watch_from_the_start_is_one_with_initial_events() {
    let options = ListOptions::read(&Query::parse("watch=1"), true).unwrap();
    assert_eq!(options.send_initial_events, Some(true));
    assert_eq!(
        watch("continue=abc"),
        "ListOptions.meta.k8s.io \"\" is invalid: resourceVersionMatch: Forbidden: \
         resourceVersionMatch is forbidden when continue is provided"
    );
}

#[test]
fn both_ways_to_say_what_becomes_of_dependents_exclude_each_other() {
    let body: meta::DeleteOptions =
        serde_json::from_str(r#"{"orphanDependents":true,"propagationPolicy":"Background"}"#)
            .unwrap();
    assert_eq!(
        DeleteOptions::check(body).unwrap_err().message,
        "DeleteOptions.meta.k8s.io \"\" is invalid: propagationPolicy: Invalid value: \
         \"Background\": orphanDependents and deletionPropagation cannot be both set"
    );
}

#[test]
fn objects_that_cannot_be_read_are_deleted_alone_and_with_nothing_else_said() {
    let check = |body: Value| {
        let body = serde_json::from_value::<meta::DeleteOptions>(body).unwrap();
        DeleteOptions::check(body)
    };
    let unreadable = "ignoreStoreReadErrorWithClusterBreakingPotential";
    assert_eq!(
        check(
            serde_json::json!({ unreadable: true, "gracePeriodSeconds": 0, "preconditions": {} })
        )
        .unwrap_err()
        .message,
        format!(
            "DeleteOptions.meta.k8s.io \"\" is invalid: [{unreadable}: Invalid value: true: \
             cannot be set together with .gracePeriodSeconds, {unreadable}: Invalid value: \
             true: cannot be set together with .preconditions]"
        )
    );
    let alone = check(serde_json::json!({ unreadable: true })).unwrap();
    assert!(alone.only_unreadable);
    assert_eq!(
        alone.for_many().unwrap_err().message,
        format!(
            "DeleteOptions.meta.k8s.io \"\" is invalid: {unreadable}: Invalid value: true: is \
             not allowed with DELETECOLLECTION, try again after removing the option"
        )
    );
    assert!(check(serde_json::json!({ unreadable: false })).unwrap().for_many().is_ok());
}

#[test]
fn dry_run_knows_one_value() {
    let error = WriteQuery::read(&Query::parse("dryRun=Some"), Write::Create).unwrap_err();
    assert_eq!(
        error.message,
        "CreateOptions.meta.k8s.io \"\" is invalid: dryRun: Unsupported value: [\"Some\"]: \
         supported values: \"All\""
    );
}

#[test]
fn a_watch_lasts_as_long_as_it_asks_within_what_a_clock_can_tell() {
    let lasts = |seconds: i64| {
        let query = Query::parse(&format!("timeoutSeconds={seconds}"));
        ListOptions::read(&query, true).unwrap().timeout_seconds
    };
    assert_eq!([0, -1, 5, i64::MAX].map(lasts), [None, Some(0), Some(5), Some(u32::MAX)]);
}
