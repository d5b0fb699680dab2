//! The variables of admission expressions: their declarations and their values.

use std::sync::{Arc, LazyLock};

use features::Release;
use serde_json::Value as Json;

use crate::cel::Value;
use crate::cel::{
    AUTHORIZER, Asked, Authority, EvalError, ObjectType, Question, RESOURCE_CHECK, ResourceAccess,
    Type, Variable,
};
use crate::declared::{list, map, object, text, user_info};

static ANYTHING: Type = Type::anything();
static REQUEST: LazyLock<Type> = LazyLock::new(request);
static NAMESPACE: LazyLock<Type> = LazyLock::new(namespace);

/// The variables that an admission expression can refer to, with their types.
#[derive(Debug, Clone)]
pub(super) struct VariableScope {
    variables: Vec<Variable>,
    pub(super) release: Release,
}

/// Indexes into the variables of a `VariableScope` and the values of a `Subject`, which share one
/// order.
const AUTHORIZER_AT: usize = 4;
const NAMESPACE_AT: usize = 3;
/// A name that no expression can write. It hides a variable without shifting the indexes.
const UNNAMED: &str = "";

impl VariableScope {
    pub(super) fn new(params: bool, release: Release) -> Self {
        let mut scope = Self { variables: Vec::new(), release };
        scope.declare("object", ANYTHING.clone());
        scope.declare("oldObject", ANYTHING.clone());
        scope.declare("request", REQUEST.clone());
        scope.declare("namespaceObject", NAMESPACE.clone());
        scope.declare("authorizer", Type::Opaque(AUTHORIZER));
        scope.declare("authorizer.requestResource", Type::Opaque(RESOURCE_CHECK));
        scope.declare(if params { "params" } else { UNNAMED }, ANYTHING.clone());
        scope
    }

    /// A scope with concrete types for `object`, `oldObject` and `params`, for type checking.
    pub(super) fn typed(object: &Type, params: Option<&Type>, release: Release) -> Self {
        let mut scope = Self::new(params.is_some(), release);
        for variable in &mut scope.variables {
            match (variable.name.as_str(), params) {
                ("object" | "oldObject", _) => variable.value_type = object.clone(),
                ("params", Some(params)) => variable.value_type = params.clone(),
                _ => {}
            }
        }
        scope
    }

    /// Declares `variables`, whose type has a field for each variable of the policy.
    pub(super) fn with_computed(mut self, computed: &Arc<ObjectType>) -> Self {
        self.declare("variables", Type::Object(Arc::clone(computed)));
        self
    }

    /// Hides `authorizer` and `authorizer.requestResource`.
    pub(super) fn without_authorizer(&self) -> Self {
        let mut variables = self.variables.clone();
        for variable in variables.iter_mut().skip(AUTHORIZER_AT).take(2) {
            variable.name = UNNAMED.to_owned();
        }
        Self { variables, release: self.release }
    }

    fn declare(&mut self, name: &str, value_type: Type) {
        self.variables.push(Variable { name: name.to_owned(), value_type });
    }

    pub(super) fn variables(&self) -> &[Variable] {
        &self.variables
    }
}

/// The values of the variables for one admission request, shared by all expressions.
#[derive(Debug, Clone)]
pub struct Subject<'v>(Vec<Value<'v>>);

impl<'v> Subject<'v> {
    /// Binds `object` (`None` on delete), `oldObject` (`None` on create), `request` and
    /// `namespaceObject`. As in kube-apiserver, all are plain maps: the declared types of the last
    /// two serve only to compile expressions.
    ///
    /// # Errors
    ///
    /// [`EvalError`] if a value cannot be converted.
    pub fn new(
        object: Option<&'v Json>,
        old: Option<&'v Json>,
        request: &'v Json,
        namespace: Option<&'v Json>,
    ) -> Result<Self, EvalError> {
        Ok(Self(vec![
            untyped(object)?,
            untyped(old)?,
            untyped(Some(request))?,
            untyped(namespace)?,
            Value::Null,
            Value::Null,
            Value::Null,
        ]))
    }

    /// Binds `authorizer`, and `authorizer.requestResource` to `resource`.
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

    /// Binds `params`; `None` binds `null`, for a policy with a `paramKind` but no parameter
    /// object.
    ///
    /// # Errors
    ///
    /// [`EvalError`] if the parameter object cannot be converted.
    pub fn with_params(&self, params: Option<&'v Json>) -> Result<Self, EvalError> {
        let mut subject = self.clone();
        subject.put(AUTHORIZER_AT + 2, untyped(params)?);
        Ok(subject)
    }

    /// Binds `namespaceObject` to `null`.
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

fn untyped(json: Option<&Json>) -> Result<Value<'_>, EvalError> {
    json.map_or(Ok(Value::Null), |json| Value::of_json(json, &ANYTHING))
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
