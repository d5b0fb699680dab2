//! Checks whether a pod's claims are ready for it to be scheduled, on whichever node.

use api::loggable::shown_name;

use crate::cluster::object::{Object, Resource};
use crate::cluster::{Cluster, Index};
use crate::volumes::{ephemeral, volume};

const CLAIM_TAKEN: &str =
    "node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode";

/// Why a claim keeps its pod from being scheduled.
pub(super) enum ClaimObstacle<'a> {
    /// The claim of an ephemeral volume does not exist yet.
    NotCreated(String),
    /// The claim of an ephemeral volume belongs to someone else. Holds the message.
    NotOwned(String),
    Missing(&'a str),
    Deleted(&'a str),
    Taken,
    Unbound(&'a Object),
}

impl ClaimObstacle<'_> {
    pub(super) fn message(self) -> String {
        match self {
            Self::NotCreated(name) => format!(
                "waiting for ephemeral volume controller to create the persistentvolumeclaim {name:?}"
            ),
            Self::NotOwned(message) => message,
            Self::Missing(name) => format!("persistentvolumeclaim {name:?} not found"),
            Self::Deleted(name) => format!("persistentvolumeclaim {name:?} is being deleted"),
            Self::Taken => CLAIM_TAKEN.to_owned(),
            Self::Unbound(_) => "pod has unbound immediate PersistentVolumeClaims".to_owned(),
        }
    }

    /// A volume may name its claim with any text, such as a password.
    pub(super) fn loggable(self) -> Self {
        match self {
            Self::Missing(name) => Self::Missing(shown_name(name)),
            other => other,
        }
    }

    /// Whether the simulated volume controllers either remove the obstacle, or record a Warning.
    pub(super) fn is_up_to_simulation(&self, cluster: &Cluster) -> bool {
        match self {
            Self::NotCreated(_) => true,
            Self::Unbound(claim) => volume::is_getting_volume(cluster, claim),
            Self::NotOwned(_) | Self::Missing(_) | Self::Deleted(_) | Self::Taken => false,
        }
    }
}

/// The pod's claims, or why it cannot be scheduled with them.
pub(super) fn usable_claims<'a>(
    cluster: &'a Cluster,
    pod: &'a Object,
) -> Result<Vec<&'a Object>, ClaimObstacle<'a>> {
    for name in ephemeral::claim_names(pod) {
        let Some(claim) = cluster.get(Resource::Claim, &pod.id.namespace, &name) else {
            return Err(ClaimObstacle::NotCreated(name));
        };
        if let Some(message) = ephemeral::ownership_error(pod, claim) {
            return Err(ClaimObstacle::NotOwned(message));
        }
    }

    let claims =
        pod.claims().map(|name| match cluster.get(Resource::Claim, &pod.id.namespace, name) {
            None => Err(ClaimObstacle::Missing(name)),
            Some(claim) if claim.is_deleted => Err(ClaimObstacle::Deleted(name)),
            Some(claim) if is_exclusive_claim_in_use(cluster, pod, claim) => {
                Err(ClaimObstacle::Taken)
            }
            Some(claim)
                if volume::is_bound(claim) || volume::binds_after_scheduling(cluster, claim) =>
            {
                Ok(claim)
            }
            Some(claim) => Err(ClaimObstacle::Unbound(claim)),
        });
    claims.collect()
}

fn is_exclusive_claim_in_use(cluster: &Cluster, pod: &Object, claim: &Object) -> bool {
    let mut users =
        cluster.find(&Index::Mounting(claim.id.namespace.clone(), claim.name().to_owned()));
    claim.spec()["accessModes"][0] == "ReadWriteOncePod"
        && users
            .any(|other| other.id != pod.id && !other.has_ended && cluster.node_of(other).is_some())
}
