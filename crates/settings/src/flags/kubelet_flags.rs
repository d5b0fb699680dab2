//! The flags of the connections to kubelets.

use api::time::parse_duration;

use super::flag::{Flag, Kind, flag};
use super::reader::Reader;
use crate::config::KubeletFlags;

const KUBELETS: &str = "Kubelets";
const CLIENT_CERTIFICATE: &str = "kubelet-client-certificate";

pub(super) static KUBELET_FLAGS: &[Flag] = &[
    flag(
        KUBELETS,
        CLIENT_CERTIFICATE,
        Kind::Text,
        "",
        "The client certificate for kubelets. Without it, log, exec, attach, portforward and proxy \
         connect to nothing",
    ),
    flag(KUBELETS, "kubelet-client-key", Kind::Text, "", "The key of --kubelet-client-certificate"),
    flag(
        KUBELETS,
        "kubelet-certificate-authority",
        Kind::Text,
        "",
        "The CAs of the kubelets' serving certificates. Without it they are not verified",
    ),
    flag(
        KUBELETS,
        "kubelet-preferred-address-types",
        Kind::List,
        "Hostname,InternalDNS,InternalIP,ExternalDNS,ExternalIP",
        "The types of a node's addresses that are used, in order of preference",
    ),
    flag(
        KUBELETS,
        "kubelet-port",
        Kind::Integer,
        "10250",
        "The port of a kubelet whose node's status has none",
    ),
    flag(
        KUBELETS,
        "kubelet-timeout",
        Kind::Duration,
        "5s",
        "The time to connect to a kubelet, with the TLS handshake",
    ),
];

/// The `--kubelet-*` flags that were given without `--kubelet-client-certificate`.
pub(super) fn without_effect(reader: &Reader<'_>) -> impl Iterator<Item = &'static str> {
    let names = KUBELET_FLAGS.iter().map(|flag| flag.name);
    names.filter(move |name| {
        reader.path(CLIENT_CERTIFICATE).is_none() && reader.has_meaningful_value(name)
    })
}

/// Reads the `--kubelet-*` flags. A port or timeout that is out of range does not fail startup,
/// because released versions accept any number and duration.
pub(super) fn read(reader: &mut Reader<'_>) -> Option<KubeletFlags> {
    let port = reader.integer("kubelet-port");
    let text = reader.text("kubelet-timeout");
    let timeout =
        parse_duration(text).map_err(|why| reader.reject_value("kubelet-timeout", text, &why));
    let address_types = reader.list("kubelet-preferred-address-types");
    Some(KubeletFlags {
        certificate: reader.path(CLIENT_CERTIFICATE)?,
        key: reader.path("kubelet-client-key"),
        authority: reader.path("kubelet-certificate-authority"),
        address_types: address_types.into_iter().map(str::to_owned).collect(),
        port,
        timeout: timeout.ok().filter(|it| !it.negative && !it.length.is_zero()).map(|it| it.length),
    })
}
