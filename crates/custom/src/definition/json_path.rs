//! JSONPath for printer columns, such as `.status.conditions[?(@.type=="Ready")].status`.

use std::cmp::Ordering;

use serde_json::Value;

/// The maximum number of matches kept after each step; further ones are dropped.
const VALUES_MAX: usize = 1000;
/// The maximum depth of the recursive descent `..`.
const DEPTH_MAX: usize = 64;
/// The maximum nesting depth of filters and quoted names.
const FILTERS_MAX: usize = 4;
/// The maximum number of values that one evaluation visits. Nested filters visit values repeatedly,
/// so the object's size does not bound the work.
const VISITS_MAX: usize = 10_000;

/// A parsed JSONPath. `steps` is `None` after a syntax error; such a path matches nothing.
#[derive(Debug, Clone, Default)]
pub(super) struct JsonPath {
    steps: Option<Vec<Step>>,
}

#[derive(Debug, Clone)]
enum Step {
    Field(String),
    Wildcard,
    Descendants,
    Slice(Option<i64>, Option<i64>, i64),
    Index(i64),
    /// A quoted name such as `['a.b']`, whose content is parsed as a path.
    Path(Vec<Self>),
    /// `[a,b]`: the matches of each step, concatenated.
    Union(Vec<Self>),
    Filter(Operand, Option<(Comparison, Operand)>),
}

#[derive(Debug, Clone, Copy)]
enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Debug, Clone)]
enum Operand {
    Literal(Value),
    Path(JsonPath),
}

impl JsonPath {
    /// Parses a path, with or without enclosing braces.
    pub(super) fn parse(text: &str) -> Self {
        Self::parse_nested(text, 0)
    }

    /// Parses a path that is nested in `filters` filters.
    fn parse_nested(text: &str, filters: usize) -> Self {
        let text = text.trim();
        let text = text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap_or(text);
        let text = text.strip_prefix(['$', '@']).unwrap_or(text);
        Self { steps: steps(text, filters) }
    }

    /// Whether the path parsed without a syntax error.
    pub(super) fn is_valid(&self) -> bool {
        self.steps.is_some()
    }

    /// The field names that the path starts with. It reads nothing outside the value that they name.
    pub(super) fn leading_fields(&self) -> Vec<&str> {
        let names = self.steps.iter().flatten().map_while(|step| match step {
            Step::Field(name) => Some(name.as_str()),
            _ => None,
        });
        names.collect()
    }

    /// Returns the first value in `object` that the path matches.
    pub(super) fn first<'v>(&self, object: &'v Value) -> Option<&'v Value> {
        self.evaluate(object, &mut Budget(VISITS_MAX))
    }

    fn evaluate<'v>(&self, object: &'v Value, budget: &mut Budget) -> Option<&'v Value> {
        let mut values = vec![object];
        for step in self.steps.as_ref()? {
            let mut next = Vec::new();
            for value in values {
                apply_step(step, value, &mut next, budget);
            }
            next.truncate(VALUES_MAX);
            values = next;
        }
        values.first().copied()
    }
}

/// The number of values that an evaluation may still visit. Once it is 0, nothing more matches.
struct Budget(usize);

impl Budget {
    /// Deducts `count` visits; returns `false` if fewer were left.
    fn spend(&mut self, count: usize) -> bool {
        let left = self.0.checked_sub(count);
        self.0 = left.unwrap_or(0);
        left.is_some()
    }
}

fn apply_step<'v>(step: &Step, value: &'v Value, out: &mut Vec<&'v Value>, budget: &mut Budget) {
    if !budget.spend(1) {
        return;
    }
    let items = value.as_array().map(Vec::as_slice).unwrap_or_default();
    match step {
        Step::Field(name) => out.extend(value.get(name)),
        Step::Wildcard => out.extend(children(value, budget)),
        Step::Descendants => descendants(value, out, budget, 0),
        Step::Index(index) => {
            out.extend(position(*index, items.len()).and_then(|at| items.get(at)));
        }
        Step::Path(steps) => {
            out.extend(steps.iter().try_fold(value, |value, step| {
                let mut next = Vec::new();
                apply_step(step, value, &mut next, budget);
                next.first().copied()
            }));
        }
        Step::Slice(from, to, by) => {
            // A slice with a bound outside the list matches nothing.
            let bound = |bound: Option<i64>, otherwise| {
                bound.map_or(Some(otherwise), |bound| position(bound, items.len()))
            };
            let (from, to) = (bound(*from, 0), bound(*to, items.len()));
            let by = usize::try_from(*by).unwrap_or(1).max(1);
            let items = from.zip(to).and_then(|(from, to)| items.get(from..to)).unwrap_or_default();
            out.extend(items.iter().step_by(by).take_while(|_| budget.spend(1)));
        }
        Step::Union(steps) => steps.iter().for_each(|step| apply_step(step, value, out, budget)),
        Step::Filter(left, right) => {
            out.extend(
                items.iter().filter(|item| filter_matches(left, right.as_ref(), item, budget)),
            );
        }
    }
}

