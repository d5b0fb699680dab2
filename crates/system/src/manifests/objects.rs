//! Extracts the objects of a document: the document itself, or the items of a List.

use api::decode::Tree;

/// One object of a document.
#[derive(Clone)]
pub struct Object {
    /// The object's index in each enclosing List, the outermost first.
    pub items: Vec<usize>,
    /// The object's content. It has an `apiVersion` and a `kind` unless `fault` is set.
    pub tree: Tree,
    /// Why the value is not a Kubernetes object, if it is not.
    pub fault: Option<ObjectFault>,
}

/// Why a value is not a Kubernetes object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum ObjectFault {
    #[error("an object is needed, not a value of type {0}")]
    NoObject(&'static str),
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{field} must be of type string, not {found}")]
    NoString { field: &'static str, found: &'static str },
    #[error("items must be an array, not a value of type {0}")]
    Items(&'static str),
}

impl Object {
    /// The object's `apiVersion`, or an empty string.
    pub fn api_version(&self) -> &str {
        self.tree.text_member("apiVersion").unwrap_or_default()
    }

    /// The object's `kind`, or an empty string.
    pub fn kind(&self) -> &str {
        self.tree.text_member("kind").unwrap_or_default()
    }

    /// The object's API group; empty for the core group.
    pub fn group(&self) -> &str {
        group_of(self.api_version())
    }
}

/// The API group of an `apiVersion`; empty for the core group.
pub fn group_of(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

/// The `apiVersion` and the `kind` that a value was meant to have, even if their keys are written
/// in the wrong case. Each is empty if it is missing.
pub fn intended_type(tree: &Tree) -> [&str; 2] {
    ["apiVersion", "kind"].map(|wanted| {
        let Tree::Object(fields) = tree else { return "" };
        let in_any_case = fields.iter().rfind(|(name, _)| name.eq_ignore_ascii_case(wanted));
        tree.text_member(wanted).or_else(|| tree.text_member(&in_any_case?.0)).unwrap_or_default()
    })
}

/// The objects of a document, in their order.
pub fn of(document: Tree) -> Vec<Object> {
    let mut objects = Vec::new();
    add(document, &[], &mut objects);
    objects
}

fn add(mut tree: Tree, path: &[usize], objects: &mut Vec<Object>) {
    let item_kind = tree.text_member("kind").and_then(|kind| kind.strip_suffix("List"));
    let item_kind = item_kind.filter(|_| tree.member("items").is_some()).map(str::to_owned);
    let Some(item_kind) = item_kind else {
        objects.push(Object { items: path.to_vec(), fault: check(&tree).err(), tree });
        return;
    };

    let items = match take(&mut tree, "items") {
        Tree::List(items) => items,
        Tree::Null => Vec::new(),
        other => {
            let fault = Some(ObjectFault::Items(other.kind()));
            objects.push(Object { items: path.to_vec(), tree, fault });
            return;
        }
    };

    // The items of a typed list, as the server returns it, do not repeat their kind.
    let defaults =
        [("apiVersion", take(&mut tree, "apiVersion")), ("kind", Tree::String(item_kind.clone()))];
    for (index, mut item) in items.into_iter().enumerate() {
        for (name, value) in defaults.iter().filter(|_| !item_kind.is_empty()) {
            if item.member(name).is_none()
                && let Tree::Object(fields) = &mut item
            {
                fields.push(((*name).to_owned(), value.clone()));
            }
        }
        add(item, &[path, &[index]].concat(), objects);
    }
}

fn take(tree: &mut Tree, name: &str) -> Tree {
    let Tree::Object(fields) = tree else { return Tree::Null };
    let field = fields.iter_mut().rfind(|(field, _)| field == name);
    field.map_or(Tree::Null, |(_, value)| std::mem::replace(value, Tree::Null))
}

fn check(tree: &Tree) -> Result<(), ObjectFault> {
    let Tree::Object(_) = tree else { return Err(ObjectFault::NoObject(tree.kind())) };
    ["kind", "apiVersion"].into_iter().try_for_each(|field| match tree.member(field) {
        Some(Tree::String(text)) if !text.is_empty() => Ok(()),
        None | Some(Tree::Null | Tree::String(_)) => Err(ObjectFault::Missing(field)),
        Some(other) => Err(ObjectFault::NoString { field, found: other.kind() }),
    })
}
