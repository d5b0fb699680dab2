//! The type model of validation: each type's kind, zero value, nilability, and tags or rules. The
//! derive builds it from attributes, and the engine from a `TypeDef`.

/// A set of named types. They refer to each other by index, which allows recursive types. `R` is
/// `Tag` before the tags are checked, and `Rule` afterwards.
#[derive(Debug, Clone)]
pub struct Model<R> {
    /// The named types, indexed by `TypeId`.
    pub types: Vec<NamedType<R>>,
}

/// The index of a type in its model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeId(pub usize);

/// A type with a name.
#[derive(Debug, Clone)]
pub struct NamedType<R> {
    /// The name that error messages use, such as `v1.FlowSchema`.
    pub name: String,
    /// The tags or rules of the type.
    pub rules: Vec<R>,
    /// The type's definition.
    pub definition: Definition<R>,
    /// The allowed values, if the type is an enumeration.
    pub constants: Vec<Constant<R>>,
}

/// The definition of a named type.
#[derive(Debug, Clone)]
pub enum Definition<R> {
    /// A struct.
    Struct(Vec<Field<R>>),
    /// A new name for an underlying type, like Go's `type Color string`.
    Alias(Type),
    /// The definition is not available, because the derive sees only one struct at a time.
    Unknown,
}

/// A field of a struct.
#[derive(Debug, Clone)]
pub struct Field<R> {
    /// The JSON name.
    pub name: String,
    /// The field's type.
    pub value_type: Type,
    /// The field's tags or rules.
    pub rules: Vec<R>,
    /// The field's default, if it has one.
    pub default: Option<Default>,
    /// Whether the field is left out of JSON while it is not set.
    pub omitted_when_unset: bool,
}

/// The default of a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Default {
    /// The zero value.
    Zero,
    /// A value other than the zero value.
    Other,
}

/// A constant of an enumeration.
#[derive(Debug, Clone)]
pub struct Constant<R> {
    /// The constant's value.
    pub value: String,
    /// The constant's tags or rules.
    pub rules: Vec<R>,
}

/// The type of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    /// A string.
    String,
    /// `true` or `false`.
    Bool,
    /// An integer.
    Int(Int),
    /// A floating-point number.
    Float,
    /// A value that validation does not descend into: bytes, times, quantities, any JSON. Holds the
    /// type's name for messages.
    Opaque(String),
    /// A named type.
    Named(TypeId),
    /// A value that may be nil.
    Pointer(Box<Self>),
    /// A list.
    List(Box<Self>),
    /// A list of a fixed length, which validation does not support.
    Array(usize, Box<Self>),
    /// A map.
    Map(Box<Self>, Box<Self>),
}

/// Go's integer types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Int {
    Int,
    Int32,
    Int64,
    Uint32,
    Uint64,
}

impl Int {
    /// The name, as messages show it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Int => "int",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Uint32 => "uint32",
            Self::Uint64 => "uint64",
        }
    }

    /// The smallest and the largest value.
    #[must_use]
    pub fn range(self) -> (i128, i128) {
        match self {
            Self::Int | Self::Int64 => (i64::MIN.into(), i64::MAX.into()),
            Self::Int32 => (i32::MIN.into(), i32::MAX.into()),
            Self::Uint32 => (0, u32::MAX.into()),
            Self::Uint64 => (0, u64::MAX.into()),
        }
    }
}

