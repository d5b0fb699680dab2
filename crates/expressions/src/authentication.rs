//! CEL in an `AuthenticationConfiguration`: expressions over the claims of a JWT, or over the user
//! mapped from them.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde_json::{Number, Value as Json, json};

use crate::cel::{Program, Type, Value, Variable};
use crate::declared::{map, user_info};

/// The cost limit of one evaluation. kube-apiserver has none here.
const COST_MAX: u64 = 1_000_000;

static CLAIMS: LazyLock<Type> = LazyLock::new(|| map(Type::anything()));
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
    pub fn compile(text: &str, subject: Subject, wanted: Wanted) -> Result<Self, String> {
        let (name, value_type) = subject.variable();
        let variable = Variable { name: name.to_owned(), value_type: value_type.clone() };
        let program = Program::compile(text, &[variable]).map_err(|error| error.to_string())?;
        if wanted == Wanted::Condition && !matches!(program.result_type, Type::Bool) {
            return Err("must evaluate to bool".to_owned());
        }
        Ok(Self { text: text.to_owned(), subject, program: Arc::new(program) })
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
            Value::List(items) => {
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
        let (_, value_type) = self.subject.variable();
        let value = Value::of_json(&seen.value, value_type).map_err(|error| failed(&error))?;
        let (value, _) = self.program.evaluate(vec![value], COST_MAX);
        value.map_err(|error| failed(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_claims(text: &str) -> Expression {
        Expression::compile(text, Subject::Claims, Wanted::Texts).unwrap()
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
            ("claims.roles.map(r, 'x:' + r)", vec!["x:a", "x:", "x:b"]),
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
    fn conditions_are_known_to_be_some_beforehand() {
        let compile = |text, subject| Expression::compile(text, subject, Wanted::Condition);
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
    fn it_is_known_which_claims_are_named() {
        for text in ["claims.email", "claims.?email.orValue('')", "has(claims.email) ? 'a' : 'b'"] {
            assert!(of_claims(text).names("email"), "{text}");
        }
        assert!(!of_claims("claims.nested.email").names("email"));
        assert!(!of_claims("claims['email']").names("email"));
    }
}
