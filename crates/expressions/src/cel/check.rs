//! The type checker. One walk over the parsed tree resolves names, checks types, estimates the cost
//! and builds the tree to evaluate.

use ::cel::IdedExpr;
use ::cel::common::ast::{
    CallExpr, EntryExpr, Expr as Parsed, ListExpr, LiteralValue, MapExpr, SelectExpr, SourceInfo,
    operators,
};

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use features::{Change, Release};

use super::Variable;
use super::cost::{self, UNKNOWN};
use super::dialect::Dialect;
use super::expr::{Access, Checked, Expr, both, conditional, constant};
use super::functions::{
    is_url_with_one_port, lenient_or, lenient_or_value, strict_range, url_with_one_port,
    validate_with_one_port,
};
use super::literals::{self, CommonItemType};
use super::names;
use super::object_literal;
use super::origin::Origin;
use super::signature::{self, Native, Overload};
use super::sizes::sized;
use super::source;
use super::types::{self, ObjectType, Type};
use super::value::Value;

/// The compile stage that finds an error. Only the earliest stage with errors is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CompileStage {
    /// Macro expansion.
    Macros,
    /// Type checking.
    Types,
    /// Validation of literals.
    Literals,
}

/// How often an expression refers to a variable.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) references: usize,
    /// The references that only select a field.
    pub(super) selections: usize,
}

pub(super) struct Checker<'p> {
    text: &'p str,
    places: &'p SourceInfo,
    pub(super) scope: Vec<(String, Type)>,
    /// The origins of the variables of macros, by variable index.
    pub(super) origins: BTreeMap<usize, Origin>,
    /// The maximum lengths of URLs, by the ID of their expression.
    pub(super) url_lengths: BTreeMap<u64, u64>,
    used: Vec<Usage>,
    /// The selected fields of variables, by variable index.
    members: BTreeSet<(usize, String)>,
    problems: Vec<(CompileStage, u32, String)>,
    /// Whether list and map literals may mix types, as they may anywhere in a call of `format`.
    pub(super) mixed: bool,
    /// The item types of the list that was checked last.
    pub(super) formatted: Vec<Type>,
    /// An error that prevents instantiating the program although its types check.
    pub(super) broken: Option<String>,
    pub(super) dialect: Dialect,
    pub(super) release: Release,
}

impl<'p> Checker<'p> {
    pub(super) fn new(
        text: &'p str,
        places: &'p SourceInfo,
        variables: &[Variable],
        dialect: Dialect,
        release: Release,
    ) -> Self {
        let scope = variables.iter().map(|each| (each.name.clone(), each.value_type.clone()));
        let used = vec![Usage::default(); variables.len()];

        Self {
            text,
            places,
            scope: scope.collect(),
            origins: BTreeMap::new(),
            url_lengths: BTreeMap::new(),
            used,
            members: BTreeSet::new(),
            problems: Vec::new(),
            mixed: false,
            formatted: Vec::new(),
            broken: None,
            dialect,
            release,
        }
    }

    /// The errors of the earliest stage that has any, in source order.
    pub(super) fn problems(&mut self) -> Option<String> {
        let first = self.problems.iter().map(|(stage, ..)| *stage).min()?;
        self.problems.retain(|(stage, ..)| *stage == first);
        self.problems.sort_by_key(|(_, place, _)| *place);
        let problems = self.problems.iter().map(|(_, place, problem)| {
            source::located(self.text, usize::try_from(*place).unwrap_or(0), problem)
        });
        Some(problems.collect::<Vec<String>>().join("\n"))
    }

    /// The error that prevents instantiating the program.
    pub(super) fn broken(&mut self) -> Option<String> {
        self.broken.take()
    }

    /// The variables and the fields of variables that the expression refers to.
    pub(super) fn into_used(self) -> (Vec<Usage>, BTreeSet<(usize, String)>) {
        (self.used, self.members)
    }

    /// Records a type error.
    pub(super) fn fail<T>(&mut self, id: u64, problem: impl Into<String>) -> Option<T> {
        self.note(CompileStage::Types, id, problem)
    }

