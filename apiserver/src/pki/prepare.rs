//! Everything that the flags ask for, read or made.

use auth::authenticate::Holder;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use super::{
    Authority, CERTIFICATE_IDENTITIES, CertificateIdentity, Error, Identity, Kubeconfig, Pair,
    PemFile, Subject, authority, inspect, names, store,
};
use crate::crypto::generate_key;
use crate::options::Config;

/// The name of the serving certificate's files, without their endings.
const SERVING: &str = "apiserver";

/// What the server shows, and what it knows its clients by.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pki {
    /// The serving certificate, with the chain that belongs to it.
    pub certificate: PemFile,
    /// Its key.
    pub key: PemFile,
    /// Who signs client certificates: the operator's authorities, and ours always.
    pub client_authorities: PemFile,
    /// The certificate of our own authority, in PEM.
    pub made_authority: String,
    /// Who signs the certificates of front proxies.
    pub front_proxy_authorities: Option<PemFile>,
    /// What signs service account tokens.
    pub signing_key: PemFile,
    /// What service account tokens are checked with besides that: public or private keys.
    pub token_keys: Vec<PemFile>,
    /// What clients have to trust, in PEM: the authority that signed the serving certificate or, of
    /// an operator's certificate, that certificate itself.
    pub server_authority: String,
    /// The made client certificates by the kubeconfig's contexts.
    pub clients: Vec<(&'static str, Pair)>,
}

impl Pki {
    /// Reads the files that flags name; makes the others in `--cert-dir`, or uses those there.
    /// `hostname` is this machine's; `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// See [`Error`]; one line, which begins with the file at fault.
    pub fn prepare(config: &Config, hostname: Option<&str>, now: i64) -> Result<Self, Error> {
        let authority = match config.keeps_pki {
            true => Authority::load_or_make(&config.cert_dir)?,
            false => Authority::in_memory(&config.cert_dir)?,
        };
        let (certificate, key, server_authority) = match &config.tls {
            Some((certificate, key)) => {
                let certificate = store::read(certificate)?;
                let trusted = certificate.text.clone();
                (certificate, store::read(key)?, trusted)
            }
            None => serving(&authority, config, hostname, now)?,
        };
        let (signing_key, token_keys) = token_keys(config)?;
        Ok(Self {
            certificate,
            key,
            client_authorities: client_authorities(&authority.certificate, config)?,
            front_proxy_authorities: front_proxy_authorities(config)?,
            signing_key,
            token_keys,
            server_authority,
            clients: clients(&authority, config, now)?,
            made_authority: authority.certificate,
        })
    }

    /// The same with what its files hold now; nothing is made. What clients are told to trust and
    /// what signs tokens stay as they were at the start, as in the reference.
    ///
    /// # Errors
    ///
    /// See [`Error`].
    pub fn reread(&self, config: &Config) -> Result<Self, Error> {
        let is_on_disk = config.keeps_pki || config.tls.is_some();
        let reread =
            |file: &PemFile| if is_on_disk { store::read(&file.path) } else { Ok(file.clone()) };
        Ok(Self {
            certificate: reread(&self.certificate)?,
            key: reread(&self.key)?,
            client_authorities: client_authorities(&self.made_authority, config)?,
            front_proxy_authorities: front_proxy_authorities(config)?,
            ..self.clone()
        })
    }

    /// The holder of the kubeconfig's first certificate, who is in `system:masters`.
    pub(crate) fn administrator(&self) -> Option<Holder> {
        let (_, pair) = self.clients.first()?;
        Some(Holder::of(&CertificateDer::from_pem_slice(pair.certificate.as_bytes()).ok()?))
    }

    /// The kubeconfig for a server at `https://host:port`: a context for each made client
    /// certificate, and for each of the tokens that the caller adds.
    #[must_use]
    pub fn kubeconfig(&self, server: String, tokens: Vec<(&'static str, String)>) -> Kubeconfig {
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

/// The serving certificate in `--cert-dir` with its key, and what clients have to trust: the one
/// that an operator put there, as the reference takes it from there, or a made one.
fn serving(
    authority: &Authority,
    config: &Config,
    hostname: Option<&str>,
    now: i64,
) -> Result<(PemFile, PemFile, String), Error> {
    let files = store::PairFiles::new(&config.cert_dir, SERVING);
    let is_operators =
        |pair: &Pair| inspect::is_by_another(&pair.certificate, &authority.certificate);
    let found = if config.keeps_pki { files.load()? } else { None };
    let (pair, trusted) = match found.filter(is_operators) {
        Some(pair) => (pair.clone(), pair.certificate),
        None => {
            let subject = names::server(config, hostname);
            let pair = certificate(authority, config, SERVING, &subject, now)?;
            (pair, authority.certificate.clone())
        }
    };
    let certificate = PemFile { path: files.certificate, text: pair.certificate };
    Ok((certificate, PemFile { path: files.key, text: pair.key }, trusted))
}

/// A certificate from our CA, kept in `--cert-dir` under `name` unless the server keeps none.
fn certificate(
    authority: &Authority,
    config: &Config,
    name: &str,
    subject: &Subject<'_>,
    now: i64,
) -> Result<Pair, Error> {
    match config.keeps_pki {
        true => authority.load_or_issue(&config.cert_dir, name, subject, now),
        false => authority.issue(subject, now),
    }
}

/// Ours stays among them, so that the kubeconfig's identities go on being known.
fn client_authorities(made: &str, config: &Config) -> Result<PemFile, Error> {
    let Some(path) = &config.client_ca_file else {
        let path = store::PairFiles::new(&config.cert_dir, authority::AUTHORITY).certificate;
        return Ok(PemFile { path, text: made.to_owned() });
    };
    let mut file = store::read(path)?;
    if !file.text.contains("-----BEGIN CERTIFICATE-----") {
        let why = "holds no certificate".to_owned();
        return Err(Error::Content { path: file.path, why });
    }
    file.text.push('\n');
    file.text.push_str(made);
    Ok(file)
}

fn front_proxy_authorities(config: &Config) -> Result<Option<PemFile>, Error> {
    config.front_proxy.as_ref().map(|proxy| store::read(&proxy.client_ca_file)).transpose()
}

fn clients(
    authority: &Authority,
    config: &Config,
    now: i64,
) -> Result<Vec<(&'static str, Pair)>, Error> {
    let issue = |identity: CertificateIdentity| {
        let subject = Subject::Client { user: identity.user, groups: &[identity.group] };
        let files = format!("client-{}", identity.context);
        let pair = certificate(authority, config, &files, &subject, now)?;
        Ok((identity.context, pair))
    };
    CERTIFICATE_IDENTITIES.into_iter().map(issue).collect()
}

/// The key that signs tokens, and those that they are checked with besides it.
fn token_keys(config: &Config) -> Result<(PemFile, Vec<PemFile>), Error> {
    let named = config.service_account_key_files.iter().map(|path| store::read(path));
    let keys = named.collect::<Result<Vec<_>, _>>()?;
    let signing_key = match &config.service_account_signing_key_file {
        Some(path) => store::read(path)?,
        None => signing_key(config)?,
    };
    Ok((signing_key, keys))
}

fn signing_key(config: &Config) -> Result<PemFile, Error> {
    let make = || Ok(generate_key()?.serialize_pem());
    let path = config.cert_dir.join("sa.key");
    match config.keeps_pki {
        true => store::load_or_make_key(path, make),
        false => Ok(PemFile { path, text: make()? }),
    }
}

#[cfg(test)]
mod tests;
