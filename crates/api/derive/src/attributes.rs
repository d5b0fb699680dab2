//! Reading the attributes of a struct and of its fields.

use proc_macro2::{Span, TokenStream};
use quote::quote;
use syn::ext::IdentExt;
use syn::{Attribute, Expr, Ident, Lit, LitInt, LitStr, Type, meta::ParseNestedMeta};

use crate::declaration::{Declaration, Serialization, option};
use crate::serde::{self, camel_case, pascal_case};
use crate::validate::{self, SpannedTag, TaggedField, ValueType};

/// The parsed attributes of a struct.
pub(crate) struct StructAttributes {
    pub(crate) name: String,
    pub(crate) openapi_name: String,
    pub(crate) description: String,
    pub(crate) atomic: bool,
    pub(crate) unions: Vec<TokenStream>,
    pub(crate) tags: Vec<SpannedTag>,
    camel_case: bool,
    /// The serde attribute that writes the struct as another type.
    converted_by: Option<String>,
    allow: Vec<Attribute>,
}

impl StructAttributes {
    pub(crate) fn parse(ident: &Ident, attributes: &[Attribute]) -> syn::Result<Self> {
        let mut name = ident.to_string();
        let mut package = None;
        let mut atomic = false;
        let mut unions = Vec::new();
        let mut tags = Vec::new();
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("k8s")) {
            attribute.parse_nested_meta(|meta| {
                if meta.path.is_ident("package") {
                    package = Some(string(&meta)?);
                } else if meta.path.is_ident("name") {
                    name = string(&meta)?;
                } else if meta.path.is_ident("atomic") {
                    atomic = true;
                } else if meta.path.is_ident("union") {
                    unions.push(union(&meta)?);
                } else if meta.path.is_ident("validate") {
                    tags.extend(validate::parse_tags(&meta)?);
                } else {
                    return Err(meta
                        .error("a struct takes package, name, atomic, union(…) and validate(…)"));
                }
                Ok(())
            })?;
        }

        let Some(package) = package else {
            return Err(syn::Error::new(ident.span(), "missing #[k8s(package = \"io.k8s.…\")]"));
        };

        Ok(Self {
            openapi_name: format!("{package}.{name}"),
            name,
            description: description(attributes),
            atomic,
            unions,
            tags,
            camel_case: is_camel_case(ident, attributes)?,
            converted_by: serde::find(attributes, &["transparent", "into"])?,
            allow: allow_attributes(attributes),
        })
    }
}

fn allow_attributes(attributes: &[Attribute]) -> Vec<Attribute> {
    attributes.iter().filter(|attribute| attribute.path().is_ident("allow")).cloned().collect()
}

/// Whether serde renames the fields to camel case. Otherwise their JSON names are the Rust names.
fn is_camel_case(ident: &Ident, attributes: &[Attribute]) -> syn::Result<bool> {
    match serde::value(attributes, "rename_all")?.as_deref() {
        None => Ok(false),
        Some("camelCase") => Ok(true),
        Some(other) => {
            let why = format!("rename_all is \"camelCase\" or left out, and not {other:?}");
            Err(syn::Error::new(ident.span(), why))
        }
    }
}