/// The underlying kind of a type, with named types resolved.
#[derive(Debug)]
pub enum Kind<'a, R> {
    /// A string.
    String,
    /// `true` or `false`.
    Bool,
    /// An integer.
    Int(Int),
    /// A floating-point number.
    Float,
    /// A value that validation does not descend into.
    Opaque,
    /// A struct.
    Struct(&'a [Field<R>]),
    /// A value that may be nil.
    Pointer(&'a Type),
    /// A list.
    List(&'a Type),
    /// A map of keys to values.
    Map(&'a Type, &'a Type),
    /// A type whose definition is unknown.
    Unknown,
}

impl<R> Kind<'_, R> {
    /// The kind's name in error messages, such as `Builtin` or `Slice`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::String | Self::Bool | Self::Int(_) | Self::Float => "Builtin",
            Self::Opaque | Self::Struct(_) | Self::Unknown => "Struct",
            Self::Pointer(_) => "Pointer",
            Self::List(_) => "Slice",
            Self::Map(..) => "Map",
        }
    }

    /// Whether the value may be nil or has a zero value that counts as not set.
    #[must_use]
    pub fn can_be_unset(&self) -> bool {
        !matches!(self, Self::Struct(_))
    }
}

impl<R> Model<R> {
    /// Looks up a named type by its index.
    #[must_use]
    pub fn get(&self, id: TypeId) -> Option<&NamedType<R>> {
        self.types.get(id.0)
    }

    /// The underlying kind of a type.
    #[must_use]
    pub fn kind<'a>(&'a self, value_type: &'a Type) -> Kind<'a, R> {
        match value_type {
            Type::String => Kind::String,
            Type::Bool => Kind::Bool,
            Type::Int(int) => Kind::Int(*int),
            Type::Float => Kind::Float,
            Type::Opaque(_) => Kind::Opaque,
            Type::Pointer(target) => Kind::Pointer(target),
            Type::List(item) | Type::Array(_, item) => Kind::List(item),
            Type::Map(key, value) => Kind::Map(key, value),
            Type::Named(id) => match self.get(*id).map(|named| &named.definition) {
                Some(Definition::Struct(fields)) => Kind::Struct(fields),
                Some(Definition::Alias(target)) => self.kind(target),
                Some(Definition::Unknown) | None => Kind::Unknown,
            },
        }
    }

    /// The underlying kind of a type, or of its target if it is a pointer.
    #[must_use]
    pub fn target_kind<'a>(&'a self, value_type: &'a Type) -> Kind<'a, R> {
        match self.kind(value_type) {
            Kind::Pointer(target) => self.kind(target),
            kind => kind,
        }
    }

    /// The fields of a struct or of the struct pointed to.
    #[must_use]
    pub fn fields<'a>(&'a self, value_type: &'a Type) -> Option<&'a [Field<R>]> {
        match self.target_kind(value_type) {
            Kind::Struct(fields) => Some(fields),
            _ => None,
        }
    }

    /// The type as messages show it, such as `[]string` or `v1.Color -> string`.
    #[must_use]
    pub fn describe(&self, value_type: &Type) -> String {
        let name = self.name(value_type);
        match value_type {
            Type::Named(id) => match self.get(*id).map(|named| &named.definition) {
                Some(Definition::Alias(target)) => format!("{name} -> {}", self.name(target)),
                _ => name,
            },
            _ => name,
        }
    }

    fn name(&self, value_type: &Type) -> String {
        match value_type {
            Type::String => "string".to_owned(),
            Type::Bool => "bool".to_owned(),
            Type::Int(int) => int.name().to_owned(),
            Type::Float => "float64".to_owned(),
            Type::Opaque(name) => name.clone(),
            Type::Named(id) => self.get(*id).map(|named| named.name.clone()).unwrap_or_default(),
            Type::Pointer(target) => format!("*{}", self.name(target)),
            Type::List(item) => format!("[]{}", self.name(item)),
            Type::Array(length, item) => format!("[{length}]{}", self.name(item)),
            Type::Map(key, value) => format!("map[{}]{}", self.name(key), self.name(value)),
        }
    }
}

impl<R> Field<R> {
    /// The field's Go name, taken to be its JSON name with the first letter in upper case.
    #[must_use]
    pub fn go_name(&self) -> String {
        let mut letters = self.name.chars();
        let first = letters.next().map(|letter| letter.to_ascii_uppercase());
        first.into_iter().chain(letters).collect()
    }
}