    /// Records an error of any stage.
    pub(super) fn note<T>(
        &mut self,
        stage: CompileStage,
        id: u64,
        problem: impl Into<String>,
    ) -> Option<T> {
        self.problems.push((stage, self.place(id), problem.into()));
        None
    }

    fn place(&self, id: u64) -> u32 {
        let start = self.places.offset_for(id).map_or(0, |(start, _)| start);
        start - u32::from(source::is_negative(self.text, usize::try_from(start).unwrap_or(0)))
    }

    /// Records an error at the first argument of a macro that the parser has expanded.
    pub(super) fn note_first<T>(
        &mut self,
        stage: CompileStage,
        call: u64,
        problem: impl Into<String>,
    ) -> Option<T> {
        self.problems.push((stage, self.place(call) + 1, problem.into()));
        None
    }

    /// Whether the source text of the call `id` uses the function name `name`.
    pub(super) fn calls(&self, id: u64, name: &str) -> bool {
        let before = usize::try_from(self.place(id)).ok().and_then(|place| self.text.get(..place));
        before.is_some_and(|before| before.trim_end().ends_with(name))
    }

    pub(super) fn check(&mut self, parsed: &IdedExpr) -> Option<Checked> {
        let checked = match &parsed.expr {
            Parsed::Literal(literal) => Some(constant(literal)),
            Parsed::Ident(name) => self.name(parsed.id, name),
            Parsed::Select(select) => self.select(parsed.id, select),
            Parsed::Call(call) => self.call(parsed.id, call),
            Parsed::List(list) => self.list(list),
            Parsed::Map(map) => self.map(map),
            Parsed::Comprehension(fold) => self.comprehension(parsed.id, fold),
            Parsed::Struct(literal) => self.check_object_literal(parsed.id, literal),
            Parsed::Unspecified => self.fail(parsed.id, "unsupported expression"),
        }?;
        Some(Checked { ty: self.with_schema_size(parsed, checked.ty), ..checked })
    }

    /// Like `check`, but yields the error type on failure so that checking continues.
    pub(super) fn check_or_error(&mut self, parsed: &IdedExpr) -> Checked {
        self.check(parsed).unwrap_or_else(Checked::error)
    }

    /// Like `check_or_error`, but reports each error twice, for an argument that macro expansion
    /// duplicates.
    pub(super) fn check_duplicated(&mut self, parsed: &IdedExpr) -> Checked {
        let before = self.problems.len();
        let checked = self.check_or_error(parsed);
        self.problems.extend_from_within(before..);
        checked
    }

    fn name(&mut self, id: u64, name: &str) -> Option<Checked> {
        // A leading dot marks a fully qualified name.
        let whole = name.strip_prefix('.').unwrap_or(name);
        let skips_macros = whole != name && self.release.has(Change::CelRootNames);
        let visible = if skips_macros { &self.scope[..self.used.len()] } else { &self.scope[..] };
        if let Some(index) = visible.iter().rposition(|(known, _)| known == whole) {
            if let Some(used) = self.used.get_mut(index) {
                used.references += 1;
            }
            let ty = self.scope[index].1.clone();
            return Some(Checked { expr: Expr::Variable(index), ty, cost: 1 });
        }
        match names::of_type(whole) {
            Some(named) => Some(named),
            None => self.undeclared(id, name),
        }
    }

    fn select(&mut self, id: u64, select: &SelectExpr) -> Option<Checked> {
        if let Some(named) = self.qualified(select) {
            return Some(named);
        }
        let operand = self.check_or_error(&select.operand);
        let access = if select.test { Access::Has } else { Access::Get };
        self.member(id, operand, &select.field, access)
    }

