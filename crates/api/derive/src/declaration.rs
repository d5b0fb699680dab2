//! The facts that become a field's `api::schema::Declaration`.

use proc_macro2::TokenStream;
use quote::quote;
use syn::Type;
use validation_tags::Tag;

use crate::validate::tag_tokens;

#[derive(Default)]
pub(crate) struct Declaration {
    pub(crate) serialization: Serialization,
    pub(crate) is_pointer: bool,
    pub(crate) has_pointer_items: bool,
    pub(crate) suggested_member_name: Option<String>,
    pub(crate) replaced_type: Option<Type>,
    pub(crate) ignored_tags: Vec<IgnoredTag>,
}

#[derive(Default)]
pub(crate) enum Serialization {
    #[default]
    Plain,
    Flattened(String),
    Skipped(String),
    Converted(String),
}

pub(crate) struct IgnoredTag {
    pub(crate) tag: Tag,
    pub(crate) reason: &'static str,
}

impl Declaration {
    pub(crate) fn tokens(&self) -> TokenStream {
        let Self { is_pointer, has_pointer_items, .. } = self;
        let serialization = match &self.serialization {
            Serialization::Plain => quote!(Plain),
            Serialization::Flattened(name) => quote!(Flattened(#name)),
            Serialization::Skipped(attribute) => quote!(Skipped(#attribute)),
            Serialization::Converted(attribute) => quote!(Converted(#attribute)),
        };
        let member_name = option(self.suggested_member_name.as_ref().map(|name| quote!(#name)));
        let replaced_type = self.replaced_type.as_ref();
        let replaced_shape =
            option(replaced_type.map(|it| quote!(<#it as ::api::schema::Described>::shape())));
        let ignored_tags = self.ignored_tags.iter().map(|IgnoredTag { tag, reason }| {
            let tag = tag_tokens(tag);
            quote!(::api::schema::IgnoredTag { tag: #tag, reason: #reason })
        });

        quote! {
            ::api::schema::Declaration {
                serialization: ::api::schema::Serialization::#serialization,
                is_pointer: #is_pointer,
                has_pointer_items: #has_pointer_items,
                suggested_member_name: #member_name,
                replaced_shape: #replaced_shape,
                ignored_tags: ::std::vec![#(#ignored_tags),*],
            }
        }
    }
}

/// An expression of type `Option`.
pub(crate) fn option(value: Option<TokenStream>) -> TokenStream {
    match value {
        Some(value) => quote!(::std::option::Option::Some(#value)),
        None => quote!(::std::option::Option::None),
    }
}
