//! The regex functions. Literal patterns are compiled with the expression, others on evaluation.

use std::cell::RefCell;
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;

use super::{Evaluated, mismatch};
use crate::cel::effort;
use crate::cel::eval::EvalError;
use crate::cel::value::Value;
use crate::pattern::{COMPILED_BYTES_MAX, Pattern};

/// The limits on the compiled size that are tried in turn when a pattern is compiled during
/// evaluation. Each attempt is charged by its limit.
const TRIES_BYTES: [usize; 3] =
    [COMPILED_BYTES_MAX / 64, COMPILED_BYTES_MAX / 8, COMPILED_BYTES_MAX];
/// The steps charged for parsing one byte of a pattern.
const BYTE_STEPS: usize = 200;

thread_local! {
    /// The patterns compiled in this evaluation: a rule usually tries few patterns on many strings.
    static COMPILED: RefCell<BTreeMap<Arc<str>, Arc<Pattern>>> = RefCell::default();
}

/// Clears the pattern cache. Call it when an evaluation ends.
pub(in crate::cel) fn forget_patterns() {
    COMPILED.with_borrow_mut(BTreeMap::clear);
}

fn compiled(pattern: &Value<'_>) -> Result<Arc<Pattern>, EvalError> {
    match pattern {
        Value::Pattern(pattern) => Ok(Arc::clone(&pattern.0)),
        Value::Text(text) => COMPILED.with_borrow_mut(|all| match all.entry(Arc::clone(text)) {
            Entry::Occupied(known) => Ok(Arc::clone(known.get())),
            Entry::Vacant(place) => Ok(Arc::clone(place.insert(compile(text, &TRIES_BYTES)?))),
        }),
        _ => Err(EvalError::NoSuchOverload),
    }
}

fn compile(text: &str, tries_bytes: &[usize]) -> Result<Arc<Pattern>, EvalError> {
    let charge = |bytes_max: usize| effort::take(bytes_max / 2 + BYTE_STEPS * text.len());
    let Some((bytes_max, further)) = tries_bytes.split_first() else {
        charge(COMPILED_BYTES_MAX)?;
        let reduced = Pattern::reduced(text, COMPILED_BYTES_MAX);
        return reduced.map(Arc::new).ok_or(EvalError::TooCostly);
    };
    charge(*bytes_max)?;
    match Pattern::compile_within(text, *bytes_max) {
        Err(error) if error.is_too_large() => compile(text, further),
        // Go allows deeper nesting, so the pattern may be valid. Report a limit, not a syntax
        // error.
        Err(error) if error.is_too_deep() => Err(EvalError::TooCostly),
        compiled => compiled.map(Arc::new).map_err(|error| EvalError::message(error.to_string())),
    }
}

pub(super) fn matches<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text), pattern] = args else { return mismatch() };
    Ok(Value::Bool(compiled(pattern)?.is_match(text)))
}

pub(super) fn find<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text), pattern] = args else { return mismatch() };
    let pattern = compiled(pattern)?;
    Ok(Value::text(pattern.find(text, 1).pop().unwrap_or_default()))
}

pub(super) fn find_all<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let (text, pattern, count) = match args {
        [Value::Text(text), pattern] => (text, pattern, usize::MAX),
        [Value::Text(text), pattern, Value::Int(count)] => {
            (text, pattern, usize::try_from(*count).unwrap_or(usize::MAX))
        }
        _ => return mismatch(),
    };
    let pattern = compiled(pattern)?;
    Ok(Value::list(pattern.find(text, count).into_iter().map(Value::text).collect()))
}
