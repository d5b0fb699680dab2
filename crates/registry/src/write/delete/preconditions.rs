//! The preconditions of a delete.

use api::status::Status;
use features::Change;

use super::Deletion;
use crate::objects::ObjectEntry;
use crate::options::DeleteOptions;
use crate::write::precondition_failure;

impl Deletion<'_> {
    /// Fails with a 409 if the options name another uid or resourceVersion than the object has.
    pub fn check_preconditions(
        &self,
        entry: &ObjectEntry,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<(), Status> {
        let uid = &entry.object.metadata.uid;
        let version = entry.modified.to_string();
        if self.resource.traits.marks_first {
            return self.check_crd_or_namespace_preconditions(name, options, uid, &version);
        }

        // kube-apiserver names the kind in these conflicts, not the resource.
        let kind = self.store.resource.group_kind();
        if let Some(wanted) = options.uid.as_ref().filter(|wanted| *wanted != uid) {
            let why = format!(
                "the UID in the precondition ({wanted}) does not match the UID in record ({uid}). \
                 The object might have been deleted and then recreated"
            );
            return Err(Status::conflict(kind, name, &why));
        }

        if let Some(wanted) = options.resource_version.as_ref().filter(|wanted| **wanted != version)
        {
            let why = format!(
                "the ResourceVersion in the precondition ({wanted}) does not match the \
                 ResourceVersion in record ({version}). The object might have been modified"
            );
            return Err(Status::conflict(kind, name, &why));
        }

        Ok(())
    }

    /// Checks the preconditions for a CRD or a Namespace, where kube-apiserver words the errors
    /// differently.
    fn check_crd_or_namespace_preconditions(
        &self,
        name: &str,
        options: &DeleteOptions,
        uid: &str,
        version: &str,
    ) -> Result<(), Status> {
        let wrong_uid = precondition_failure("UID", options.uid.as_deref(), uid);
        let wrong_version =
            precondition_failure("ResourceVersion", options.resource_version.as_deref(), version);
        let Some(mut why) = wrong_uid.or(wrong_version) else { return Ok(()) };
        let is_crd = self.resource.kind.group == "apiextensions.k8s.io";
        if is_crd && self.registry.catalog.features().has(Change::CrdPreconditionWording) {
            // In these Kubernetes versions the message starts in lower case.
            why = why.replacen('P', "p", 1);
        }
        Err(Status::conflict(self.resource.group_resource(), name, &why))
    }
}
