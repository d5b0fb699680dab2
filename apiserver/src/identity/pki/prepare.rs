//! Loads or generates the certificates and keys that the flags require.
//!
//! A reload can refuse to trust a front proxy CA, for example if it overlaps with a client CA. That
//! proxy's requests then get 401 if they carry a user name header. Without this rejection, the
//! proxy's users would be authenticated as the proxy itself.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use auth::authenticate::Holder;
use settings::config::Settings;

use super::authority::loopback_certificate;
use super::home::{IssuedCertificate, PkiDirectory, client_file_stem};
use super::store::{self, PairFiles, UnsavedFiles};
use super::{
    Authority, CERTIFICATE_IDENTITIES, CaBundle, CertificateIdentity, ClusterKeys, Error, Identity,
    Kubeconfig, Pair, PemFile, Subject, certificates, inspect, names,
};

/// The file stem of the serving certificate and its key.
const SERVING: &str = "apiserver";

/// The server's certificates, keys and trusted CAs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pki {
    /// The serving certificate, with the chain that belongs to it.
    pub certificate: PemFile,
    /// The private key of the serving certificate.
    pub key: PemFile,
    /// The client CAs: the contents of `--client-ca-file`, plus the generated CA.
    pub client_authorities: PemFile,
    /// The certificate of the generated CA, in PEM. Empty in cluster mode, which generates no CA.
    pub made_authority: String,
    /// The front proxy CAs.
    pub front_proxy_authorities: Option<PemFile>,
    /// The key that signs service account tokens.
    pub signing_key: PemFile,
    /// The public or private keys of `--service-account-key-file`, which verify service account
    /// tokens.
    pub token_keys: Vec<PemFile>,
    /// The trust anchor for clients, in PEM: the generated CA, or the operator's serving
    /// certificate.
    pub server_authority: String,
    /// The generated client certificates, by kubeconfig context.
    pub clients: Vec<(&'static str, Pair)>,
    /// The directory of the generated files, unless it is read-only or the user's `--cert-dir`.
    pub own_directory: Option<PathBuf>,
}

/// Files that are reloaded together.
#[derive(Clone, Copy)]
pub(crate) enum PkiFileGroup {
    Serving,
    ClientCas,
    FrontProxyCas,
}

impl PkiFileGroup {
    pub(crate) const ALL: [Self; 3] = [Self::Serving, Self::ClientCas, Self::FrontProxyCas];
}

impl Pki {
    /// Reads the files named by flags, and loads or generates the rest in `--cert-dir`. Generated
    /// files are returned, not written. `now` is in Unix seconds.
    ///
    /// If `shared` is given, the replicas' shared CA issues the certificates, and they are kept
    /// only in memory unless `saves_shared` is set.
    pub(crate) fn prepare(
        settings: &Settings,
        hosts: &[&str],
        now: i64,
        shared: Option<ClusterKeys>,
        saves_shared: bool,
    ) -> Result<(Self, Authority, UnsavedFiles), Error> {
        let mut home = if shared.is_some() && !saves_shared {
            PkiDirectory::default()
        } else {
            PkiDirectory::from_settings(settings)
        };

        let operators = user_provided_serving_certificate(settings)?;
        let authority = match &shared {
            Some(shared) => home.shared_authority(shared.authority())?,
            None => home.authority()?,
        };

        let (server_authority, IssuedCertificate { certificate, key }) = match operators {
            Some(issued) => (issued.certificate.public_text()?, issued),
            None => {
                let subject = names::server(settings, hosts);
                let issued = home.certificate(&authority, SERVING, &subject, now)?;
                (authority.certificate.clone(), issued)
            }
        };
        let (signing_key, token_keys) = token_keys(settings, &mut home, shared)?;

        let pki = Self {
            certificate,
            key,
            client_authorities: client_authorities(&authority.certificate, settings)?,
            front_proxy_authorities: front_proxy_authorities(settings)?,
            signing_key,
            token_keys,
            server_authority,
            clients: issue_client_certificates(&authority, &mut home, now)?,
            made_authority: authority.certificate.clone(),
            own_directory: home.own_directory(&settings.storage.data_dir),
        };

        pki.check_front_proxies(settings)?;
        pki.warn_about_malformed_pem();
        Ok((pki, authority, home.unsaved))
    }

    /// Reads only the files given by flags. Generates neither a CA nor client certificates.
    pub(crate) fn from_configured_files(settings: &Settings) -> Result<Self, Error> {
        let missing =
            |flag: &str| Error::Content { path: flag.into(), why: "is required".to_owned() };
        let IssuedCertificate { certificate, key } = user_provided_serving_certificate(settings)?
            .ok_or_else(|| missing("--tls-cert-file"))?;
        if settings.authentication.service_account_signing_key_file.is_none() {
            return Err(missing("--service-account-signing-key-file"));
        }
        let (signing_key, token_keys) = token_keys(settings, &mut PkiDirectory::default(), None)?;
        let pki = Self {
            server_authority: certificate.public_text()?,
            certificate,
            key,
            client_authorities: client_authorities("", settings)?,
            front_proxy_authorities: front_proxy_authorities(settings)?,
            signing_key,
            token_keys,
            clients: Vec::new(),
            made_authority: String::new(),
            own_directory: None,
        };
        pki.check_front_proxies(settings)?;
        pki.warn_about_malformed_pem();
        Ok(pki)
    }

