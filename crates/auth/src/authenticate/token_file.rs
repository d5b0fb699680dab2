//! The static tokens of `--token-auth-file`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{SHA256, digest};

use super::csv::{self, CsvError, Record};
use super::token::{TokenAuthenticator, TokenUser, implicit_audiences};
use crate::user::User;

/// Titles of the first column by which a header row is recognized.
const TOKEN_HEADINGS: [&str; 3] = ["token", "tokens", "bearertoken"];

/// A token file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TokenFileError {
    /// The file cannot be read.
    #[error("token file {path:?} cannot be read: {source}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file is not valid CSV.
    #[error("token file: {0}")]
    Csv(#[from] CsvError),
    /// A line has fewer than three columns.
    #[error(
        "token file: line {line}: must have at least 3 columns (token, user name, user uid), \
         found {found}"
    )]
    TooFewColumns {
        /// The line, from 1.
        line: usize,
        /// The number of columns in the line.
        found: usize,
    },
}

/// Authenticates static tokens. They are stored and looked up as hashes, so that lookup time leaks
/// nothing about them.
pub struct TokenFile {
    users: BTreeMap<Vec<u8>, User>,
    api_audiences: Vec<String>,
    /// Warnings about lines of the token file that are valid, but probably a mistake.
    pub warnings: Vec<String>,
}

impl TokenFile {
    /// Creates an authenticator that has no tokens yet.
    #[must_use]
    pub fn empty(api_audiences: Vec<String>) -> Self {
        Self { users: BTreeMap::new(), api_audiences, warnings: Vec::new() }
    }

    /// Adds a token, or replaces the user of an existing token. An empty token is ignored.
    pub fn insert(&mut self, token: &str, user: User) {
        if !token.is_empty() {
            self.users.insert(hash(token), user);
        }
    }

    /// Parses lines of the form `token,user,uid[,"group,group"]`. Further columns and lines with an
    /// empty token are ignored. If several lines have the same token, the last one is used.
    ///
    /// # Errors
    /// [`TokenFileError`] with the line of the mistake.
    pub fn parse(text: &str, api_audiences: Vec<String>) -> Result<Self, TokenFileError> {
        let mut file = Self::empty(api_audiences);
        for record in csv::records(text)? {
            let line = record.line;
            let mut mistakes = likely_mistakes(&record.fields);
            let (token, user) = read_record(record)?;
            if file.users.contains_key(&hash(&token)) {
                mistakes.push("an earlier line has the same token, and is ignored");
            }
            file.warnings.extend(mistakes.iter().map(|mistake| format!("line {line}: {mistake}")));
            file.insert(&token, user);
        }
        Ok(file)
    }

    /// Reads and parses a token file.
    ///
    /// # Errors
    /// [`TokenFileError`]
    pub fn read(path: &Path, api_audiences: Vec<String>) -> Result<Self, TokenFileError> {
        let text = api::text::read(path)
            .map_err(|source| TokenFileError::Unreadable { path: path.to_owned(), source })?;
        Self::parse(&text, api_audiences)
    }
}

impl TokenAuthenticator for TokenFile {
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        _: i64,
    ) -> Result<Option<TokenUser>, String> {
        let Some(audiences) = implicit_audiences(&self.api_audiences, audiences) else {
            return Ok(None);
        };
        let user = self.users.get(&hash(token)).cloned();
        Ok(user.map(|user| TokenUser { user, audiences }))
    }
}

fn read_record(record: Record) -> Result<(String, User), TokenFileError> {
    let Record { line, fields } = record;
    let found = fields.len();
    let mut fields = fields.into_iter();
    let (Some(token), Some(name), Some(uid)) = (fields.next(), fields.next(), fields.next()) else {
        return Err(TokenFileError::TooFewColumns { line, found });
    };
    let groups = fields.next().unwrap_or_default();
    let groups = groups.split(',').filter(|group| !group.is_empty());
    Ok((token, User { uid, ..User::new(name).with_groups(groups) }))
}

