//! JSONPath for printer columns, such as `.status.conditions[?(@.type=="Ready")].status`.
//!
//! As in client-go, a missing field is skipped, but a mismatch such as an index out of range, or a
//! comparison of a string with a number, fails the whole path. The cell is then empty.

pub(crate) mod syntax;

use std::cmp::Ordering;

use serde_json::Value;

/// The maximum number of matches kept after each step; further ones are dropped.
const VALUES_MAX: usize = 1000;
/// The maximum depth of the recursive descent `..`.
const DEPTH_MAX: usize = 64;
/// The maximum number of values that one evaluation visits. Unions and `..` visit values
/// repeatedly, so the object's size does not bound the work.
const VISITS_MAX: usize = 50_000;

/// A parsed JSONPath. `steps` is `None` after a syntax error; such a path matches nothing.
#[derive(Debug, Clone, Default)]
pub(super) struct JsonPath {
    steps: Option<Vec<PathStep>>,
}

#[derive(Debug, Clone)]
enum PathStep {
    Field(String),
    Wildcard,
    Descendants,
    Slice(Option<i64>, Option<i64>, i64),
    Index(i64),
    /// A quoted name such as `['a.b']`, whose content is parsed as a path.
    Path(Vec<Self>),
    /// `[a,b]`: the matches of each step, concatenated.
    Union(Vec<Self>),
    Filter(Vec<Self>, Option<(Comparison, Vec<Self>)>),
    Literal(Value),
    /// An unquoted word other than `true` and `false`. It parses, but fails when it is evaluated.
    Unknown,
}

#[derive(Debug, Clone, Copy)]
enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    /// An operator such as `=`. It parses, but fails when it is evaluated.
    Unknown,
}

impl JsonPath {
    /// Parses a path, with or without enclosing braces.
    pub(super) fn parse(text: &str) -> Self {
        Self { steps: syntax::steps(text.strip_prefix('{').unwrap_or(text), false) }
    }

    /// Whether the path parsed without a syntax error.
    pub(super) fn is_valid(&self) -> bool {
        self.steps.is_some()
    }

    /// The field names that the path starts with. The path reads nothing outside that nested field.
    pub(super) fn leading_fields(&self) -> Vec<&str> {
        let names = self.steps.iter().flatten().map_while(|step| match step {
            PathStep::Field(name) => Some(name.as_str()),
            _ => None,
        });
        names.collect()
    }

    /// How many items of the list at [`Self::leading_fields`] the path needs, if it goes on with an
    /// index from the start.
    pub(super) fn leading_items(&self) -> Option<usize> {
        match self.steps.iter().flatten().find(|step| !matches!(step, PathStep::Field(_)))? {
            PathStep::Index(index) => usize::try_from(*index).ok()?.checked_add(1),
            _ => None,
        }
    }

    /// Returns the first value that the path matches in `object`.
    pub(super) fn first<'v>(&'v self, object: &'v Value) -> Option<&'v Value> {
        PathSearch { visits_left: VISITS_MAX }
            .all(self.steps.as_ref()?, vec![object])?
            .first()
            .copied()
    }
}

/// The state of one evaluation of a path. Its methods return `None` if the path fails, or if the
/// evaluation has visited too many values.
struct PathSearch {
    visits_left: usize,
}

impl PathSearch {
    fn visit(&mut self, count: usize) -> Option<()> {
        let left = self.visits_left.checked_sub(count);
        self.visits_left = left.unwrap_or(0);
        left.map(drop)
    }

