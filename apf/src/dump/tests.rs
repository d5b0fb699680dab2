use std::time::Duration;

use super::*;
use crate::test_support::{load_test_vectors, strings};

#[test]
fn table_layout_matches_upstream() {
    for case in load_test_vectors("debug-dumps")["endpoints"].as_array().unwrap() {
        let rows: Vec<_> = case["rows"].as_array().unwrap().iter().map(strings).collect();
        assert_eq!(render(&rows), case["text"].as_str().unwrap(), "{}", case["path"]);
    }
}

#[test]
fn column_names_match_upstream() {
    for case in load_test_vectors("debug-dumps")["endpoints"].as_array().unwrap() {
        let path = case["path"].as_str().unwrap();
        let mut expected = match path {
            _ if path.ends_with("dump_priority_levels") => row(&LEVEL_COLUMNS),
            _ if path.ends_with("dump_queues") => row(&QUEUE_COLUMNS),
            _ => row(&REQUEST_COLUMNS),
        };
        if path.contains("includeRequestDetails") {
            expected.extend(row(&DETAIL_COLUMNS));
        }
        assert_eq!(strings(&case["rows"][0]), expected, "{path}");
    }
}

#[test]
fn times_have_no_trailing_zeros() {
    let at = |nanos| SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos);
    assert_eq!(format_time(at(1_000_000_000)), "1970-01-01T00:00:01Z");
    assert_eq!(format_time(at(170_257_230)), "1970-01-01T00:00:00.17025723Z");
    assert_eq!(format_time(at(1)), "1970-01-01T00:00:00.000000001Z");
}