fn union(meta: &ParseNestedMeta<'_>) -> syn::Result<TokenStream> {
    let mut discriminator = None;
    let mut members = Vec::new();
    meta.parse_nested_meta(|member| {
        let value = string(&member)?;
        if member.path.is_ident("discriminator") {
            discriminator = Some(value);
        } else {
            let field = member.path.require_ident()?.to_string();
            let field = camel_case(&field);
            members.push(
                quote!((::std::string::String::from(#field), ::std::string::String::from(#value))),
            );
        }
        Ok(())
    })?;

    let Some(discriminator) = discriminator else {
        return Err(meta.error("a union names its discriminator"));
    };
    Ok(quote! {
        ::api::schema::Union {
            discriminator: ::std::string::String::from(#discriminator),
            members: ::std::vec![#(#members),*],
        }
    })
}

/// The parsed attributes of a field.
pub(crate) struct FieldAttributes {
    name: String,
    span: Span,
    description: String,
    field_type: Type,
    number: u32,
    required: bool,
    presence: Option<TokenStream>,
    default: Option<Expr>,
    list_type: Option<TokenStream>,
    patch_merge: Option<TokenStream>,
    values: Vec<LitStr>,
    openapi: Option<String>,
    tags: Vec<SpannedTag>,
    value_type: Option<ValueType>,
    declaration: Declaration,
    /// The `allow` attributes of the field and of its struct.
    allow: Vec<Attribute>,
}

impl FieldAttributes {
    pub(crate) fn parse(field: &syn::Field, container: &StructAttributes) -> syn::Result<Self> {
        let Some(ident) = &field.ident else {
            return Err(syn::Error::new_spanned(field, "a field needs a name"));
        };
        let rust_name = ident.unraw().to_string();
        let name = match serde::value(&field.attrs, "rename")? {
            Some(name) => name,
            None if container.camel_case => camel_case(&rust_name),
            None => rust_name.clone(),
        };
        let mut parsed = Self {
            name,
            span: ident.span(),
            description: description(&field.attrs),
            field_type: field.ty.clone(),
            number: 0,
            required: false,
            presence: None,
            default: None,
            list_type: None,
            patch_merge: None,
            values: Vec::new(),
            openapi: None,
            tags: Vec::new(),
            value_type: None,
            declaration: Declaration::default(),
            allow: [container.allow.clone(), allow_attributes(&field.attrs)].concat(),
        };

        for attribute in field.attrs.iter().filter(|attribute| attribute.path().is_ident("k8s")) {
            attribute.parse_nested_meta(|meta| parsed.read(&meta))?;
        }
        parsed.note_layout(&field.attrs, container)?;
        parsed.note_member_name(&rust_name);
        Ok(parsed)
    }

    /// Notes how the field's JSON differs from what its name, shape and presence say.
    fn note_layout(
        &mut self,
        attributes: &[Attribute],
        container: &StructAttributes,
    ) -> syn::Result<()> {
        let is_collection = validate::is_collection(&self.field_type);
        let skipped_by = serde::find(attributes, &["skip", "skip_serializing"])?;
        let converted_by = serde::find(attributes, &["with", "serialize_with"])?;
        let converted_by = container.converted_by.clone().or(converted_by);
        self.declaration.serialization = if let Some(attribute) = converted_by {
            Serialization::Converted(attribute)
        } else if let Some(attribute) = skipped_by {
            Serialization::Skipped(attribute)
        } else if serde::find(attributes, &["flatten"])?.is_some() {
            Serialization::Flattened(self.name.clone())
        } else if is_collection && !self.values.is_empty() {
            // `values` gives every field the shape of a string.
            Serialization::Converted("#[k8s(values)]".to_owned())
        } else {
            Serialization::Plain
        };

        let is_nullable = self.presence.as_ref().is_some_and(|it| it.to_string() == "Nullable");
        let is_validated = self.tags.iter().any(|spanned| !spanned.tag.is_apf());
        // A mode discriminator cannot be a pointer, so its null counts as the empty string.
        let mut tags = self.tags.iter().flat_map(|spanned| spanned.tag.chain());
        let is_mode = tags.any(|tag| tag.name == "modeDiscriminator");
        self.declaration.is_pointer =
            is_nullable && is_validated && !is_mode && validate::is_pointer(&self.field_type);
        self.declaration.has_pointer_items = validate::is_list_of_pointers(&self.field_type);
        Ok(())
    }

    fn note_member_name(&mut self, rust_name: &str) {
        let suggested = pascal_case(rust_name);
        let mut tags = self.tags.iter().flat_map(|spanned| spanned.tag.chain());
        if tags.any(|tag| tag.name == "unionMember") && !suggested.eq_ignore_ascii_case(&self.name)
        {
            self.declaration.suggested_member_name = Some(suggested);
        }
    }

    pub(crate) fn is_flattened(&self) -> bool {
        matches!(self.declaration.serialization, Serialization::Flattened(_))
    }

    /// A compiler warning, if the field has tags that may not see its value.
    pub(crate) fn warning(&self) -> Option<TokenStream> {
        let attribute = match &self.declaration.serialization {
            Serialization::Skipped(attribute) | Serialization::Converted(attribute) => {
                attribute.as_str()
            }
            Serialization::Flattened(_) if validate::is_collection(&self.field_type) => {
                "#[serde(flatten)]"
            }
            Serialization::Flattened(_) | Serialization::Plain => return None,
        };
        let can_reject = |spanned: &SpannedTag| {
            !spanned.tag.chain().any(|tag| matches!(tag.name.as_str(), "optional" | "opaqueType"))
        };
        if !self.tags.iter().any(can_reject) && self.value_type.is_none() {
            return None;
        }
        let text = format!("{attribute} can hide `{}` from its validation tags", self.name);
        Some(serde::warning(&text, self.span, &self.allow))
    }

    fn read(&mut self, meta: &ParseNestedMeta<'_>) -> syn::Result<()> {
        let Some(key) = meta.path.get_ident().map(ToString::to_string) else {
            return Err(meta.error("unknown attribute"));
        };
        match key.as_str() {
            "number" => self.number = meta.value()?.parse::<LitInt>()?.base10_parse()?,
            "required" => self.required = true,
            "default" => self.default = Some(meta.value()?.parse()?),
            "optional" => self.presence = Some(quote!(Optional)),
            "omit_zero" => self.presence = Some(quote!(OmitZero)),
            "always" => self.presence = Some(quote!(Always)),
            "nullable" => self.presence = Some(quote!(Nullable)),
            "validate" => self.tags.extend(validate::parse_tags(meta)?),
            "value_type" => {
                let ignored = &mut self.declaration.ignored_tags;
                let replaced = self.value_type.replace(ValueType::parse(meta, ignored)?);
                ignored.extend(replaced.into_iter().flat_map(ValueType::into_ignored));
            }
            "openapi" => {
                self.openapi = Some(string(meta)?);
                self.declaration.replaced_type = Some(self.field_type.clone());
            }
            "patch_merge" => self.patch_merge = Some(quote!(Primitives)),
            "patch_merge_key" => {
                let merge_key = string(meta)?;
                self.patch_merge = Some(quote!(ByKey(::std::string::String::from(#merge_key))));
            }
            "list_map_key" => {
                let map_key = string(meta)?;
                self.list_type =
                    Some(quote!(Map(::std::vec![::std::string::String::from(#map_key)])));
            }
            "list_type" => {
                self.list_type = Some(match string(meta)?.as_str() {
                    "atomic" => quote!(Atomic),
                    "set" => quote!(Set),
                    _ => {
                        return Err(
                            meta.error("list_type is atomic or set; maps give list_map_key")
                        );
                    }
                });
            }
            "values" => {
                let inner;
                syn::parenthesized!(inner in meta.input);
                let list =
                    inner.parse_terminated(<LitStr as syn::parse::Parse>::parse, syn::Token![,])?;
                self.values = list.into_iter().collect();
            }
            _ => return Err(meta.error("unknown attribute; see the documentation of Schema")),
        }
        Ok(())
    }

    pub(crate) fn tokens(&self) -> TokenStream {
        let Self { name, description, field_type, number, required, .. } = self;
        let rules = validate::tokens(&self.tags);
        let value_type = option(self.value_type.as_ref().map(ValueType::tokens));
        let declaration = self.declaration.tokens();
        let shape = self.shape();
        let presence = match &self.presence {
            Some(presence) => quote!(::api::schema::Presence::#presence),
            None => quote!(<#field_type as ::api::schema::Described>::presence()),
        };
        let default = option(self.default.as_ref().map(|it| quote!(::api::schema::literal(#it))));

        quote! {
            ::api::schema::Field::described(::api::schema::FieldParts {
                name: #name,
                description: #description,
                shape: #shape,
                presence: #presence,
                number: #number,
                required: #required,
                default: #default,
            })
            .with_rules(#rules, #value_type)
            .with_declaration(#declaration)
        }
    }

    /// The field as input for the tag checks.
    pub(crate) fn tagged(&self) -> TaggedField<'_> {
        TaggedField {
            name: &self.name,
            span: self.span,
            field_type: &self.field_type,
            tags: &self.tags,
            value_type: self.value_type.as_ref(),
        }
    }

    fn shape(&self) -> TokenStream {
        let field_type = &self.field_type;
        let mut shape = quote!(<#field_type as ::api::schema::Described>::shape());
        if !self.values.is_empty() {
            let values = &self.values;
            shape = quote!(::api::schema::Shape::String(&[#(#values),*]));
        }
        if let Some(openapi) = &self.openapi {
            shape = quote!(::api::schema::Shape::Json(#openapi));
        }
        if let Some(list_type) = &self.list_type {
            shape = quote!((#shape).with_list_type(::api::schema::ListType::#list_type));
        }
        if let Some(patch_merge) = &self.patch_merge {
            shape = quote!((#shape).with_patch_merge(::api::schema::PatchMerge::#patch_merge));
        }
        shape
    }
}

fn string(meta: &ParseNestedMeta<'_>) -> syn::Result<String> {
    Ok(meta.value()?.parse::<LitStr>()?.value())
}

/// The text of the doc comments, with the lines of each paragraph joined into one.
fn description(attributes: &[Attribute]) -> String {
    let lines: Vec<String> = attributes
        .iter()
        .filter(|attribute| attribute.path().is_ident("doc"))
        .filter_map(|attribute| match &attribute.meta.require_name_value().ok()?.value {
            Expr::Lit(syn::ExprLit { lit: Lit::Str(text), .. }) => {
                Some(text.value().trim().to_owned())
            }
            _ => None,
        })
        .collect();
    lines
        .join("\n")
        .split("\n\n")
        .map(|part| part.replace('\n', " "))
        .collect::<Vec<_>>()
        .join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(attributes: &[Attribute]) -> Result<bool, String> {
        let parsed = StructAttributes::parse(&Ident::new("X", Span::call_site()), attributes);
        parsed.map(|container| container.camel_case).map_err(|error| error.to_string())
    }

    #[test]
    fn names_of_fields_are_in_camel_case_or_as_in_rust() {
        let package: Attribute = syn::parse_quote!(#[k8s(package = "io.k8s.api.x.v1")]);
        let renamed =
            |style: &str| -> Attribute { syn::parse_quote!(#[serde(rename_all = #style)]) };
        assert_eq!(container(std::slice::from_ref(&package)), Ok(false));
        assert_eq!(container(&[package.clone(), renamed("camelCase")]), Ok(true));
        assert_eq!(
            container(&[package, renamed("PascalCase")]),
            Err("rename_all is \"camelCase\" or left out, and not \"PascalCase\"".to_owned())
        );
    }
}
