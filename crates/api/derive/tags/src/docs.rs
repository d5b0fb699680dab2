//! Generates the reference page of the validation tags.

use std::fmt::Write as _;

use crate::format::Format;
use crate::table::{ANYWHERE, Arguments, PayloadKind, Scope, TAGS, TagInfo};

const HEAD: &str = "\
# Validation tags

This page lists the tags of [declarative validation](../guide/declarative-validation.md). It is
generated from `crates/api/derive/tags/src/table.rs`, and a test checks that it is current.

In Rust, a tag is written inside `#[k8s(validate(…))]`, on a field or on a struct:

```rust
#[k8s(validate(beta(since: \"1.37\") = required, maxLength = 63))]
pub name: String,
```

Some tags take a value or an inner tag after `=`. The tags of a field run in order of their names,
not in the order they are written. Short-circuiting tags run first; if one fails, the field's other
tags are skipped. An update does not revalidate unchanged values (ratcheting).

*Anywhere* means struct fields, type definitions, list values, map keys and map values.

| tag | stability | allowed on | short-circuits | meaning | error type, detail, origin |
| --- | --- | --- | --- | --- | --- |
";

/// The reference page of the validation tags, as Markdown.
#[must_use]
pub fn markdown() -> String {
    let mut page = HEAD.to_owned();
    for info in TAGS {
        // Writing into a String cannot fail.
        let _written = writeln!(
            page,
            "| `{}` | {} | {} | {} | {} | {} |",
            usage(info),
            info.stability,
            scopes(info.scopes),
            if info.short_circuits { "yes" } else { "" },
            info.meaning,
            info.error,
        );
    }

    page.push_str("\n## Formats\n\n| format | the string is |\n| --- | --- |\n");
    for format in Format::ALL {
        let _written = writeln!(page, "| `{}` | {} |", format.name(), format.meaning());
    }
    page
}

fn usage(info: &TagInfo) -> String {
    let arguments = match info.arguments {
        Arguments::None => String::new(),
        Arguments::One => "(\"…\")".to_owned(),
        Arguments::Keys => "(key: …)".to_owned(),
        Arguments::OneOrNamed(names) | Arguments::Named(names) => {
            let names: Vec<String> = names.iter().map(|name| format!("{name}: \"…\"")).collect();
            format!("({})", names.join(", "))
        }
    };
    let payload = match info.payload {
        PayloadKind::None => "",
        PayloadKind::Int => " = N",
        PayloadKind::Text => " = \"…\"",
        PayloadKind::Any => " = V",
        PayloadKind::Tag => " = tag",
    };
    format!("{}{arguments}{payload}", info.name)
}

fn scopes(scopes: &[Scope]) -> String {
    if scopes == ANYWHERE {
        return "anywhere".to_owned();
    }
    scopes.iter().map(|scope| scope.plural()).collect::<Vec<_>>().join(", ")
}