    fn all<'v>(
        &mut self,
        steps: &'v [PathStep],
        mut values: Vec<&'v Value>,
    ) -> Option<Vec<&'v Value>> {
        for step in steps {
            values = self.step(step, &values)?;
            values.truncate(VALUES_MAX);
        }
        Some(values)
    }

    fn step<'v>(&mut self, step: &'v PathStep, values: &[&'v Value]) -> Option<Vec<&'v Value>> {
        self.visit(1 + values.len())?;

        let mut found = Vec::new();
        match step {
            PathStep::Field(name) => {
                found.extend(values.iter().filter_map(|value| value.get(name)));
            }
            PathStep::Wildcard => {
                for value in values {
                    found.extend(self.children(value)?);
                }
            }
            PathStep::Descendants => {
                for value in values {
                    self.descendants(value, &mut found, 0)?;
                }
            }
            PathStep::Index(index) => {
                for value in values.iter().filter(|value| !value.is_null()) {
                    let items = value.as_array()?;
                    found.push(items.get(position(*index, items.len())?)?);
                }
            }
            PathStep::Slice(from, to, by) => return self.slices(values, *from, *to, *by),
            PathStep::Path(steps) => return self.all(steps, values.to_vec()),
            PathStep::Union(steps) => {
                for step in steps {
                    found.extend(self.step(step, values)?);
                }
            }
            PathStep::Filter(left, right) => {
                for value in values {
                    for item in value.as_array()? {
                        found.extend(
                            self.passes_filter(item, left, right.as_ref())?.then_some(item),
                        );
                    }
                }
            }
            PathStep::Literal(value) => found.push(value),
            PathStep::Unknown => return None,
        }
        Some(found)
    }

    fn slices<'v>(
        &mut self,
        values: &[&'v Value],
        from: Option<i64>,
        to: Option<i64>,
        by: i64,
    ) -> Option<Vec<&'v Value>> {
        let mut found = Vec::new();
        for value in values.iter().filter(|value| !value.is_null()) {
            let items = value.as_array()?;
            let from = position(from.unwrap_or(0), items.len())?;
            let to = to.map_or(Some(items.len()), |to| position(to, items.len()))?;
            if from == to {
                // client-go skips the remaining lists once a slice is empty.
                break;
            }
            let by = usize::try_from(by).ok().filter(|by| *by > 0)?;
            let taken = items.get(from..to)?.iter().step_by(by).take(VALUES_MAX);
            self.visit(taken.len())?;
            found.extend(taken);
        }
        Some(found)
    }

    fn children<'v>(&mut self, value: &'v Value) -> Option<Vec<&'v Value>> {
        let children: Vec<&Value> = match value {
            Value::Array(items) => items.iter().take(VALUES_MAX).collect(),
            Value::Object(fields) => {
                crate::schema::sorted(fields).into_iter().map(|(_, child)| child).collect()
            }
            _ => Vec::new(),
        };
        self.visit(children.len())?;
        Some(children)
    }

    /// Adds `value` and its descendants to `found`, except for values without children.
    fn descendants<'v>(
        &mut self,
        value: &'v Value,
        found: &mut Vec<&'v Value>,
        depth: usize,
    ) -> Option<()> {
        if depth > DEPTH_MAX || found.len() >= VALUES_MAX {
            return Some(());
        }
        let children = self.children(value)?;
        if !children.is_empty() {
            found.push(value);
        }
        children.into_iter().try_for_each(|child| self.descendants(child, found, depth + 1))
    }

    fn passes_filter(
        &mut self,
        item: &Value,
        left: &[PathStep],
        right: Option<&(Comparison, Vec<PathStep>)>,
    ) -> Option<bool> {
        self.visit(1)?;
        let Some((comparison, right)) = right else { return self.exists(item, left) };
        let left = match self.all(left, vec![item])?[..] {
            [] => return Some(false),
            [left] => left,
            _ => return None,
        };
        match self.all(right, vec![item])?[..] {
            [] => Some(false),
            [right] => compare(left, *comparison, right),
            _ => None,
        }
    }

    /// Evaluates a filter without a comparison. If a step fails, such as an index out of range,
    /// client-go takes the values before that step as the result.
    fn exists<'v>(&mut self, item: &'v Value, steps: &'v [PathStep]) -> Option<bool> {
        let mut values = vec![item];
        for step in steps {
            let Some(found) = self.all(std::slice::from_ref(step), values.clone()) else { break };
            values = found;
        }
        // A step also fails when no visits are left, which must fail the whole path.
        (self.visits_left > 0).then_some(!values.is_empty())
    }
}

fn position(index: i64, length: usize) -> Option<usize> {
    let length = i64::try_from(length).ok()?;
    usize::try_from(if index < 0 { index + length } else { index }).ok()
}

