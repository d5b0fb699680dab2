//! Renders a Scale as a Table.

use api::status::Status;
use codec::accept::{MetaVersion, Transform};
use kinds::table::{Column, age_of};
use serde_json::{Value, json};

use super::{kind, object_or_metadata, replicas};
use crate::serving::handlers::ResourceRequest;
use crate::serving::handlers::present::IncludeObject;

/// The name, type, format and description of each column.
const COLUMNS: [[&str; 4]; 4] = [
    ["Name", "string", "name", Column::NAME.description],
    ["Desired", "integer", "", "How many replicas should run."],
    ["Available", "integer", "", "How many replicas exist."],
    ["Age", "string", "", "How long ago the server created the object."],
];

pub(super) fn of(
    call: &ResourceRequest,
    scale: Value,
    version: MetaVersion,
) -> Result<Value, Status> {
    let columns = COLUMNS.map(|[name, kind, format, description]| {
        json!({ "name": name, "type": kind, "format": format, "description": description, "priority": 0 })
    });
    let age = age_of(&scale, call.server.registry.clock.timestamp());
    let cells =
        json!([scale["metadata"]["name"], replicas(&scale), scale["status"]["replicas"], age]);
    let metadata = json!({ "resourceVersion": scale["metadata"]["resourceVersion"] });

    let object = match IncludeObject::parse(call.request.query.text("includeObject"))? {
        IncludeObject::None => Value::Null,
        IncludeObject::Metadata => {
            object_or_metadata(scale, &kind(), Transform::PartialObjectMetadata(version))?
        }
        IncludeObject::Object => scale,
    };

    Ok(json!({
        "kind": "Table",
        "apiVersion": version.group_version(),
        "metadata": metadata,
        "columnDefinitions": columns,
        "rows": [{ "cells": cells, "object": object }],
    }))
}
