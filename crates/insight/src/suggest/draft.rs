//! Builds the suggested objects for a given number of shares.

use auth::user::ServiceAccountName;
use serde_json::{Value, json};

use super::{Error, Goal};
use crate::configuration::{LEADER_ELECTION, LEASE_VERBS};
use crate::simulate::Intent;
use crate::{Configuration, Objects, Subject, VerbSet};

/// The queue length for a throttled user, which is Kubernetes' default. The level has one queue: a
/// single user is a single flow, so more queues would only act like a longer queue.
const JAIL_QUEUE_LENGTH: u32 = 50;
/// The queue length for a protected user. It equals the number of requests that one flow can have
/// queued in the built-in level `workload-low`.
const PROTECTED_QUEUE_LENGTH: u32 = 300;
/// The shares of the level for a jailed user's Leases. A leader needs one request at a time.
const LEASE_SHARES: u32 = 1;
/// Each member of a group is a flow, and gets a few of the queues, so that one member cannot starve
/// the others.
const GROUP_QUEUES: u32 = 16;
const GROUP_HAND_SIZE: u32 = 4;
const GROUP_QUEUE_LENGTH: u32 = 50;

pub(super) struct SuggestionDraft<'a> {
    pub(super) goal: Goal,
    pub(super) subject: &'a Subject,
    pub(super) only: Option<VerbSet>,
    /// The configuration that the objects are added to.
    pub(super) before: &'a Configuration,
    /// The name of both the level and its FlowSchema.
    pub(super) name: String,
    pub(super) precedence: i32,
    /// The precedence of the separate FlowSchema for Leases, if there is one.
    pub(super) lease_precedence: Option<i32>,
    /// `None` means the default for the subject and the goal.
    pub(super) queue_length: Option<u32>,
}

fn build_manifest(kind: &str, name: &str, spec: &Value) -> Value {
    json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
        "kind": kind,
        "metadata": { "name": name },
        "spec": spec,
    })
}

fn subject_manifest(subject: &Subject) -> Value {
    match (subject, ServiceAccountName::from_user_name(subject.name())) {
        (Subject::Group(name), _) => json!({ "kind": "Group", "group": { "name": name } }),
        (Subject::User(name), None) => json!({ "kind": "User", "user": { "name": name } }),
        (Subject::User(_), Some(account)) => json!({
            "kind": "ServiceAccount",
            "serviceAccount": { "namespace": account.namespace, "name": account.name },
        }),
    }
}

/// The name of the FlowSchema for Leases, and of a jail's level for them.
pub(super) fn lease_schema_name(name: &str) -> String {
    format!("{name}-leases")
}

impl SuggestionDraft<'_> {
    pub(super) fn intent(&self) -> Intent<'_> {
        match self.goal {
            Goal::Jail => Intent::Jail(self.subject, self.only),
            Goal::Protect => Intent::Protect(self.subject),
        }
    }

    pub(super) fn manifests(&self, shares: u32) -> Vec<Value> {
        let all = ["*"];
        let verbs = self.only.map_or(["*"].as_slice(), VerbSet::verbs);
        let mut main_rule = json!({ "resourceRules": [{
            "verbs": verbs, "apiGroups": all, "resources": all,
            "namespaces": all, "clusterScope": true,
        }] });
        if self.only.is_none() {
            main_rule["nonResourceRules"] = json!([{ "verbs": all, "nonResourceURLs": all }]);
        }

        let lease_level = self.lease_level();
        let leases = self.lease_precedence.map(|precedence| {
            let rule = json!({ "resourceRules": [{
                "verbs": LEASE_VERBS, "apiGroups": ["coordination.k8s.io"],
                "resources": ["leases"], "namespaces": all,
            }] });
            let level = lease_level.as_deref().unwrap_or(LEADER_ELECTION);
            self.schema_manifest(&lease_schema_name(&self.name), level, precedence, rule)
        });
        let schema = self.schema_manifest(&self.name, &self.name, self.precedence, main_rule);
        let level = self.level_manifest(&self.name, shares, self.queue_length);
        let lease_level = lease_level.map(|name| self.level_manifest(&name, LEASE_SHARES, None));
        // The FlowSchema for Leases comes before the general one, so that no Lease renewal goes to
        // the new level while the objects are being applied.
        [level].into_iter().chain(lease_level).chain(leases).chain([schema]).collect()
    }

    /// The level for a jail's Leases. In `leader-election`, a flood of them would delay the renewals
    /// of every other leader. In the jail, renewals would wait behind the flood.
    pub(super) fn lease_level(&self) -> Option<String> {
        let has_level = self.goal == Goal::Jail && self.lease_precedence.is_some();
        has_level.then(|| lease_schema_name(&self.name))
    }

    fn level_manifest(&self, name: &str, shares: u32, queue_length: Option<u32>) -> Value {
        let mut limited = json!({ "nominalConcurrencyShares": shares, "lendablePercent": 0 });
        if self.goal == Goal::Jail {
            limited["borrowingLimitPercent"] = 0.into();
        }
        let (queues, hand_size, length) = match (self.subject, self.goal) {
            (Subject::Group(_), _) => (GROUP_QUEUES, GROUP_HAND_SIZE, GROUP_QUEUE_LENGTH),
            (Subject::User(_), Goal::Jail) => (1, 1, JAIL_QUEUE_LENGTH),
            (Subject::User(_), Goal::Protect) => (1, 1, PROTECTED_QUEUE_LENGTH),
        };
        let length = queue_length.unwrap_or(length);
        let queuing =
            json!({ "queues": queues, "handSize": hand_size, "queueLengthLimit": length });
        limited["limitResponse"] = json!({ "type": "Queue", "queuing": queuing });
        let spec = json!({ "type": "Limited", "limited": limited });
        build_manifest("PriorityLevelConfiguration", name, &spec)
    }

    fn schema_manifest(&self, name: &str, level: &str, precedence: i32, mut rule: Value) -> Value {
        rule["subjects"] = json!([subject_manifest(self.subject)]);
        let spec = json!({
            "matchingPrecedence": precedence,
            "priorityLevelConfiguration": { "name": level },
            "distinguisherMethod": { "type": "ByUser" },
            "rules": [rule],
        });
        build_manifest("FlowSchema", name, &spec)
    }

    pub(super) fn resulting_configuration(&self, shares: u32) -> Result<Configuration, Error> {
        let mut objects = Objects::default();
        for manifest in self.manifests(shares) {
            match manifest["kind"] == "FlowSchema" {
                true => objects.add_schema(serde_json::from_value(manifest)?, None),
                false => objects.add_level(serde_json::from_value(manifest)?, None),
            }
        }
        Ok(Configuration::new(self.before.objects.with(&objects), self.before.server))
    }

    /// The suggested level's nominal seats. `applied` must come from
    /// [`Self::resulting_configuration`].
    pub(super) fn seats(&self, applied: &Configuration) -> u64 {
        applied.seating.levels()[&self.name].limits.nominal
    }
}
