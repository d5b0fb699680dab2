//! Parses and validates request options, from the query or the body.

use api::field_selector::FieldSelector;
use api::meta;
use api::query::Query;
use api::status::Status;
use codec::body::FieldValidation;
use expressions::cel::ShardSelector;
use registry::options::{invalid, wrong_dry_run};
use validation::field::{Error, ErrorList, Path};
use validation::label_selector::LabelSelector;
use validation::object_meta::validate_field_manager;

/// The options of a create, update or patch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WriteQuery {
    /// Runs the request without storing the result.
    pub dry_run: bool,
    /// The field manager's name; empty if the client sets none.
    pub field_manager: String,
    /// How unknown and duplicate fields are handled.
    pub field_validation: FieldValidation,
    /// Whether a server-side apply takes over conflicting fields from other managers instead of
    /// failing.
    pub force: bool,
}

/// The verb that the options belong to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteVerb {
    /// `POST`
    Create,
    /// `PUT`
    Update,
    /// `PATCH` other than apply.
    Patch,
    /// `PATCH` with server-side apply.
    Apply,
}

impl WriteVerb {
    fn kind(self) -> &'static str {
        match self {
            Self::Create => "CreateOptions",
            Self::Update => "UpdateOptions",
            Self::Patch | Self::Apply => "PatchOptions",
        }
    }
}

impl WriteQuery {
    /// Reads the options from the query.
    ///
    /// # Errors
    ///
    /// 422 if the options are invalid.
    pub(crate) fn read(query: &Query, write: WriteVerb) -> Result<Self, Status> {
        let mut errors = ErrorList::default();

        let force = query.flag("force");
        let field_manager = query.text("fieldManager");
        if write == WriteVerb::Apply && field_manager.is_empty() {
            let path = Path::new("fieldManager");
            errors.push(Error::required(&path, "is required for apply patch"));
        }
        if write == WriteVerb::Patch && force.is_some() {
            let path = Path::new("force");
            errors.push(Error::forbidden(&path, "may not be specified for non-apply patch"));
        }
        errors.extend(validate_field_manager(field_manager, &Path::new("fieldManager")));

        let dry_run: Vec<&str> = query.all("dryRun").collect();
        errors.extend(wrong_dry_run(&dry_run));

        let field_validation = match query.text("fieldValidation") {
            "" | "Warn" => FieldValidation::Warn,
            "Ignore" => FieldValidation::Ignore,
            "Strict" => FieldValidation::Strict,
            other => {
                errors.push(Error::not_supported(
                    &Path::new("fieldValidation"),
                    other,
                    &["", "Ignore", "Strict", "Warn"],
                ));
                FieldValidation::Warn
            }
        };

        invalid(write.kind(), &errors)?;
        Ok(Self {
            dry_run: !dry_run.is_empty(),
            field_manager: field_manager.to_owned(),
            field_validation,
            force: force.unwrap_or(false),
        })
    }
}

/// The `fieldValidation` option, if the query has a valid one.
pub(super) fn sent_field_validation(query: &Query) -> Option<&'static str> {
    let sent = query.text("fieldValidation");
    ["Ignore", "Strict", "Warn"].into_iter().find(|known| *known == sent)
}

/// Reads DeleteOptions from the query.
///
/// # Errors
///
/// 400 for a malformed number.
pub(crate) fn delete_options_of_query(query: &Query) -> Result<meta::DeleteOptions, Status> {
    let given = |name: &str| Some(query.text(name).to_owned()).filter(|value| !value.is_empty());
    let preconditions =
        meta::Preconditions { uid: given("uid"), resource_version: given("resourceVersion") };
    Ok(meta::DeleteOptions {
        grace_period_seconds: query.number("gracePeriodSeconds").map_err(Status::bad_request)?,
        dry_run: query.all("dryRun").map(str::to_owned).collect(),
        orphan_dependents: query.flag("orphanDependents"),
        propagation_policy: query.first("propagationPolicy").map(str::to_owned),
        preconditions: Some(preconditions).filter(|some| *some != meta::Preconditions::default()),
        ignore_store_read_error_with_cluster_breaking_potential: query
            .flag("ignoreStoreReadErrorWithClusterBreakingPotential"),
        ..meta::DeleteOptions::default()
    })
}

/// The values of `resourceVersionMatch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResourceVersionMatch {
    /// Exactly that revision.
    Exact,
    /// That revision or a later one.
    NotOlderThan,
}

/// The options of lists and watches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ListOptions {
    /// The label selector.
    pub labels: LabelSelector,
    /// The field selector.
    pub fields: FieldSelector,
    /// The shard selector. It depends on a feature gate, so it is set after the other options are
    /// parsed, by `ResourceRequest::validate_and_parse_selectors`.
    pub shards: Option<Box<ShardSelector>>,
    /// The resource version as it was given.
    pub resource_version: String,
    /// How `resource_version` is matched.
    pub resource_version_match: Option<ResourceVersionMatch>,
    /// The page size; `None` is unlimited.
    pub limit: Option<usize>,
    /// The continue token of the previous page.
    pub continue_token: String,
    /// The watch timeout; `None` lets the server choose.
    pub timeout_seconds: Option<u32>,
    /// Whether a watch wants bookmarks.
    pub allow_watch_bookmarks: bool,
    /// Whether a watch begins with an event for each existing object.
    pub send_initial_events: Option<bool>,
}

impl ListOptions {
    /// Whether the client accepts arbitrarily stale data, which `resourceVersion=0` requests.
    #[must_use]
    pub(crate) fn allows_stale_data(&self) -> bool {
        self.resource_version == "0"
            && self.resource_version_match != Some(ResourceVersionMatch::Exact)
    }

