//! The server's host names and addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use settings::config::Settings;

use super::Subject;

/// The server's in-cluster DNS names.
const SERVICE_NAMES: [&str; 4] = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
];

/// This machine's host name, if available.
#[must_use]
pub(crate) fn hostname() -> Option<String> {
    system::os::hostname()
}

/// The address for local clients: replaces a wildcard IP with loopback.
#[must_use]
pub(crate) fn reachable(mut listening: SocketAddr) -> SocketAddr {
    match listening.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => listening.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => listening.set_ip(Ipv6Addr::LOCALHOST.into()),
        _ => {}
    }
    listening
}

/// The subject alternative names of the generated serving certificate.
pub(super) fn server(settings: &Settings, hosts: &[&str]) -> Subject<'static> {
    let mut names = vec!["localhost".to_owned()];
    names.extend(SERVICE_NAMES.map(str::to_owned));
    let mut addresses = vec![IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
    let given = [
        settings.generic.service_address(),
        settings.generic.advertise_address,
        Some(settings.serving.bind_address),
    ];
    for address in given.into_iter().flatten().filter(|address| !address.is_unspecified()) {
        push_if_absent(&mut addresses, address);
    }

    // A machine's name can end in a dot. Clients expect none in a certificate.
    let hosts = hosts.iter().map(|host| host.trim_end_matches('.'));
    let hosts = hosts.chain(settings.generic.external_hostname.as_deref());
    // A certificate cannot hold an empty or non-ASCII name. If the subject listed one, every start
    // would find that name missing and replace the certificate.
    for name in hosts.filter(|name| !name.is_empty() && name.is_ascii()) {
        match name.parse() {
            Ok(address) => push_if_absent(&mut addresses, address),
            Err(_) => push_if_absent(&mut names, name.to_ascii_lowercase()),
        }
    }
    Subject::Server { names, addresses }
}

fn push_if_absent<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_bind_address_is_replaced_with_loopback() {
        for (listening, reached) in [
            ("127.0.0.1:6443", "127.0.0.1:6443"),
            ("0.0.0.0:1", "127.0.0.1:1"),
            ("[::]:2", "[::1]:2"),
            ("192.0.2.7:3", "192.0.2.7:3"),
        ] {
            assert_eq!(reachable(listening.parse().unwrap()).to_string(), reached);
        }
    }
}
