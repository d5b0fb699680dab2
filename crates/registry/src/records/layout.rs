//! Keys, prefixes and field names in the store, which both the server and the commands use.

/// The key of the installation record, in which the server keeps facts about the store itself.
pub const INSTALLATION_KEY: &str = "/registry/apiserver/installation";
/// The field of the installation record that holds the time from which Events expire.
pub const EVENTS_EXPIRE_SINCE: &str = "eventsExpireSince";
/// The field of the installation record that lists the Kubernetes releases that used the store.
pub const RELEASES: &str = "releases";
/// The prefix of the keys of CRDs.
pub const CRDS: &str = "/registry/apiextensions.k8s.io/customresourcedefinitions/";
/// The prefix of every encrypted value. `PROVIDER:v1:NAME:` follows.
pub const ENCRYPTED: &str = "k8s:enc:";