/// Returns the warnings for one line. They never quote the line, because any column of a mistyped
/// line could hold a token.
fn likely_mistakes(fields: &[String]) -> Vec<&'static str> {
    let Some(token) = fields.first().filter(|token| !token.is_empty()) else {
        return vec!["the token is empty, so the line is ignored"];
    };

    let mut mistakes = Vec::new();
    if token.starts_with('#') {
        mistakes
            .push("`#` starts no comment, so the first column is a working token; remove the line");
    } else if TOKEN_HEADINGS.contains(&token.replace([' ', '-', '_'], "").to_lowercase().as_str()) {
        mistakes.push("this looks like a header row, but its first column is a working token; remove the line");
    }

    let mut values = fields.iter().take(4).flat_map(|field| field.split(','));
    if values.any(|value| value != value.trim()) {
        mistakes.push("spaces around a token, name, uid or group are part of it; remove them");
    }
    if fields.iter().skip(4).any(|field| !field.trim().is_empty()) {
        mistakes.push("only the first group counts; put several in quotes, as in \"dev,qa\"");
    }
    mistakes
}

fn hash(token: &str) -> Vec<u8> {
    digest(&SHA256, token.as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(file: &str, token: &str) -> Option<User> {
        let file = TokenFile::parse(file, Vec::new()).unwrap();
        file.authenticate_token(token, &[], 0).unwrap().map(|found| found.user)
    }

    #[test]
    fn lines_give_name_uid_and_groups() {
        let file = "t1,alice,u1,\"dev,qa\",ignored\nt2,bob,u2\n";
        let alice = User { uid: "u1".to_owned(), ..User::new("alice").with_groups(["dev", "qa"]) };
        assert_eq!(user(file, "t1"), Some(alice));
        assert_eq!(user(file, "t2"), Some(User { uid: "u2".to_owned(), ..User::new("bob") }));
        assert_eq!(user(file, "t3"), None);
    }

    #[test]
    fn empty_tokens_are_no_tokens_and_later_lines_win() {
        let file = ",nobody,u\nt,first,u\nt,second,u\n";
        assert_eq!(user(file, ""), None);
        assert_eq!(user(file, "t").map(|user| user.name), Some("second".to_owned()));
    }

    #[test]
    fn likely_mistakes_get_a_warning_with_their_line() {
        for (line, expected) in [
            ("token,user,uid,groups", "header row"),
            ("Bearer Token,User Name,UID", "header row"),
            ("#s3cret,bob,2", "no comment"),
            ("s3cret, bob, 2", "spaces"),
            ("s3cret,bob,2,\"dev, qa\"", "spaces"),
            ("s3cret,bob,2,dev\t", "spaces"),
            ("s3cret,bob,2,dev,qa", "only the first group"),
            (",bob,2", "empty"),
            ("token1,bob,2", "same token"),
        ] {
            let text = format!("token1,Alice Doe,1,\"dev,qa\",\r\n\n{line}\n");
            let warnings = TokenFile::parse(&text, Vec::new()).unwrap().warnings;
            let [warning] = &warnings[..] else { panic!("{line}: {warnings:?}") };
            assert!(warning.starts_with("line 3: ") && warning.contains(expected), "{warning}");
            assert!(!warning.contains("s3cret"), "{warning}");
        }
    }

    #[test]
    fn short_lines_are_errors_with_their_line() {
        let error = TokenFile::parse("t,alice,u\n\nt2,bob\n", Vec::new()).err().unwrap();
        assert_eq!(
            error.to_string(),
            "token file: line 3: must have at least 3 columns (token, user name, user uid), found 2"
        );
    }

    #[test]
    fn broken_quotes_are_errors_with_their_line() {
        let error = TokenFile::parse("t,alice,u\nt2,b\"ob,u\n", Vec::new()).err().unwrap();
        assert_eq!(error.to_string(), "token file: line 2: bare \" in non-quoted field");
    }

    #[test]
    fn missing_files_are_named() {
        let error = TokenFile::read(Path::new("/does/not/exist"), Vec::new()).err().unwrap();
        assert!(error.to_string().starts_with("token file \"/does/not/exist\" cannot be read: "));
    }

    #[test]
    fn static_tokens_have_only_the_servers_audiences() {
        let own = vec!["api".to_owned(), "alias".to_owned()];
        let file = TokenFile::parse("t,alice,u", own.clone()).unwrap();
        let asked = |audiences: &[&str]| {
            let audiences: Vec<_> = audiences.iter().map(|&audience| audience.to_owned()).collect();
            file.authenticate_token("t", &audiences, 0).unwrap().map(|found| found.audiences)
        };
        assert_eq!(asked(&["alias", "other", "api"]), Some(own));
        assert_eq!(asked(&["other"]), None);
        assert_eq!(asked(&[]), Some(Vec::new()));
    }
}
