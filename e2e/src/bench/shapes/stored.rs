//! The collections that the shapes read, and how a server is filled with them.

use std::collections::BTreeSet;
use std::ops::Range;

use serde_json::json;

use super::form::JSON;
use super::objects;
use super::session::Session;
use crate::bench::common::{SETTLED_WAIT, USER};
use crate::error::Error;
use crate::harness::{Running, STRATEGIC_PATCH, all_at_once, retry};
use crate::target::Target;

/// A namespace in which shapes create objects, so that the lists of `default` keep their length.
pub(super) const WRITES: &str = "/api/v1/namespaces/writes";
pub(super) const CUSTOM_WRITES: &str = "/apis/example.test/v1/namespaces/writes";
pub(super) const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";

/// The name of kube-controller-manager's token.
pub(super) const CONTROLLER_MANAGER: &str = "kcm";

const FILL_CONNECTIONS: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Collection {
    Definitions,
    Pods,
    Deployments,
    Nodes,
    Events,
    Secrets,
    Widgets,
    Reports,
}

impl Collection {
    pub(super) fn path(self) -> &'static str {
        match self {
            Self::Definitions => "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
            Self::Pods => "/api/v1/namespaces/default/pods",
            Self::Deployments => "/apis/apps/v1/namespaces/default/deployments",
            Self::Nodes => "/api/v1/nodes",
            Self::Events => "/api/v1/namespaces/default/events",
            Self::Secrets => "/api/v1/namespaces/default/secrets",
            Self::Widgets => "/apis/example.test/v1/namespaces/default/widgets",
            Self::Reports => "/apis/example.test/v1/namespaces/default/reports",
        }
    }

    /// The noun for one of its objects in the names of rows.
    pub(super) fn noun(self) -> &'static str {
        match self {
            Self::Definitions => "large CRD",
            Self::Pods => "pod",
            Self::Deployments => "Deployment",
            Self::Nodes => "node",
            Self::Events => "event",
            Self::Secrets => "large Secret",
            Self::Widgets => "custom resource",
            Self::Reports => "large custom resource",
        }
    }

    /// The number of its objects if `pods` pods are stored.
    pub(super) fn count(self, pods: usize) -> usize {
        pods.div_ceil(match self {
            Self::Pods | Self::Events | Self::Widgets => 1,
            Self::Deployments | Self::Nodes | Self::Secrets => 10,
            Self::Reports => 25,
            Self::Definitions => 100,
        })
    }

    /// Creates the objects with these numbers. Large objects grow with `pods`.
    pub(super) fn fill(
        self,
        target: &Target,
        numbers: Range<usize>,
        pods: usize,
    ) -> Result<(), Error> {
        let outcomes = all_at_once(0..FILL_CONNECTIONS, |first| {
            let mut session = Session::new(target, "admin", first);
            let mut numbers = numbers.clone().skip(first).step_by(FILL_CONNECTIONS);
            numbers.try_for_each(|number| self.create(&mut session, number, pods))
        });
        outcomes.into_iter().collect()
    }

    fn create(self, session: &mut Session, number: usize, pods: usize) -> Result<(), Error> {
        let name = objects::name(number);
        let body = match self {
            Self::Definitions => objects::large_definition(&name, pods).to_string(),
            Self::Pods => objects::pod(number).to_string(),
            Self::Deployments => objects::deployment(&name).to_string(),
            Self::Nodes => objects::node(number).to_string(),
            Self::Events => objects::event(&name, "default", number).to_string(),
            Self::Secrets => objects::secret(number, 100 * pods).to_string(),
            Self::Widgets => objects::widget(&name).to_string(),
            Self::Reports => objects::report(&name, &objects::findings(5 * pods)),
        };
        session.write("POST", self.path(), JSON.media_type, body)?;
        if self == Self::Pods {
            let path = format!("{}/{name}/status?fieldManager=kubelet", self.path());
            session.write("PATCH", &path, STRATEGIC_PATCH, objects::running("").to_string())?;
        }
        Ok(())
    }

    /// Waits until the server has read the collection into its cache.
    pub(super) fn wait_until_served(self, target: &Target) -> Result<(), Error> {
        wait_for(target, USER, &format!("{}?limit=1", self.path()))
    }
}

/// A sentence with the counts and sizes that belong to `pods` pods.
pub(super) fn describe(pods: usize) -> String {
    let count = |collection: Collection| collection.count(pods);
    format!(
        "Stored, if a row needs them: {pods} pods, events and custom resources; {} Deployments, \
         nodes and Secrets of {} kB; {} custom resources of {} kB; {} CRDs with {pods} fields.\n",
        count(Collection::Secrets),
        pods / 10,
        count(Collection::Reports),
        objects::findings(5 * pods).len() / 1_000,
        count(Collection::Definitions),
    )
}

/// Prepares a new server: grants the benchmark's users their permissions, creates the namespace
/// `writes` and the CRDs, and fills `collections`.
pub(super) fn prepare(
    running: &Running,
    collections: impl IntoIterator<Item = Collection>,
    pods: usize,
) -> Result<(), Error> {
    running.wait_and_grant_access()?;
    let target = running.target();
    let mut admin = Session::new(target, "admin", 0);

    let binding = json!({
        "metadata": { "name": "bench-controller-manager" },
        "roleRef": { "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [{ "kind": "User", "name": "system:kube-controller-manager" }],
    });
    admin.create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding)?;

    admin.create("/api/v1/namespaces", &json!({ "metadata": { "name": "writes" } }))?;
    for namespace in ["/api/v1/namespaces/default", WRITES] {
        // Use an apply, because the server's own controller may have created the ServiceAccount.
        let metadata = json!({ "name": "default" });
        let account = json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata });
        admin.apply(&format!("{namespace}/serviceaccounts/default"), account.to_string())?;
    }

    for definition in objects::definitions() {
        admin.create(Collection::Definitions.path(), &definition)?;
    }
    for plural in ["widgets", "reports", "routes"] {
        wait_for(target, CONTROLLER_MANAGER, &format!("{CUSTOM_WRITES}/{plural}"))?;
    }

    for collection in collections.into_iter().collect::<BTreeSet<_>>() {
        collection.fill(target, 0..collection.count(pods), pods)?;
    }
    Ok(())
}

fn wait_for(target: &Target, user: &str, path: &str) -> Result<(), Error> {
    let mut session = Session::new(target, user, 0);
    retry(SETTLED_WAIT, || session.send(JSON.request("GET", path))).map(drop)
}
