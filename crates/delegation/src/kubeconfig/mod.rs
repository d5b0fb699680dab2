//! Reads a webhook's URL and credentials from a kubeconfig.

mod format;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::decode::decode_base64;
use api::json::Fields as _;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, Uri};
use https::client::{self, Cause, Identity, Roots, Token, without_user_and_query};
use https::own_task::call_within;
use https::watched_file::WatchedFile;
use https::webhook::{Credentials, CredentialsByHost, send_obeying_retry_after};
use parking_lot::Mutex;
use rustls_pki_types::ServerName;
use serde_json::Value;
use tasks::shortage::Shortage;

use crate::trust::{CaFileError, ClientSettings, ReloadingClient, roots_in, roots_of};

const CA: &str = "certificate-authority";
/// Unsupported settings. They are rejected and not ignored, because they would change how the
/// webhook is called.
const UNSUPPORTED: [&str; 4] = ["exec", "auth-provider", "as", "proxy-url"];
const POD_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// A kubeconfig that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", path.display())]
pub struct KubeconfigError {
    path: PathBuf,
    why: KubeconfigProblem,
}

impl KubeconfigError {
    /// Whether the error may be a limitation of this server, so that client-go might accept the
    /// kubeconfig.
    #[must_use]
    pub fn is_restriction(&self) -> bool {
        self.is_restriction_given(is_in_pod())
    }

    fn is_restriction_given(&self, is_in_pod: bool) -> bool {
        match &self.why {
            // If no cluster is selected, client-go falls back to the in-cluster configuration.
            KubeconfigProblem::Missing("context", text) | KubeconfigProblem::Server(text)
                if text.is_empty() =>
            {
                is_in_pod
            }
            KubeconfigProblem::Missing("cluster", _) => is_in_pod,
            KubeconfigProblem::Unsupported(_)
            | KubeconfigProblem::Shortage(_)
            | KubeconfigProblem::Limit(_)
            | KubeconfigProblem::NamelessCluster
            | KubeconfigProblem::Missing("user", _)
            | KubeconfigProblem::Member("tls-server-name", _)
            | KubeconfigProblem::Authorities(CaFileError::Unsupported(_)) => true,
            KubeconfigProblem::Unreadable(why) => why.kind() == std::io::ErrorKind::FileTooLarge,
            // Go accepts more kinds of keys, such as RSA keys below 2,048 bits.
            KubeconfigProblem::Tls(rustls::Error::Other(_)) => true,
            // client-go accepts a `host:port` without a scheme.
            KubeconfigProblem::Server(server) => server.parse::<http::uri::Authority>().is_ok(),
            _ => false,
        }
    }
}

/// Whether client-go would find an in-cluster configuration. The token is not read.
pub(crate) fn is_in_pod() -> bool {
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    is_set("KUBERNETES_SERVICE_HOST")
        && is_set("KUBERNETES_SERVICE_PORT")
        && Path::new(POD_TOKEN).exists()
}