/// Returns `None` unless both operands are scalars of the same type that support the comparison.
/// Integers and floats count as different types.
fn compare(left: &Value, comparison: Comparison, right: &Value) -> Option<bool> {
    let order = match (left, right) {
        (Value::Number(left), Value::Number(right)) => match (left.as_i64(), right.as_i64()) {
            (Some(left), Some(right)) => left.cmp(&right),
            (None, None) => left.as_f64()?.partial_cmp(&right.as_f64()?)?,
            _ => return None,
        },
        (Value::String(left), Value::String(right)) => left.cmp(right),
        (Value::Bool(left), Value::Bool(right))
            if matches!(comparison, Comparison::Equal | Comparison::NotEqual) =>
        {
            left.cmp(right)
        }
        _ => return None,
    };

    let holds: fn(Ordering) -> bool = match comparison {
        Comparison::Equal => Ordering::is_eq,
        Comparison::NotEqual => Ordering::is_ne,
        Comparison::Less => Ordering::is_lt,
        Comparison::LessOrEqual => Ordering::is_le,
        Comparison::Greater => Ordering::is_gt,
        Comparison::GreaterOrEqual => Ordering::is_ge,
        Comparison::Unknown => return None,
    };
    Some(holds(order))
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
    fn an_index_cannot_have_a_plus_sign() {
        for path in [".a[+1]", ".a[0:+1]", ".a[0,+1]"] {
            assert!(!JsonPath::parse(path).is_valid(), "{path}");
        }
    }

    /// The expected cells come from kube-apiserver 1.34.3.
    #[test]
    fn a_mismatch_anywhere_empties_the_cell() {
        let object = json!({"m": {"a": 1}, "a b": 2, "s": "text",
            "c": [{"type": "A", "n": 1, "ok": true}, {"type": "B", "n": 2.5}, {"n": 3}],
            "mixed": [{"v": "x"}, {"v": 1}], "lists": [{"x": [1]}, {"x": []}],
            "odd": [{"k": "a==b", "r": 1}, {"k": "a)b", "r": 2}]});
        for (path, value) in [
            (r#".c[?(@.type != "A")].n"#, Some(json!(2.5))),
            (".c[?(@.ok==true)].n", Some(json!(1))),
            (r#".odd[?(@.k=="a==b")].r"#, Some(json!(1))),
            (r#".odd[?(@.k=="a)b")].r"#, Some(json!(2))),
            (".m .a ", Some(json!(1))),
            (r".a\ b", Some(json!(2))),
            (".m['b', 'a']", Some(json!(1))),
            (".m.*", Some(json!(1))),
            (".s}/{.m", Some(json!("text"))),
            (".m[*]", None),
            (".m.", None),
            (".c[?(@.n==1)].type", None),
            (r#".c[?(@.ok=="true")].n"#, None),
            (r#".c[?(@.type="A")].n"#, None),
            (".c[?(@.type==A)].n", None),
            (r#".mixed[?(@.v=="x")].v"#, None),
            (".lists[*].x[0]", None),
            (".c[9,0].n", None),
            (".c[::0].n", None),
        ] {
            let parsed = JsonPath::parse(path);
            assert_eq!(
                (parsed.is_valid(), parsed.first(&object)),
                (true, value.as_ref()),
                "{path}"
            );
        }
    }

    /// The expected cells come from kube-apiserver 1.34.3.
    #[test]
    fn a_filter_without_a_comparison_keeps_an_item_on_which_its_path_fails() {
        let object = json!({"l": [{"n": "absent"}, {"n": "null", "x": null},
            {"n": "empty", "x": [], "s": "a"}, {"n": "full", "x": [1], "a": 1}]});
        for (filter, name) in [
            ("@.x[0]", Some("empty")),
            ("@.x[-1].y", Some("empty")),
            ("@.x[0:2]", Some("empty")),
            ("@.x[0,1]", Some("empty")),
            ("@.s[0]", Some("empty")),
            ("@.x[*]", Some("full")),
            ("@.y[0]", None),
            ("@.x[0]==1", None),
            ("@.a==@.x[0]", Some("full")),
        ] {
            let path = JsonPath::parse(&format!(".l[?({filter})].n"));
            assert_eq!(path.first(&object).and_then(Value::as_str), name, "{filter}");
        }
    }

    #[test]
    fn a_string_has_the_escapes_of_go() {
        let path = |string: &str| JsonPath::parse(&format!(".l[?(@.k=={string})].k"));
        for (string, text) in [
            (r#""\a\b\f\n\r\t\v""#, "\x07\x08\x0c\n\r\t\x0b"),
            (r#""\x41\101\u00fc\U0001F600ü""#, "AAü😀ü"),
            (r#""\xc3\274""#, "ü"),
            (r#""\"\\'""#, "\"\\'"),
            (r#"'\'"'"#, "'\""),
        ] {
            let object = json!({"l": [{"k": "other"}, {"k": text}]});
            assert_eq!(path(string).first(&object), Some(&json!(text)), "{string}");
        }
        for inside in [r"\.", r"\'", r"\x4", r"\x+4", r"\400", r"\8", r"\ud800", r"\u00ü", r"a\\"]
        {
            assert!(!path(&format!("\"{inside}\"")).is_valid(), "{inside}");
        }
    }

    #[test]
    fn what_client_go_cannot_parse_is_invalid() {
        let nested = format!("{}.a{}", ".a[?(@".repeat(100_000), ")]".repeat(100_000));
        let both = r#".c[?(@.type=="A" && @.n==1)].n"#;
        for path in
            [both, &nested, r#".m["a"]"#, ".s,.f", ".s | x", ".l[ 0 ]", "..*", ".c[?(@.n==)]"]
        {
            assert!(!JsonPath::parse(path).is_valid(), "{path:.40}");
        }
    }

    #[test]
    fn a_long_list_has_its_first_item_and_repeated_visits_are_limited() {
        let object = json!({"a": vec![json!({"b": [1]}); 20_000]});
        assert_eq!(JsonPath::parse(".a[*].b[0]").first(&object), Some(&json!(1)));
        let repeated = format!(".a[{}].b", vec![":"; 200].join(","));
        assert_eq!(JsonPath::parse(&repeated).first(&object), None);
    }
}