    /// Resolves a selection such as `a.b` as a variable or a type whose name contains a dot.
    fn qualified(&mut self, select: &SelectExpr) -> Option<Checked> {
        if let Some(named) = self.qualified_type(select) {
            return Some(named);
        }
        let Parsed::Ident(space) = &select.operand.expr else { return None };
        let is_variable = |(name, _): &(String, Type)| {
            let rest = name.strip_prefix(space.as_str());
            rest.and_then(|rest| rest.strip_prefix('.')) == Some(select.field.as_str())
        };
        let index = self.scope.iter().rposition(is_variable).filter(|_| !select.test)?;
        let ty = self.scope[index].1.clone();
        Some(Checked { expr: Expr::Variable(index), ty, cost: 1 })
    }

    fn qualified_type(&self, select: &SelectExpr) -> Option<Checked> {
        let mut name = select.field.clone();
        let mut operand = &select.operand.expr;
        while let Parsed::Select(outer) = operand {
            name = format!("{}.{name}", outer.field);
            operand = &outer.operand.expr;
        }
        let Parsed::Ident(space) = operand else { return None };
        let is_hidden = select.test || self.scope.iter().any(|(known, _)| known == space);
        (!is_hidden).then(|| names::of_type(&format!("{space}.{name}")))?
    }

    fn member(
        &mut self,
        id: u64,
        operand: Checked,
        field: &str,
        access: Access,
    ) -> Option<Checked> {
        let (of, was_optional) = match &operand.ty {
            Type::Optional(inner) => ((**inner).clone(), true),
            other => (other.clone(), false),
        };

        let found = match &of {
            Type::Object(object) => {
                let name = field_name(object, field);
                let declared = object.fields.get(&*name).map(|field| field.value_type.clone());
                if of.is_widened() {
                    Some(declared.map_or_else(Type::anything, Type::widened))
                } else {
                    declared
                }
            }
            Type::Map(map) => Some(map.value.clone()),
            Type::ObjectLiteral(name) => {
                Some(object_literal::field_type(name, field).unwrap_or_else(Type::anything))
            }
            open if open.is_open() => Some(Type::anything()),
            Type::Opaque(name) if name.starts_with(types::KUBERNETES) => {
                return self.fail(id, format!("unexpected failed resolution of '{name}'"));
            }
            other => {
                let problem = format!("type '{other}' does not support field selection");
                self.fail::<()>(id, problem);
                Some(Type::anything())
            }
        };
        let Some(found) = found else {
            return self.fail(id, format!("undefined field '{field}'"));
        };

        let ty = match access {
            Access::Has => Type::Bool,
            Access::Optional => Type::Optional(found.into()),
            Access::Get if was_optional => Type::Optional(found.into()),
            Access::Get => found,
        };

        let is_uncounted =
            (was_optional || of.is_open()) && !self.release.has(Change::CelRevisedEstimates);
        let is_free = access == Access::Has || (is_uncounted && access == Access::Get);
        let cost = operand.cost.saturating_add(u64::from(!is_free));

        let name = match &of {
            Type::Object(object) => field_name(object, field),
            _ => field.into(),
        };
        if let Expr::Variable(index) = operand.expr {
            self.members.insert((index, name.clone().into_owned()));
            if let Some(used) = self.used.get_mut(index) {
                used.selections += 1;
            }
        }
        let expr = Expr::Field(Box::new(operand.expr), Value::text(&name), access);
        Some(Checked { expr, ty, cost })
    }

    fn list(&mut self, list: &ListExpr) -> Option<Checked> {
        let mut items = Vec::new();
        let mut item_type = None;
        let mut written = CommonItemType::Unknown;
        let mut types = Vec::new();
        let mut cost = cost::LIST;

        for (index, parsed) in list.elements.iter().enumerate() {
            let is_optional = list.optional_indices.contains(&index);
            let item = self.check_or_error(parsed);
            let ty = if is_optional { self.unwrapped(parsed.id, item.ty) } else { item.ty };
            self.check_common_type(parsed.id, &mut written, &ty);
            types.push(ty.clone());
            item_type = Some(types::joined(item_type, ty));
            cost = cost.saturating_add(item.cost);
            items.push((item.expr, is_optional));
        }

        self.formatted = types;
        let max = u64::try_from(items.len()).unwrap_or(UNKNOWN);
        let ty = match item_type {
            Some(item_type) => Type::list(item_type, max),
            None => Type::List(Arc::clone(&types::EMPTY_LIST)),
        };
        Some(Checked { expr: literals::list(items), ty, cost })
    }