fn position(index: i64, length: usize) -> Option<usize> {
    let length = i64::try_from(length).ok()?;
    usize::try_from(if index < 0 { index + length } else { index }).ok()
}

fn children<'v>(value: &'v Value, budget: &mut Budget) -> Vec<&'v Value> {
    match value {
        Value::Array(items) => items.iter().take_while(|_| budget.spend(1)).collect(),
        Value::Object(fields) if budget.spend(fields.len()) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(name, _)| *name);
            fields.into_iter().map(|(_, child)| child).collect()
        }
        _ => Vec::new(),
    }
}

fn descendants<'v>(value: &'v Value, out: &mut Vec<&'v Value>, budget: &mut Budget, depth: usize) {
    if depth > DEPTH_MAX || out.len() >= VALUES_MAX || !budget.spend(1) {
        return;
    }
    out.push(value);
    for child in children(value, budget) {
        descendants(child, out, budget, depth + 1);
    }
}

fn filter_matches<'v>(
    left: &'v Operand,
    right: Option<&'v (Comparison, Operand)>,
    item: &'v Value,
    budget: &mut Budget,
) -> bool {
    if !budget.spend(1) {
        return false;
    }
    let mut value = |operand: &'v Operand| match operand {
        Operand::Literal(value) => Some(value),
        Operand::Path(path) => path.evaluate(item, budget),
    };
    let Some((comparison, right)) = right else { return value(left).is_some() };
    let (Some(left), Some(right)) = (value(left), value(right)) else { return false };
    let order = match (left, right) {
        (Value::Number(left), Value::Number(right)) => {
            left.as_f64().zip(right.as_f64()).and_then(|(left, right)| left.partial_cmp(&right))
        }
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        // Lists and objects are not comparable, so they are unequal to everything.
        (Value::Array(_) | Value::Object(_), _) => None,
        _ => (left == right).then_some(Ordering::Equal),
    };
    match comparison {
        Comparison::Equal => order == Some(Ordering::Equal),
        Comparison::NotEqual => order != Some(Ordering::Equal),
        Comparison::Less => order.is_some_and(Ordering::is_lt),
        Comparison::LessOrEqual => order.is_some_and(Ordering::is_le),
        Comparison::Greater => order.is_some_and(Ordering::is_gt),
        Comparison::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
    }
}

fn steps(text: &str, filters: usize) -> Option<Vec<Step>> {
    let mut steps = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        rest = match first {
            '.' if rest.starts_with("..") => {
                steps.push(Step::Descendants);
                // After `..` comes a field name, unless `[` or `.` starts the next step.
                let after = rest.get(2..)?;
                if after.starts_with(['[', '.']) { after } else { name(after, &mut steps)? }
            }
            '.' => name(rest.get(1..)?, &mut steps)?,
            '[' => {
                let end = closing_bracket(rest)?;
                steps.push(bracket(rest.get(1..end)?, filters)?);
                rest.get(end + 1..)?
            }
            _ => name(rest, &mut steps)?,
        };
    }
    Some(steps)
}

/// Parses a field name, with backslash escapes, up to the next `.` or `[`; returns the rest.
fn name<'t>(text: &'t str, steps: &mut Vec<Step>) -> Option<&'t str> {
    let mut name = String::new();
    let mut characters = text.char_indices();
    let mut end = text.len();
    while let Some((at, character)) = characters.next() {
        match character {
            '\\' => name.push(characters.next()?.1),
            '.' | '[' => {
                end = at;
                break;
            }
            other => name.push(other),
        }
    }
    match name.as_str() {
        "*" => steps.push(Step::Wildcard),
        "" if end == text.len() => {}
        _ => steps.push(Step::Field(name)),
    }
    text.get(end..)
}

/// Returns the offset of the `]` that closes the `[` at the start of `text`.
fn closing_bracket(text: &str) -> Option<usize> {
    let (mut depth, mut quote) = (0_usize, None);
    for (at, character) in text.char_indices() {
        match (quote, character) {
            (Some(open), close) if open == close => quote = None,
            (Some(_), _) => {}
            (None, '\'' | '"') => quote = Some(character),
            (None, '[') => depth += 1,
            (None, ']') => {
                depth -= 1;
                if depth == 0 {
                    return Some(at);
                }
            }
            _ => {}
        }
    }
    None
}

fn quoted(text: &str) -> Option<String> {
    let inner = |quote| text.strip_prefix(quote).and_then(|rest| rest.strip_suffix(quote));
    inner('\'').or_else(|| inner('"')).map(str::to_owned)
}

