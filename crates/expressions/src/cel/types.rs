//! CEL types.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};

use super::cost::UNKNOWN;

/// The type of a value, with a bound on its size for cost estimation.
#[derive(Debug, Clone)]
pub enum Type {
    /// `dyn`, with the maximum size of the value: bytes of a string, or items of a list or map.
    Dyn(u64, DynValues),
    /// `null`
    Null,
    /// `true` or `false`
    Bool,
    /// A signed 64-bit integer.
    Int,
    /// An unsigned 64-bit integer.
    Uint,
    /// A floating-point number.
    Double,
    /// A string, with its maximum size in bytes.
    Text(u64),
    /// Bytes, with their maximum size.
    Bytes(u64),
    /// A duration.
    Duration,
    /// A timestamp.
    Timestamp,
    /// The type of a type value, with the type that it denotes if known.
    Type(Option<Arc<Self>>),
    /// A list.
    List(Arc<ListType>),
    /// A map.
    Map(Arc<MapType>),
    /// An object with declared fields.
    Object(Arc<ObjectType>),
    /// An optional.
    Optional(Arc<Self>),
    /// A named type that only library functions can inspect. The exception is `any`, the type of a
    /// JWT claim, which matches every type.
    Opaque(&'static str),
    /// The named type of an object literal.
    ObjectLiteral(Arc<str>),
    /// A type parameter; only in signatures.
    Param(usize),
    /// The type of an expression whose error is already reported. It matches every type.
    Error,
}

/// The JSON values that can be read as a `dyn`. The type checker does not tell them apart.
#[derive(Debug, Clone, Copy)]
pub enum DynValues {
    /// Every value.
    Any,
    /// The values of a field with `x-kubernetes-int-or-string`.
    IntOrString,
}

/// The type of a list.
#[derive(Debug)]
pub struct ListType {
    /// The item type.
    pub item: Type,
    /// The maximum number of items.
    pub max: u64,
    /// The key fields of a map list; empty for a set. Both ignore order. `None` for an atomic list.
    pub keys: Option<Vec<String>>,
    /// Whether a set or map list equals every list of its length that has only items from it, as
    /// `[1, 2]` equals `[1, 1]` before Kubernetes 1.37.
    pub equals_subsets: bool,
    /// Whether the list is declared rather than computed. Function cost estimates know the item
    /// sizes of declared lists only.
    pub declared: bool,
}

/// The type of a map.
#[derive(Debug)]
pub struct MapType {
    /// The key type.
    pub key: Type,
    /// The value type.
    pub value: Type,
    /// The maximum number of entries.
    pub max: u64,
}

/// The type of an object.
#[derive(Debug, Clone)]
pub struct ObjectType {
    /// The name. Objects with different names have different types, even if their fields are equal.
    pub name: Arc<str>,
    /// The fields, by their name in CEL. For a CRD, that is the escaped name.
    pub fields: BTreeMap<String, FieldType>,
}

/// A field of an object.
#[derive(Debug, Clone)]
pub struct FieldType {
    /// Its name in JSON.
    pub json_name: String,
    /// Its type.
    pub value_type: Type,
}

/// The type of a JWT claim. Like `dyn` it matches every type, but it cannot be the range of a
/// comprehension.
pub(crate) const ANY: &str = "any";
/// The prefix of the names of Kubernetes' own types.
pub(super) const KUBERNETES: &str = "kubernetes.";
pub(super) const QUANTITY: &str = "kubernetes.Quantity";
pub(super) const URL: &str = "kubernetes.URL";
pub(super) const FORMAT: &str = "kubernetes.NamedFormat";
pub(super) const SEMVER: &str = "kubernetes.Semver";
pub(super) const IP: &str = "net.IP";
pub(super) const CIDR: &str = "net.CIDR";
pub(crate) const AUTHORIZER: &str = "kubernetes.authorization.Authorizer";
pub(super) const PATH_CHECK: &str = "kubernetes.authorization.PathCheck";
pub(super) const GROUP_CHECK: &str = "kubernetes.authorization.GroupCheck";
pub(crate) const RESOURCE_CHECK: &str = "kubernetes.authorization.ResourceCheck";
pub(super) const DECISION: &str = "kubernetes.authorization.Decision";
/// The name of an object type that Kubernetes has widened to `dyn` or `null`. It matches every type.
/// Unlike `dyn` it keeps its fields, whose sizes bound the cost estimate.
const WIDENED: &str = "dyn";

// `optional.none()`, `[]` and `{}` take their content type from the other operand. They are printed
// as containers of `dyn`, but unlike a real container of `dyn` they must not widen that operand's
// type. They are therefore shared statics, which `Arc::ptr_eq` recognizes.

/// The type inside `optional.none()`.
pub(super) static NOTHING: LazyLock<Arc<Type>> = LazyLock::new(|| Arc::new(Type::anything()));
/// The type of the literal `[]`.
pub(super) static EMPTY_LIST: LazyLock<Arc<ListType>> = LazyLock::new(|| {
    Arc::new(ListType {
        item: Type::anything(),
        max: 0,
        keys: None,
        equals_subsets: false,
        declared: false,
    })
});
/// The type of the literal `{}`.
pub(super) static EMPTY_MAP: LazyLock<Arc<MapType>> =
    LazyLock::new(|| Arc::new(MapType { key: Type::anything(), value: Type::anything(), max: 0 }));

impl Type {
    pub(crate) fn list(item: Self, max: u64) -> Self {
        Self::List(Arc::new(ListType {
            item,
            max,
            keys: None,
            equals_subsets: false,
            declared: false,
        }))
    }

