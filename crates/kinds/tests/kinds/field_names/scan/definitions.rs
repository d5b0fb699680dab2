//! Collects the functions and constants of the sources, and finds the one that a path names.

use std::path::{Path, PathBuf};

use syn::{Expr, ImplItem, Item, TraitItem, UseTree};

use super::{Body, Definition, Scan, is_among};
use crate::field_names::sources::{crate_of, is_test};

impl<'s> Scan<'s> {
    pub(super) fn define(&mut self, source: usize, items: &'s [Item]) {
        for item in items {
            match item {
                Item::Fn(item) if !is_test(&item.attrs) => {
                    self.add(source, &item.sig.ident, Body::Function(&item.sig, &item.block));
                }
                Item::Use(item) => self.import(source, &item.tree, Vec::new()),
                Item::Const(item) => self.add(source, &item.ident, Body::Constant(&item.expr)),
                Item::Static(item) => self.add(source, &item.ident, Body::Constant(&item.expr)),
                Item::Impl(item) if !is_test(&item.attrs) => {
                    for item in &item.items {
                        match item {
                            ImplItem::Fn(item) if !is_test(&item.attrs) => {
                                let body = Body::Function(&item.sig, &item.block);
                                self.add(source, &item.sig.ident, body);
                            }
                            ImplItem::Const(item) => {
                                self.add(source, &item.ident, Body::Constant(&item.expr));
                            }
                            _ => {}
                        }
                    }
                }
                Item::Trait(item) => {
                    for item in &item.items {
                        if let TraitItem::Fn(method) = item
                            && let Some(block) = &method.default
                        {
                            self.add(source, &method.sig.ident, Body::Function(&method.sig, block));
                        }
                    }
                }
                Item::Mod(syn::ItemMod { attrs, content: Some((_, items)), .. })
                    if !is_test(attrs) =>
                {
                    self.define(source, items);
                }
                _ => {}
            }
        }
    }

    fn add(&mut self, source: usize, name: &syn::Ident, body: Body<'s>) {
        self.by_name.entry(name.to_string()).or_default().push(self.definitions.len());
        self.definitions.push(Definition { source, body });
    }

    fn import(&mut self, source: usize, tree: &UseTree, mut target: Vec<String>) {
        let (name, alias) = match tree {
            UseTree::Path(path) => {
                target.push(path.ident.to_string());
                return self.import(source, &path.tree, target);
            }
            UseTree::Group(group) => {
                for tree in &group.items {
                    self.import(source, tree, target.clone());
                }
                return;
            }
            UseTree::Name(name) => (&name.ident, None),
            UseTree::Rename(rename) => (&rename.ident, Some(rename.rename.to_string())),
            UseTree::Glob(_) => return,
        };

        if name != "self" {
            target.push(name.to_string());
        }
        let alias = alias.or_else(|| target.last().cloned()).unwrap();
        // In `use self::watch::watch`, the import has the same name as a module on its own path.
        // Following such an import would recurse forever.
        let is_circular = target[0] == alias || target[..target.len() - 1].contains(&alias);
        if !is_circular {
            self.imports.insert(self.sources[source].module().join(alias), target);
        }
    }

    /// The path of the item that `segments` name in `module`, with every `use` followed.
    fn absolute(&self, module: &Path, segments: &[String]) -> PathBuf {
        let mut path = module.to_owned();
        for segment in segments {
            path = match (segment.as_str(), self.imports.get(&path.join(segment))) {
                ("crate", _) => crate_of(module).join("src"),
                ("super", _) => path.parent().unwrap().to_owned(),
                ("self" | "Self", _) => path,
                (_, Some(target)) => self.absolute(&path, target),
                (_, None) => path.join(segment),
            };
        }
        path
    }

    /// The function or constant that `segments` name in the current file.
    pub(super) fn resolve_path(&self, segments: &[String]) -> Option<usize> {
        let path = self.absolute(&self.sources[self.current().source].module(), segments);
        let namesakes = self.by_name.get(path.file_name()?.to_str()?)?;
        let exact = namesakes.iter().copied().find(|&index| {
            let Definition { source, body } = self.definitions[index];
            !body.has_self() && Some(&*self.sources[source].module()) == path.parent()
        });
        let (name, modules) = segments.split_last()?;
        exact.or_else(|| self.resolve(modules.last().cloned(), name, false))
    }

    /// Finds the method `name` in the current file. The scan does not know types, so unless the
    /// receiver is `self`, this fails if another method in the crate has the same name.
    pub(super) fn resolve_method(&self, receiver: &Expr, name: &str) -> Option<usize> {
        let found = self.resolve(None, name, true)?;
        let crate_at = |index: usize| crate_of(&self.sources[self.definitions[index].source].path);
        let has_namesake = self.by_name[name].iter().any(|&other| {
            other != found
                && self.definitions[other].body.has_self()
                && crate_at(other) == crate_at(found)
        });
        let is_on_self = matches!(receiver, Expr::Path(path) if path.path.is_ident("self"));
        (is_on_self || !has_namesake).then_some(found)
    }

    /// Finds the definition of `name` whose file is nearest to the current file. Returns `None` for
    /// a tie.
    fn resolve(&self, module: Option<String>, name: &str, is_method: bool) -> Option<usize> {
        let here = &self.sources[self.current().source].path;
        let module = module.filter(|module| !is_among("Self self super crate", module));
        let mut found = Vec::new();
        for &index in self.by_name.get(name)? {
            let Definition { source, body } = self.definitions[index];
            let path = &self.sources[source].path;
            let in_module =
                module.as_ref().is_none_or(|name| path.with_extension("").ends_with(name));
            if in_module && body.has_self() == is_method && (!is_method || path == here) {
                found.push((path.iter().zip(here).take_while(|(a, b)| a == b).count(), index));
            }
        }
        found.sort_unstable();
        let (nearness, index) = found.pop()?;
        found.last().is_none_or(|(next, _)| *next < nearness).then_some(index)
    }
}
