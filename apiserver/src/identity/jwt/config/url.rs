//! Validates issuer URLs.

use expressions::go_url::parse_url;

/// Returns kube-apiserver's error messages for a URL; empty if it is valid.
pub(super) fn validation_errors(url: &str) -> Vec<String> {
    let url = match parse_url(url) {
        Ok(url) => url,
        Err(error) => return vec![error.to_string()],
    };
    let checks = [
        (!url.scheme.eq_ignore_ascii_case("https"), "URL scheme must be https"),
        (url.user.is_some(), "URL must not contain a username or password"),
        (!url.query.is_empty(), "URL must not contain a query"),
        (!url.fragment.is_empty(), "URL must not contain a fragment"),
    ];
    checks.into_iter().filter(|(wrong, _)| *wrong).map(|(_, text)| text.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_for_unusual_urls_match_kube_apiserver() {
        for line in include_str!("../../../../tests/data/urls.jsonl").lines() {
            let case: serde_json::Value = serde_json::from_str(line).unwrap();
            let url = case["url"].as_str().unwrap();
            assert_eq!(serde_json::json!(validation_errors(url)), case["issuer"], "{url:?}");
        }
    }

    #[test]
    fn only_plain_https_urls_can_be_used() {
        assert!(validation_errors("https://issuer.example.com:8443/path").is_empty());
        for (url, expected) in [
            ("http://x", "URL scheme must be https"),
            ("issuer", "URL scheme must be https"),
            ("https://u:p@x", "URL must not contain a username or password"),
            ("https://x?a=b", "URL must not contain a query"),
            ("https://x#y", "URL must not contain a fragment"),
            (":x", "parse \":x\": missing protocol scheme"),
            (
                "https://x\u{7f}",
                "parse \"https://x\\x7f\": net/url: invalid control character in URL",
            ),
        ] {
            assert_eq!(validation_errors(url), [expected], "{url}");
        }
    }
}
