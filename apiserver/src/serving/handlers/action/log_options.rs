//! Validates the query of `pods/log`.

use api::query::Query;
use api::status::{GroupResource, Status};
use api::strconv::parse_int;
use api::time::Timestamp;
use features::{Features, Gate};
use registry::errors;
use validation::field::{Error, ErrorList, Path};

const STREAMS: [&str; 3] = ["Stdout", "Stderr", "All"];

pub(super) fn check(query: &Query, pod: &str, features: &Features) -> Result<(), Status> {
    let number = |name| query.first(name).map(parse_int).transpose().map_err(Status::bad_request);
    let has_seconds = number("sinceSeconds")?.is_some();
    let time = query.first("sinceTime");
    if let Some(text) = time.filter(|text| !text.is_empty()) {
        Timestamp::from_object(text).map_err(Status::bad_request)?;
    }

    let mut found = ErrorList::default();
    for (name, least, detail) in [
        ("tailLines", 0, "must be greater than or equal to 0"),
        ("limitBytes", 1, "must be greater than 0"),
        ("sinceSeconds", if time.is_some() { i64::MIN } else { 1 }, "must be greater than 0"),
    ] {
        let low = number(name)?.filter(|value| *value < least);
        found.extend(low.map(|value| Error::invalid(&Path::new(name), value, detail)));
    }

    if has_seconds && time.is_some() {
        found.push(Error::forbidden(
            &"[]",
            "at most one of `sinceTime` or `sinceSeconds` may be specified",
        ));
    }

    if query.first("stream").is_some() && !features.on(Gate::PodLogsQuerySplitStreams) {
        found.push(Error::forbidden(&Path::new("stream"), "may not be specified"));
    } else if let Some(stream) = query.first("stream").filter(|stream| *stream != "All") {
        if !STREAMS.contains(&stream) {
            found.push(Error::not_supported(&Path::new("stream"), stream, &STREAMS));
        }
        if number("tailLines")?.is_some() {
            let detail = "`tailLines` and specific `stream` are mutually exclusive for now";
            found.push(Error::forbidden(&"[]", detail));
        }
    }

    errors::invalid_as(GroupResource { group: "", resource: "PodLogOptions" }, pod, &found)
}