    pub(crate) fn map(key: Self, value: Self, max: u64) -> Self {
        Self::Map(Arc::new(MapType { key, value, max }))
    }

    /// `dyn`, with any value of any size.
    #[must_use]
    pub const fn anything() -> Self {
        Self::Dyn(UNKNOWN, DynValues::Any)
    }

    /// The maximum size of a value: bytes of a string, items of a list, 1 for a scalar.
    pub(super) fn size_max(&self) -> u64 {
        match self {
            Self::Dyn(max, _) | Self::Text(max) | Self::Bytes(max) => *max,
            Self::List(list) => list.max,
            Self::Map(map) => map.max,
            Self::Optional(_) | Self::Param(_) | Self::Opaque(ANY) | Self::Error => UNKNOWN,
            _ => 1,
        }
    }

    /// The maximum size of a list item, for functions that scan every item.
    pub(super) fn item_size_max(&self) -> u64 {
        match self {
            Self::List(list) => match (&list.item, list.declared) {
                (Self::Text(_) | Self::Bytes(_), false) => UNKNOWN,
                (Self::Text(max) | Self::Bytes(max), true) => *max,
                _ => 0,
            },
            _ => 0,
        }
    }

    /// Whether the type is `dyn`, `any` or `Error`, each of which matches every other type.
    pub(super) fn is_open(&self) -> bool {
        matches!(self, Self::Dyn(..) | Self::Opaque(ANY) | Self::Error)
    }

    /// Whether the type is `any`, or a container of it.
    pub(super) fn has_any(&self) -> bool {
        match self {
            Self::List(list) => list.item.has_any(),
            Self::Map(map) => map.value.has_any(),
            Self::Optional(inner) => inner.has_any(),
            other => matches!(other, Self::Opaque(ANY)),
        }
    }

    /// Whether `given` is assignable to this type. Binds type parameters in `bound`.
    pub(super) fn accepts(&self, given: &Self, bound: &mut [Option<Self>]) -> bool {
        match (self, given) {
            (Self::Param(index), given) => bind(bound, *index, given),
            _ if self.is_open() || given.is_open() || self.is_widened() || given.is_widened() => {
                bind_all(self, bound);
                true
            }
            (Self::List(asked), Self::List(given)) => asked.item.accepts(&given.item, bound),
            (Self::Map(asked), Self::Map(given)) => {
                asked.key.accepts(&given.key, bound) && asked.value.accepts(&given.value, bound)
            }
            (Self::Optional(asked), Self::Optional(given)) => asked.accepts(given, bound),
            (Self::Object(asked), Self::Object(given)) => {
                Arc::ptr_eq(asked, given)
                    || (asked.name == given.name && asked.fields.keys().eq(given.fields.keys()))
            }
            (Self::Opaque(asked), Self::Opaque(given)) => asked == given,
            (Self::ObjectLiteral(asked), Self::ObjectLiteral(given)) => asked == given,
            (asked, Self::Null) if asked.may_be_null() => true,
            (Self::Null, given) if given.may_be_null() => true,
            (asked, given) => std::mem::discriminant(asked) == std::mem::discriminant(given),
        }
    }

