//! Caches the user identities of the simulated controllers, so that a write need not build one.

use std::collections::BTreeMap;
use std::sync::Arc;

use auth::User;
use auth::component_users::{certificate_user, controller_user};
use auth::user::NODES_GROUP;
use simulation::{Controller, Program};

/// Caps the cache of kubelet identities, which would otherwise keep those of deleted nodes. A full
/// cache is cleared, and identities are rebuilt on demand.
const KUBELETS_MAX: usize = 16_384;

#[derive(Default)]
pub(super) struct UserCache {
    programs: BTreeMap<&'static str, Arc<User>>,
    accounts: BTreeMap<&'static str, Arc<User>>,
    kubelets: BTreeMap<String, Arc<User>>,
}

impl UserCache {
    /// The user as which a controller writes. For a kubelet, `node` is the name of its node.
    pub(super) fn of(&mut self, controller: &Controller, node: Option<&str>) -> Arc<User> {
        match controller.program {
            Program::Kubelet | Program::Heartbeat => self.kubelet(node.unwrap_or_default()),
            Program::Scheduler => self.program("system:kube-scheduler"),
            // The token controller issues service account tokens, so it cannot depend on one.
            Program::ControllerManager if controller.is_named("serviceaccount-token") => {
                self.program("system:kube-controller-manager")
            }
            Program::ControllerManager | Program::Provider => self.account(controller.account),
        }
    }

    fn program(&mut self, name: &'static str) -> Arc<User> {
        let build = || Arc::new(certificate_user(name, &[]));
        Arc::clone(self.programs.entry(name).or_insert_with(build))
    }

    fn account(&mut self, name: &'static str) -> Arc<User> {
        Arc::clone(self.accounts.entry(name).or_insert_with(|| Arc::new(controller_user(name))))
    }

    fn kubelet(&mut self, node: &str) -> Arc<User> {
        if let Some(user) = self.kubelets.get(node) {
            return Arc::clone(user);
        }
        if self.kubelets.len() >= KUBELETS_MAX {
            self.kubelets.clear();
        }
        let user = Arc::new(certificate_user(&format!("system:node:{node}"), &[NODES_GROUP]));
        self.kubelets.insert(node.to_owned(), Arc::clone(&user));
        user
    }
}
