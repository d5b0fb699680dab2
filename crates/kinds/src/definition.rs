//! The lifecycle of a CRD as its status records it: name acceptance, establishment and deletion.

pub(crate) mod ca_bundle;
mod condition;
mod names;

use api::json::Fields;
use serde_json::Value;

pub use ca_bundle::awaits_ca_bundle;
pub use condition::{Condition, is_true, set_condition};
pub use names::{TakenNames, accepted_names};

/// Returns the CRD with updated `status.acceptedNames` and updated naming and API approval
/// conditions, or `None` if they are up to date. An `Established` condition that is not yet true is
/// updated too. `taken` holds the names that are already accepted in the CRD's group, and `now` is
/// an RFC 3339 timestamp.
#[must_use]
pub fn with_names(crd: &Value, taken: &TakenNames, now: &str) -> Option<Value> {
    let mut named = crd.clone();
    let accepted = names::accept(&mut named, taken);
    set_condition(&mut named, &accepted, now);

    if !is_true(&named, ESTABLISHED) {
        let waiting = if accepted.is_true {
            Condition::unmet(ESTABLISHED, "Installing", INITIAL_NAMES)
        } else {
            Condition::unmet(ESTABLISHED, "NotAccepted", "not all names are accepted")
        };
        set_condition(&mut named, &waiting, now);
    }

    if let Some(approval) = condition::approval(crd) {
        set_condition(&mut named, &approval, now);
    }
    (named != *crd).then_some(named)
}

/// The CRD with `Established` set to true, or to false if its conversion webhook has an invalid
/// `caBundle`. `None` if the CRD is already established, the condition is up to date, or the names
/// are not accepted.
#[must_use]
pub fn established(crd: &Value, now: &str) -> Option<Value> {
    if !is_true(crd, NAMES_ACCEPTED) || is_true(crd, ESTABLISHED) {
        return None;
    }
    let mut established = crd.clone();
    let condition = if awaits_ca_bundle(crd) {
        let message = "The conversion webhook CABundle is invalid";
        Condition::unmet(ESTABLISHED, "InvalidCABundle", message)
    } else {
        Condition::met(ESTABLISHED, "InitialNamesAccepted", INITIAL_NAMES)
    };
    set_condition(&mut established, &condition, now);
    (established != *crd).then_some(established)
}

/// Whether the CRD's conditions allow its custom resources to be served.
#[must_use]
pub fn is_served(crd: &Value) -> bool {
    is_true(crd, NAMES_ACCEPTED) || is_true(crd, ESTABLISHED)
}

/// Whether the CRD is being deleted, so that no more custom resources can be created.
#[must_use]
pub fn is_terminating(crd: &Value) -> bool {
    is_true(crd, TERMINATING)
}

/// Sets the `Terminating` condition when a CRD is deleted.
pub(crate) fn begin_deletion(crd: &mut Value) {
    let now = crd.member("metadata").text("deletionTimestamp").to_owned();
    let message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin \
                   soon";
    let pending = Condition::met(TERMINATING, "InstanceDeletionPending", message);
    set_condition(crd, &pending, &now);
}

/// The progress of deleting a CRD's custom resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cleanup {
    /// The custom resources are being deleted.
    Running,
    /// Some custom resources remain, for example because of finalizers.
    Waiting,
    /// All custom resources are gone.
    Done,
    /// The CRD was never established and has no custom resources.
    NeverEstablished,
    /// The CRD overlaps a built-in resource, whose objects must not be deleted.
    Overlapping,
}

impl Cleanup {
    /// The `Terminating` condition for this state.
    #[must_use]
    pub fn condition(self) -> Condition {
        match self {
            Self::Running => Condition::met(
                TERMINATING,
                "InstanceDeletionInProgress",
                "CustomResource deletion is in progress",
            ),
            Self::Waiting => Condition::met(
                TERMINATING,
                "InstanceDeletionCheck",
                "could not confirm zero CustomResources remaining: timed out waiting for the \
                 condition",
            ),
            Self::Done => {
                Condition::unmet(TERMINATING, "InstanceDeletionCompleted", "removed all instances")
            }
            Self::NeverEstablished => {
                Condition::unmet(TERMINATING, "NeverEstablished", "resource was never established")
            }
            Self::Overlapping => Condition::unmet(
                TERMINATING,
                "OverlappingBuiltInResource",
                "instances overlap with built-in resources in storage",
            ),
        }
    }
}