fn bracket(text: &str, filters: usize) -> Option<Step> {
    let text = text.trim();
    if text == "*" {
        return Some(Step::Wildcard);
    }
    if let Some(filter) = text.strip_prefix("?(").and_then(|rest| rest.strip_suffix(')')) {
        return (filters < FILTERS_MAX).then(|| filter_step(filter, filters + 1))?;
    }
    if let Some(name) = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')) {
        return (filters < FILTERS_MAX)
            .then(|| steps(&format!(".{name}"), filters + 1))?
            .map(Step::Path);
    }
    if text.contains(',') {
        let steps = text.split(',').map(|text| bracket(text, filters));
        return Some(Step::Union(steps.collect::<Option<_>>()?));
    }
    if text.contains(':') {
        let bounds = text.split(':').map(|bound| match bound.trim() {
            "" => Some(None),
            bound => bound.parse::<i64>().ok().map(Some),
        });
        let bounds: Vec<Option<i64>> = bounds.collect::<Option<_>>()?;
        let bound = |index: usize| bounds.get(index).copied().flatten();
        return Some(Step::Slice(bound(0), bound(1), bound(2).unwrap_or(1)));
    }
    if text.is_empty() { Some(Step::Index(0)) } else { text.parse().ok().map(Step::Index) }
}

fn filter_step(text: &str, filters: usize) -> Option<Step> {
    let operators = [
        ("==", Comparison::Equal),
        ("!=", Comparison::NotEqual),
        ("<=", Comparison::LessOrEqual),
        (">=", Comparison::GreaterOrEqual),
        ("<", Comparison::Less),
        (">", Comparison::Greater),
    ];
    for (operator, comparison) in operators {
        if let Some((left, right)) = text.split_once(operator) {
            let right = operand(right, filters)?;
            return Some(Step::Filter(operand(left, filters)?, Some((comparison, right))));
        }
    }
    Some(Step::Filter(operand(text, filters)?, None))
}

fn operand(text: &str, filters: usize) -> Option<Operand> {
    let text = text.trim();
    if let Some(text) = quoted(text) {
        return Some(Operand::Literal(text.into()));
    }
    if text.starts_with(['@', '$', '.']) {
        return Some(Operand::Path(JsonPath::parse_nested(text, filters)));
    }
    api::json::parse(text.as_bytes()).map(Operand::Literal)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn returns_the_first_match() {
        let object = json!({"a": {"b.c": 1, "d": [1, 2, {"e": "x"}]},
            "conditions": [{"type": "A", "n": 1}, {"type": "Ready", "status": "True", "n": 2}]});
        for (path, value) in [
            (".a.d[1]", json!(2)),
            (".a.d[-1].e", json!("x")),
            (r".a.b\.c", json!(1)),
            (r".a['b\.c']", json!(1)),
            (".a['d'][0]", json!(1)),
            ("{.a.d[*]}", json!(1)),
            (".a.d[1:2]", json!(2)),
            (r#".conditions[?(@.type=="Ready")].status"#, json!("True")),
            (".conditions[?(@.n>1)].type", json!("Ready")),
            (".conditions[?(@.status)].n", json!(2)),
            ("..e", json!("x")),
        ] {
            assert_eq!(JsonPath::parse(path).first(&object), Some(&value), "{path}");
        }
        for path in [".z", ".a.d[9]", ".a.d[1:9]", ".a['b.c']", ".a[", ".a.d[?(@.x==)]"] {
            assert_eq!(JsonPath::parse(path).first(&object), None, "{path}");
        }
    }

    #[test]
    fn too_deeply_nested_filters_match_nothing() {
        let text = format!("{}.a{}", ".a[?(@".repeat(100_000), ")]".repeat(100_000));
        let object = json!({"a": [{"a": [{"a": 1}]}]});
        assert_eq!(JsonPath::parse(&text).first(&object), None);
        let twice = ".a[?(@.a[?(@.a)])]";
        assert_eq!(JsonPath::parse(twice).first(&object), Some(&object["a"][0]));
    }

    #[test]
    fn evaluation_stops_at_the_visit_limit() {
        let object = json!({"a": vec![json!({"a": vec![json!([{"b": 1}]); 40]}); 300]});
        let mut budget = Budget(VISITS_MAX);
        let path = JsonPath::parse("..[?(@..[?(@..[?(@.z)])])]");
        assert_eq!(path.evaluate(&object, &mut budget), None);
        assert_eq!(budget.0, 0);
        // A path that stays within the budget still matches in the same object.
        let path = JsonPath::parse(".a[299].a[39][?(@.b==1)].b");
        assert_eq!(path.first(&object), Some(&json!(1)));
    }
}
