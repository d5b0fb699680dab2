//! Erases or changes the fields that say which object a write is for, in every form of write.

use std::rc::Rc;

use serde_json::{Value, json};

use super::edit::{Edit, Segment};
use super::patches::PatchFormat;
use super::trial::{Operation, Trial};
use super::{Class, Plan, Report, compare_with};
use crate::error::Error;
use crate::target::Target;

/// Like [`super::run`], with a fixed list of edits of the first seed of each kind. A difference
/// in wording is only counted, because most of these errors quote a UID or a file of Go.
///
/// # Errors
///
/// If a kind is unknown, or a server stops responding.
pub fn run(reference: &Target, candidate: &Target, plan: &Plan) -> Result<Report, Error> {
    compare_with(reference, candidate, plan, |pair, subjects, _, report| {
        for subject in subjects {
            let Some(seed) = subject.seeds.iter().find(|seed| seed.is_built_in) else { continue };
            let resource = &subject.resource;
            let mut operations = vec![Operation::Create];
            operations.extend(resource.is_stored.then_some(Operation::Update));
            operations.extend(&resource.subresources);

            for operation in operations {
                for patch in formats(operation) {
                    for edits in edits() {
                        let trial =
                            Trial::new(Rc::clone(resource), Rc::clone(&seed.object), operation);
                        let trial = Trial { edits, patch, ..trial };
                        if let Some(exchange) = pair.run(&trial)? {
                            report.count(&trial, &exchange);
                        }
                    }
                }
            }
        }
        report.groups.retain(|(class, _), _| *class != Class::Wording);
        Ok(())
    })
}

/// `None` stands for the whole object.
fn formats(operation: Operation) -> impl Iterator<Item = Option<PatchFormat>> {
    use Operation::{Binding, Create, Eviction, Finalize, Token};
    let can_patch = !matches!(operation, Create | Binding | Eviction | Finalize | Token);
    PatchFormat::ALL.into_iter().filter(move |_| can_patch).map(Some).chain([None])
}

fn edits() -> Vec<Vec<Edit>> {
    let edit = |path: &str, value: Option<Value>| Edit {
        path: path.split('.').map(|key| Segment::Key(key.to_owned())).collect(),
        value,
    };
    let mut all = vec![
        vec![edit("kind", None), edit("apiVersion", None)],
        vec![edit("kind", Some(json!("Secret"))), edit("apiVersion", Some(json!("v1")))],
        vec![edit("apiVersion", Some(json!("example.com/v1")))],
        vec![edit("apiVersion", Some(json!("a/b/c")))],
        vec![edit("metadata", Some(json!({})))],
    ];
    for path in ["kind", "apiVersion", "metadata", "metadata.name"] {
        let values = [None, Some(json!("")), Some(json!("other")), Some(json!(5))];
        all.extend(values.map(|value| vec![edit(path, value)]));
    }
    all
}
