//! Finds the paths of field names that Rust sources read or write.
//!
//! The scan is a simple abstract interpreter. It tracks string literals and the field path by which
//! a JSON value was reached, and follows both through variables, constants, loops, closures and
//! calls. A helper that takes a field name therefore needs no registration. A value that the scan
//! cannot follow gets an empty path, which makes the check weaker but not wrong.

mod definitions;
mod macros;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

use proc_macro2::LineColumn;
use syn::visit::{self, Visit};
use syn::{Block, Expr, ExprClosure, ExprMethodCall, FnArg, Item, Lit, Pat, Stmt};

use super::sources::Source;

/// Methods whose first argument is a field name: those of `api::json::Fields`, `Value` and `Map`.
pub(super) const ACCESSORS: &str = "member text int flag items texts entries sorted has is_blank \
    set set_default set_absent take_member ensure present_mut items_mut add_missing push_item get \
    get_mut contains_key remove shift_remove swap_remove entry";
/// Methods that return their receiver, or some of its items.
pub(super) const TRANSPARENT: &str = "iter iter_mut into_iter flatten as_array as_array_mut \
    as_items as_object as_object_mut as_ref as_mut as_slice as_str as_text clone cloned copied \
    to_owned filter find first last rev skip take unwrap_or_default into to_string collect";
/// Methods that call their last argument with each item and return the results.
const MAPPING: &str = "map flat_map filter_map find_map and_then";
/// Other methods that call their last argument with each item.
const VISITING: &str =
    "any all filter find for_each is_some_and is_none_or position retain map_or map_or_else";

/// Whether `method` is one of the space-separated `methods`.
pub(super) fn is_among(methods: &str, method: &str) -> bool {
    methods.split(' ').any(|each| each == method)
}

/// The position of a string literal: an index into the sources, and its line and column.
pub(super) type Position = (usize, LineColumn);

/// For each field name and the position of its literal, the paths of the values it is read from.
pub(super) type Reads = BTreeMap<(Position, String), BTreeSet<Vec<String>>>;

/// What is known of the value of an expression.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum KnownValue {
    /// A JSON value, or an item of it, reached by these field names.
    Json(Vec<String>),
    Text(String, Position),
    /// The items of an array or iterator, or the results of the branches of an `if` or `match`.
    AnyOf(Vec<Self>),
    Tuple(Vec<Self>),
    /// The keys and values of an object in a `json!` literal.
    Object(Vec<(Self, Self)>),
    /// An index into `Scan::closures`.
    Closure(usize),
    /// An index into `Scan::definitions`.
    Function(usize),
}

const UNKNOWN: KnownValue = KnownValue::Json(Vec::new());

impl KnownValue {
    fn each(self) -> Vec<Self> {
        match self {
            Self::AnyOf(all) if all.is_empty() => vec![UNKNOWN],
            Self::AnyOf(all) => all.into_iter().flat_map(Self::each).collect(),
            one => vec![one],
        }
    }
}

type Variables = Vec<(String, KnownValue)>;

/// A function, method, constant or static.
struct Definition<'s> {
    source: usize,
    body: Body<'s>,
}

#[derive(Clone, Copy)]
enum Body<'s> {
    Function(&'s syn::Signature, &'s Block),
    Constant(&'s Expr),
}

impl Body<'_> {
    fn has_self(self) -> bool {
        matches!(self, Self::Function(signature, _) if signature.receiver().is_some())
    }
}

#[derive(Default)]
struct Scan<'s> {
    sources: &'s [Source],
    definitions: Vec<Definition<'s>>,
    by_name: BTreeMap<String, Vec<usize>>,
    /// The target of each `use`, keyed by the importing module's path plus the imported name.
    imports: BTreeMap<PathBuf, Vec<String>>,
    /// The definitions being run, innermost last.
    stack: Vec<usize>,
    variables: Variables,
    closures: Vec<(Rc<ExprClosure>, Variables, usize)>,
    /// The results of `resolve_path`, by source.
    resolved: BTreeMap<(usize, Vec<String>), Option<usize>>,
    results: BTreeMap<(usize, Vec<KnownValue>), KnownValue>,
    reads: Reads,
}