#[derive(Debug, thiserror::Error)]
enum KubeconfigProblem {
    #[error(transparent)]
    Unreadable(std::io::Error),
    #[error(transparent)]
    Shortage(Shortage),
    #[error("{0}")]
    Syntax(String),
    #[error("{0}")]
    Limit(String),
    #[error("it has no context named \"\"")]
    NamelessCluster,
    #[error("it has no {0} named {1:?}")]
    Missing(&'static str, String),
    // The text is not quoted, because nothing tells where the credentials of a malformed URL end.
    #[error("the server is no URL of http or https")]
    Server(String),
    #[error("{0} is not supported for a webhook")]
    Unsupported(&'static str),
    #[error("{0}: {1}")]
    Member(&'static str, String),
    #[error("certificate-authority: {0}")]
    Authorities(CaFileError),
    #[error("specifying a root certificates file with the insecure flag is not allowed")]
    Contradiction,
    #[error("username/password or bearer token may be set, but not both")]
    TwoTokens,
    #[error("it is no kubeconfig")]
    OtherKind,
    #[error("it has two {0} named {1:?}")]
    Duplicate(&'static str, String),
    #[error("{path} must be of the type {expected}")]
    Type { path: String, expected: &'static str },
    #[error("the user {0:?}: {1}")]
    User(String, Box<Self>),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
}

impl KubeconfigProblem {
    /// The failure to read the file that the field `member` names.
    fn of_file(member: &'static str, path: &Path, why: &std::io::Error) -> Self {
        let unreadable = || Self::Member(member, format!("{}: {why}", path.display()));
        Shortage::of(why).map_or_else(unreadable, Self::Shortage)
    }
}

pub(crate) struct Connection {
    url: Uri,
    client: Mutex<ReloadingClient>,
    token: Token,
}

impl Connection {
    /// Makes one attempt to POST a JSON document. The attempt and its `timeout` include any retries
    /// that the webhook asks for with `Retry-After`.
    pub(crate) async fn send(
        &self,
        document: Bytes,
        timeout: Duration,
    ) -> Result<Response<Bytes>, client::Error> {
        let client = self.client.lock().current().map_err(|cause| self.failed(cause))?;
        let request = self.post(document).map_err(|cause| self.failed(cause))?;
        let sending = Box::pin(send_obeying_retry_after(client, request));
        call_within(timeout, sending).await.map_err(|_| self.timed_out())?
    }

    pub(crate) fn url_for_log(&self) -> String {
        without_user_and_query(&self.url.to_string())
    }

    pub(crate) fn timed_out(&self) -> client::Error {
        self.failed(Cause::Deadline)
    }

    fn failed(&self, cause: Cause) -> client::Error {
        client::Error::new(&Method::POST, &self.url.to_string(), cause)
    }

    fn post(&self, document: Bytes) -> Result<Request<Bytes>, Cause> {
        let mut request = Request::new(document);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.url.clone();
        let json = || HeaderValue::from_static("application/json");
        request.headers_mut().extend([(CONTENT_TYPE, json()), (ACCEPT, json())]);
        request.headers_mut().extend(self.token.header()?.map(|token| (AUTHORIZATION, token)));
        Ok(request)
    }
}

pub(crate) fn read(path: &Path, reloads_ca: bool) -> Result<Connection, KubeconfigError> {
    connection(path, reloads_ca).map_err(|why| KubeconfigError { path: path.to_owned(), why })
}

/// Reads the `kubeConfigFile` of an admission plugin. Each of its users is named after the webhook
/// host that gets the user's credentials.
///
/// # Errors
///
/// [`KubeconfigError`] if any of its users cannot be used.
pub fn admission_credentials(path: &Path) -> Result<CredentialsByHost, KubeconfigError> {
    users(path).map_err(|why| KubeconfigError { path: path.to_owned(), why })
}

fn parse(path: &Path) -> Result<Value, KubeconfigProblem> {
    let text = api::text::read(path).map_err(|why| match Shortage::of(&why) {
        Some(shortage) => KubeconfigProblem::Shortage(shortage),
        None => KubeconfigProblem::Unreadable(why),
    })?;
    let problem = |why| match codec::yaml::exceeds_yaml_limit(text.as_bytes()) {
        true => KubeconfigProblem::Limit(why),
        false => KubeconfigProblem::Syntax(why),
    };
    let config = codec::yaml::parse_yaml_file(text.as_bytes()).map_err(problem)?.tree.into_value();
    format::check(&config)?;
    if let Some(line) = codec::yaml::line_after_first_document(text.as_bytes()) {
        tracing::warn!(line, "{} has a second document, which is ignored", path.display());
    }
    Ok(config)
}

fn users(path: &Path) -> Result<CredentialsByHost, KubeconfigProblem> {
    let config = parse(path)?;
    let directory = path.parent().unwrap_or(path);
    let credentials = |user: &Value| {
        check_supported(user)?;
        Ok(Credentials::new(identity(user, directory)?, token(user, directory)?))
    };
    let mut users = BTreeMap::new();
    for entry in config.items("users") {
        let name = entry.text("name");
        let read = credentials(entry.member("user"))
            .map_err(|why| KubeconfigProblem::User(name.to_owned(), Box::new(why)))?;
        users.insert(name.to_owned(), read);
    }

    let mut contexts = config.items("contexts").iter().filter(|each| !each.is_blank("name"));
    let current = contexts.find(|each| each.text("name") == config.text("current-context"));
    let current_user = current.map(|each| each.member("context").text("user").to_owned());
    Ok(CredentialsByHost::new(users, current_user.filter(|name| !name.is_empty())))
}

fn connection(path: &Path, reloads_ca: bool) -> Result<Connection, KubeconfigProblem> {
    let config = parse(path)?;
    let named = |kind: &'static str, name: &str| {
        let mut all = config.items(&format!("{kind}s")).iter();
        let found = all.find(|each| each.text("name") == name).map(|each| each.member(kind));
        found.ok_or_else(|| KubeconfigProblem::Missing(kind, name.to_owned()))
    };

    let current = config.text("current-context");
    let context = match named("context", current) {
        // Without a current context, client-go would use the cluster whose name is empty.
        Err(_) if current.is_empty() && named("cluster", "").is_ok() => {
            return Err(KubeconfigProblem::NamelessCluster);
        }
        context => context?,
    };

    let cluster = named("cluster", context.text("cluster"))?;
    let user =
        if context.is_blank("user") { &Value::Null } else { named("user", context.text("user"))? };
    [user, cluster].into_iter().try_for_each(check_supported)?;

    let server = cluster.text("server");
    let url =
        server.parse::<Uri>().ok().filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
    let url = url.ok_or_else(|| KubeconfigProblem::Server(server.to_owned()))?;

    let directory = path.parent().unwrap_or(path);
    let identity = identity(user, directory)?;
    let name = Some(cluster.text("tls-server-name").to_owned()).filter(|name| !name.is_empty());
    let name = name
        .map(ServerName::try_from)
        .transpose()
        .map_err(|why| KubeconfigProblem::Member("tls-server-name", why.to_string()))?;

    let (roots, ca_file) =
        if reloads_ca && is_file(cluster, CA) && !cluster.flag("insecure-skip-tls-verify") {
            let file = watch(cluster, CA, directory)?;
            (roots_in(&file).map_err(KubeconfigProblem::Authorities)?, Some(file))
        } else {
            (roots(cluster, directory)?, None)
        };
    let client =
        Mutex::new(ReloadingClient::new(ClientSettings { identity, name }, roots, ca_file)?);

    // As in client-go, the token or password of the kubeconfig's user is sent only over HTTPS.
    let token =
        token(if url.scheme_str() == Some("https") { user } else { &Value::Null }, directory)?;
    Ok(Connection { token: credentials_in(&url).unwrap_or(token), url, client })
}

fn check_supported(holder: &Value) -> Result<(), KubeconfigProblem> {
    let found = UNSUPPORTED.into_iter().find(|member| !holder.is_blank(member));
    found.map_or(Ok(()), |member| Err(KubeconfigProblem::Unsupported(member)))
}

fn is_file(holder: &Value, member: &str) -> bool {
    !holder.text(member).is_empty() && holder.is_blank(&format!("{member}-data"))
}

fn watch(
    holder: &Value,
    member: &'static str,
    directory: &Path,
) -> Result<WatchedFile, KubeconfigProblem> {
    let path = directory.join(holder.text(member));
    WatchedFile::open(&path).map_err(|why| KubeconfigProblem::of_file(member, &path, &why))
}

fn identity(user: &Value, directory: &Path) -> Result<Option<Identity>, KubeconfigProblem> {
    const CHAIN: &str = "client-certificate";
    const KEY: &str = "client-key";
    // As in client-go, the certificate and key are reloaded only if both are given as files.
    if is_file(user, CHAIN) && is_file(user, KEY) {
        let open = |member| watch(user, member, directory);
        return Ok(Some(Identity::from_files(open(CHAIN)?, open(KEY)?)?));
    }
    Ok(match (pem(user, CHAIN, directory)?, pem(user, KEY, directory)?) {
        (None, None) => None,
        (chain, key) => {
            Some(Identity::from_pem(&chain.unwrap_or_default(), &key.unwrap_or_default())?)
        }
    })
}

/// As in Go, a user and password in the URL take the place of a token.
fn credentials_in(url: &Uri) -> Option<Token> {
    let (credentials, _host) = url.authority()?.as_str().rsplit_once('@')?;
    let colon = if credentials.contains(':') { "" } else { ":" };
    let decoded: Vec<u8> =
        percent_encoding::percent_decode_str(credentials).chain(colon.bytes()).collect();
    Some(Token::basic(&decoded))
}

fn roots(cluster: &Value, directory: &Path) -> Result<Roots, KubeconfigProblem> {
    match (pem(cluster, CA, directory)?, cluster.flag("insecure-skip-tls-verify")) {
        (Some(_), true) => Err(KubeconfigProblem::Contradiction),
        (None, true) => Ok(Roots::Unverified),
        (None, false) => Ok(Roots::System),
        (Some(pem), false) => roots_of(&pem).map_err(KubeconfigProblem::Authorities),
    }
}

fn token(user: &Value, directory: &Path) -> Result<Token, KubeconfigProblem> {
    let bearer = |member, token: &str| {
        Token::bearer(token).ok_or_else(|| {
            KubeconfigProblem::Member(member, "it must be one line with a token".to_owned())
        })
    };

    match (user.text("tokenFile"), user.text("token"), user.text("username"), user.text("password"))
    {
        ("", "", "", "") => Ok(Token::default()),
        ("", "", name, password) => Ok(Token::basic(format!("{name}:{password}").as_bytes())),
        ("", token, "", "") => bearer("token", token),
        (file, _, "", "") => {
            let path = directory.join(file);
            let token = api::text::read(&path)
                .map_err(|why| KubeconfigProblem::of_file("tokenFile", &path, &why))?;
            Ok(bearer("tokenFile", &token)?.reloaded_from(path))
        }
        _ => Err(KubeconfigProblem::TwoTokens),
    }
}

/// The PEM in the field `<member>-data`, or in the file `<member>`, relative to the kubeconfig.
fn pem(
    holder: &Value,
    member: &'static str,
    directory: &Path,
) -> Result<Option<String>, KubeconfigProblem> {
    let bytes = match (holder.text(&format!("{member}-data")), directory.join(holder.text(member)))
    {
        ("", _) if holder.is_blank(member) => return Ok(None),
        ("", path) => {
            let read = api::text::read_bytes(&path);
            Ok(read.map_err(|why| KubeconfigProblem::of_file(member, &path, &why))?)
        }
        (data, _) => decode_base64(&data.replace(char::is_whitespace, ""))
            .map_err(|at| format!("illegal base64 data at input byte {at}")),
    };
    let text = bytes.and_then(|it| auth::pem::text_of_file(&it).map_err(|why| why.to_string()));
    text.map(Some).map_err(|why| KubeconfigProblem::Member(member, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_admission_credentials_are_named() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("admission");
        for (text, expected) in [
            ("a", "it is no kubeconfig"),
            ("kind: Secret", "it is no kubeconfig"),
            ("users: {a: {token: a}}", ".users must be of the type array"),
            ("users: [{name: a}, {name: a}]", "it has two users named \"a\""),
            ("users: [{name: a, user: {as: b}}]", "the user \"a\": as is not supported"),
            ("users: [{name: a, user: {token: a, username: b}}]", "but not both"),
            ("users: [{name: a, user: {token: 1}}]", "token must be of the type string"),
            ("users: [{name: a, user: {token: \"a\\nb\"}}]", "token: it must be one line"),
            ("users: [{name: a, user: {tokenFile: b}}]", "/b: No such file"),
        ] {
            std::fs::write(&path, text).unwrap();
            let found = admission_credentials(&path).unwrap_err().to_string();
            assert!(found.contains(expected), "{text}: {found}");
        }
    }

    #[test]
    fn a_token_is_used_only_over_https() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("webhook");
        for (scheme, is_used) in [("https", true), ("http", false)] {
            let config = serde_json::json!({"clusters": [{"name": "a", "cluster": {"server": format!("{scheme}://a.invalid")}}],
                "users": [{"name": "a", "user": {"token": "secret"}}],
                "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}], "current-context": "a"});
            std::fs::write(&path, config.to_string()).unwrap();
            assert_eq!(
                connection(&path, false).unwrap().token.header().unwrap().is_some(),
                is_used
            );
        }
    }

    #[test]
    fn unusable_settings_are_named() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("webhook");
        for (cluster, user, expected) in [
            ("{server: 'https://a'}", "{token: a}", ""),
            ("{server: a}", "{}", "the server is no URL"),
            ("{server: 'ftp://a:secret@b'}", "{}", "the server is no URL"),
            ("{server: 'https://a'}", "{exec: {command: a}}", "exec is not supported"),
            ("{server: 'https://a', certificate-authority: ca.crt}", "{}", "/ca.crt: No such file"),
            (
                "{server: 'https://a', certificate-authority-data: YQ==}",
                "{}",
                "it has no certificate",
            ),
            (
                "{server: 'https://a', certificate-authority-data: YQ==, insecure-skip-tls-verify: true}",
                "{}",
                "insecure flag",
            ),
            ("{server: 'https://a'}", "{client-key-data: YQ==}", "any PEM data in certificate"),
            ("{server: 'https://a', certificate-authority-data: YR==}", "{}", "has no certificate"),
            ("{server: 'https://a', certificate-authority-data: Y!==}", "{}", "at input byte 1"),
        ] {
            let text = format!(
                "\u{feff}current-context: c\r\ncontexts: [{{name: c, context: {{cluster: s, user: u}}}}]\r\n\
                 clusters: [{{name: s, cluster: {cluster}}}]\r\nusers: [{{name: u, user: {user}}}]"
            );
            std::fs::write(&path, text).unwrap();
            let found = read(&path, true).err().map(|error| error.to_string()).unwrap_or_default();
            assert!(
                found.contains(expected) && found.is_empty() == expected.is_empty(),
                "{expected}: {found}"
            );
        }
    }

    #[test]
    fn a_file_that_selects_no_cluster_is_a_restriction_only_in_a_pod() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let context = "current-context: c\ncontexts: [{name: c, context: {cluster: a}}]";
        let empty_cluster = format!("{context}\nclusters: [{{name: a}}]");
        for (text, expected) in [
            ("", true),
            ("clusters: [{name: a, cluster: {server: 'https://a.invalid'}}]", true),
            (context, true),
            (empty_cluster.as_str(), true),
            ("current-context: other", false),
            ("{", false),
        ] {
            std::fs::write(file.path(), text).unwrap();
            let error = read(file.path(), false).err().unwrap();
            assert_eq!(error.is_restriction_given(true), expected, "{text}");
            assert!(!error.is_restriction_given(false), "{text}");
        }
    }

    #[test]
    fn what_client_go_may_load_is_a_restriction() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let deep = format!("a: {}{}", "[".repeat(200), "]".repeat(200));
        for (text, expected) in [
            ("clusters: [{cluster: {server: 'https://a.invalid'}}]", true),
            (deep.as_str(), true),
            ("current-context: other", false),
            ("clusters: [{name: a, cluster: {server: 'https://a.invalid'}}]", false),
            ("", false),
            ("{", false),
        ] {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(
                read(file.path(), false).err().unwrap().is_restriction_given(false),
                expected,
                "{text}"
            );
        }
    }
}