    fn map(&mut self, map: &MapExpr) -> Option<Checked> {
        let mut entries = Vec::new();
        let mut keys: Option<Type> = None;
        let mut values: Option<Type> = None;
        let mut written_keys = CommonItemType::Unknown;
        let mut written_values = CommonItemType::Unknown;
        let mut cost = cost::MAP;

        for entry in &map.entries {
            let EntryExpr::MapEntry(entry) = &entry.expr else {
                return self.fail(entry.id, "unsupported expression");
            };
            let key = self.check_or_error(&entry.key);
            let value = self.check_or_error(&entry.value);
            let ty =
                if entry.optional { self.unwrapped(entry.value.id, value.ty) } else { value.ty };
            self.check_common_type(entry.key.id, &mut written_keys, &key.ty);
            self.check_common_type(entry.value.id, &mut written_values, &ty);
            keys = Some(types::joined(keys, key.ty));
            values = Some(types::joined(values, ty));
            cost = cost.saturating_add(key.cost).saturating_add(value.cost);
            entries.push((key.expr, value.expr, entry.optional));
        }

        let max = u64::try_from(entries.len()).unwrap_or(UNKNOWN);
        let ty = match keys.zip(values) {
            Some((keys, values)) => Type::map(keys, values, max),
            None => Type::Map(Arc::clone(&types::EMPTY_MAP)),
        };
        Some(Checked { expr: Expr::Map(entries), ty, cost })
    }

    /// The type inside an optional, or `dyn` for `dyn` and `any`. Records an error for other types.
    pub(super) fn unwrapped(&mut self, id: u64, ty: Type) -> Type {
        match ty {
            Type::Optional(inner) => (*inner).clone(),
            Type::Dyn(..) | Type::Opaque(types::ANY) => Type::anything(),
            other => {
                let problem = format!("expected type 'optional_type({other})' but found '{other}'");
                self.fail::<()>(id, problem);
                other
            }
        }
    }

    fn call(&mut self, id: u64, call: &CallExpr) -> Option<Checked> {
        if let Some(checked) = self.macro_call(id, call) {
            return checked;
        }
        if let (operators::OPT_SELECT, [operand, field]) =
            (call.func_name.as_str(), call.args.as_slice())
            && let Parsed::Literal(LiteralValue::String(field)) = &field.expr
        {
            let operand = self.check_or_error(operand);
            return self.member(id, operand, field.inner(), Access::Optional);
        }

        let (name, target) = self.callee(call);
        let is_member = target.is_some();
        let is_logical = matches!(&*name, operators::LOGICAL_AND | operators::LOGICAL_OR);
        let was_mixed = self.mixed;
        self.mixed |= is_member && name == "format";
        let mut args = Vec::new();
        args.extend(target.map(|target| self.check_or_error(target)));
        for arg in &call.args {
            args.push(if is_logical {
                self.check_bool_operand(arg)
            } else {
                self.check_or_error(arg)
            });
        }
        self.mixed = was_mixed;

        self.resolve(id, &name, is_member, args, call)
    }

    /// Checks an operand of `&&` or `||`, or the predicate of `all` or `exists`.
    pub(super) fn check_bool_operand(&mut self, parsed: &IdedExpr) -> Checked {
        let checked = self.check_or_error(parsed);
        if matches!(checked.ty, Type::Bool) || checked.ty.is_open() {
            return checked;
        }
        let problem = format!("expected type 'bool' but found '{}'", checked.ty);
        self.fail::<()>(parsed.id, problem);
        Checked::error()
    }

    pub(super) fn undeclared<T>(&mut self, id: u64, name: &str) -> Option<T> {
        self.fail(id, undeclared(name, self.release))
    }

