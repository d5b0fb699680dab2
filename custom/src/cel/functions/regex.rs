//! Regular expressions. Those that are written out were compiled with the expression.

use std::cell::Cell;
use std::sync::Arc;

use super::{Evaluated, mismatch};
use crate::cel::effort;
use crate::cel::eval::EvalError;
use crate::cel::value::Value;
use crate::pattern::{Pattern, PatternError};

/// The steps that it takes to compile an expression: an ordinary one, a large one, and each byte.
const COMPILE_STEPS: usize = 10_000;
const LARGE_COMPILE_STEPS: usize = 10_000_000;
const BYTE_STEPS: usize = 500;

thread_local! {
    /// A rule mostly tries one expression on many texts.
    static LAST: Cell<Option<Arc<Pattern>>> = const { Cell::new(None) };
}

fn compiled(pattern: &Value<'_>) -> Result<Arc<Pattern>, EvalError> {
    match pattern {
        Value::Pattern(pattern) => Ok(Arc::clone(&pattern.0)),
        Value::Text(text) => {
            let last = LAST.take().filter(|last| last.text == **text);
            let pattern = last.map_or_else(|| compile(text), Ok)?;
            LAST.set(Some(Arc::clone(&pattern)));
            Ok(pattern)
        }
        _ => Err(EvalError::NoSuchOverload),
    }
}

fn compile(text: &str) -> Result<Arc<Pattern>, EvalError> {
    effort::take(COMPILE_STEPS + BYTE_STEPS * text.len())?;
    let mut pattern = Pattern::compile_small(text);
    if pattern.as_ref().is_err_and(PatternError::is_of_size) {
        effort::take(LARGE_COMPILE_STEPS)?;
        pattern = Pattern::compile(text);
    }
    pattern.map(Arc::new).map_err(|error| EvalError::message(error.to_string()))
}

pub(super) fn matches<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text), pattern] = args else { return mismatch() };
    Ok(Value::Bool(compiled(pattern)?.is_match(text)))
}

pub(super) fn find<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text), pattern] = args else { return mismatch() };
    let pattern = compiled(pattern)?;
    Ok(Value::text(pattern.regex.find(text).map(|found| found.as_str()).unwrap_or_default()))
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
    let found = pattern.regex.find_iter(text).take(count);
    Ok(Value::list(found.map(|found| Value::text(found.as_str())).collect()))
}
