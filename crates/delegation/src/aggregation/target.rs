//! Normalizes a request's path and query, so that the aggregated server interprets them in the same
//! way as authorization did.

use std::collections::BTreeSet;

use api::query::{BadEscape, decode_path, pairs};
use http::Uri;
use relay::target::with_query;

/// Only the first value of these parameters is forwarded. Authorization reads the first value, but
/// some servers read the last.
const AUTHORIZED_PARAMETERS: [&str; 3] = ["fieldSelector", "labelSelector", "watch"];

/// Decodes the path and query as authorization does, and encodes them again as kube-apiserver does.
/// So `%2F` in the path becomes a slash, and malformed parameters are left out.
pub(super) fn path_and_query(uri: &Uri) -> Result<String, BadEscape> {
    let mut parameters = Vec::from_iter(pairs(uri.query().unwrap_or_default()));
    let mut seen = BTreeSet::new();
    parameters
        .retain(|(name, _)| !AUTHORIZED_PARAMETERS.contains(&&**name) || seen.insert(name.clone()));
    let parameters = parameters.iter().map(|(name, value)| (&**name, &**value));
    Ok(with_query(&decode_path(uri.path())?, parameters.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn forwarded(sent: &str) -> String {
        path_and_query(&sent.parse().unwrap()).unwrap()
    }

    #[test]
    fn targets_are_those_that_kube_apiserver_forwards() {
        for (sent, expected) in [
            ("/as%2fb/c", "/as/b/c"),
            ("/as/a%252Fb", "/as/a%252Fb"),
            ("/%61s//", "/as//"),
            ("/as/a%3Bb%3Fc%23d", "/as/a;b%3Fc%23d"),
            ("/as/a\\b%0d%0a%20+é", "/as/a%5Cb%0D%0A%20+%C3%A9"),
            ("/a:b@c$&,=!*'()~[]", "/a:b@c$&,=%21%2A%27%28%29~%5B%5D"),
            ("/as?a=1;watch=true", "/as"),
            ("/as?watch=%zz&b=1", "/as?b=1"),
            ("/as?b=2&a=1&b=1", "/as?a=1&b=2&b=1"),
            ("/as?%77atch", "/as?watch="),
            ("/as?a=b+c%20d%2B~*%3B%2520", "/as?a=b+c+d%2B~%2A%3B%2520"),
            ("/as?a[]=b=c?d/", "/as?a%5B%5D=b%3Dc%3Fd%2F"),
            ("/as?=&&=a", "/as?=&=a"),
            ("/as?", "/as"),
        ] {
            assert_eq!(forwarded(sent), expected, "{sent}");
        }
    }

    #[test]
    fn only_the_authorized_value_of_a_parameter_is_forwarded() {
        assert_eq!(
            forwarded(
                "/as?watch=0&fieldSelector=a&labelSelector=b&%77atch=1&fieldSelector&labelSelector"
            ),
            "/as?fieldSelector=a&labelSelector=b&watch=0"
        );
    }
}
