//! Annotations that several modules read.

/// The predecessor of `spec.ingressClassName`.
pub(crate) const OLD_INGRESS_CLASS: &str = "kubernetes.io/ingress.class";
/// The predecessor of `spec.storageClassName`.
pub(crate) const OLD_STORAGE_CLASS: &str = "volume.beta.kubernetes.io/storage-class";
/// The predecessor of `spec.mountOptions`.
pub(crate) const MOUNT_OPTIONS: &str = "volume.beta.kubernetes.io/mount-options";
