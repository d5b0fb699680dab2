//! The Kubernetes authorizer library.

use std::sync::Arc;

use validation::format::{self, Unit};

use super::{Evaluated, mismatch};
use crate::cel::authorization::{Question, ResourceAccess, Verdict};
use crate::cel::eval::EvalError;
use crate::cel::value::Value;

fn refuse<'v>(why: &str) -> Evaluated<'v> {
    Err(EvalError::message(why))
}

pub(super) fn path<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Question(Question::Authorizer(_)), Value::Text(path)] if path.trim().is_empty() => {
            refuse("path must not be empty")
        }
        [Value::Question(Question::Authorizer(asked)), Value::Text(path)] => {
            Ok(Value::Question(Question::Path(asked.clone(), Arc::clone(path))))
        }
        _ => mismatch(),
    }
}

pub(super) fn group<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Question(Question::Authorizer(asked)), Value::Text(group)] => {
            Ok(Value::Question(Question::Group(asked.clone(), Arc::clone(group))))
        }
        _ => mismatch(),
    }
}

pub(super) fn service_account<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Question(Question::Authorizer(asked)), Value::Text(namespace), Value::Text(name)] =
        args
    else {
        return mismatch();
    };
    if !format::dns_subdomain(name, Unit::Characters).is_empty() {
        return refuse("Invalid service account name");
    }
    if !format::dns_label(namespace, Unit::Characters).is_empty() {
        return refuse("Invalid service account namespace");
    }
    Ok(Value::Question(Question::Authorizer(asked.about(namespace, name))))
}

pub(super) fn resource<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Question(Question::Group(asked, group)), Value::Text(resource)] = args else {
        return mismatch();
    };
    if resource.trim().is_empty() {
        return refuse("resource must not be empty");
    }
    let group = group.to_string();
    let resource = resource.to_string();
    let access = ResourceAccess { group, resource, ..ResourceAccess::default() };
    Ok(Value::Question(Question::Resource(asked.clone(), Arc::new(access))))
}

/// A copy of a resource check with one more attribute set.
fn with_attribute<'v>(
    args: &[Value<'v>],
    place: for<'r> fn(&'r mut ResourceAccess) -> &'r mut String,
) -> Evaluated<'v> {
    let [Value::Question(Question::Resource(asked, access)), Value::Text(text)] = args else {
        return mismatch();
    };
    let mut access = (**access).clone();
    *place(&mut access) = text.to_string();
    Ok(Value::Question(Question::Resource(asked.clone(), Arc::new(access))))
}

pub(super) fn subresource<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    with_attribute(args, |access| &mut access.subresource)
}

pub(super) fn namespace<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    with_attribute(args, |access| &mut access.namespace)
}

pub(super) fn name<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    with_attribute(args, |access| &mut access.name)
}

pub(super) fn field_selector<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    with_attribute(args, |access| &mut access.field_selector)
}

pub(super) fn label_selector<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    with_attribute(args, |access| &mut access.label_selector)
}

pub(super) fn check<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Question(question), Value::Text(verb)] = args else { return mismatch() };
    let verdict = question.check(verb).ok_or(EvalError::NoSuchOverload)?;
    Ok(Value::Question(Question::Verdict(Arc::new(verdict))))
}

fn verdict<'v>(args: &[Value<'v>], of: fn(&Verdict) -> Value<'v>) -> Evaluated<'v> {
    match args {
        [Value::Question(Question::Verdict(verdict))] => Ok(of(verdict)),
        _ => mismatch(),
    }
}

pub(super) fn allowed<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    verdict(args, |verdict| Value::Bool(verdict.allowed))
}

pub(super) fn reason<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    verdict(args, |verdict| Value::text(&verdict.reason))
}

pub(super) fn errored<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    verdict(args, |verdict| Value::Bool(verdict.error.is_some()))
}

pub(super) fn error<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    verdict(args, |verdict| Value::text(verdict.error.as_deref().unwrap_or_default()))
}