    /// Whether this is a list or map of maximum size 0, such as `[]` or `{}`, or a list of them.
    pub(super) fn is_empty_literal(&self) -> bool {
        match self {
            Self::List(list) => list.max == 0 || list.item.is_empty_literal(),
            Self::Map(map) => map.max == 0,
            _ => false,
        }
    }

    pub(super) fn is_widened(&self) -> bool {
        matches!(self, Self::Object(object) if &*object.name == WIDENED)
    }

    /// Changes an object type, also inside containers, so that it matches every type. Unnamed
    /// object types stay as they are: they serve to compile CRD rules that earlier releases of this
    /// server stored, and those rules must get the types that they were accepted with.
    pub(super) fn widened(self) -> Self {
        match self {
            Self::Object(object) if !object.name.is_empty() && &*object.name != WIDENED => {
                let fields = object.fields.clone();
                Self::Object(Arc::new(ObjectType { name: WIDENED.into(), fields }))
            }
            Self::List(list) => {
                let item = list.item.clone().widened();
                Self::List(Arc::new(ListType { item, keys: list.keys.clone(), ..*list }))
            }
            Self::Map(map) => Self::map(map.key.clone(), map.value.clone().widened(), map.max),
            Self::Optional(inner) => Self::Optional(Arc::new((*inner).clone().widened())),
            other => other,
        }
    }

    /// The type inside all lists, maps and optionals. `None` if that is still to be determined,
    /// as in `[]`.
    fn innermost(&self) -> Option<&Self> {
        match self {
            Self::List(list) if Arc::ptr_eq(list, &EMPTY_LIST) => None,
            Self::Map(map) if Arc::ptr_eq(map, &EMPTY_MAP) => None,
            Self::Optional(inner) if Arc::ptr_eq(inner, &NOTHING) => None,
            Self::List(list) => list.item.innermost(),
            Self::Map(map) => map.value.innermost(),
            Self::Optional(inner) => inner.innermost(),
            other => Some(other),
        }
    }

    fn may_be_null(&self) -> bool {
        matches!(
            self,
            Self::Object(_)
                | Self::Duration
                | Self::Timestamp
                | Self::Optional(_)
                | Self::Opaque(_)
                | Self::ObjectLiteral(_)
        )
    }

    /// Substitutes the bound type parameters.
    pub(super) fn resolved(&self, bound: &[Option<Self>]) -> Self {
        match self {
            Self::Param(index) => {
                bound.get(*index).cloned().flatten().unwrap_or_else(Self::anything)
            }
            Self::List(list) => Self::list(list.item.resolved(bound), list.max),
            Self::Map(map) => {
                Self::map(map.key.resolved(bound), map.value.resolved(bound), map.max)
            }
            Self::Optional(inner) => Self::Optional(Arc::new(inner.resolved(bound))),
            Self::Type(Some(inner)) => Self::Type(Some(Arc::new(inner.resolved(bound)))),
            other => other.clone(),
        }
    }
}

/// The common type of a literal's items so far, `before`, and of the next item.
pub(super) fn joined(before: Option<Type>, ty: Type) -> Type {
    match before {
        None => ty,
        Some(Type::Error) => ty,
        Some(before) if !before.accepts(&ty, &mut []) => Type::anything(),
        Some(before) => {
            let is_wider = before.is_empty_literal() || matches!(ty, Type::Null | Type::Error);
            let is_larger = ty.size_max() > before.size_max();
            let widens = widens_object(&before, &ty);
            let common = if is_wider || is_larger { ty } else { before };
            if widens { common.widened() } else { common }
        }
    }
}

/// Whether Kubernetes loses an object's type in the common type of two compatible types. `dyn` wins
/// over an object in either order, and `null` only if it comes first.
fn widens_object(first: &Type, second: &Type) -> bool {
    let is_dyn = |ty: &Type| matches!(ty, Type::Dyn(..)) || ty.is_widened();
    match (first.innermost(), second.innermost()) {
        (Some(first), Some(Type::Object(_))) if is_dyn(first) || matches!(first, Type::Null) => {
            true
        }
        (Some(Type::Object(_)), Some(second)) => is_dyn(second),
        _ => false,
    }
}

fn bind(bound: &mut [Option<Type>], index: usize, given: &Type) -> bool {
    match bound.get(index).cloned().flatten() {
        None => {
            if let Some(place) = bound.get_mut(index) {
                *place = Some(given.clone());
            }
            true
        }
        Some(before) => {
            if !before.accepts(given, &mut []) && !given.accepts(&before, &mut []) {
                return false;
            }

            let is_larger = given.size_max() > before.size_max();
            let is_wider = matches!(given, Type::Dyn(..) | Type::Opaque(ANY) | Type::Type(_))
                || matches!(before, Type::Null);
            let takes_given = !matches!(given, Type::Error) && (is_larger || is_wider);
            let widens = widens_object(&before, given);
            let common = if takes_given { given.clone() } else { before };
            bound[index] = Some(if widens { common.widened() } else { common });
            true
        }
    }
}

/// Binds every type parameter in `asked` to `dyn`.
fn bind_all(asked: &Type, bound: &mut [Option<Type>]) {
    match asked {
        Type::Param(index) => drop(bind(bound, *index, &Type::anything())),
        Type::List(list) => bind_all(&list.item, bound),
        Type::Map(map) => {
            bind_all(&map.key, bound);
            bind_all(&map.value, bound);
        }
        Type::Optional(inner) => bind_all(inner, bound),
        _ => {}
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dyn(..) => f.write_str("dyn"),
            Self::Null => f.write_str("null"),
            Self::Bool => f.write_str("bool"),
            Self::Int => f.write_str("int"),
            Self::Uint => f.write_str("uint"),
            Self::Double => f.write_str("double"),
            Self::Text(_) => f.write_str("string"),
            Self::Bytes(_) => f.write_str("bytes"),
            Self::Duration => f.write_str("duration"),
            Self::Timestamp => f.write_str("timestamp"),
            Self::Type(None) => f.write_str("type"),
            Self::Type(Some(inner)) => write!(f, "type({inner})"),
            Self::List(list) => write!(f, "list({})", list.item),
            Self::Map(map) => write!(f, "map({}, {})", map.key, map.value),
            Self::Object(object) => f.write_str(&object.name),
            Self::Optional(inner) => write!(f, "optional_type({inner})"),
            Self::Opaque(name) => f.write_str(name),
            Self::ObjectLiteral(name) => f.write_str(name),
            Self::Error => f.write_str("!error!"),
            Self::Param(index) => write!(f, "{}", ['A', 'B', 'C'].get(*index).unwrap_or(&'?')),
        }
    }
}

