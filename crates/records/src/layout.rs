//! Keys, prefixes and fields of the store.

/// The key of the installation record.
pub const INSTALLATION_KEY: &str = "/registry/apiserver/installation";
/// The field of the installation record that says since when Events expire.
pub const EVENTS_EXPIRE_SINCE: &str = "eventsExpireSince";
/// The field of the installation record that lists the Kubernetes releases that used the store.
pub const RELEASES: &str = "releases";
/// The prefix of the keys of CRDs.
pub const CRDS: &str = "/registry/apiextensions.k8s.io/customresourcedefinitions/";
/// The prefix of every encrypted value. `PROVIDER:v1:NAME:` follows.
pub const ENCRYPTED: &str = "k8s:enc:";
