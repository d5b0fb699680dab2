//! The Kubernetes URL library.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Evaluated, mismatch};
use crate::cel::eval::EvalError;
use crate::cel::value::{Url, Value};
use crate::go_url;

pub(super) fn url<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text)] = args else { return mismatch() };
    let parts = go_url::parse_request_uri(text).and_then(|_| go_url::parse_url(text));
    let parts = parts.map_err(|error| parse_error(&error))?;
    Ok(Value::Url(Arc::new(Url {
        scheme: parts.scheme.to_ascii_lowercase(),
        host: go_url::unescaped(parts.host).unwrap_or_default(),
        path: go_url::escaped_path(parts.path),
        query: parts.query.to_owned(),
    })))
}

pub(super) fn is_url<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Text(text)] => Ok(Value::Bool(go_url::parse_request_uri(text).is_ok())),
        _ => mismatch(),
    }
}

fn parse_error(error: &go_url::UrlError) -> EvalError {
    EvalError::message(format!("URL parse error during conversion from string: {error}"))
}

pub(in crate::cel) fn url_with_one_port<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text)] = args else { return mismatch() };
    go_url::check_one_port(text).map_err(|error| parse_error(&error))?;
    url(args)
}

pub(in crate::cel) fn is_url_with_one_port<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Text(text)] if go_url::check_one_port(text).is_err() => Ok(Value::Bool(false)),
        _ => is_url(args),
    }
}

fn part<'v>(args: &[Value<'v>], of: fn(&Url) -> &str) -> Evaluated<'v> {
    match args {
        [Value::Url(url)] => Ok(Value::text(of(url))),
        _ => mismatch(),
    }
}

pub(super) fn scheme<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |url| &url.scheme)
}

pub(super) fn host<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |url| &url.host)
}

/// Splits a host into hostname and port, stripping the brackets of an IPv6 address.
fn split(host: &str) -> (&str, &str) {
    if let Some(rest) = host.strip_prefix('[') {
        let (name, after) = rest.split_once(']').unwrap_or((rest, ""));
        return (name, after.strip_prefix(':').unwrap_or_default());
    }
    host.rsplit_once(':').unwrap_or((host, ""))
}

pub(super) fn host_name<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |url| split(&url.host).0)
}

pub(super) fn port<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |url| split(&url.host).1)
}

pub(super) fn path<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |url| &url.path)
}

/// `getQuery`. As in Go, pairs with a semicolon or an invalid escape are skipped.
pub(super) fn query<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Url(url)] = args else { return mismatch() };
    let mut entries: BTreeMap<String, Vec<Value<'v>>> = BTreeMap::new();
    let unescaped = |text: &str| go_url::unescaped(&text.replace('+', " "));
    for pair in url.query.split('&').filter(|pair| !pair.is_empty() && !pair.contains(';')) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        if let Some((key, value)) = unescaped(key).zip(unescaped(value)) {
            entries.entry(key).or_default().push(Value::text(&value));
        }
    }
    let entries = entries.into_iter().map(|(key, values)| (Value::text(&key), Value::list(values)));
    Ok(Value::Map(Arc::new(entries.collect())))
}