    /// The function name and the receiver of a call. A namespaced function such as `ip.isCanonical`
    /// has no receiver.
    fn callee<'c>(&self, call: &'c CallExpr) -> (String, Option<&'c IdedExpr>) {
        if let Some(target) = call.target.as_deref()
            && let Parsed::Ident(space) = &target.expr
            && !self.scope.iter().any(|(known, _)| known == space)
        {
            let name = format!("{space}.{}", call.func_name);
            let is_known = self.dialect == Dialect::Mutations || !name.starts_with("jsonpatch.");
            if is_known && signature::lookup(&name).is_some() {
                return (name, None);
            }
        }
        let whole = call.func_name.strip_prefix('.');
        let name = whole.filter(|whole| signature::lookup(whole).is_some());
        (name.unwrap_or(&call.func_name).to_owned(), call.target.as_deref())
    }

    fn resolve(
        &mut self,
        id: u64,
        name: &str,
        is_member: bool,
        args: Vec<Checked>,
        call: &CallExpr,
    ) -> Option<Checked> {
        let Some(overloads) = signature::lookup(name) else { return self.undeclared(id, name) };
        let types: Vec<&Type> = args.iter().map(|arg| &arg.ty).collect();
        let matching: Vec<(&Overload, Type)> = overloads
            .iter()
            .filter(|overload| overload.is_member == is_member)
            .filter_map(|overload| Some((overload, overload.result(&types)?)))
            .collect();

        let Some((first, result)) = matching.first() else {
            let shown: Vec<String> = types.iter().map(ToString::to_string).collect();
            let applied = match (is_member, shown.split_first()) {
                (true, Some((target, args))) => format!("{target}.({})", args.join(", ")),
                _ => format!("({})", shown.join(", ")),
            };
            let problem = format!("found no matching overload for '{name}' applied to '{applied}'");
            return self.fail(id, problem);
        };

        let differs = |(_, other): &(&Overload, Type)| !other.accepts(result, &mut []);
        let ty = if matching.iter().any(differs) { Type::anything() } else { result.clone() };

        let model = first.model;
        let own = matching
            .iter()
            .map(|(overload, _)| self.estimate(name, call, overload.model, &args))
            .max();
        self.note_url_length(id, call, &args);
        let native = first.native;
        let ty = self.resized(name, call, sized(ty, model, name, &args), &args);
        let cost = args.iter().fold(own.unwrap_or(1), |sum, arg| sum.saturating_add(arg.cost));

        match (name, args.len()) {
            (operators::LOGICAL_AND, 2) => Some(both(args, Expr::And)),
            (operators::LOGICAL_OR, 2) => Some(both(args, Expr::Or)),
            (operators::CONDITIONAL, 3) => conditional(args, ty),
            _ => {
                let args: Vec<Expr> = args.into_iter().map(|arg| arg.expr).collect();
                let has = |change| self.release.has(change);
                let native: Native = match name {
                    "lists.range" if has(Change::CelArgumentRanges) => strict_range,
                    "or" if !has(Change::CelStrictOptionals) => lenient_or,
                    "orValue" if !has(Change::CelStrictOptionals) => lenient_or_value,
                    "url" if has(Change::OnePortInUrls) => url_with_one_port,
                    "isURL" if has(Change::OnePortInUrls) => is_url_with_one_port,
                    "validate" if has(Change::OnePortInUrls) => validate_with_one_port,
                    _ => native,
                };
                self.check_literal_arguments(id, name, call);
                let expr = self.build_call(name, native, model, args);
                Some(Checked { expr, ty, cost })
            }
        }
    }
}

pub(super) fn undeclared(name: &str, release: Release) -> String {
    // The cel-go version that revised the cost estimates also dropped this suffix.
    let container =
        if release.has(Change::CelRevisedEstimates) { "" } else { " (in container '')" };
    format!("undeclared reference to '{name}'{container}")
}

/// The declared name of a field. Reserved words may be written unescaped.
fn field_name<'n>(object: &ObjectType, field: &'n str) -> Cow<'n, str> {
    if !object.fields.contains_key(field) && types::RESERVED.contains(&field) {
        return format!("__{field}__").into();
    }
    field.into()
}
