//! Workload. Validation tags check each template on its own; this module checks the template
//! hierarchy as a whole.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};

use crate::common::{Errors, checks};
use crate::kind::Kind;
use crate::table_choice::TableChoice;
use crate::traits::Traits;

pub(super) const KIND: Kind = Kind::new("scheduling.k8s.io", "Workload", "workloads")
    .table_choice(TableChoice::Plain)
    .rules(validate_workload)
    .traits(Traits { allows_unconditional_update: false, ..Traits::PLAIN })
    .lenient_generate_name();

/// The maximum depth of the template hierarchy, including the level of the leaf templates.
pub(crate) const LEVELS_MAX: usize = 4;
const LEAVES: &str = "podGroupTemplates";
const COMPOSITES: &str = "compositePodGroupTemplates";

/// Upstream: `ValidateWorkloadSpec`.
fn validate_workload(errors: &mut Errors, workload: &Value) {
    let spec = workload.member("spec");
    let mut parents = Vec::new();
    collect_parents(spec, Path::new("spec"), &mut parents);
    validate_names(errors, &parents);

    for (index, composite) in spec.items(COMPOSITES).iter().enumerate() {
        if hierarchy_depth(composite) > LEVELS_MAX {
            let path = Path::new("spec").child(COMPOSITES).index(index);
            let detail = Detail::rule(format!("maximum template hierarchy depth is {LEVELS_MAX}"));
            errors.push(Error::invalid(&path, Shown::json(composite.member(COMPOSITES)), detail));
        }
    }

    if has_several_priorities(spec.items(LEAVES).iter()) {
        let detail = "detected multiple priority configurations";
        errors.push(Error::invalid(&"spec", Shown::null(), detail));
    } else if has_several_priorities(parents.iter().flat_map(|(_, parent)| children(parent))) {
        let detail =
            "all priority and priorityClassName values must be identical, detected multiple values";
        errors.push(Error::invalid(&"spec", Shown::null(), detail));
    }

    for (path, composite) in &parents[1..] {
        if children(composite).next().is_none() {
            let detail =
                "must have at least one child PodGroupTemplate or CompositePodGroupTemplate";
            errors.push(Error::invalid(path, composite.text("name"), detail));
        }
    }
}

/// Collects `parent`, and then the composite templates below it.
fn collect_parents<'a>(parent: &'a Value, path: Path, found: &mut Vec<(Path, &'a Value)>) {
    let below = path.child(COMPOSITES);
    found.push((path, parent));
    for (index, composite) in parent.items(COMPOSITES).iter().enumerate() {
        collect_parents(composite, below.index(index), found);
    }
}

fn children(parent: &Value) -> impl Iterator<Item = &Value> {
    parent.items(LEAVES).iter().chain(parent.items(COMPOSITES))
}

/// The depth of the hierarchy from `composite` down. The level of the leaf templates always counts,
/// because a valid hierarchy ends in leaves.
fn hierarchy_depth(composite: &Value) -> usize {
    1 + composite.items(COMPOSITES).iter().map(hierarchy_depth).max().unwrap_or(1)
}

/// Rejects a template name that is already used in another list of templates. Duplicates within one
/// list are reported by a validation tag.
fn validate_names(errors: &mut Errors, parents: &[(Path, &Value)]) {
    let mut taken = BTreeSet::new();
    for (path, parent) in parents {
        for list in [LEAVES, COMPOSITES] {
            for (index, template) in parent.items(list).iter().enumerate() {
                let name = template.text("name");
                if taken.contains(name) {
                    let path = path.child(list).index(index).child("name");
                    errors.push(Error::duplicate(&path, name));
                }
            }
            taken.extend(checks::texts_of(parent, list, "name"));
        }
    }
}

fn has_several_priorities<'a>(templates: impl Iterator<Item = &'a Value>) -> bool {
    let mut priorities = templates.map(|it| (it.text("priorityClassName"), it.int("priority")));
    priorities.next().is_some_and(|first| priorities.any(|other| other != first))
}
