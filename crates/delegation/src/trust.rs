//! The HTTPS client of a webhook, which is rebuilt when the webhook's CA file changes.

use std::io::ErrorKind;

use https::client::{Cause, Client, Identity, Roots, client_config, offering_http2};
use https::restriction::is_certificate_restriction;
use https::watched_file::WatchedFile;
use https::x509::{CaBundle, ChainError, certificates};
use rustls_pki_types::ServerName;
use tokio::time::Instant;

const RESPONSE_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum CaFileError {
    #[error("{0}")]
    Unreadable(String),
    #[error("it has no certificate")]
    Empty,
    #[error("it has no certificate that this server can parse")]
    Unsupported(CaBundle),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

/// The TLS settings of a client, apart from the trusted CAs.
pub(crate) struct ClientSettings {
    pub(crate) identity: Option<Identity>,
    pub(crate) name: Option<ServerName<'static>>,
}

impl ClientSettings {
    fn client_trusting(&self, roots: Roots) -> Result<Client, rustls::Error> {
        let tls = offering_http2(client_config(roots, self.identity.clone())?);
        Ok(Client::for_url(tls, self.name.clone(), RESPONSE_BYTES_MAX))
    }
}

/// Replaces the whole client when the CA file changes, so that no connection is reused after its CA
/// has been removed.
pub(crate) struct ReloadingClient {
    settings: ClientSettings,
    /// `None` after the CA file was found to be too large, until a usable file is loaded.
    last_good: Option<Client>,
    ca_file: Option<WatchedFile>,
    read_at: Instant,
}

impl ReloadingClient {
    /// Trusts `roots` until `ca_file` changes.
    pub(crate) fn new(
        settings: ClientSettings,
        roots: Roots,
        ca_file: Option<WatchedFile>,
    ) -> Result<Self, rustls::Error> {
        Ok(Self {
            last_good: Some(settings.client_trusting(roots)?),
            settings,
            ca_file,
            read_at: Instant::now(),
        })
    }

    /// Returns the client, and reloads the CA file first if that is due. The error counts as a
    /// limitation of this server, so that no `failurePolicy` skips the webhook because of it.
    pub(crate) fn current(&mut self) -> Result<Client, Cause> {
        if self.read_at.elapsed() >= WatchedFile::INTERVAL {
            self.read_at = Instant::now();
            self.refresh();
        }
        let why = ChainError::Malformed("the file of the server's CAs is too large");
        self.last_good.clone().ok_or(Cause::Certificate(why))
    }

    fn refresh(&mut self) {
        let Some(watched) = &mut self.ca_file else { return };
        if !watched.refresh() {
            return;
        }

        let file = watched.path().display();
        // kube-apiserver has no size limit and would load the file, so stop trusting the old CAs.
        if watched.content().is_err_and(|why| why.kind() == ErrorKind::FileTooLarge) {
            tracing::error!(%file, "the file of a webhook's CAs is too large, so its calls fail");
            self.last_good = None;
            return;
        }

        let roots = match roots_in(watched) {
            // kube-apiserver may be able to parse these CAs, and would then drop the old ones.
            Err(CaFileError::Unsupported(bundle)) => {
                tracing::error!(%file, "none of a webhook's CAs can be parsed, so its calls fail");
                Ok(Roots::Only(bundle))
            }
            read => read,
        };

        let client =
            roots.and_then(|it| self.settings.client_trusting(it).map_err(CaFileError::Tls));
        match client {
            Ok(client) => {
                tracing::info!(%file, "reloaded a webhook's CAs");
                self.last_good = Some(client);
            }
            Err(why) => tracing::error!(%file, %why, "a webhook's CAs are not reloaded"),
        }
    }
}

pub(crate) fn roots_in(file: &WatchedFile) -> Result<Roots, CaFileError> {
    let bytes = file.content().map_err(|why| CaFileError::Unreadable(why.to_string()))?;
    let text = auth::pem::text_of_file(bytes);
    roots_of(&text.map_err(|why| CaFileError::Unreadable(why.to_string()))?)
}

pub(crate) fn roots_of(pem: &str) -> Result<Roots, CaFileError> {
    Roots::from_pem(pem).ok_or_else(|| {
        let all = certificates(pem);
        match all.iter().any(|der| is_certificate_restriction(der)) {
            true => CaFileError::Unsupported(CaBundle::of_parsable(all)),
            false => CaFileError::Empty,
        }
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use https::restriction::is_client_restriction;

    use super::*;

    #[test]
    fn no_ca_is_trusted_from_an_oversized_file_until_a_usable_one() {
        let ca = include_str!("../../auth/tests/data/keys/ec-certificate.pem");
        let file = tempfile::NamedTempFile::new().unwrap();
        let settings = ClientSettings { identity: None, name: None };
        let watched = WatchedFile::open(file.path()).ok();
        let mut client = ReloadingClient::new(settings, roots_of(ca).unwrap(), watched).unwrap();
        let mut reloaded = || {
            client.refresh();
            client.current().map(drop)
        };
        file.as_file().set_len(api::text::FILE_BYTES_MAX + 1).unwrap();
        let error = https::client::Error::new(&http::Method::POST, "", reloaded().unwrap_err());
        assert!(is_client_restriction(&error));
        fs::write(&file, "broken").unwrap();
        assert!(reloaded().is_err());
        fs::write(&file, ca).unwrap();
        assert_eq!(reloaded(), Ok(()));
    }
}
