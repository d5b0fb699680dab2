//! Tells audit events from other lines of a file.

/// Whether the line starts an audit event, in the log format `json` or `legacy`.
pub(super) fn is_event(line: &str) -> bool {
    line.starts_with(r#"{"kind":"Event","apiVersion":"audit.k8s.io/"#)
        || line.split_once(' ').is_some_and(|(_time, rest)| rest.starts_with("AUDIT: id="))
}
