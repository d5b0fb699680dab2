//! Suggests this server's equivalent for an unknown flag that other servers have, such as `--port`.
//! clap suggests only flags with a similar spelling.

use clap::error::{ContextKind, ErrorKind};

/// The name of our flag that does the job of the unknown flag in `error`.
pub fn equivalent_flag(error: &clap::Error) -> Option<&'static str> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    match error.get(ContextKind::InvalidArg)?.to_string().split('=').next()? {
        "--port" | "--https-port" | "--listen-port" | "-p" => Some("secure-port"),
        "--address" | "--addr" | "--host" | "--listen" | "--listen-address" => Some("bind-address"),
        "--kubernetes-version" | "--kube-version" | "--k8s-version" => Some("emulated-version"),
        "--verbose" | "--verbosity" | "--log-level" => Some("v"),
        _ => None,
    }
}

/// Like [`system::exit::describe`], for a parser that has the server's flags.
pub fn describe_error(error: &clap::Error) -> String {
    let described = system::exit::describe(error);
    match (described.lines().next(), equivalent_flag(error)) {
        (Some(message), Some("v")) => {
            format!("{message}\nDid you mean \"-v\" with a level, as in -v=2?")
        }
        (Some(message), Some(flag)) => format!("{message}\nDid you mean \"--{flag}\"?"),
        _ => described,
    }
}
