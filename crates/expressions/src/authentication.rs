//! CEL in an `AuthenticationConfiguration`: expressions over the claims of a JWT, or over the user
//! mapped from them.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use features::{Change, Release};
use serde_json::{Number, Value as Json, json};

use crate::cel::Value;
use crate::cel::{ANY, Dialect, Program, Type, Variable};
use crate::declared::{map, user_info};

/// The cost limit of one evaluation.
const COST_MAX: u64 = 1_000_000;

static CLAIMS: LazyLock<Type> = LazyLock::new(|| map(Type::Opaque(ANY)));
static UNTYPED: LazyLock<Type> = LazyLock::new(Type::anything);
static USER: LazyLock<Type> = LazyLock::new(user_info);

/// The variable that an expression can refer to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// `claims`: the claims of a token.
    Claims,
    /// `user`: the user mapped from the claims.
    User,
}

impl Subject {
    fn variable(self) -> (&'static str, &'static Type) {
        match self {
            Self::Claims => ("claims", &CLAIMS),
            Self::User => ("user", &USER),
        }
    }
}

/// The result type that an expression must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wanted {
    /// A bool, checked at compile time.
    Condition,
    /// A string or a list of strings, checked on evaluation.
    Texts,
}

/// A compiled expression. Clones share the program.
#[derive(Debug, Clone)]
pub struct Expression {
    text: String,
    subject: Subject,
    program: Arc<Program>,
    /// Whether claim names are unescaped, so that `claims.a__dash__b` selects the claim `a-b`.
    unescapes: bool,
}

impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        (&self.text, self.subject) == (&other.text, other.subject)
    }
}

impl Eq for Expression {}

/// The input of an expression: claims or a user.
#[derive(Debug, Clone)]
pub struct Seen {
    subject: Subject,
    value: Json,
}

impl Seen {
    /// The claims of a token. All numbers become doubles, as in kube-apiserver.
    #[must_use]
    pub fn claims(mut claims: Json) -> Self {
        float(&mut claims);
        Self { subject: Subject::Claims, value: claims }
    }

    /// A user.
    #[must_use]
    pub fn user(
        name: &str,
        uid: &str,
        groups: &[String],
        extra: &BTreeMap<String, Vec<String>>,
    ) -> Self {
        let value = json!({ "username": name, "uid": uid, "groups": groups, "extra": extra });
        Self { subject: Subject::User, value }
    }
}

fn float(json: &mut Json) {
    match json {
        Json::Number(number) => {
            if let Some(float) = number.as_f64().and_then(Number::from_f64) {
                *number = float;
            }
        }
        Json::Array(items) => items.iter_mut().for_each(float),
        Json::Object(members) => members.values_mut().for_each(float),
        Json::Null | Json::Bool(_) | Json::String(_) => {}
    }
}

impl Expression {
    /// Compiles an expression.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message for the compile error.
    pub fn compile(
        text: &str,
        subject: Subject,
        wanted: Wanted,
        release: Release,
    ) -> Result<Self, String> {
        let (name, value_type) = subject.variable();
        let variable = Variable { name: name.to_owned(), value_type: value_type.clone() };
        let program = Program::compile(text, &[variable], Dialect::Plain, release)
            .map_err(|error| error.to_string())?;
        if wanted == Wanted::Condition && !matches!(program.result_type, Type::Bool) {
            return Err("must evaluate to bool".to_owned());
        }
        let unescapes = release.has(Change::EscapedClaimNames);
        Ok(Self { text: text.to_owned(), subject, program: Arc::new(program), unescapes })
    }

    /// The source of the expression.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the expression selects this field of its variable, as in `claims.email`.
    #[must_use]
    pub fn names(&self, member: &str) -> bool {
        self.program.uses_member(0, member)
    }

    /// Evaluates a validation rule.
    ///
    /// # Errors
    ///
    /// Evaluation fails, or the result is not a bool.
    pub fn holds(&self, seen: &Seen) -> Result<bool, String> {
        match self.evaluate(seen)? {
            Value::Bool(holds) => Ok(holds),
            _ => Err("validation expression must return a boolean".to_owned()),
        }
    }

    /// Evaluates to one string. `what` names the mapping in the error message.
    ///
    /// # Errors
    ///
    /// Evaluation fails, or the result is not a string.
    pub fn one_text(&self, seen: &Seen, what: &str) -> Result<String, String> {
        match self.evaluate(seen)? {
            Value::Text(text) => Ok(text.as_ref().to_owned()),
            _ => Err(format!("{what} claim expression must return a string")),
        }
    }