    /// Whether a watch begins with the objects that exist.
    pub(crate) fn wants_initial_events(&self) -> bool {
        self.send_initial_events.unwrap_or(matches!(&*self.resource_version, "" | "0"))
    }

    /// Whether a bookmark marks the end of the initial events. The deprecated `/watch/` path sends
    /// none without `watch=1`.
    pub(crate) fn wants_initial_events_bookmark(&self) -> bool {
        self.allow_watch_bookmarks && self.send_initial_events == Some(true)
    }

    /// Reads the options from the query.
    ///
    /// # Errors
    ///
    /// 400 for a malformed value, 422 for an invalid combination.
    pub(crate) fn read(query: &Query, watch: bool) -> Result<Self, Status> {
        let number = |name: &str| query.number(name).map_err(Status::bad_request);
        // kube-apiserver reports a malformed number before other errors.
        let timeout = number("timeoutSeconds")?;
        let limit = number("limit")?;

        let labels =
            LabelSelector::parse(query.text("labelSelector")).map_err(Status::bad_request)?;
        let fields =
            FieldSelector::parse(query.text("fieldSelector")).map_err(Status::bad_request)?;
        let resource_version = query.text("resourceVersion").to_owned();
        let mut matching = query.text("resourceVersionMatch");
        let mut send_initial_events = query.flag("sendInitialEvents");
        let continue_token = query.text("continue").to_owned();

        let from_the_start = resource_version.is_empty() || resource_version == "0";
        // A request to the deprecated `/watch/` path without `watch=1` is validated as a list.
        let watch = watch && query.flag("watch") == Some(true);
        if watch && from_the_start && matching.is_empty() && send_initial_events.is_none() {
            // For compatibility, a watch whose resource version is unset or 0 gets initial events.
            matching = "NotOlderThan";
            send_initial_events = Some(true);
        }

        let errors = if watch {
            watch_option_errors(matching, send_initial_events, &continue_token)
        } else {
            list_option_errors(matching, &resource_version, send_initial_events, &continue_token)
        };
        invalid("ListOptions", &errors)?;

        Ok(Self {
            labels,
            fields,
            shards: None,
            resource_version,
            resource_version_match: match matching {
                "Exact" => Some(ResourceVersionMatch::Exact),
                "NotOlderThan" => Some(ResourceVersionMatch::NotOlderThan),
                _ => None,
            },
            limit: limit.and_then(|limit| usize::try_from(limit).ok()).filter(|limit| *limit > 0),
            continue_token,
            timeout_seconds: timeout.and_then(watch_timeout_seconds),
            allow_watch_bookmarks: query.flag("allowWatchBookmarks").unwrap_or(false),
            send_initial_events,
        })
    }
}

/// Converts `timeoutSeconds`: zero is unset, negative expires at once, and huge values are capped.
fn watch_timeout_seconds(asked: i64) -> Option<u32> {
    (asked != 0).then(|| u32::try_from(asked.max(0)).unwrap_or(u32::MAX))
}

fn list_option_errors(
    matching: &str,
    resource_version: &str,
    send_initial_events: Option<bool>,
    continue_token: &str,
) -> ErrorList {
    let mut errors = ErrorList::default();
    let path = Path::new("resourceVersionMatch");

    if !matching.is_empty() {
        if resource_version.is_empty() {
            let detail = "resourceVersionMatch is forbidden unless resourceVersion is provided";
            errors.push(Error::forbidden(&path, detail));
        }
        if !continue_token.is_empty() {
            let detail = "resourceVersionMatch is forbidden when continue is provided";
            errors.push(Error::forbidden(&path, detail));
        }
        if !["Exact", "NotOlderThan"].contains(&matching) {
            let shown = validation::field::Shown::json(&matching);
            errors.push(Error::not_supported(&path, shown, &["Exact", "NotOlderThan", ""]));
        }
        if matching == "Exact" && resource_version == "0" {
            let detail = "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"";
            errors.push(Error::forbidden(&path, detail));
        }
    }

    if send_initial_events.is_some() {
        let path = Path::new("sendInitialEvents");
        errors.push(Error::forbidden(&path, "sendInitialEvents is forbidden for list"));
    }
    errors
}

fn watch_option_errors(
    matching: &str,
    send_initial_events: Option<bool>,
    continue_token: &str,
) -> ErrorList {
    let mut errors = ErrorList::default();
    let path = Path::new("resourceVersionMatch");

    if send_initial_events.is_some() && matching != "NotOlderThan" {
        let detail = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan";
        errors.push(Error::forbidden(&path, detail));
    }

    if !matching.is_empty() {
        if send_initial_events.is_none() {
            let detail =
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided";
            errors.push(Error::forbidden(&path, detail));
        }
        if matching != "NotOlderThan" {
            let shown = validation::field::Shown::json(&matching);
            errors.push(Error::not_supported(&path, shown, &["NotOlderThan"]));
        }
        if !continue_token.is_empty() {
            let detail = "resourceVersionMatch is forbidden when continue is provided";
            errors.push(Error::forbidden(&path, detail));
        }
    }
    errors
}

/// Rejects `sendInitialEvents`, for when the WatchList gate is off. Clients then fall back to a
/// plain list.
pub(super) fn forbid_watch_list(query: &Query) -> Result<(), Status> {
    let detail =
        "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled";
    let error = query
        .flag("sendInitialEvents")
        .map(|_| Error::forbidden(&Path::new("sendInitialEvents"), detail));
    invalid("ListOptions", &error.into_iter().collect())
}

#[cfg(test)]
mod tests;
