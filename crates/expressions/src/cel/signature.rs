//! Function signatures: argument types, result type and cost model.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use super::cost::{CostModel, UNKNOWN};
use super::eval::EvalError;
use super::functions;
use super::types::{self, Type};
use super::value::Value;

/// The implementation of a function.
pub(super) type Native = for<'v> fn(&[Value<'v>]) -> Result<Value<'v>, EvalError>;

/// One overload of a function.
#[derive(Debug)]
pub(super) struct Overload {
    /// Whether the first argument is a receiver, as in `a.f(b)`.
    pub(super) is_member: bool,
    params: Vec<Type>,
    result: Type,
    pub(super) native: Native,
    pub(super) model: CostModel,
}

/// The maximum number of type parameters in a signature.
const PARAMS_MAX: usize = 2;

impl Overload {
    /// The result type for these argument types; `None` if the overload does not match.
    pub(super) fn result(&self, args: &[&Type]) -> Option<Type> {
        let mut bound = vec![None; PARAMS_MAX];
        let fits = args.len() == self.params.len()
            && self.params.iter().zip(args).all(|(param, arg)| param.accepts(arg, &mut bound));
        fits.then(|| self.result.resolved(&bound))
    }
}

/// The overloads of the function of that name.
pub(super) fn lookup(name: &str) -> Option<&'static [Overload]> {
    static FUNCTIONS: LazyLock<BTreeMap<String, Vec<Overload>>> = LazyLock::new(|| {
        let mut functions: BTreeMap<String, Vec<Overload>> = BTreeMap::new();
        for (signatures, native, model) in functions::TABLE {
            let lines = signatures.split(';').map(str::trim).filter(|line| !line.is_empty());
            for (name, overload) in lines.filter_map(|line| read(line, *native, *model)) {
                functions.entry(name).or_default().push(overload);
            }
        }
        functions
    });
    FUNCTIONS.get(name).map(Vec::as_slice)
}

/// Parses a signature: `string.find(string) string` has a receiver, `size(bytes) int` has none. A
/// leading colon, as in `:optional.of`, makes the dot part of the function name.
fn read(line: &str, native: Native, model: CostModel) -> Option<(String, Overload)> {
    let (head, rest) = line.split_once('(')?;
    // The argument list ends at the last bracket before the result.
    let (args, result) = rest.rsplit_once(") ")?;
    let (target, name) = match (head.strip_prefix(':'), head.rsplit_once('.')) {
        (Some(name), _) => (None, name),
        (None, Some((target, name))) => (Some(target), name),
        (None, None) => (None, head),
    };
    let params = target.into_iter().chain(split(args));
    let params = params.map(read_type).collect::<Option<Vec<Type>>>()?;
    let result = read_type(result)?;
    let overload = Overload { is_member: target.is_some(), params, result, native, model };
    Some((name.to_owned(), overload))
}

/// Splits arguments at the commas outside of angle brackets.
fn split(args: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut depth = 0_usize;
    let mut start = 0_usize;
    for (at, character) in args.char_indices() {
        match character {
            '<' => depth += 1,
            '>' => depth -= 1,
            ',' if depth == 0 => {
                parts.push(args[start..at].trim());
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(args[start..].trim());
    parts.retain(|part| !part.is_empty());
    parts
}

fn read_type(text: &str) -> Option<Type> {
    let text = text.trim();
    if let Some((head, inner)) = text.strip_suffix('>').and_then(|text| text.split_once('<')) {
        let inner = split(inner).into_iter().map(read_type).collect::<Option<Vec<Type>>>()?;
        return match (head, inner.as_slice()) {
            ("list", [item]) => Some(Type::list(item.clone(), UNKNOWN)),
            ("map", [key, value]) => Some(Type::map(key.clone(), value.clone(), UNKNOWN)),
            ("type", [inner]) => Some(Type::Type(Some(Arc::new(inner.clone())))),
            ("optional", [inner]) => Some(Type::Optional(Arc::new(inner.clone()))),
            _ => None,
        };
    }

    Some(match text {
        "A" => Type::Param(0),
        "B" => Type::Param(1),
        "dyn" => Type::anything(),
        "bool" => Type::Bool,
        "int" => Type::Int,
        "uint" => Type::Uint,
        "double" => Type::Double,
        "string" => Type::Text(UNKNOWN),
        "bytes" => Type::Bytes(UNKNOWN),
        "duration" => Type::Duration,
        "timestamp" => Type::Timestamp,
        "quantity" => Type::Opaque(types::QUANTITY),
        "semver" => Type::Opaque(types::SEMVER),
        "url" => Type::Opaque(types::URL),
        "format" => Type::Opaque(types::FORMAT),
        "ip" => Type::Opaque(types::IP),
        "cidr" => Type::Opaque(types::CIDR),
        "authorizer" => Type::Opaque(types::AUTHORIZER),
        "pathcheck" => Type::Opaque(types::PATH_CHECK),
        "groupcheck" => Type::Opaque(types::GROUP_CHECK),
        "resourcecheck" => Type::Opaque(types::RESOURCE_CHECK),
        "decision" => Type::Opaque(types::DECISION),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_the_table_is_a_signature() {
        for (signatures, native, model) in functions::TABLE {
            for line in signatures.split(';').map(str::trim).filter(|line| !line.is_empty()) {
                assert!(read(line, *native, *model).is_some(), "{line}");
            }
        }
        assert!(lookup("ip.isCanonical").is_some() && lookup("optional.of").is_some());
    }
}
