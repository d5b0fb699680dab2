//! Stands in for kube-apiserver and etcd in tests that start both by name, as envtest does.
//!
//! `apiserver envtest-assets` installs this program under both names. The name by which it is
//! started selects its behaviour: see [`Persona`].

pub(crate) mod console;
mod etcd;
mod grpc;
mod parent;
pub(crate) mod stub_client;

pub(crate) use etcd::Etcd;
pub use parent::Parent;
