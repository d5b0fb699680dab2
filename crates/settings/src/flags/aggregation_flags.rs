//! The flags of aggregated API servers.

use std::path::PathBuf;

use super::flag::{Flag, Kind, flag};
use super::reader::Reader;
use crate::config::AggregationFlags;

const AGGREGATION: &str = "Aggregated API servers";

pub(super) static AGGREGATION_FLAGS: &[Flag] = &[
    flag(
        AGGREGATION,
        "proxy-client-cert-file",
        Kind::Text,
        "",
        "The client certificate with which this server authenticates to aggregated API servers as a front proxy",
    ),
    flag(
        AGGREGATION,
        "proxy-client-key-file",
        Kind::Text,
        "",
        "The key of --proxy-client-cert-file",
    ),
    flag(
        AGGREGATION,
        "aggregator-reject-forwarding-redirect",
        Kind::Bool,
        "true",
        "Respond with 502 instead of forwarding their redirects",
    ),
    flag(
        AGGREGATION,
        "enable-aggregator-routing",
        Kind::Bool,
        "false",
        "Ask HTTPS_PROXY for an endpoint of a Service instead of its cluster IP",
    ),
];

pub(super) fn read(reader: &mut Reader<'_>) -> AggregationFlags {
    AggregationFlags {
        proxy_client: proxy_client(reader),
        rejects_redirects: reader.boolean("aggregator-reject-forwarding-redirect"),
        routes_to_endpoints: reader.boolean("enable-aggregator-routing"),
    }
}

/// Either `--proxy-client-*` flag, if it was given without the other.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let is_off = proxy_client(reader).is_none();
    let names = ["proxy-client-cert-file", "proxy-client-key-file"].into_iter();
    names.filter(move |name| is_off && reader.has_meaningful_value(name))
}

fn proxy_client(reader: &Reader<'_>) -> Option<(PathBuf, PathBuf)> {
    reader.path("proxy-client-cert-file").zip(reader.path("proxy-client-key-file"))
}
