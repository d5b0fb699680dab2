use registry::options::DeleteOptions;
use serde_json::Value;

use super::*;

fn list_error_message(query: &str) -> String {
    ListOptions::read(&Query::parse(query), false)
        .map_or_else(|status| status.message, |_| String::new())
}

fn watch_error_message(query: &str) -> String {
    let query = Query::parse(&format!("watch=1&{query}"));
    ListOptions::read(&query, true).map_or_else(|status| status.message, |_| String::new())
}

#[test]
fn lists_reject_an_invalid_resource_version_match() {
    assert_eq!(
        list_error_message("resourceVersionMatch=Bogus"),
        "ListOptions.meta.k8s.io \"\" is invalid: [resourceVersionMatch: Forbidden: \
         resourceVersionMatch is forbidden unless resourceVersion is provided, \
         resourceVersionMatch: Unsupported value: \"Bogus\": supported values: \"Exact\", \
         \"NotOlderThan\", \"\"]"
    );
    assert_eq!(list_error_message("resourceVersionMatch=NotOlderThan&resourceVersion=0"), "");
}

#[test]
fn a_watch_without_a_resource_version_sends_initial_events() {
    let options = ListOptions::read(&Query::parse("watch=1"), true).unwrap();
    assert_eq!(options.send_initial_events, Some(true));
    assert_eq!(
        watch_error_message("continue=abc"),
        "ListOptions.meta.k8s.io \"\" is invalid: resourceVersionMatch: Forbidden: \
         resourceVersionMatch is forbidden when continue is provided"
    );
}

#[test]
fn orphan_dependents_and_propagation_policy_are_exclusive() {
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
fn unsafe_deletion_excludes_other_options() {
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
fn dry_run_accepts_only_all() {
    let error = WriteQuery::read(&Query::parse("dryRun=Some"), WriteVerb::Create).unwrap_err();
    assert_eq!(
        error.message,
        "CreateOptions.meta.k8s.io \"\" is invalid: dryRun: Unsupported value: [\"Some\"]: \
         supported values: \"All\""
    );
}

#[test]
fn the_watch_timeout_is_clamped() {
    let lasts = |seconds: i64| {
        let query = Query::parse(&format!("timeoutSeconds={seconds}"));
        ListOptions::read(&query, true).unwrap().timeout_seconds
    };
    assert_eq!([0, -1, 5, i64::MAX].map(lasts), [None, Some(0), Some(5), Some(u32::MAX)]);
}

#[test]
fn the_deprecated_watch_path_sends_initial_events_without_a_bookmark() {
    for (query, expected) in [
        ("", (true, false)),
        ("resourceVersion=0&watch=false", (true, false)),
        ("resourceVersion=1", (false, false)),
        ("watch=1", (true, true)),
        ("watch=1&resourceVersion=1", (false, false)),
        ("watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan", (false, false)),
    ] {
        let query = format!("allowWatchBookmarks=true&{query}");
        let options = ListOptions::read(&Query::parse(&query), true).unwrap();
        assert_eq!(
            (options.wants_initial_events(), options.wants_initial_events_bookmark()),
            expected,
            "{query}"
        );
    }
}
