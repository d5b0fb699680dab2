//! Rewrites a backend's links, so that they lead through the proxy.

use std::sync::LazyLock;

use regex::bytes::Regex;

/// Attributes that hold a URL, and the elements in which they do.
const LINKS: [(&str, &str); 14] = [
    ("action", "form"),
    ("background", "body"),
    ("cite", "blockquote del ins q"),
    ("classid codebase data usemap", "object"),
    ("codebase", "applet"),
    ("formaction", "button input"),
    ("href", "a area base link"),
    ("icon", "command"),
    ("longdesc", "frame iframe img"),
    ("manifest", "html"),
    ("poster", "video"),
    ("profile", "head"),
    ("src", "audio embed frame iframe img input script source video"),
    ("usemap", "img input"),
];

/// Matches an HTML comment or start tag, even an unclosed one, so that no text is searched twice.
static TAG: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#"(?is-u)<!--.*?(?:-->|\z)|<([a-z][a-z0-9-]*)((?:"[^"]*"?|'[^']*'?|[^'">])*)"#)
});
static ATTRIBUTE: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"(?s-u)([^\s=/]+)(?:\s*=\s*(?:"([^"]*)"?|'([^']*)'?|(\S*)))?"#));
/// The elements whose content is not HTML. `RAW_TEXT_END` matches their end tags.
const RAW_TEXT: &str = "script style textarea title";
static RAW_TEXT_END: LazyLock<Regex> =
    LazyLock::new(|| regex("(?i-u)</(?:script|style|textarea|title)"));

#[expect(clippy::expect_used, reason = "the patterns are constants, which the tests use")]
fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

/// Where a backend's links should lead.
pub(crate) struct LinkRewriter<'a> {
    /// The escaped path under which clients reach the backend's root.
    pub(crate) prefix: &'a str,
    /// The host that the client asked for.
    pub(crate) front: &'a str,
    pub(crate) backend: &'a str,
}

impl LinkRewriter<'_> {
    /// Rewrites a URL to lead through the proxy. Returns `None` if it needs no change: it has no
    /// absolute path, is on another host, or already leads through the proxy.
    pub(crate) fn url(&self, url: &[u8]) -> Option<Vec<u8>> {
        let starts = ["//", "http://", "https://"];
        let network = starts.into_iter().find_map(|start| url.strip_prefix(start.as_bytes()));
        let (origin, path) = match network {
            None => (&[][..], url),
            Some(rest) => match rest.split_at(rest.iter().position(|byte| *byte == b'/')?) {
                (host, path) if host == self.front.as_bytes() => {
                    (&url[..url.len() - path.len()], path)
                }
                (host, path) if host == self.backend.as_bytes() => (&[][..], path),
                _ => return None,
            },
        };
        let prefix = if path.starts_with(self.prefix.as_bytes()) { "" } else { self.prefix };
        let rewritten = [origin, prefix.as_bytes(), path].concat();
        (path.starts_with(b"/") && rewritten != url).then_some(rewritten)
    }

    /// Rewrites the links of an HTML page. Returns `None` if the output up to a rewritten link
    /// exceeds `bytes_max`.
    pub(crate) fn page(&self, page: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
        let mut rewritten = Vec::new();
        let mut copied = 0;
        let mut at = 0;
        while let Some(tag) = TAG.captures_at(page, at) {
            at = tag.get(0)?.end();
            let Some((element, attributes)) = tag.get(1).zip(tag.get(2)) else { continue };

            for attribute in ATTRIBUTE.captures_iter(attributes.as_bytes()) {
                let Some(value) = (2..=4).find_map(|group| attribute.get(group)) else { continue };
                let is_link = LINKS.iter().any(|(names, elements)| {
                    is_among(&attribute[1], names) && is_among(element.as_bytes(), elements)
                });
                let Some(url) = is_link.then(|| self.url(value.as_bytes())).flatten() else {
                    continue;
                };
                rewritten.extend_from_slice(&page[copied..attributes.start() + value.start()]);
                rewritten.extend_from_slice(&url);
                copied = attributes.start() + value.end();
                if rewritten.len() > bytes_max {
                    return None;
                }
            }

            if is_among(element.as_bytes(), RAW_TEXT) {
                at = RAW_TEXT_END.find_at(page, at).map_or(page.len(), |end| end.end());
            }
        }

        rewritten.extend_from_slice(&page[copied..]);
        Some(rewritten)
    }
}

fn is_among(name: &[u8], names: &str) -> bool {
    names.split(' ').any(|known| known.as_bytes().eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: LinkRewriter<'static> =
        LinkRewriter { prefix: "/p", front: "front:1", backend: "back:2" };

    #[test]
    fn only_absolute_paths_on_the_backend_get_the_prefix() {
        for (url, expected) in [
            ("/", "/p/"),
            ("/a/?b#c", "/p/a/?b#c"),
            ("http://back:2/a", "/p/a"),
            ("//back:2/p/a", "/p/a"),
            ("https://front:1/a", "https://front:1/p/a"),
        ] {
            assert_eq!(PROXY.url(url.as_bytes()).as_deref(), Some(expected.as_bytes()));
        }
        for url in ["", "a", "../a", "#a", "/p/a", "//other/a", "http://back:2", "mailto:a"] {
            assert_eq!(PROXY.url(url.as_bytes()), None, "{url}");
        }
    }

    #[test]
    fn links_are_rewritten_and_all_else_is_kept() {
        let page = r#"<A title="a>b href=/x" HREF = '@/a'>/a</A><img alt src=@/b><p href="/c">
            <!-- <a href="/d"> --><script src="@/e">"<a href='/f'>"</script><form action="@/">é<a "#;
        let rewritten = PROXY.page(page.replace('@', "").as_bytes(), 999).unwrap();
        assert_eq!(String::from_utf8(rewritten).unwrap(), page.replace('@', "/p"));
        assert_eq!(PROXY.page(b"<a href=/a>", 9), None);
    }
}
