//! A Job's `podFailurePolicy` and `successPolicy`.

use api::json::Fields;
use serde_json::Value;

use super::indexes::CompletionIndexes;
use crate::cluster::object::{Object, number};
use crate::reconcile::conditions;

/// What the Job does about a failed pod.
#[derive(PartialEq, Eq)]
pub(super) enum PodFailureAction {
    Count,
    Ignore,
    FailIndex,
    /// Fails the Job, with this message in its condition.
    FailJob(String),
}

/// The action of the first rule that matches. Upstream: `matchPodFailurePolicy`.
pub(super) fn on_failure(job: &Object, pod: &Object) -> PodFailureAction {
    let mut rules = job.spec()["podFailurePolicy"].items("rules").iter().enumerate();
    let action = rules.find_map(|(position, rule)| {
        let cause = matching_exit(rule, pod).or_else(|| matching_condition(rule, pod))?;
        Some(match rule.text("action") {
            "Ignore" => PodFailureAction::Ignore,
            "FailIndex" => PodFailureAction::FailIndex,
            "FailJob" => PodFailureAction::FailJob(format!(
                "{cause} matching FailJob rule at index {position}"
            )),
            _ => PodFailureAction::Count,
        })
    });
    action.unwrap_or(PodFailureAction::Count)
}

fn matching_exit(rule: &Value, pod: &Object) -> Option<String> {
    let wanted = rule.get("onExitCodes")?;
    let lists = ["containerStatuses", "initContainerStatuses"].map(|list| pod.status().items(list));
    lists.into_iter().flatten().find_map(|container| {
        let name = container.text("name");
        let code = container["state"]["terminated"].int("exitCode").filter(|code| *code != 0)?;
        let is_named = wanted["containerName"].as_str().is_none_or(|only| only == name);
        let is_listed = wanted.items("values").contains(&code.into());
        (is_named && is_listed == (wanted["operator"] == "In")).then(|| {
            format!("Container {name} for pod {} failed with exit code {code}", full_name(pod))
        })
    })
}

fn matching_condition(rule: &Value, pod: &Object) -> Option<String> {
    let mut patterns = rule.items("onPodConditions").iter();
    let found = patterns.find(|it| {
        conditions::find(pod.status(), it.text("type"))["status"] == it.text("status")
    })?;
    Some(format!("Pod {} has condition {}", full_name(pod), found.text("type")))
}

fn full_name(pod: &Object) -> String {
    format!("{}/{}", pod.id.namespace, pod.name())
}

/// The position of the first `successPolicy` rule that the completed indexes satisfy.
/// Upstream: `matchSuccessPolicy`.
pub(super) fn matching_success_rule(job: &Object, completed: &CompletionIndexes) -> Option<usize> {
    job.spec()["successPolicy"].items("rules").iter().position(|rule| {
        let (reached, all) = match rule["succeededIndexes"].as_str() {
            Some(list) => {
                let named = CompletionIndexes::new(
                    list,
                    std::iter::empty(),
                    number(job.spec(), "completions"),
                );
                let both = named.count() + completed.count() - named.union(completed).count();
                (both, named.count())
            }
            None => (completed.count(), i64::MAX),
        };
        reached > 0 && reached >= rule.int("succeededCount").unwrap_or(all).min(all)
    })
}
