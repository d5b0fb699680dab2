//! Well-known annotation keys.

/// The deprecated annotation that `spec.ingressClassName` replaces.
pub(crate) const OLD_INGRESS_CLASS: &str = "kubernetes.io/ingress.class";
/// The deprecated annotation that `spec.storageClassName` replaces.
pub(crate) const OLD_STORAGE_CLASS: &str = "volume.beta.kubernetes.io/storage-class";
/// The deprecated annotation that `spec.mountOptions` replaces.
pub(crate) const MOUNT_OPTIONS: &str = "volume.beta.kubernetes.io/mount-options";
/// Marks a mirror pod, which represents a kubelet's static pod in the API.
pub(crate) const MIRROR: &str = "kubernetes.io/config.mirror";
/// The deprecated annotation that a pod's `seccompProfile` replaces.
pub(crate) const SECCOMP_OF_POD: &str = "seccomp.security.alpha.kubernetes.io/pod";
/// The prefix of the deprecated annotation that a container's `seccompProfile` replaces. The
/// container's name follows the prefix.
pub(crate) const SECCOMP_PREFIX: &str = "container.seccomp.security.alpha.kubernetes.io/";
/// The prefix of the deprecated annotation that a container's `appArmorProfile` replaces. The
/// container's name follows the prefix.
pub(crate) const APP_ARMOR_PREFIX: &str = "container.apparmor.security.beta.kubernetes.io/";
