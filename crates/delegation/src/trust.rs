//! The client of a webhook, which follows the file of its CAs.

use https::client::{Client, Identity, Roots, client_config};
use https::internal::{WatchedFile, is_certificate_restriction, offering_http2};
use https::x509::{CaBundle, certificates};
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

/// All that a client needs but the CAs.
pub(crate) struct ClientSettings {
    pub(crate) identity: Option<Identity>,
    pub(crate) name: Option<ServerName<'static>>,
}

impl ClientSettings {
    fn trusting(&self, roots: Roots) -> Result<Client, rustls::Error> {
        let tls = offering_http2(client_config(roots, self.identity.clone())?);
        Ok(Client::for_url(tls, self.name.clone(), RESPONSE_BYTES_MAX))
    }
}

/// Replaces the whole client when the CAs change, so that no connection outlasts its CA.
pub(crate) struct ReloadingClient {
    settings: ClientSettings,
    last_good: Client,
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
            last_good: settings.trusting(roots)?,
            settings,
            ca_file,
            read_at: Instant::now(),
        })
    }

    pub(crate) fn current(&mut self) -> Client {
        if self.read_at.elapsed() >= WatchedFile::INTERVAL {
            self.read_at = Instant::now();
            self.refresh();
        }
        self.last_good.clone()
    }

    fn refresh(&mut self) {
        let Some(watched) = &mut self.ca_file else { return };
        if !watched.refresh() {
            return;
        }
        let file = watched.path().display();
        let roots = match roots_in(watched) {
            // kube-apiserver may load these, and then no longer trusts the former ones.
            Err(CaFileError::Unsupported(bundle)) => {
                tracing::error!(%file, "none of a webhook's CAs can be parsed, so its calls fail");
                Ok(Roots::Only(bundle))
            }
            read => read,
        };
        let client = roots.and_then(|it| self.settings.trusting(it).map_err(CaFileError::Tls));
        match client {
            Ok(client) => {
                tracing::info!(%file, "reloaded a webhook's CAs");
                self.last_good = client;
            }
            Err(why) => tracing::error!(%file, %why, "a webhook's CAs are not reloaded"),
        }
    }
}

pub(crate) fn roots_in(file: &WatchedFile) -> Result<Roots, CaFileError> {
    let bytes = file.content().map_err(|why| CaFileError::Unreadable(why.to_string()))?;
    roots_of(&auth::pem::text_of_file(bytes))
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