    /// Returns the client CAs, or `None` if no CA is configured or generated.
    pub(crate) fn client_cas(&self) -> Option<&PemFile> {
        Some(&self.client_authorities).filter(|file| !file.text.is_empty())
    }

    /// Fails if an ordinary client certificate would also pass as a front proxy's, because that
    /// client could then claim any user name in a header.
    fn check_front_proxies(&self, settings: &Settings) -> Result<(), Error> {
        let takes_any = settings
            .authentication
            .front_proxy
            .as_ref()
            .is_some_and(|flags| flags.proxy.allowed_names.is_empty());
        match self.client_cas().zip(self.front_proxy_authorities.as_ref()) {
            Some((clients, proxies)) if takes_any && clients.has_ca_trusted_by(proxies)? => {
                let why = "--requestheader-client-ca-file and --client-ca-file contain overlapping \
                    certificates; --requestheader-allowed-names must be specified to ensure regular \
                    client certificates cannot set authenticating proxy headers for arbitrary users";
                Err(Error::Content { path: proxies.path.clone(), why: why.to_owned() })
            }
            _ => Ok(()),
        }
    }

    /// Logs the malformed PEM blocks in the serving certificate, the CA files and the files of
    /// `--service-account-key-file`.
    pub(crate) fn warn_about_malformed_pem(&self) {
        let always = [&self.certificate, &self.client_authorities].into_iter();
        let files = always.chain(&self.front_proxy_authorities).chain(&self.token_keys);
        files.for_each(PemFile::warn_about_malformed_pem);
    }

    /// Reloads the serving certificate, its key and the CA files, and generates nothing. The
    /// clients' trust anchor and the token keys keep their startup values, as in kube-apiserver.
    ///
    /// # Errors
    ///
    /// See [`Error`].
    pub(crate) fn reread(&self, settings: &Settings) -> Result<Self, Error> {
        let all = |pki: Self, part| pki.reread_file_group(part, settings);
        let new = PkiFileGroup::ALL.into_iter().try_fold(self.clone(), all)?;
        new.check_front_proxies(settings)?;
        Ok(new)
    }

    /// Reloads one group of files, skipping CAs that kube-apiserver would accept but this server
    /// cannot use. Failing the reload instead would mean that a CA removed from the file stays
    /// trusted.
    pub(crate) fn reload_skipping_unsupported_cas(
        mut self,
        part: PkiFileGroup,
        settings: &Settings,
    ) -> Result<Self, Error> {
        let clients = self.client_authorities.clone();
        let proxies = self.front_proxy_authorities.clone();

        match (part, &settings.authentication.client_ca_file, &settings.authentication.front_proxy)
        {
            (PkiFileGroup::ClientCas, Some(path), _) => {
                self.client_authorities = supported_cas(path)?;
                self.client_authorities.text.push_str(&self.made_authority);
            }
            (PkiFileGroup::FrontProxyCas, _, Some(proxy)) => {
                let file = supported_cas(&proxy.client_ca_file)?;
                self.front_proxy_authorities = Some(file).filter(|file| !file.text.is_empty());
            }
            _ => return self.reread_file_group(part, settings),
        }

        if self.check_front_proxies(settings).is_err() {
            // The client CAs and front proxy CAs now overlap, so keep only CAs that were trusted
            // before. Otherwise a client could act as a front proxy, or a proxy's users could be
            // authenticated as the proxy itself.
            self.client_authorities = self.client_authorities.intersection(&clients);
            self.front_proxy_authorities = self
                .front_proxy_authorities
                .zip(proxies)
                .map(|(new, former)| new.intersection(&former))
                .filter(|file| !file.text.is_empty());
        }
        Ok(self)
    }

    /// Returns the CAs in `--requestheader-client-ca-file` that a reload refused to trust.
    pub(crate) fn refused_front_proxy_cas(&self, settings: &Settings) -> Result<CaBundle, Error> {
        let named = match front_proxy_authorities(settings) {
            Ok(None) => Vec::new(),
            Ok(Some(file)) => certificates(&file.supported_cas()?.text),
            // The file is too large to read, so assume that it lists all client CAs.
            Err(error) if is_too_large(&error) => certificates(&self.client_authorities.text),
            Err(error) => return Err(error),
        };
        let trusted =
            certificates(self.front_proxy_authorities.as_ref().map_or("", |file| &file.text));
        Ok(CaBundle::of_parsable(named.into_iter().filter(|der| !trusted.contains(der))))
    }

