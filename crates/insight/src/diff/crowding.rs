//! Finds a change that sends all service accounts, or all users, to a much smaller level. The
//! default levels of these groups are not protected, because most FlowSchemas take a client from them.

use apf::classify::{SubjectMatcher, target_matches};
use api::flowcontrol::v1::FlowSchema;
use auth::User;
use auth::request_info::RequestInfo;
use auth::user::{AUTHENTICATED_GROUP, SERVICE_ACCOUNTS_GROUP};

use super::Report;
use crate::Configuration;
use crate::lint::clause::resource_request;
use crate::lint::identity::{name_unused_by_rules, sample_member};
use crate::request::{digest, parse_request};

/// A FlowSchema is wide if it matches all these reads, or all these writes, for all resources.
const READS: &[&str] = &["get", "list", "watch"];
const WRITES: &[&str] = &["create", "update", "patch", "delete"];

impl Report {
    /// Fails each move in which a wide FlowSchema takes one of the two groups to a level with under
    /// half the nominal seats of the level that it leaves.
    pub(crate) fn fail_crowding_moves(&mut self, old: &Configuration, new: &Configuration) {
        for verbs in [READS, WRITES] {
            self.fail_crowding_moves_of(verbs, old, new);
        }
    }

    fn fail_crowding_moves_of(&mut self, verbs: &[&str], old: &Configuration, new: &Configuration) {
        // Only wildcards match these requests, and only a whole group matches their users.
        let unnamed = &name_unused_by_rules([&old.objects, &new.objects]);
        let requests = Vec::from_iter(verbs.iter().filter_map(|verb| {
            let (method, uri) = resource_request(verb, unnamed, unnamed, unnamed);
            parse_request(method, &uri).ok().map(|(info, _)| info)
        }));

        for group in [SERVICE_ACCOUNTS_GROUP, AUTHENTICATED_GROUP] {
            let user = sample_member(group, unnamed);
            for request in &requests {
                let [from, to] = [old, new].map(|side| side.classify(&digest(&user, request)));
                let [had, has] = [from, to].map(|it| it.allotment.limits.nominal);
                if from.level_name() == to.level_name()
                    || 2 * has >= had
                    || !requests.iter().all(|request| matches(to.schema, &user, request))
                {
                    continue;
                }

                let found = self.moves.iter_mut().find(|it| {
                    it.from.schema == from.schema_name() && it.to.schema == to.schema_name()
                });
                if let Some(found) = found {
                    found.failure.get_or_insert(format!(
                        "group {group} moves from level {} to level {}, which has under half the \
                         nominal seats ({had} -> {has})",
                        from.level_name(),
                        to.level_name()
                    ));
                }
            }
        }
    }
}

fn matches(schema: &FlowSchema, user: &User, request: &RequestInfo) -> bool {
    schema.spec.rules.iter().any(|rule| {
        let mut subjects = rule.subjects.iter().map(SubjectMatcher::new);
        subjects.any(|subject| subject.matches(&user.name, &user.groups))
            && target_matches(rule, &request.flow_control_target())
    })
}