    /// Evaluates to a list of strings, dropping empty ones.
    ///
    /// # Errors
    ///
    /// Evaluation fails, or the result is not a string, a list of strings or `null`.
    pub fn texts(&self, seen: &Seen) -> Result<Vec<String>, String> {
        let wrong = || "expression must return a string or a list of strings".to_owned();
        let texts: Vec<String> = match self.evaluate(seen)? {
            Value::Null => Vec::new(),
            Value::Text(text) => vec![text.as_ref().to_owned()],
            list @ (Value::List(_) | Value::JsonList(..) | Value::TokenList(_)) => {
                let items = list.elements().map_err(|_| wrong())?;
                let text = |item: &Value<'_>| match item {
                    Value::Text(text) => Ok(text.as_ref().to_owned()),
                    _ => Err(wrong()),
                };
                items.iter().map(text).collect::<Result<_, _>>()?
            }
            _ => return Err(wrong()),
        };
        Ok(texts.into_iter().filter(|text| !text.is_empty()).collect())
    }

    fn evaluate<'v>(&'v self, seen: &'v Seen) -> Result<Value<'v>, String> {
        let failed = |why: &dyn std::fmt::Display| {
            format!("expression '{}' resulted in error: {why}", self.text)
        };
        if seen.subject != self.subject {
            return Err(failed(&"no such attribute"));
        }
        let value = if self.unescapes {
            Value::of_token(&seen.value)
        } else {
            Value::of_json(&seen.value, &UNTYPED)
        };
        let value = value.map_err(|error| failed(&error))?;
        let (value, _) = self.program.evaluate(vec![value], None, COST_MAX);
        value.map_err(|error| failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_claims(text: &str) -> Expression {
        Expression::compile(text, Subject::Claims, Wanted::Texts, Release::default()).unwrap()
    }

    fn claims() -> Seen {
        Seen::claims(json!({
            "sub": "alice", "roles": ["a", "", "b"], "n": 1, "email": null,
            "nested": { "x": "y" },
        }))
    }

    #[test]
    fn claims_become_texts() {
        for (text, texts) in [
            ("claims.sub", vec!["alice"]),
            ("claims.roles", vec!["a", "b"]),
            ("dyn(claims.roles).map(r, 'x:' + r)", vec!["x:a", "x:", "x:b"]),
            ("claims.?missing.orValue('')", vec![]),
            ("claims.?missing.orValue([])", vec![]),
            ("claims.email", vec![]),
            ("'a' + claims.nested.x", vec!["ay"]),
            ("has(claims.n) ? claims['sub'] : 'none'", vec!["alice"]),
        ] {
            assert_eq!(of_claims(text).texts(&claims()).unwrap(), texts, "{text}");
        }

        let wrong = "expression must return a string or a list of strings";
        assert_eq!(of_claims("claims.n").texts(&claims()).unwrap_err(), wrong);
        assert_eq!(of_claims("[claims.n]").texts(&claims()).unwrap_err(), wrong);
        assert_eq!(
            of_claims("claims.missing").texts(&claims()).unwrap_err(),
            "expression 'claims.missing' resulted in error: no such key: missing"
        );
        assert_eq!(
            of_claims("claims.n").one_text(&claims(), "username").unwrap_err(),
            "username claim expression must return a string"
        );
    }

    #[test]
    fn numbers_of_claims_are_floating_point_numbers() {
        assert_eq!(
            of_claims("string(type(claims.n) == double)").texts(&claims()).unwrap(),
            ["true"]
        );
    }

    #[test]
    fn conditions_are_type_checked_at_compile_time() {
        let compile = |text, subject| {
            Expression::compile(text, subject, Wanted::Condition, Release::default())
        };
        assert_eq!(compile("claims.sub", Subject::Claims).unwrap_err(), "must evaluate to bool");
        let rule = compile("user.groups.exists(g, g == 'dev')", Subject::User).unwrap();
        let user = |groups: &[String]| Seen::user("alice", "", groups, &BTreeMap::new());
        assert_eq!(rule.holds(&user(&["dev".to_owned()])), Ok(true));
        assert_eq!(rule.holds(&user(&[])), Ok(false));
        let extra = compile("'a' in user.extra && user.uid == ''", Subject::User).unwrap();
        assert_eq!(extra.holds(&user(&[])), Ok(false));
        assert!(compile("user.name == ''", Subject::User).is_err());
        assert!(compile("claims.sub == ''", Subject::User).is_err());
    }

    #[test]
    fn directly_selected_claims_are_detected() {
        for text in ["claims.email", "claims.?email.orValue('')", "has(claims.email) ? 'a' : 'b'"] {
            assert!(of_claims(text).names("email"), "{text}");
        }
        assert!(!of_claims("claims.nested.email").names("email"));
        assert!(!of_claims("claims['email']").names("email"));
    }

    /// The expected results come from kube-apiserver 1.34.3 and 1.33.4; `None` is an error.
    #[test]
    fn claims_are_found_by_their_escaped_names_since_1_34() {
        let token = Seen::claims(json!({
            "sub": "alice", "is-x": true, "a.b/c": 1, "a__b": 1, "namespace": 1, "lit__dash__x": 1,
            "c__foo__d": 1, "n": 0, "l": [{ "k-1": 1 }],
            "m": { "k-1": 1, "lit__dash__x": 1, "c__foo__d": 1, "in": { "d.e": 1 } },
        }));

        let yes = Some(true);
        let no = Some(false);
        for (text, now, before) in [
            ("has(claims.is__dash__x)", yes, no),
            ("claims['is__dash__x'] == true", yes, None),
            ("claims['is-x'] == true", yes, yes),
            ("claims.?is__dash__x.hasValue()", yes, no),
            ("claims[?'is__dash__x'].hasValue()", yes, no),
            ("has(claims.a__dot__b__slash__c)", yes, no),
            ("has(claims.a__underscores__b)", yes, no),
            ("has(claims.a__b)", yes, yes),
            ("has(claims.__namespace__)", yes, no),
            ("has(claims.namespace)", yes, yes),
            ("has(claims.lit__dash__x)", no, yes),
            ("has(claims.lit__underscores__dash__underscores__x)", yes, no),
            ("has(claims.c__foo__d)", no, yes),
            ("has(claims.m.c__foo__d)", yes, yes),
            ("has(claims.m.k__dash__1)", yes, no),
            ("has(claims.m.__in__.d__dot__e)", yes, None),
            ("has(claims.l[claims.n].k__dash__1)", yes, no),
            ("has(claims.l.first().value().k__dash__1)", yes, no),
            ("'k__dash__1' in claims.m", no, no),
            ("'lit__dash__x' in claims.m", yes, yes),
            ("dyn(claims.l).exists(x, has(x.k__dash__1))", no, no),
            ("dyn(claims.l).exists(i, x, has(x.k__dash__1))", yes, no),
            ("dyn(claims.m).exists(k, v, k == 'in' && has(v.d__dot__e))", no, no),
            ("claims.exists(k, k == 'alice')", yes, no),
            ("'is-x' in claims", None, yes),
            ("size(claims) > 3", None, yes),
        ] {
            for (release, expected) in [("1.34", now), ("1.37", now), ("1.33", before)] {
                let release = Release::all().find(|it| it.to_string() == release).unwrap();
                let rule = Expression::compile(text, Subject::Claims, Wanted::Condition, release);
                assert_eq!(rule.unwrap().holds(&token).ok(), expected, "{text} in {release}");
            }
        }
    }

    #[test]
    fn claims_are_no_map_and_are_compared_by_escaped_names() {
        let token = Seen::claims(json!({ "d": { "a-b": "y" }, "e": { "a__dash__b": "y" } }));
        for (text, expected) in [
            ("type(claims) == map", false),
            ("type(claims.d) == map", true),
            ("claims == claims", true),
            ("claims.d == claims.d", true),
            ("{'a-b': 'y'} == claims.d", true),
            ("{'a__dash__b': 'y'} == claims.d", true),
            ("claims.e == claims.e", false),
        ] {
            let rule =
                Expression::compile(text, Subject::Claims, Wanted::Condition, Release::default())
                    .unwrap();
            assert_eq!(rule.holds(&token), Ok(expected), "{text}");
        }
    }

    #[test]
    fn all_claims_cannot_be_tested_for_equality_with_a_map() {
        for (text, expected) in [
            ("!(claims == {})", None),
            ("claims == claims.nested", None),
            ("claims != {}", Some(true)),
            ("{} == claims", Some(false)),
            ("dyn(claims) == null", Some(false)),
        ] {
            let rule =
                Expression::compile(text, Subject::Claims, Wanted::Condition, Release::default())
                    .unwrap();
            assert_eq!(rule.holds(&claims()).ok(), expected, "{text}");
        }
    }

    #[test]
    fn the_extra_values_of_a_user_are_found_by_their_escaped_names() {
        let extra = BTreeMap::from([("example.com/k".to_owned(), vec!["v".to_owned()])]);
        let user = Seen::user("alice", "", &[], &extra);
        for (text, expected) in [
            ("user.extra.example__dot__com__slash__k == ['v']", true),
            ("user.extra['example.com/k'] == ['v']", true),
            ("'example__dot__com__slash__k' in user.extra", false),
            ("optional.ofNonZeroValue(user.groups).hasValue()", true),
        ] {
            let rule =
                Expression::compile(text, Subject::User, Wanted::Condition, Release::default())
                    .unwrap();
            assert_eq!(rule.holds(&user), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_claim_has_the_type_any() {
        let no_range = "expression of type 'any' cannot be range of a comprehension";
        for (text, problem) in [
            ("claims.t.map(t, t)", no_range),
            ("claims['t'].exists(t, true)", no_range),
            ("claims.?t.orValue([]).map(t, t)", no_range),
            ("(has(claims.t) ? [] : claims.t).map(t, t)", no_range),
            ("['x', claims.a]", "expected type 'string' but found 'any'"),
            ("[claims.a, claims.b.c]", "expected type 'any' but found 'dyn'"),
            ("[[claims.a], ['x']]", "expected type 'list(any)' but found 'list(string)'"),
            ("'%s'.format([claims.a])", "was given google.protobuf.Any"),
        ] {
            let error =
                Expression::compile(text, Subject::Claims, Wanted::Texts, Release::default())
                    .unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }

        for text in [
            "claims.a.b.map(t, t)",
            "claims.a[0].map(t, t)",
            "claims.?t.orValue(dyn([])).map(t, t)",
            "(claims.a + claims.b).map(t, t)",
            "claims.t.split(',').map(t, t)",
            "[claims.a, claims.b]",
            "claims.a && true",
        ] {
            of_claims(text);
        }
    }
}