/// The reserved words of CEL. A field with such a name is escaped, as in `__namespace__`.
pub(super) const RESERVED: [&str; 21] = [
    "true",
    "false",
    "null",
    "in",
    "as",
    "break",
    "const",
    "continue",
    "else",
    "for",
    "function",
    "if",
    "import",
    "let",
    "loop",
    "package",
    "namespace",
    "return",
    "var",
    "void",
    "while",
];

/// Whether the name is a reserved word.
pub(crate) fn is_reserved(name: &str) -> bool {
    RESERVED.contains(&name)
}

/// Escapes a JSON field name for CEL, as Kubernetes does; `None` if the field is not accessible.
#[must_use]
pub fn escaped(name: &str) -> Option<String> {
    if RESERVED.contains(&name) {
        return Some(format!("__{name}__"));
    }
    let starts_well = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
    let is_known = |each: char| each.is_ascii_alphanumeric() || "_.-/".contains(each);
    if !starts_well || !name.chars().all(is_known) {
        return None;
    }
    if name.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Some(name.to_owned());
    }
    let name = name.replace("__", "__underscores__");
    Some(name.replace('.', "__dot__").replace('-', "__dash__").replace('/', "__slash__"))
}

/// Reverses [`escaped`]. `None` if the name has an unknown escape, such as `__foo__`.
pub(super) fn unescaped(name: &str) -> Option<Cow<'_, str>> {
    if !name.contains("__") {
        return Some(name.into());
    }

    let mut plain = String::new();
    let mut rest = name;
    while let Some((before, after)) = rest.split_once("__") {
        plain.push_str(before);
        let (word, tail) = after.split_at(after.find('_').unwrap_or(after.len()));
        let Some(tail) = tail.strip_prefix("__").filter(|_| !word.is_empty()) else {
            // No escape starts here, but one may start at the second underscore.
            plain.push('_');
            rest = &rest[before.len() + 1..];
            continue;
        };
        plain.push_str(match word {
            "underscores" => "__",
            "dot" => ".",
            "dash" => "-",
            "slash" => "/",
            _ if is_reserved(word) && name.len() == word.len() + "____".len() => word,
            _ => return None,
        });
        rest = tail;
    }
    Some((plain + rest).into())
}