const NAMES_ACCEPTED: &str = "NamesAccepted";
/// The type of the condition that tells clients that a CRD's custom resources can be used.
pub const ESTABLISHED: &str = "Established";
const TERMINATING: &str = "Terminating";
const INITIAL_NAMES: &str = "the initial names have been accepted";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn widgets() -> Value {
        json!({
            "metadata": { "name": "widgets.example.com" },
            "spec": {
                "group": "example.com",
                "names": { "plural": "widgets", "singular": "widget", "kind": "Widget",
                    "listKind": "WidgetList", "shortNames": ["wd"] },
            },
            "status": { "conditions": null, "acceptedNames": { "plural": "", "kind": "" },
                "storedVersions": ["v1"] },
        })
    }

    fn conditions(crd: &Value) -> Vec<String> {
        let items = crd["status"]["conditions"].as_array().into_iter().flatten();
        items
            .map(|c| format!("{}={} {}", c.text("type"), c.text("status"), c.text("reason")))
            .collect()
    }

    #[test]
    fn free_names_are_accepted_and_the_crd_is_established() {
        let named = with_names(&widgets(), &TakenNames::default(), "t1").unwrap();
        assert_eq!(
            conditions(&named),
            ["NamesAccepted=True NoConflicts", "Established=False Installing"]
        );
        assert_eq!(named["status"]["acceptedNames"], named["spec"]["names"]);
        assert!(is_served(&named));
        let done = established(&named, "t2").unwrap();
        assert_eq!(done["status"]["conditions"][1]["reason"], "InitialNamesAccepted");
        assert_eq!(done["status"]["conditions"][1]["lastTransitionTime"], "t2");
        let own = TakenNames::of([&done]);
        assert_eq!(with_names(&done, &own, "t3"), None, "the status is up to date");
        assert_eq!(established(&done, "t3"), None);
    }

    #[test]
    fn conflicting_names_are_not_accepted() {
        let mut other = with_names(&widgets(), &TakenNames::default(), "t1").unwrap();
        other["status"]["acceptedNames"]["plural"] = json!("gadgets");
        let rejected = with_names(&widgets(), &TakenNames::of([&other]), "t1").unwrap();
        let condition = &rejected["status"]["conditions"][0];
        // Only the last conflict is reported.
        assert_eq!(condition["reason"], "ListKindConflict");
        assert_eq!(condition["message"], "\"WidgetList\" is already in use");
        assert_eq!(conditions(&rejected)[1], "Established=False NotAccepted");
        assert_eq!(rejected["status"]["acceptedNames"]["plural"], "widgets");
        assert_eq!(rejected["status"]["acceptedNames"]["kind"], "");
        assert!(!is_served(&rejected));
    }

    #[test]
    fn an_established_crd_stays_established_after_a_conflict() {
        let named = with_names(&widgets(), &TakenNames::default(), "t1").unwrap();
        let mut done = established(&named, "t1").unwrap();
        let mut other = done.clone();
        other["status"]["acceptedNames"] = json!({ "plural": "gadgets", "kind": "Gadget",
            "shortNames": ["gd"] });
        done["spec"]["names"]["shortNames"] = json!(["wd", "gd"]);
        let taken = TakenNames::of([&done, &other]);
        let rejected = with_names(&done, &taken, "t2").unwrap();
        assert_eq!(
            conditions(&rejected),
            ["NamesAccepted=False ShortNamesConflict", "Established=True InitialNamesAccepted"]
        );
        assert_eq!(rejected["status"]["acceptedNames"]["shortNames"], json!(["wd"]));
        assert!(is_served(&rejected));
    }

    #[test]
    fn protected_groups_get_an_approval_condition() {
        for (annotation, expected) in [
            (Value::Null, "MissingAnnotation"),
            (json!("unapproved, for now"), "UnapprovedAnnotation"),
            (json!("https://github.com/kubernetes/kubernetes/pull/1"), "ApprovedAnnotation"),
            (json!("yes"), "InvalidAnnotation"),
        ] {
            let mut crd = widgets();
            crd["spec"]["group"] = json!("example.k8s.io");
            crd["metadata"]["annotations"] = json!({ "api-approved.kubernetes.io": annotation });
            let named = with_names(&crd, &TakenNames::default(), "t").unwrap();
            assert_eq!(named["status"]["conditions"][2]["reason"], expected);
        }
    }

    #[test]
    fn a_deleted_crd_is_terminating_at_once() {
        let mut crd = widgets();
        crd["metadata"]["deletionTimestamp"] = json!("t");
        begin_deletion(&mut crd);
        assert!(is_terminating(&crd));
        set_condition(&mut crd, &Cleanup::Done.condition(), "t2");
        assert_eq!(conditions(&crd), ["Terminating=False InstanceDeletionCompleted"]);
    }

    #[test]
    fn an_unchanged_status_keeps_its_transition_time() {
        let mut crd = widgets();
        set_condition(&mut crd, &Condition::unmet(ESTABLISHED, "Installing", "a"), "t1");
        set_condition(&mut crd, &Condition::unmet(ESTABLISHED, "NotAccepted", "b"), "t2");
        let condition = &crd["status"]["conditions"][0];
        assert_eq!(condition["lastTransitionTime"], "t1");
        assert_eq!(condition["reason"], "NotAccepted");
    }

    #[test]
    fn malformed_crds_do_not_panic() {
        for malformed in [json!(null), json!([]), json!({ "status": 1, "spec": { "names": [] } })] {
            let taken = TakenNames::of([&malformed]);
            drop(with_names(&malformed, &taken, "t"));
            assert_eq!(established(&malformed, "t"), None);
        }
    }
}
