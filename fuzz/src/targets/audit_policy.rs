//! Audit policy parsing and matching: `POLICY \0 METHOD \0 PATH \0 USER`.
//!
//! What must hold: the first matching rule wins.

use apiserver::offline::policy_from_text;
use audit::policy::{PolicyDocument, PolicyRule};
use audit::{Level, Plan, Policy};
use auth::User;
use auth::request_info::RequestInfo;
use codec::yaml;

use crate::{bounded, texts};

pub(super) fn run(data: &[u8]) {
    let Some([text, method, path, name]) = texts(data) else { return };
    bounded(|| {
        let policy = match policy_from_text(text.as_bytes()) {
            Ok(policy) => policy,
            Err(why) => return assert!(!why.is_empty()),
        };
        let Ok(info) = RequestInfo::resolve(method, path, None) else { return };
        let user = User::new(name).with_groups(name.split(','));
        let tree = yaml::read(text.as_bytes()).expect("it is a policy").tree;
        // The server's decoder is more lenient than serde.
        let Ok(document) = serde_json::from_value::<PolicyDocument>(tree.into_value()) else {
            return;
        };
        assert_eq!(document.clone().check().as_ref(), Ok(&policy));
        assert_eq!(policy.plan(Some(&user), &info), first(&document, &user, &info));
    });
}

/// A reference implementation: tries each rule alone, and returns the plan of the first match.
fn first(document: &PolicyDocument, user: &User, info: &RequestInfo) -> Plan {
    let PolicyDocument { rules, .. } = document;
    let whole = PolicyDocument { rules: Vec::new(), ..document.clone() };
    let with = |rule: PolicyRule| -> Policy {
        let document = PolicyDocument { rules: vec![rule], ..whole.clone() };
        document.check().expect("each rule is right")
    };
    let matches = |rule: &&PolicyRule| {
        let told = PolicyRule { level: "Metadata".to_owned(), ..(*rule).clone() };
        with(told).plan(Some(user), info).level == Level::Metadata
    };
    let none = PolicyRule {
        level: "None".to_owned(),
        verbs: vec!["a verb that nothing has".to_owned()],
        ..PolicyRule::default()
    };
    let found = rules.iter().find(matches);
    with(found.unwrap_or(&none).clone()).plan(Some(user), info)
}
