//! Judges whether a file that is in the place of the generated kubeconfig may be overwritten.

use std::path::Path;

use api::decode::Tree;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use system::manifests::documents::{Document, Text};

use super::inspect;
use super::kubeconfig::CLUSTER;

/// Why an existing file may be the user's.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotGenerated {
    #[error("cannot be read ({0})")]
    Unreadable(#[from] std::io::Error),
    #[error("is not a kubeconfig that this server generated")]
    Content,
}

/// Fails if a file at `path` may be the user's own. A generated kubeconfig is recognised by its CA
/// or a client certificate, because an edit with kubectl seldom removes them all. The names of its
/// cluster and users are no proof: they can be changed, and another file can use the same ones.
pub(super) fn check_is_generated(path: &Path) -> Result<(), NotGenerated> {
    if !path.is_file() {
        return Ok(());
    }
    let text = api::text::read(path)?;
    // A power failure can leave the file empty or full of zeros.
    if text.trim_matches('\0').trim().is_empty() {
        return Ok(());
    }

    // A second document or repeated keys mean that another file was appended.
    let text = Text::new(text.as_bytes());
    let mut documents = text.documents();
    let config = match (documents.next(), documents.next()) {
        (Some(Document { content: Ok(tree), repeated_keys, .. }), None)
            if repeated_keys.is_empty() =>
        {
            tree.into_value()
        }
        _ => return Err(NotGenerated::Content),
    };
    if has_nothing_to_connect_with(&config) {
        return Ok(());
    }

    let clusters = entries(&config, "clusters").iter();
    let authorities = clusters.map(|it| &it["cluster"]["certificate-authority-data"]);
    let clients = entries(&config, "users").iter().map(|it| &it["user"]["client-certificate-data"]);
    let decode = |data: &Value| String::from_utf8(STANDARD.decode(data.as_str()?).ok()?).ok();
    let mut certificates = authorities.chain(clients).filter_map(decode);
    match certificates.any(|it| inspect::is_generated(&it) || inspect::is_for_developer(&it)) {
        true => Ok(()),
        false => Err(NotGenerated::Content),
    }
}

/// Whether this is a kubeconfig without clusters and users. `kubectl config set-context` writes one
/// if its file is missing.
fn has_nothing_to_connect_with(config: &Value) -> bool {
    let is_empty = |list: &Value| list.is_null() || list.as_array().is_some_and(Vec::is_empty);
    config["kind"] == "Config"
        && config.as_object().into_iter().flatten().all(|(name, value)| match name.as_str() {
            "apiVersion" | "kind" | "contexts" | "current-context" | "preferences" => true,
            _ => is_empty(value),
        })
}

/// A sign that overwriting a file would lose the credentials of an unrelated cluster.
#[derive(Debug, thiserror::Error)]
pub(super) enum OtherCluster {
    #[error("is a kubeconfig with the cluster {}", api::quote::go_quote(.0))]
    Named(String),
    #[error("is a malformed kubeconfig that may have another cluster")]
    Unnamed,
}

pub(super) fn find_other_cluster(path: &Path) -> Option<OtherCluster> {
    if !path.is_file() {
        return None;
    }
    let bytes = api::text::read_bytes(path).ok()?;

    let mut is_malformed = false;
    for Document { content, repeated_keys, source, .. } in Text::new(&bytes).documents() {
        let Ok(config) = content.map(Tree::into_value) else {
            is_malformed = true;
            continue;
        };
        if let Some(other) = find_listed_cluster(&config) {
            return Some(other);
        }
        is_malformed |= !repeated_keys.is_empty()
            || config["clusters"].is_object()
            || has_unlisted_address(&config, source);
    }
    if !is_malformed {
        return None;
    }

    // Without its zero bytes, UTF-16 reads as ASCII, also where it was appended to UTF-8.
    let text = String::from_utf8_lossy(&bytes).replace('\0', "");

    // The lenient parser also reads a first document that is followed by other text.
    let first = codec::yaml::parse(text.as_bytes()).ok();
    first
        .and_then(|tree| find_listed_cluster(&tree.into_value()))
        .or_else(|| search_malformed_text(&text))
}

fn entries<'a>(config: &'a Value, list: &str) -> &'a [Value] {
    config[list].as_array().map(Vec::as_slice).unwrap_or_default()
}

fn find_listed_cluster(config: &Value) -> Option<OtherCluster> {
    let mut names = entries(config, "clusters").iter().filter_map(|it| it["name"].as_str());
    names.find(|name| *name != CLUSTER).map(|name| OtherCluster::Named(name.to_owned()))
}

/// Whether wrong indentation or a key that is repeated in JSON hides a cluster from the parser.
fn has_unlisted_address(config: &Value, source: &str) -> bool {
    let count_addresses = |text: &str| word_pairs(text).filter(|pair| is_address(*pair)).count();
    let listed = entries(config, "clusters").iter().filter(|it| it["name"].is_string()).count();
    // The arguments of a credential plugin can have addresses too.
    let users = entries(config, "users").iter();
    let in_users: usize = users.map(|user| count_addresses(&user["user"].to_string())).sum();
    count_addresses(source) > listed + in_users
}

fn search_malformed_text(text: &str) -> Option<OtherCluster> {
    if !words(text).any(|word| matches!(word, "cluster" | "clusters")) {
        return None;
    }
    if let Some(name) = clusters_of_contexts(text).find(|name| *name != CLUSTER) {
        return Some(OtherCluster::Named(name.to_owned()));
    }

    // As kubectl and this server write a cluster, its name follows its address.
    let mut pairs = word_pairs(text).filter(|pair| is_address(*pair) || pair.0 == "name");
    while pairs.any(is_address) {
        if pairs.next() != Some(("name", CLUSTER)) {
            return Some(OtherCluster::Unnamed);
        }
    }
    None
}

