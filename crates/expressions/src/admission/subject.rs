//! What expressions look at, and how it is declared.

use std::sync::{Arc, LazyLock};

use serde_json::Value as Json;

use crate::cel::{
    AUTHORIZER, Asked, Authority, EvalError, FieldType, ObjectType, Question, RESOURCE_CHECK,
    ResourceAccess, Type, UNKNOWN, Value, Variable,
};
use crate::declared::{list, map, object, text, user_info};

static ANYTHING: Type = Type::Dyn(UNKNOWN);
static REQUEST: LazyLock<Type> = LazyLock::new(request);
static NAMESPACE: LazyLock<Type> = LazyLock::new(namespace);

/// What can be named.
#[derive(Debug, Clone)]
pub(super) struct Scope(Vec<Variable>);

/// What stands before parameters and computed variables, in the order of values.
const AUTHORIZER_AT: usize = 4;
const NAMESPACE_AT: usize = 3;
/// A name that no expression can write.
const UNNAMED: &str = "";

impl Scope {
    pub(super) fn new(params: bool) -> Self {
        let mut scope = Self(Vec::new());
        scope.declare("object", ANYTHING.clone());
        scope.declare("oldObject", ANYTHING.clone());
        scope.declare("request", REQUEST.clone());
        scope.declare("namespaceObject", NAMESPACE.clone());
        scope.declare("authorizer", Type::Opaque(AUTHORIZER));
        scope.declare("authorizer.requestResource", Type::Opaque(RESOURCE_CHECK));
        scope.declare(if params { "params" } else { UNNAMED }, ANYTHING.clone());
        scope
    }

    /// What can be named where the types of objects are known, and of parameters if there are any.
    pub(super) fn typed(object: &Type, params: Option<&Type>) -> Self {
        let mut scope = Self::new(params.is_some());
        for variable in &mut scope.0 {
            match (variable.name.as_str(), params) {
                ("object" | "oldObject", _) => variable.value_type = object.clone(),
                ("params", Some(params)) => variable.value_type = params.clone(),
                _ => {}
            }
        }
        scope
    }

    /// The same with what a policy computes beforehand.
    pub(super) fn with_computed(mut self, computed: &[(String, Type)]) -> Self {
        let fields = computed.iter().map(|(name, value_type)| {
            let field = FieldType { json_name: name.clone(), value_type: value_type.clone() };
            (name.clone(), field)
        });
        let computed = ObjectType { name: "kubernetes.variables".into(), fields: fields.collect() };
        self.declare("variables", Type::Object(Arc::new(computed)));
        self
    }

    /// The same where nobody is asked what senders may do.
    pub(super) fn without_authorizer(&self) -> Self {
        let mut variables = self.0.clone();
        for variable in variables.iter_mut().skip(AUTHORIZER_AT).take(2) {
            variable.name = UNNAMED.to_owned();
        }
        Self(variables)
    }

    fn declare(&mut self, name: &str, value_type: Type) {
        self.0.push(Variable { name: name.to_owned(), value_type });
    }

    pub(super) fn variables(&self) -> &[Variable] {
        &self.0
    }
}

/// A request, as expressions see it. It is read once for all of them.
#[derive(Debug, Clone)]
pub struct Subject<'v>(Vec<Value<'v>>);

impl<'v> Subject<'v> {
    /// The object as it is to be (none when it is deleted), as it was (none when it is new), the
    /// request without both, and the namespace if there is one.
    ///
    /// # Errors
    ///
    /// [`EvalError`] if one of them is not of its type.
    pub fn new(
        object: Option<&'v Json>,
        old: Option<&'v Json>,
        request: &'v Json,
        namespace: Option<&'v Json>,
    ) -> Result<Self, EvalError> {
        let of = |json: Option<&'v Json>, value_type: &'v Type| {
            json.map_or(Ok(Value::Null), |json| Value::of_json(json, value_type))
        };
        Ok(Self(vec![
            of(object, &ANYTHING)?,
            of(old, &ANYTHING)?,
            of(Some(request), &REQUEST)?,
            of(namespace, &NAMESPACE)?,
            Value::Null,
            Value::Null,
            Value::Null,
        ]))
    }

    /// The same with somebody who knows what the sender may do; `resource` is what the request is
    /// about.
    #[must_use]
    pub fn with_authority(
        mut self,
        authority: &'v dyn Authority,
        resource: ResourceAccess,
    ) -> Self {
        let asked = Asked::new(authority);
        let of_request = Question::Resource(asked.clone(), Arc::new(resource));
        self.put(AUTHORIZER_AT, Value::Question(Question::Authorizer(asked)));
        self.put(AUTHORIZER_AT + 1, Value::Question(of_request));
        self
    }

    /// The same with parameters: `None` where a policy knows some, and there are none.
    ///
    /// # Errors
    ///
    /// [`EvalError`]
    pub fn with_params(&self, params: Option<&'v Json>) -> Result<Self, EvalError> {
        let params = params.map_or(Ok(Value::Null), |json| Value::of_json(json, &ANYTHING))?;
        let mut subject = self.clone();
        subject.put(AUTHORIZER_AT + 2, params);
        Ok(subject)
    }

    /// The same without the namespace.
    pub(super) fn without_namespace(&self) -> Self {
        let mut subject = self.clone();
        subject.put(NAMESPACE_AT, Value::Null);
        subject
    }

    fn put(&mut self, at: usize, value: Value<'v>) {
        if let Some(place) = self.0.get_mut(at) {
            *place = value;
        }
    }

    pub(super) fn values(&self) -> Vec<Value<'v>> {
        self.0.clone()
    }
}

fn texts(type_name: &'static str, names: &[&'static str]) -> Type {
    object(type_name, names.iter().map(|name| (*name, text())))
}

fn request() -> Type {
    let kind = || texts("kubernetes.GroupVersionKind", &["group", "version", "kind"]);
    let resource = || texts("kubernetes.GroupVersionResource", &["group", "version", "resource"]);
    object(
        "kubernetes.AdmissionRequest",
        [
            ("kind", kind()),
            ("resource", resource()),
            ("subResource", text()),
            ("requestKind", kind()),
            ("requestResource", resource()),
            ("requestSubResource", text()),
            ("name", text()),
            ("namespace", text()),
            ("operation", text()),
            ("userInfo", user_info()),
            ("dryRun", Type::Bool),
            ("options", ANYTHING.clone()),
        ],
    )
}

fn namespace() -> Type {
    let metadata = object(
        "kubernetes.NamespaceMetadata",
        [
            ("name", text()),
            ("generateName", text()),
            ("namespace", text()),
            ("labels", map(text())),
            ("annotations", map(text())),
            ("UID", text()),
            ("creationTimestamp", Type::Timestamp),
            ("deletionGracePeriodSeconds", Type::Int),
            ("deletionTimestamp", Type::Timestamp),
            ("generation", Type::Int),
            ("resourceVersion", text()),
            ("finalizers", list(text())),
        ],
    );
    let condition = object(
        "kubernetes.NamespaceCondition",
        [
            ("status", text()),
            ("type", text()),
            ("lastTransitionTime", Type::Timestamp),
            ("message", text()),
            ("reason", text()),
        ],
    );
    object(
        "kubernetes.Namespace",
        [
            ("metadata", metadata),
            ("spec", object("kubernetes.NamespaceSpec", [("finalizers", list(text()))])),
            (
                "status",
                object(
                    "kubernetes.NamespaceStatus",
                    [("conditions", list(condition)), ("phase", text())],
                ),
            ),
        ],
    )
}