/// Every name that the non-test code of `sources` reads or writes.
pub(super) fn reads(sources: &[Source]) -> Reads {
    let mut scan = Scan { sources, ..Scan::default() };
    for (index, source) in sources.iter().enumerate() {
        scan.define(index, &source.file.items);
    }
    for index in 0..scan.definitions.len() {
        scan.run(index, Vec::new());
    }
    scan.reads
}

impl<'s> Scan<'s> {
    fn current(&self) -> &Definition<'s> {
        &self.definitions[*self.stack.last().unwrap()]
    }

    fn run(&mut self, index: usize, arguments: Vec<KnownValue>) -> KnownValue {
        let key = (index, arguments);
        if let Some(result) = self.results.get(&key) {
            return result.clone();
        }
        if self.stack.contains(&index) {
            return UNKNOWN;
        }

        let result = self.within(index, Vec::new(), |scan| match scan.current().body {
            Body::Constant(value) => scan.eval(value),
            Body::Function(signature, block) => {
                let parameters = signature.inputs.iter().filter_map(|input| match input {
                    FnArg::Typed(typed) => Some(&*typed.pat),
                    FnArg::Receiver(_) => None,
                });
                scan.bind_all(parameters, &key.1);
                scan.block(block)
            }
        });
        self.results.insert(key, result.clone());
        result
    }

    fn within(
        &mut self,
        index: usize,
        variables: Variables,
        run: impl FnOnce(&mut Self) -> KnownValue,
    ) -> KnownValue {
        let outer = std::mem::replace(&mut self.variables, variables);
        self.stack.push(index);
        let result = run(self);
        self.stack.pop();
        self.variables = outer;
        result
    }

    fn scoped(&mut self, run: impl FnOnce(&mut Self) -> KnownValue) -> KnownValue {
        let length = self.variables.len();
        let result = run(self);
        self.variables.truncate(length);
        result
    }

    fn call(&mut self, callee: &KnownValue, arguments: Vec<KnownValue>) -> KnownValue {
        match *callee {
            KnownValue::Function(index) => self.run(index, arguments),
            KnownValue::Closure(index) => {
                let (closure, variables, owner) = self.closures[index].clone();
                self.within(owner, variables, |scan| {
                    scan.bind_all(&closure.inputs, &arguments);
                    scan.eval(&closure.body)
                })
            }
            _ => UNKNOWN,
        }
    }

    fn bind_all<'p>(&mut self, patterns: impl IntoIterator<Item = &'p Pat>, values: &[KnownValue]) {
        for (index, pattern) in patterns.into_iter().enumerate() {
            self.bind(pattern, values.get(index).cloned().unwrap_or(UNKNOWN));
        }
    }

    fn bind(&mut self, pattern: &Pat, value: KnownValue) {
        match (pattern, value) {
            (Pat::Ident(name), value) => self.variables.push((name.ident.to_string(), value)),
            (Pat::Type(inner), value) => self.bind(&inner.pat, value),
            (Pat::Reference(inner), value) => self.bind(&inner.pat, value),
            (Pat::Guard(guarded), value) => {
                self.bind(&guarded.pat, value);
                self.eval(&guarded.guard);
            }
            (Pat::TupleStruct(some), value) if some.path.is_ident("Some") => {
                self.bind_all(&some.elems, &[value]);
            }
            (Pat::Tuple(tuple), KnownValue::Tuple(values)) if tuple.elems.len() == values.len() => {
                self.bind_all(&tuple.elems, &values);
            }
            (Pat::Slice(slice), KnownValue::AnyOf(values)) if slice.elems.len() == values.len() => {
                self.bind_all(&slice.elems, &values);
            }
            _ => self.visit_pat(pattern),
        }
    }

    fn variable(&mut self, name: &str) -> Option<&mut KnownValue> {
        self.variables.iter_mut().rev().find(|(each, _)| each == name).map(|(_, value)| value)
    }

    fn lookup(&mut self, segments: &[String]) -> KnownValue {
        if let [name] = segments
            && let Some(value) = self.variable(name)
        {
            return value.clone();
        }

        let key = (self.current().source, segments.to_vec());
        if !self.resolved.contains_key(&key) {
            self.resolved.insert(key.clone(), self.resolve_path(segments));
        }
        let Some(index) = self.resolved[&key] else { return UNKNOWN };
        match self.definitions[index].body {
            Body::Constant(_) => self.run(index, Vec::new()),
            Body::Function(..) => KnownValue::Function(index),
        }
    }

    fn block(&mut self, block: &Block) -> KnownValue {
        self.scoped(|scan| block.stmts.iter().fold(UNKNOWN, |_, each| scan.statement(each)))
    }

    fn statement(&mut self, statement: &Stmt) -> KnownValue {
        match statement {
            Stmt::Expr(tail, None) => return self.eval(tail),
            Stmt::Local(syn::Local { pat, init: Some(init), .. }) => {
                let value = self.eval(&init.expr);
                if let Some((_, otherwise)) = &init.diverge {
                    self.visit_expr(otherwise);
                }
                self.bind(pat, value);
            }
            Stmt::Item(Item::Const(item)) => {
                let value = self.eval(&item.expr);
                self.variables.push((item.ident.to_string(), value));
            }
            other => self.visit_stmt(other),
        }
        UNKNOWN
    }

    fn eval_all<'e>(&mut self, all: impl IntoIterator<Item = &'e Expr>) -> Vec<KnownValue> {
        all.into_iter().map(|each| self.eval(each)).collect()
    }

    fn eval(&mut self, expression: &Expr) -> KnownValue {
        match expression {
            Expr::Lit(syn::ExprLit { lit: Lit::Str(text), .. }) => {
                KnownValue::Text(text.value(), (self.current().source, text.span().start()))
            }
            Expr::Reference(syn::ExprReference { expr, .. })
            | Expr::Paren(syn::ExprParen { expr, .. })
            | Expr::Unary(syn::ExprUnary { expr, .. })
            | Expr::Try(syn::ExprTry { expr, .. }) => self.eval(expr),
            Expr::Array(array) => KnownValue::AnyOf(self.eval_all(&array.elems)),
            Expr::Tuple(tuple) => KnownValue::Tuple(self.eval_all(&tuple.elems)),
            Expr::Block(inner) => self.block(&inner.block),
            Expr::Macro(inner) => self.invocation(&inner.mac),
            Expr::MethodCall(call) => self.method(call),
            Expr::Path(path) => {
                let segments = path.path.segments.iter().map(|each| each.ident.to_string());
                self.lookup(&segments.collect::<Vec<_>>())
            }
            // In macro arguments, `"name" ["alias"]` parses as an index expression but is not one.
            Expr::Index(index) if matches!(*index.expr, Expr::Lit(_)) => UNKNOWN,
            Expr::Index(index) => {
                let object = self.eval(&index.expr);
                let name = self.eval(&index.index);
                self.read(object, name)
            }
            Expr::Call(call) => {
                let callee = self.eval(&call.func);
                let arguments = self.eval_all(&call.args);
                self.call(&callee, arguments)
            }
            Expr::Closure(closure) => {
                let owner = *self.stack.last().unwrap();
                self.closures.push((Rc::new(closure.clone()), self.variables.clone(), owner));
                // The scan may never see a call of the closure, so it runs the closure once with
                // unknown arguments.
                let closure = KnownValue::Closure(self.closures.len() - 1);
                self.call(&closure, Vec::new());
                closure
            }
            Expr::Let(binding) => {
                let value = self.eval(&binding.expr);
                self.bind(&binding.pat, value);
                UNKNOWN
            }
            Expr::Assign(assignment) => {
                let place = self.eval(&assignment.left);
                let value = self.eval(&assignment.right);
                self.write(&place, value);
                if let Expr::Path(path) = &*assignment.left
                    && let Some(name) = path.path.get_ident()
                    && let Some(variable) = self.variable(&name.to_string())
                {
                    *variable = UNKNOWN;
                }
                UNKNOWN
            }
            Expr::ForLoop(each) => {
                for item in self.eval(&each.expr).each() {
                    self.scoped(|scan| {
                        scan.bind(&each.pat, item);
                        scan.block(&each.body)
                    });
                }
                UNKNOWN
            }
            Expr::If(branch) => {
                let then = self.scoped(|scan| {
                    scan.eval(&branch.cond);
                    scan.block(&branch.then_branch)
                });
                let otherwise = self.eval_all(branch.else_branch.iter().map(|(_, each)| &**each));
                KnownValue::AnyOf([then].into_iter().chain(otherwise).collect())
            }
            Expr::Match(branches) => {
                let value = self.eval(&branches.expr);
                let arms = branches.arms.iter().map(|arm| {
                    self.scoped(|scan| {
                        scan.bind(&arm.pat, value.clone());
                        scan.eval(&arm.body)
                    })
                });
                KnownValue::AnyOf(arms.collect())
            }
            other => {
                visit::visit_expr(self, other);
                UNKNOWN
            }
        }
    }

    fn method(&mut self, call: &ExprMethodCall) -> KnownValue {
        let method = call.method.to_string();
        let receiver = self.eval(&call.receiver);
        let arguments = self.eval_all(&call.args);
        let is = |methods| is_among(methods, &method);

        if let Some(callee) = arguments.last().filter(|_| is(MAPPING) || is(VISITING)) {
            let items = receiver.clone().each().into_iter();
            let results = items.map(|item| self.call(callee, vec![item])).collect();
            if is(MAPPING) {
                return KnownValue::AnyOf(results);
            }
        }

        match arguments.first().cloned() {
            _ if is(TRANSPARENT) => receiver,
            None if is("enumerate") => {
                let items = receiver.each().into_iter();
                KnownValue::AnyOf(
                    items.map(|item| KnownValue::Tuple(vec![UNKNOWN, item])).collect(),
                )
            }
            Some(more) if is("chain or unwrap_or") => KnownValue::AnyOf(vec![receiver, more]),
            Some(pointers) if is("pointer pointer_mut") => {
                let results = pointers.each().into_iter().map(|pointer| {
                    let KnownValue::Text(pointer, position) = pointer else { return UNKNOWN };
                    let names =
                        pointer.split('/').filter(|name| !name.bytes().all(|b| b.is_ascii_digit()));
                    names.fold(receiver.clone(), |at, name| {
                        self.read(at, KnownValue::Text(name.to_owned(), position))
                    })
                });
                KnownValue::AnyOf(results.collect())
            }
            // `Kind::retired` takes paths as lists of names, which are walked by recursion.
            Some(KnownValue::AnyOf(paths)) if is("retired") => {
                for path in paths {
                    path.each().into_iter().fold(UNKNOWN, |at, name| self.read(at, name));
                }
                UNKNOWN
            }
            // With one argument, `insert` adds to a set.
            Some(name) if is(ACCESSORS) || (is("insert") && arguments.len() == 2) => {
                let field = self.read(receiver, name);
                if let Some(value) = arguments.get(1) {
                    self.write(&field, value.clone());
                }
                // `entries` and `sorted` yield the field's keys and values, not the field itself.
                if is("entries sorted") { UNKNOWN } else { field }
            }
            _ => match self.resolve_method(&call.receiver, &method) {
                Some(index) => self.run(index, arguments),
                None => UNKNOWN,
            },
        }
    }

    fn read(&mut self, objects: KnownValue, names: KnownValue) -> KnownValue {
        let mut fields = BTreeSet::new();
        let names = names.each();
        for object in objects.each() {
            for name in &names {
                fields.insert(match name {
                    // Skip names with a brace, which is an unresolved `format!` placeholder, and
                    // empty names, which are map keys such as the core group.
                    KnownValue::Text(name, position) if !name.is_empty() && !name.contains('{') => {
                        let mut path = if let KnownValue::Json(path) = &object {
                            path.clone()
                        } else {
                            Vec::new()
                        };
                        self.reads
                            .entry((*position, name.clone()))
                            .or_default()
                            .insert(path.clone());
                        path.push(name.clone());
                        KnownValue::Json(path)
                    }
                    _ => UNKNOWN,
                });
            }
        }
        KnownValue::AnyOf(fields.into_iter().collect())
    }

    /// Records the keys of the `json!` literals in `value` as fields of `place`.
    fn write(&mut self, place: &KnownValue, value: KnownValue) {
        for literal in value.each() {
            let KnownValue::Object(members) = literal else { continue };
            for (key, member) in members {
                let field = self.read(place.clone(), key);
                self.write(&field, member);
            }
        }
    }
}

/// Walks the syntax that `eval` has no rule for.
impl Visit<'_> for Scan<'_> {
    fn visit_expr(&mut self, expression: &Expr) {
        self.eval(expression);
    }

    fn visit_block(&mut self, block: &Block) {
        self.block(block);
    }

    fn visit_macro(&mut self, invocation: &syn::Macro) {
        self.invocation(invocation);
    }

    fn visit_pat_ident(&mut self, pattern: &syn::PatIdent) {
        self.variables.push((pattern.ident.to_string(), UNKNOWN));
    }
}
