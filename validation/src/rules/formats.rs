//! The checks of the `format` tag.

use validation_tags::Format;

use crate::field::{Detail, Error, PathRef, Shown};
use crate::format::{self, Unit};

const SUBDOMAIN_BYTES_MAX: usize = 253;
const DOMAIN_BYTES_MAX: usize = 63;
const IDENTIFIER_BYTES_MAX: usize = 32;

/// Checks `text` against `format`. `shown` formats the bad value according to the field's type.
pub(super) fn check(
    format: Format,
    text: &str,
    path: &PathRef<'_>,
    shown: &dyn Fn() -> Shown,
) -> Vec<Error> {
    let invalid = |messages: Vec<String>| -> Vec<Error> {
        messages.into_iter().map(|it| Error::invalid(path, shown(), Detail::rule(it))).collect()
    };
    // Some formats report the bad value as a plain string, whatever the field's type is.
    let plain = |messages: Vec<String>| -> Vec<Error> {
        messages.into_iter().map(|it| Error::invalid(path, text, Detail::rule(it))).collect()
    };

    let errors = match format {
        Format::ShortName => invalid(format::dns_label(text, Unit::Bytes)),
        Format::LongName => invalid(format::dns_subdomain(text, Unit::Bytes)),
        Format::LongNameCaseless => invalid(format::dns_subdomain_caseless(text)),
        Format::LabelKey => invalid(format::qualified_name(text)),
        Format::PrefixedLabelKey => invalid(format::prefixed_qualified_name(text)),
        Format::LabelValue => invalid(format::label_value(text)),
        Format::PathSegmentName => invalid(format::path_segment(text)),
        Format::ConditionReason => plain(format::condition_reason(text)),
        Format::Uuid => plain(format::uuid(text)),
        Format::ExtendedResourceName => plain(format::extended_resource_name(text)),
        Format::ResourcePoolName => check_resource_pool_name(text, path),
        Format::ResourceFullyQualifiedName => check_fully_qualified_name(text, path),
    };

    errors.into_iter().map(|error| error.with_origin(format.origin())).collect()
}

fn check_resource_pool_name(text: &str, path: &PathRef<'_>) -> Vec<Error> {
    let mut errors = Vec::new();
    if text.len() > SUBDOMAIN_BYTES_MAX {
        errors.push(Error::too_long(path, SUBDOMAIN_BYTES_MAX));
    }
    for (index, part) in text.split('/').enumerate() {
        if part.is_empty() {
            let detail = format!("segment {index}: must not be empty");
            errors.push(Error::invalid(path, text, detail));
            continue;
        }
        let messages = format::dns_subdomain(part, Unit::Bytes).into_iter();
        errors.extend(
            messages
                .map(|message| Error::invalid(path, part, format!("segment {index}: {message}"))),
        );
    }
    errors
}

fn check_fully_qualified_name(text: &str, path: &PathRef<'_>) -> Vec<Error> {
    let mut errors = Vec::new();
    match text.split('/').collect::<Vec<_>>()[..] {
        [name] => {
            errors.extend(check_identifier(name, path));
            let detail = "a fully qualified name must be a domain and a name separated by a slash";
            errors.push(Error::invalid(path, name, detail));
        }
        [prefix, name] => {
            if prefix.is_empty() {
                errors.push(Error::invalid(path, "", "prefix must not be empty"));
            } else {
                errors.extend(check_domain(prefix, path));
            }
            if name.is_empty() {
                errors.push(Error::invalid(path, "", "name must not be empty"));
            } else {
                errors.extend(check_identifier(name, path));
            }
        }
        // kube-apiserver accepts any string with more than one slash.
        _ => {}
    }
    errors
}

fn check_domain(prefix: &str, path: &PathRef<'_>) -> Vec<Error> {
    let mut errors = Vec::new();
    if prefix.len() > DOMAIN_BYTES_MAX {
        errors.push(Error::too_long(path, DOMAIN_BYTES_MAX));
    }
    let messages = format::dns_subdomain(prefix, Unit::Bytes).into_iter();
    errors
        .extend(messages.map(|message| Error::invalid(path, prefix, format!("prefix: {message}"))));
    errors
}

fn check_identifier(name: &str, path: &PathRef<'_>) -> Vec<Error> {
    let mut errors = Vec::new();
    if name.len() > IDENTIFIER_BYTES_MAX {
        errors.push(Error::too_long(path, IDENTIFIER_BYTES_MAX));
    }
    let messages = format::c_identifier(name).into_iter();
    errors.extend(messages.map(|message| Error::invalid(path, name, message)));
    errors
}