/// The values of the key `cluster` in YAML or JSON. An entry of `clusters` has the same key, but is
/// left out, because its value is a map.
fn clusters_of_contexts(text: &str) -> impl Iterator<Item = &str> {
    let is_padding = |character: char| !character.is_alphanumeric();
    lines_without_comments(text)
        .flat_map(|line| line.split(['{', '}', '[', ']', ',']))
        .filter_map(|piece| piece.split_once(':'))
        .filter(move |(key, _)| key.trim_matches(is_padding) == "cluster")
        .map(move |(_, name)| name.trim_matches(is_padding))
        .filter(|name| !name.is_empty())
}

/// Looks at the second word too, because a log in the same file can have the word `server`.
fn is_address((word, next): (&str, &str)) -> bool {
    word == "server" && (next.starts_with("http") || next.contains('.') || next == "localhost")
}

/// Each word with the word that follows it.
fn word_pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
    words(text).zip(words(text).skip(1))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator =
        |it: char| !it.is_alphanumeric() && !matches!(it, '-' | '_' | '.' | '/' | '@');
    let words = lines_without_comments(text).flat_map(move |line| line.split(is_separator));
    words.map(|word| word.trim_matches(['-', '.'])).filter(|word| !word.is_empty())
}

fn lines_without_comments(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.split(['\n', '\r']).filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split(" #").next())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::identity::pki::ADMINISTRATORS;

    const OURS: &str = "clusters:\n- cluster:\n    server: https://a\n  name: apiserver\n";

    fn has_other_cluster(content: impl AsRef<[u8]>) -> bool {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, content).unwrap();
        find_other_cluster(file.path()).is_some()
    }

    #[test]
    fn another_cluster_is_found_whichever_character_is_lost() {
        let cluster = json!({"cluster": {"server": "https://b"}, "name": "production"});
        let context = json!({"context": {"cluster": "production"}, "name": "apiserver"});
        let config = json!({"clusters": [cluster], "contexts": [context]});
        for text in [
            config.to_string(),
            serde_json::to_string_pretty(&config).unwrap(),
            String::from_utf8(codec::yaml::to_vec(&config)).unwrap(),
            "clusters: [{name: b, cluster: {server: b.test}}]\ncontexts: [{context: {cluster: b}}]"
                .into(),
            OURS.replace("apiserver", "production"),
            "clusters:\n- name: production\n  cluster:\n    server: https://b\n".into(),
        ] {
            for at in 0..text.len() {
                let broken = format!("{}{}\n", &text[..at], &text[at + 1..]);
                assert!(has_other_cluster(&broken), "{broken}");
            }
            assert!(has_other_cluster(format!("{text}\n{OURS}")), "{text}");
            assert!(has_other_cluster(format!("{OURS}{text}\n\t[")), "{text}");
            assert!(has_other_cluster([b"# \xe9\n", text.as_bytes()].concat()), "{text}");
        }
    }

    #[test]
    fn another_cluster_is_found_after_editing_has_damaged_the_file() {
        let foreign = OURS.replace("apiserver", "apiserver-2");
        let in_utf_16 = foreign.encode_utf16().flat_map(u16::to_le_bytes);
        assert!(has_other_cluster(OURS.bytes().chain(in_utf_16).collect::<Vec<_>>()));

        for text in [
            foreign.replace(' ', "\u{a0}"),
            foreign.replace('\n', " "),
            "clusters:\n  name: b\ncontexts: [{context: {cluster: b}}]".into(),
            foreign.replace("https://a", "${SERVER}") + "kind: Config\nkind: Config\n",
            OURS.replace("apiserver", "apiserver@production") + "\t[",
            foreign.replace('\n', "\n> "),
            foreign.replace("server: ", "server "),
            "{“clusters”: [{“cluster”: {“server”: “https://b”}, “name”: “b”}]}".into(),
            "contexts:\n- context:\n\u{a0}\u{a0}cluster: b\n\t[".into(),
        ] {
            assert!(has_other_cluster(&text), "{text}");
        }
    }

    #[test]
    fn a_malformed_file_with_only_our_cluster_has_no_other() {
        let json = r#"{"clusters": [{"cluster": {"server": "https://a"}, "name": "apiserver"}]"#;
        for text in [
            json,
            &OURS.repeat(2),
            &OURS.replace("    server", "    certificate-authority: server/ca.crt\n    server"),
            &format!("WARN cannot reach the server: refused\n{OURS}Ready at https://a. Next: b\n"),
            &format!("{OURS}# - cluster: {{server: https://b}}\n\t["),
            "clusters: null\ncontexts: [{context: {cluster: production}}]",
            &format!(
                "{OURS}users: [{{name: a, user: {{exec: {{args: ['--server=https://b']}}}}}}]"
            ),
            "server: https://a\n\t[",
        ] {
            assert!(!has_other_cluster(text), "{text}");
        }
    }

    #[test]
    fn a_client_certificate_from_another_ca_marks_a_file_as_generated_only_for_the_developer() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = rcgen::KeyPair::generate().unwrap();

        for (group, is_generated) in [(ADMINISTRATORS, true), ("system:masters", false)] {
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::OrganizationName, group);
            let certificate = STANDARD.encode(params.self_signed(&key).unwrap().pem());
            let config = json!({"users": [{"user": {"client-certificate-data": certificate}}]});
            std::fs::write(&file, config.to_string()).unwrap();
            assert_eq!(check_is_generated(file.path()).is_ok(), is_generated, "{group}");
        }
    }
}
