//! Values of flags: what kube-apiserver's flag library takes, and what it says of the rest.

use std::net::IpAddr;

use validation::text::go_quote;

pub(super) fn float(text: &str) -> Result<f64, String> {
    let quoted = go_quote(text);
    text.parse().map_err(|_| format!("strconv.ParseFloat: parsing {quoted}: invalid syntax"))
}

pub(super) fn address(text: &str) -> Result<IpAddr, String> {
    text.trim().parse().map_err(|_| format!("failed to parse IP: {}", go_quote(text)))
}
