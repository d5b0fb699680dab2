//! What a struct's serde attributes do to its JSON.

use proc_macro2::{Span, TokenStream};
use quote::quote_spanned;
use syn::{Attribute, Expr, Ident, LitStr};

/// The value of `#[serde(key = "value")]`.
pub(crate) fn value(attributes: &[Attribute], key: &str) -> syn::Result<Option<String>> {
    let mut found = None;
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        attribute.parse_nested_meta(|meta| {
            if meta.path.is_ident(key) {
                found = Some(meta.value()?.parse::<LitStr>()?.value());
            } else if meta.input.peek(syn::Token![=]) {
                meta.value()?.parse::<Expr>()?;
            }
            Ok(())
        })?;
    }
    Ok(found)
}

/// Finds one of `keys`, and returns it as messages show it, such as `#[serde(skip)]`.
pub(crate) fn find(attributes: &[Attribute], keys: &[&str]) -> syn::Result<Option<String>> {
    let mut found = None;
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        attribute.parse_nested_meta(|meta| {
            if let Some(key) = keys.iter().find(|key| meta.path.is_ident(key)) {
                found = Some(format!("#[serde({key})]"));
            }
            if meta.input.peek(syn::Token![=]) {
                meta.value()?.parse::<Expr>()?;
            }
            Ok(())
        })?;
    }
    Ok(found)
}

/// A field's name under `rename_all = "camelCase"`.
pub(crate) fn camel_case(name: &str) -> String {
    with_first_letter(&pascal_case(name), char::to_ascii_lowercase)
}

pub(crate) fn pascal_case(name: &str) -> String {
    name.split('_').map(|word| with_first_letter(word, char::to_ascii_uppercase)).collect()
}

fn with_first_letter(word: &str, change: fn(&char) -> char) -> String {
    let mut letters = word.chars();
    letters.next().iter().map(change).chain(letters).collect()
}

/// Code that makes rustc print `text` at `span`, unless one of the `allow` attributes silences it.
/// On stable Rust, using a deprecated item is the only way for a macro to warn.
pub(crate) fn warning(text: &str, span: Span, allow: &[Attribute]) -> TokenStream {
    let name = Ident::new("HIDDEN_VALIDATION_TAG", span);
    quote_spanned! {span=>
        #(#allow)*
        const _: () = {
            #[deprecated(note = #text)]
            const #name: () = ();
            #name
        };
    }
}
