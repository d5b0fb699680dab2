//! Compares incremental changes with a full rebuild.

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{from_value, json};

use super::*;
use crate::classify::{Route, Router};
use crate::config::{CATCH_ALL, EXEMPT};
use crate::digest::{RequestDigest, ResourceTarget, Target};
use crate::test_support::{
    ControllerHarness, TestRequest, arbitrary_schema_for_all_users, queue_level, reject_level,
    schema_for_user, subject,
};

const SCHEMA_NAMES: &[&str] = &["a", "b", "d", "f", "g", "h", EXEMPT, CATCH_ALL];
const LEVEL_NAMES: &[&str] = &["one", "two", CATCH_ALL];

#[derive(Debug, Clone)]
enum Step {
    SetSchema(&'static str, Option<Arc<FlowSchema>>),
    SetLevel(&'static str, Option<Arc<PriorityLevelConfiguration>>),
    /// Gives a FlowSchema a new UID and keeps its spec.
    RecreateSchema(&'static str),
    ClearStatus(&'static str),
    WriteConditions,
    ClearSchemas,
    ClearLevels,
    /// Keeps reading the published snapshot, as a slow request does.
    HoldSnapshot,
    ReleaseSnapshots,
}

fn arbitrary_schema_write() -> impl Strategy<Value = Step> {
    let subjects = prop::collection::vec((0..3_usize, 0..3_usize), 1..3);
    // 17 copies of a rule exceed `FEW_RULES`, so its subjects can get a `TargetIndex`.
    let rule = (arbitrary_schema_for_all_users(), subjects, select(&[1_usize, 17][..]));
    let parts = (
        select(SCHEMA_NAMES),
        select(LEVEL_NAMES),
        select(&[1, 500, 10_000][..]),
        select(&["ByUser", "ByNamespace"][..]),
        prop::collection::vec(rule, 0..3),
    );

    parts.prop_map(|(name, level, precedence, method, rules)| {
        let mut schema = FlowSchema::default();
        schema.metadata.name = name.to_owned();
        schema.metadata.uid = format!("uid of {name}");
        schema.spec.priority_level_configuration.name = level.to_owned();
        schema.spec.matching_precedence = precedence;
        schema.spec.distinguisher_method = from_value(json!({ "type": method })).unwrap();

        for (template, subjects, copies) in rules {
            let mut rule = template.spec.rules[0].clone();
            rule.subjects.pop();
            for (kind, name) in subjects {
                rule.subjects.push(from_value(subject(kind, name)).unwrap());
            }
            schema.spec.rules.extend(vec![rule; copies]);
        }
        Step::SetSchema(name, Some(Arc::new(schema)))
    })
}

fn arbitrary_step() -> impl Strategy<Value = Step> {
    // A queue count of 0 makes the level invalid.
    let level = (select(LEVEL_NAMES), 1..4, select(&[0, 1, 8, 16][..]));
    prop_oneof![
        20 => arbitrary_schema_write(),
        5 => select(SCHEMA_NAMES).prop_map(|name| Step::SetSchema(name, None)),
        8 => level.prop_map(|(name, shares, queues)| {
            Step::SetLevel(name, Some(queue_level(name, shares, (queues, 1, 5))))
        }),
        2 => select(LEVEL_NAMES).prop_map(|name| Step::SetLevel(name, None)),
        2 => select(SCHEMA_NAMES).prop_map(Step::RecreateSchema),
        2 => select(SCHEMA_NAMES).prop_map(Step::ClearStatus),
        4 => Just(Step::WriteConditions),
        2 => select(vec![Step::ClearSchemas, Step::ClearLevels]),
        10 => select(vec![Step::HoldSnapshot, Step::ReleaseSnapshots]),
    ]
}

/// The same objects in an [`IncrementalConfig`] and in a controller that is always rebuilt.
struct Comparison {
    incremental: IncrementalConfig,
    rebuilt: Arc<FlowController>,
    schemas: BTreeMap<String, Arc<FlowSchema>>,
    levels: BTreeMap<String, Arc<PriorityLevelConfiguration>>,
    /// The FlowSchemas that `apply` has named, and whose condition is still outdated.
    outdated: BTreeSet<String>,
    held: Vec<Arc<ActiveConfig>>,
}

impl Comparison {
    fn new() -> Self {
        Self {
            incremental: IncrementalConfig::new(ControllerHarness::new(100).controller),
            rebuilt: ControllerHarness::new(100).controller,
            schemas: BTreeMap::new(),
            levels: BTreeMap::new(),
            outdated: BTreeSet::new(),
            held: Vec::new(),
        }
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::SetSchema(name, schema) => {
                self.incremental.set_schema(name.to_owned(), schema.as_deref().cloned());
                self.schemas.remove(name);
                self.schemas.extend(schema.map(|schema| (name.to_owned(), schema)));
            }
            Step::SetLevel(name, level) => {
                self.incremental.set_level(name.to_owned(), level.as_deref().cloned());
                self.levels.remove(name);
                self.levels.extend(level.map(|level| (name.to_owned(), level)));
            }
            Step::RecreateSchema(name) => self.edit(name, |schema| schema.metadata.uid.push('+')),
            Step::ClearStatus(name) => self.edit(name, |schema| schema.status.conditions.clear()),
            Step::WriteConditions => {
                for ConditionUpdate { flow_schema_name, status, reason, message } in
                    self.condition_updates()
                {
                    let conditions = json!([
                        { "type": "Dangling", "status": status, "reason": reason, "message": message }
                    ]);
                    let conditions = from_value(conditions).unwrap();
                    self.edit(&flow_schema_name, |schema| schema.status.conditions = conditions);
                }
            }
            Step::ClearSchemas => {
                self.incremental.clear_schemas();
                self.schemas.clear();
            }
            Step::ClearLevels => {
                self.incremental.clear_levels();
                self.levels.clear();
            }
            Step::HoldSnapshot => self.held.push(self.incremental.controller.in_use.load_full()),
            Step::ReleaseSnapshots => self.held.clear(),
        }
    }

    fn edit(&mut self, name: &str, edit: impl FnOnce(&mut FlowSchema)) {
        if let Some(schema) = self.schemas.get_mut(name) {
            edit(Arc::make_mut(schema));
            self.incremental.set_schema(name.to_owned(), Some(FlowSchema::clone(schema)));
        }
    }

    fn condition_updates(&self) -> Vec<ConditionUpdate> {
        self.outdated.iter().filter_map(|name| self.incremental.condition_update(name)).collect()
    }

    fn apply_and_compare(&mut self) {
        if self.incremental.has_changes() {
            self.outdated.extend(self.incremental.apply());
        }
        self.outdated.retain(|name| self.incremental.condition_update(name).is_some());
        let schemas: Vec<_> = self.schemas.values().cloned().collect();
        let levels: Vec<_> = self.levels.values().cloned().collect();
        assert_eq!(self.condition_updates(), self.rebuilt.digest(schemas.clone(), levels.clone()));
        assert_eq!(self.incremental.controller.limits(), self.rebuilt.limits());

        let digested =
            config::digest(schemas, levels, &self.rebuilt.levels.lock().in_use, |_| true);
        let router = Router::new(digested.flow_schemas, &digested.levels);
        let resources = [("get", "", "pods", "a"), ("list", "apps", "jobs", "")];
        let resources = resources.map(|(verb, api_group, resource, namespace)| {
            Target::Resource(ResourceTarget {
                verb,
                api_group,
                resource,
                namespace,
                ..ResourceTarget::default()
            })
        });
        let paths = ["/a/b", "/c"].map(|path| Target::NonResource { verb: "get", path });
        let users = [
            ("a", "b"),
            ("b", "system:masters"),
            ("system:serviceaccount:b:a", "system:authenticated"),
        ];
        for (user_name, group) in users {
            let groups = &[group.to_owned()];
            for target in resources.into_iter().chain(paths) {
                self.compare_request(&router, &RequestDigest { user_name, groups, target });
            }
        }
    }

    fn compare_request(&self, router: &Router, digest: &RequestDigest<'_>) {
        let expected = router.route(digest).unwrap();
        let expected_schema = &router.schemas()[expected.position].metadata;
        let [incremental, rebuilt] =
            [&self.incremental.controller, &self.rebuilt].map(|controller| {
                let snapshot = controller.in_use.load();
                let (schema, found) = snapshot.classify(digest, None).unwrap();
                assert_eq!(found.flow_schema_name(), expected_schema.name, "{digest:?}");
                assert_eq!(found.flow_schema_uid(), expected_schema.uid, "{digest:?}");
                assert_eq!(
                    Route { position: expected.position, ..found.precedent().route },
                    expected
                );
                let running = controller.levels.lock();
                assert!(Arc::ptr_eq(
                    &schema.gate,
                    &running.states[found.priority_level_name()].gate
                ));
                (schema.flow.priority_level.clone(), schema.level_max_seats)
            });
        assert_eq!(incremental, rebuilt, "{digest:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn incremental_changes_agree_with_a_full_rebuild(
        batches in prop::collection::vec(prop::collection::vec(arbitrary_step(), 1..4), 1..40),
    ) {
        let mut comparison = Comparison::new();
        for batch in batches {
            for step in batch {
                comparison.run(step);
            }
            comparison.apply_and_compare();
        }
    }
}

fn config_with_level(harness: &ControllerHarness) -> IncrementalConfig {
    let mut config = IncrementalConfig::new(Arc::clone(&harness.controller));
    config.set_level("one".to_owned(), Arc::into_inner(reject_level("one", 5)));
    config
}

fn create_schema(config: &mut IncrementalConfig, user: &str) -> BTreeSet<String> {
    config.set_schema(format!("of-{user}"), Arc::into_inner(schema_for_user(user, "one")));
    config.apply()
}

#[test]
fn a_create_neither_rebuilds_nor_rechecks_other_flow_schemas() {
    let harness = ControllerHarness::new(10);
    let mut config = config_with_level(&harness);
    let flow_of_alice = || {
        let snapshot = harness.controller.in_use.load();
        Arc::clone(&snapshot.classify(&TestRequest::by("alice").digest(), None).unwrap().0.flow)
    };
    create_schema(&mut config, "alice");
    let before = flow_of_alice();
    for user in ["bob", "carol"] {
        assert_eq!(create_schema(&mut config, user), BTreeSet::from([format!("of-{user}")]));
    }
    assert!(Arc::ptr_eq(&before, &flow_of_alice()));
}

#[test]
fn a_deleted_flow_schema_leaves_both_snapshots_at_once() {
    let mut config = config_with_level(&ControllerHarness::new(10));
    create_schema(&mut config, "alice");
    let object = Arc::downgrade(&config.schemas["of-alice"].object);
    config.set_schema("of-alice".to_owned(), None);
    config.apply();
    assert_eq!(object.strong_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_level_gets_no_new_requests_and_is_removed_when_idle() {
    let harness = ControllerHarness::new(10);
    let mut config = config_with_level(&harness);
    create_schema(&mut config, "alice");
    let executing = harness.admit(&TestRequest::by("alice")).await.unwrap();
    config.set_level("one".to_owned(), None);
    config.apply();
    create_schema(&mut config, "bob");
    for user in ["alice", "bob"] {
        let found = harness.controller.classify(&TestRequest::by(user).digest()).unwrap();
        assert_eq!(found.priority_level_name(), CATCH_ALL);
    }
    assert!(harness.controller.limits().contains_key("one"));
    drop(executing);
    harness.controller.unwanted_level_idle().await;
    config.apply();
    assert!(!harness.controller.limits().contains_key("one"));
}
