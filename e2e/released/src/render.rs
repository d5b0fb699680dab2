//! Writes the types of rustdoc's JSON much as Rust does, without lifetimes and parameter names.

use serde_json::Value;

pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn joined(list: &Value, separator: &str, render: impl Fn(&Value) -> String) -> String {
    let parts = items(list).iter().map(render).filter(|part| !part.is_empty());
    parts.collect::<Vec<_>>().join(separator)
}

fn around(before: &str, inside: &str, after: &str) -> String {
    if inside.is_empty() { String::new() } else { format!("{before}{inside}{after}") }
}

pub(crate) struct Renderer<'a> {
    /// The name of the item with an id.
    pub(crate) name_of: &'a dyn Fn(&Value) -> String,
    /// The name that is written as `Self`.
    pub(crate) own: &'a str,
}

impl Renderer<'_> {
    /// What follows the name of an item of that kind.
    pub(crate) fn signature(&self, kind: &str, inner: &Value) -> String {
        let rest = match kind {
            "function" => {
                let asynchronous = if inner["header"]["is_async"] == true { " async" } else { "" };
                format!("{}{asynchronous}", self.function(&inner["sig"]))
            }
            "struct_field" => format!(": {}", self.value_type(inner)),
            "trait" => around(": ", &self.bounds(&inner["bounds"]), ""),
            _ => around(": ", &self.value_type(&inner["type"]), ""),
        };
        let parameter = |parameter: &Value| match parameter["kind"].get("type") {
            Some(it) if it["is_synthetic"] != true => {
                text(&parameter["name"]).to_owned() + &around(": ", &self.bounds(&it["bounds"]), "")
            }
            _ => String::new(),
        };
        let predicate = |predicate: &Value| {
            let it = &predicate["bound_predicate"];
            self.value_type(&it["type"]) + &around(": ", &self.bounds(&it["bounds"]), "")
        };
        let parameters = joined(&inner["generics"]["params"], ", ", parameter);
        let predicates = joined(&inner["generics"]["where_predicates"], ", ", predicate);
        around("<", &parameters, ">") + &rest + &around(" where ", &predicates, "")
    }

    fn function(&self, signature: &Value) -> String {
        // A function's inputs are pairs of name and type, while the inputs of `Fn` are only types.
        let input = |input: &Value| self.value_type(input.get(1).unwrap_or(input));
        let output = around(" -> ", &self.value_type(&signature["output"]), "");
        format!("({}){output}", joined(&signature["inputs"], ", ", input))
    }

    pub(crate) fn value_type(&self, value: &Value) -> String {
        let Some((kind, it)) = value.as_object().and_then(|tagged| tagged.iter().next()) else {
            return String::new();
        };
        match kind.as_str() {
            "resolved_path" => self.path(it),
            "generic" | "primitive" => text(it).to_owned(),
            "tuple" => format!("({})", joined(it, ", ", |item| self.value_type(item))),
            "slice" => format!("[{}]", self.value_type(it)),
            "array" => format!("[{}; {}]", self.value_type(&it["type"]), text(&it["len"])),
            "borrowed_ref" => {
                let lifetime = if it["lifetime"] == "'static" { "'static " } else { "" };
                let mutable = if it["is_mutable"] == true { "mut " } else { "" };
                format!("&{lifetime}{mutable}{}", self.value_type(&it["type"]))
            }
            "impl_trait" => format!("impl {}", self.bounds(it)),
            "dyn_trait" => {
                format!("dyn {}", joined(&it["traits"], " + ", |it| self.path(&it["trait"])))
            }
            "function_pointer" => format!("fn{}", self.function(&it["sig"])),
            "qualified_path" => {
                format!("{}::{}", self.value_type(&it["self_type"]), text(&it["name"]))
            }
            other => panic!("rustdoc has a new kind of type: {other}"),
        }
    }

    fn bounds(&self, bounds: &Value) -> String {
        joined(bounds, " + ", |bound| match bound.get("trait_bound") {
            Some(it) => {
                if it["modifier"] == "maybe" { "?" } else { "" }.to_owned()
                    + &self.path(&it["trait"])
            }
            None if bound["outlives"] == "'static" => "'static".to_owned(),
            None => String::new(),
        })
    }

    pub(crate) fn path(&self, path: &Value) -> String {
        let name = (self.name_of)(&path["id"]);
        if let Some(call) = path["args"].get("parenthesized") {
            return name + &self.function(call);
        }
        let angled = &path["args"]["angle_bracketed"];
        let arguments = joined(&angled["args"], ", ", |it| {
            self.value_type(&it["type"]) + text(&it["const"]["expr"])
        });
        let constraints = joined(&angled["constraints"], ", ", |it| {
            format!(
                "{} = {}",
                text(&it["name"]),
                self.value_type(&it["binding"]["equality"]["type"])
            )
        });
        let separator = if arguments.is_empty() || constraints.is_empty() { "" } else { ", " };
        let arguments = around("<", &format!("{arguments}{separator}{constraints}"), ">");
        if name == self.own { "Self".to_owned() + &arguments } else { name + &arguments }
    }
}
