//! Validation of the `derivedAttributes` of a claim's requests.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use super::validation::{ITEMS_MAX, SUBREQUESTS_MAX};
use super::{device_names, device_selector};
use crate::common::{Errors, checks};

/// Validates the derived attributes of all requests and subrequests, and their total CEL cost.
/// Requests beyond a list's length limit are skipped, because the caller rejects such a list.
pub(super) fn validate(errors: &mut Errors, claim: &Value, path: &Path) {
    let mut cost = 0_u64;

    for (index, request) in claim.items("requests").iter().enumerate().take(ITEMS_MAX) {
        let path = path.child("requests").index(index);
        let name = request.text("name");
        let own = validate_request(
            errors,
            claim,
            request.member("exactly"),
            &[name],
            &path.child("exactly"),
        );
        cost = cost.saturating_add(own);

        for (index, each) in
            request.items("firstAvailable").iter().enumerate().take(SUBREQUESTS_MAX)
        {
            let full_name = format!("{name}/{}", each.text("name"));
            let path = path.child("firstAvailable").index(index);
            cost = cost.saturating_add(validate_request(
                errors,
                claim,
                each,
                &[name, &full_name],
                &path,
            ));
        }
    }

    if cost > device_selector::COST_MAX {
        let detail = "too complex, total cost of derived attribute CEL expressions in the claim \
            exceeds cost limit";
        errors.push(Error::forbidden(path, detail));
    }
}

/// Validates the derived attributes of one request, and returns the estimated cost of their CEL
/// expressions. A constraint can refer to the request by any of `names`.
fn validate_request(
    errors: &mut Errors,
    claim: &Value,
    request: &Value,
    names: &[&str],
    path: &Path,
) -> u64 {
    let mut cost = 0_u64;
    let list = ("derivedAttributes", Some("name"), ITEMS_MAX);
    device_names::set(errors, request, path, list, |errors, attribute, path| {
        let name = attribute.text("name");
        if checks::required(errors, attribute, path, "name") && !is_constrained(claim, name, names)
        {
            let detail = "must be referenced by at least one matchAttribute or distinctAttribute \
                constraint targeting this request";
            errors.push(Error::invalid(&path.child("name"), name, detail));
        }

        if !checks::required(errors, attribute, path, "expression") {
            return;
        }
        let path = path.child("expression");
        match device_selector::compile(attribute.text("expression"), &path, errors.release()) {
            Ok(program) => {
                errors.extend(device_selector::cost_problem(&program, &path));
                cost = cost.saturating_add(program.cost_max);
            }
            Err(error) => errors.push(*error),
        }
    });

    cost
}

fn is_constrained(claim: &Value, attribute: &str, request_names: &[&str]) -> bool {
    claim.items("constraints").iter().take(ITEMS_MAX).any(|constraint| {
        let mut requests = checks::strings(constraint, "requests").take(ITEMS_MAX);
        [constraint.text("matchAttribute"), constraint.text("distinctAttribute")]
            .contains(&attribute)
            && (constraint.is_blank("requests")
                || requests.any(|(_, name)| request_names.contains(&name)))
    })
}
