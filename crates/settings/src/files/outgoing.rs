//! Sets up the connections to etcd, kubelets and aggregated API servers, and reads the certificate
//! and key files for them.

use std::path::Path;
use std::sync::Arc;

use delegation::aggregation::Aggregator;
use http::Uri;
use https::client::{Identity, Roots, client_config};
use https::watched_file::WatchedFile;
use registry::serving::{AggregatedKindLookup, KindMapping};
use storage::etcd::{Settings, socket_member};

use crate::config::{AggregationFlags, EtcdFlags, KubeletFlags};

/// Why the flags of an outgoing connection cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("--{0} {1}: {2}")]
    File(&'static str, String, String),
    #[error("--etcd-servers: {0:?} is no URL such as https://192.0.2.1:2379")]
    Server(String),
    #[error("--etcd-certfile and --etcd-keyfile go together")]
    HalfIdentity,
    #[error("--kubelet-client-certificate needs --kubelet-client-key")]
    NoKubeletKey,
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

fn file_error(flag: &'static str, path: &Path, why: &impl ToString) -> Error {
    Error::File(flag, path.display().to_string(), why.to_string())
}

fn pem(flag: &'static str, path: &Path) -> Result<String, Error> {
    let bytes = api::text::read_bytes(path).map_err(|why| file_error(flag, path, &why))?;
    auth::pem::text_of_file(&bytes).map_err(|why| file_error(flag, path, &why))
}

fn identity(
    [(flag, chain), (key_flag, key)]: [(&'static str, &Path); 2],
) -> Result<Identity, Error> {
    let open =
        |flag, path: &Path| WatchedFile::open(path).map_err(|why| file_error(flag, path, &why));
    Identity::from_files(open(flag, chain)?, open(key_flag, key)?)
        .map_err(|why| file_error(flag, chain, &why))
}

fn roots(flag: &'static str, path: &Path) -> Result<Roots, Error> {
    Roots::from_pem(&pem(flag, path)?)
        .ok_or_else(|| file_error(flag, path, &"it has no certificate"))
}

/// The TLS settings for calls to kubelets.
pub fn kubelet(flags: &KubeletFlags) -> Result<rustls::ClientConfig, Error> {
    let key = flags.key.as_ref().ok_or(Error::NoKubeletKey)?;
    let identity = identity([
        ("kubelet-client-certificate", &flags.certificate),
        ("kubelet-client-key", key),
    ])?;
    let roots = match &flags.authority {
        Some(path) => roots("kubelet-certificate-authority", path)?,
        None => Roots::Unverified,
    };
    Ok(client_config(roots, Some(identity))?)
}

/// The addresses and credentials of etcd.
pub fn etcd(flags: &EtcdFlags) -> Result<Settings, Error> {
    let identity = match (&flags.cert_file, &flags.key_file) {
        (Some(chain), Some(key)) => {
            Some(identity([("etcd-certfile", chain), ("etcd-keyfile", key)])?)
        }
        (None, None) => None,
        _ => return Err(Error::HalfIdentity),
    };

    let roots = flags.ca_file.as_ref().map_or(Ok(Roots::System), |it| roots("etcd-cafile", it))?;
    let scheme = if identity.is_some() || flags.ca_file.is_some() { "https" } else { "http" };
    let members = members(&flags.servers, scheme)?;
    Ok(Settings { members, prefix: flags.prefix.clone(), tls: client_config(roots, identity)? })
}

fn members(servers: &[String], scheme: &str) -> Result<Vec<Uri>, Error> {
    // The flag is split at commas, so a password with a comma spans several entries. If any entry
    // has credentials, hide every entry without an `@` in error messages.
    let has_password = servers.iter().any(|server| server.contains('@'));
    let invalid = |server: &String| match server.rsplit_once('@') {
        Some((_, host)) => Error::Server(format!("***@{host}")),
        None if has_password => Error::Server("***".to_owned()),
        None => Error::Server(server.clone()),
    };
    servers.iter().map(|server| member(server, scheme).ok_or_else(|| invalid(server))).collect()
}

/// Parses an item of `--etcd-servers`. `scheme` is the default for a bare `host:port`. A user name
/// and password in the URL are dropped.
fn member(server: &str, scheme: &str) -> Option<Uri> {
    if let Some((kind @ ("unix" | "unixs"), path)) = server.split_once(':') {
        // As in etcd's own client, `unix` uses TLS too if a CA or client certificate is given.
        let path = path.strip_prefix("//").unwrap_or(path);
        let is_tls = kind == "unixs" || scheme == "https";
        return socket_member(path, is_tls);
    }

    let (scheme, rest) = server.split_once("://").unwrap_or((scheme, server));
    let url: Uri = format!("{scheme}://{}", rest.rsplit('@').next()?).parse().ok()?;
    let has_valid_port = url.port().is_some() || url.authority()?.as_str() == url.host()?;
    (matches!(url.scheme_str(), Some("http" | "https")) && url.path() == "/" && has_valid_port)
        .then_some(url)
}

/// Builds the client for calls to aggregated API servers.
pub fn aggregator(flags: &AggregationFlags) -> Result<Aggregator, Error> {
    let files = flags.proxy_client.as_ref();
    let identity = files.map(|(chain, key)| {
        identity([("proxy-client-cert-file", chain), ("proxy-client-key-file", key)])
    });
    Ok(Aggregator::new(identity.transpose()?, flags.rejects_redirects))
}

/// Tells the registry which kinds the aggregated API servers have.
pub struct AggregatedDiscovery(pub Arc<Aggregator>);

impl std::fmt::Debug for AggregatedDiscovery {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("AggregatedDiscovery").finish_non_exhaustive()
    }
}

impl AggregatedKindLookup for AggregatedDiscovery {
    fn mapping(&self, api_service: &str, is_kind: &dyn Fn(&str) -> bool) -> Option<KindMapping> {
        let (plural, namespaced) = self.0.resource_of_kind(api_service, is_kind)?;
        Some(KindMapping { plural, namespaced })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_in_an_etcd_url_is_neither_sent_nor_shown() {
        let parse = |flag: &str| members(&Vec::from_iter(flag.split(',').map(Into::into)), "http");
        let expected = ["https://etcd:2379/", "http://[::1]/"].map(Uri::from_static);
        assert_eq!(parse("https://user:se#c/ret@etcd:2379,[::1]").unwrap(), expected);
        for flag in ["ftp://user:secret@etcd", "user:secret@etcd/a", "user:secret,more@etcd"] {
            let error = parse(flag).unwrap_err().to_string();
            assert!(error.contains("***") && !error.contains("secret"), "{error}");
        }
        assert!(parse("etcd:99999").unwrap_err().to_string().contains("etcd:99999"));
    }
}