    /// Reloads one group of files, without checking it against the others.
    fn reread_file_group(mut self, part: PkiFileGroup, settings: &Settings) -> Result<Self, Error> {
        let reread = |file: PemFile| {
            if file.path.as_os_str().is_empty() { Ok(file) } else { store::read(&file.path) }
        };
        match part {
            PkiFileGroup::Serving => {
                (self.certificate, self.key) = (reread(self.certificate)?, reread(self.key)?);
            }
            PkiFileGroup::ClientCas => {
                self.client_authorities = client_authorities(&self.made_authority, settings)?;
            }
            PkiFileGroup::FrontProxyCas => {
                self.front_proxy_authorities = front_proxy_authorities(settings)?;
            }
        }
        Ok(self)
    }

    /// Returns an identity in `system:masters`: the kubeconfig's first user, or `system:apiserver`
    /// if no client certificates were generated.
    pub(crate) fn administrator(&self) -> Option<Holder> {
        let Some((_, pair)) = self.clients.first() else {
            return Some(Holder::of(&loopback_certificate().ok()?));
        };
        Some(Holder::of(certificates(&pair.certificate).first()?))
    }

    /// The kubeconfig for a server at `https://host:port`, with a context for each generated client
    /// certificate and each of `tokens`.
    #[must_use]
    pub(crate) fn kubeconfig(
        &self,
        server: String,
        tokens: Vec<(&'static str, String)>,
    ) -> Kubeconfig {
        let certificates = self.clients.iter().cloned();
        let certificates =
            certificates.map(|(context, pair)| (context, Identity::Certificate(pair)));
        let tokens = tokens.into_iter().map(|(context, token)| (context, Identity::Token(token)));
        Kubeconfig {
            server,
            authority: self.server_authority.clone(),
            users: certificates.chain(tokens).collect(),
        }
    }
}

/// Loads the user-provided serving certificate, if any, from `--tls-cert-file` or `--cert-dir`.
fn user_provided_serving_certificate(
    settings: &Settings,
) -> Result<Option<IssuedCertificate>, Error> {
    if let Some((certificate, key)) = &settings.serving.tls {
        return Ok(Some(IssuedCertificate {
            certificate: store::read(certificate)?,
            key: store::read(key)?,
        }));
    }
    let files = PairFiles::new(&settings.serving.cert_dir, SERVING);
    let found = if settings.serving.keeps_pki { files.load()? } else { None };
    let found = found.filter(|pair| !inspect::is_generated(&pair.certificate));
    Ok(found.map(|pair| IssuedCertificate::new(pair, files)))
}

/// The client CAs. They include `made`, the generated CA if there is one, so that the kubeconfig
/// keeps working.
fn client_authorities(made: &str, settings: &Settings) -> Result<PemFile, Error> {
    let Some(path) = &settings.authentication.client_ca_file else {
        return Ok(PemFile { path: PathBuf::new(), text: made.to_owned() });
    };
    let mut file = store::read(path)?;
    // Check first: appending the generated CA would hide that the file has no certificate.
    file.certificates()?;
    file.text.push_str(made);
    Ok(file)
}

/// Reads a CA file, keeping only the CAs that this server supports. An oversized file is treated as
/// empty.
fn supported_cas(path: &Path) -> Result<PemFile, Error> {
    match store::read(path) {
        Err(error) if is_too_large(&error) => {
            Ok(PemFile { path: path.to_owned(), text: String::new() })
        }
        read => read?.supported_cas(),
    }
}

fn is_too_large(error: &Error) -> bool {
    matches!(error, Error::File { source, .. } if source.kind() == ErrorKind::FileTooLarge)
}

fn front_proxy_authorities(settings: &Settings) -> Result<Option<PemFile>, Error> {
    settings
        .authentication
        .front_proxy
        .as_ref()
        .map(|proxy| store::read(&proxy.client_ca_file))
        .transpose()
}

fn issue_client_certificates(
    authority: &Authority,
    home: &mut PkiDirectory,
    now: i64,
) -> Result<Vec<(&'static str, Pair)>, Error> {
    let issue = |identity: CertificateIdentity| {
        let subject = Subject::Client { user: identity.user, groups: &[identity.group] };
        let issued =
            home.certificate(authority, &client_file_stem(identity.context), &subject, now)?;
        Ok((identity.context, Pair { certificate: issued.certificate.text, key: issued.key.text }))
    };
    CERTIFICATE_IDENTITIES.into_iter().map(issue).collect()
}

/// The token signing key, and the files of `--service-account-key-file`.
fn token_keys(
    settings: &Settings,
    home: &mut PkiDirectory,
    shared: Option<ClusterKeys>,
) -> Result<(PemFile, Vec<PemFile>), Error> {
    let named =
        settings.authentication.service_account_key_files.iter().map(|path| store::read(path));
    let keys = named.collect::<Result<Vec<_>, _>>()?;
    let signing_key = match (&settings.authentication.service_account_signing_key_file, shared) {
        (Some(path), _) => store::read(path)?,
        (None, Some(shared)) => PemFile { path: PathBuf::new(), text: shared.token_key },
        (None, None) => home.signing_key()?,
    };
    keys.iter().chain([&signing_key]).try_for_each(PemFile::check_keys)?;
    Ok((signing_key, keys))
}

#[cfg(test)]
mod tests;
