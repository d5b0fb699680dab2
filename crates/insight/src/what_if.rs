//! Changes to a configuration that no manifest can express: a different total of seats, and the
//! deletion of objects.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use features::Release;

use crate::{Configuration, Entry, Metrics, Objects, Server};

/// An object to delete, named as for kubectl: `flowschema/NAME` or
/// `prioritylevelconfiguration/NAME`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    is_schema: bool,
    name: String,
}

/// Why an object cannot be removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// The text is not of the form `KIND/NAME`, or the kind is unknown.
    #[error("write flowschema/NAME or prioritylevelconfiguration/NAME")]
    Syntax,
    /// There is no object of this kind and name.
    #[error("--remove: the base has no {0} {1:?}")]
    Missing(&'static str, String),
    /// The object is built in, so kube-apiserver would create it again.
    #[error("--remove: kube-apiserver would create {0} {1:?} again")]
    BuiltIn(&'static str, String),
    /// The object is also applied by a manifest given with `-f`.
    #[error("--remove contradicts -f, which has {0} {1:?}")]
    Applied(&'static str, String),
}

impl FromStr for Removal {
    type Err = RemovalError;

    fn from_str(text: &str) -> Result<Self, RemovalError> {
        let (kind, name) = text.split_once('/').ok_or(RemovalError::Syntax)?;
        let kind = kind.trim_end_matches(".flowcontrol.apiserver.k8s.io").to_ascii_lowercase();
        let is_schema = match kind.trim_end_matches('s') {
            "flowschema" | "schema" => true,
            "prioritylevelconfiguration" | "level" => false,
            _ => return Err(RemovalError::Syntax),
        };
        Ok(Self { is_schema, name: name.to_owned() })
    }
}

impl Configuration {
    /// The same objects on a server with a different number of seats.
    #[must_use]
    pub fn with_seats(&self, seats: u64) -> Self {
        Self::new(self.objects.clone(), Server { seats, ..self.server })
    }

    /// Returns the server's total seats according to `metrics`, or `None` if the total is unknown
    /// or matches this configuration.
    #[must_use]
    pub fn other_seats_in(&self, metrics: &Metrics) -> Option<u64> {
        // If the metrics lack the exempt level's upper limit, the total is a sum of limits that
        // were each rounded up. Then tolerate one extra seat per level.
        let is_exact = metrics.levels.get(apf::config::EXEMPT).is_some_and(|it| it.most.is_some());
        let rounding = if is_exact { 0 } else { metrics.levels.len() as u64 };
        let own = self.server.seats;
        metrics.seats().filter(|seats| !(own..=own + rounding).contains(seats))
    }

    /// Removes objects. They must exist in `base`, from which this configuration was derived.
    ///
    /// # Errors
    ///
    /// [`RemovalError`]
    pub fn without(&self, removals: &[Removal], base: &Self) -> Result<Self, RemovalError> {
        let mut objects = self.objects.clone();
        let base = &base.objects;
        for Removal { is_schema, name } in removals {
            match is_schema {
                true => remove(&mut objects.schemas, &base.schemas, "FlowSchema", name)?,
                false => remove(&mut objects.levels, &base.levels, "priority level", name)?,
            }
        }
        Ok(Self::new(objects, self.server))
    }
}

/// The names of some FlowSchemas and priority levels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObjectNames {
    /// The names of the FlowSchemas.
    pub schemas: BTreeSet<String>,
    /// The names of the levels.
    pub levels: BTreeSet<String>,
}

impl ObjectNames {
    /// Keeps the names that `objects` lack.
    #[must_use]
    pub fn missing_in(mut self, objects: &Objects) -> Self {
        self.schemas.retain(|name| !objects.schemas.contains_key(name));
        self.levels.retain(|name| !objects.levels.contains_key(name));
        self
    }
}

impl Objects {
    /// Returns a copy without the `dropped` objects. A built-in object returns to its default
    /// instead, because kube-apiserver creates it again.
    #[must_use]
    pub fn without_dropped(&self, dropped: &ObjectNames, release: Release) -> Self {
        let defaults = Self::bootstrap(release);
        Self {
            schemas: without_dropped(&self.schemas, &dropped.schemas, &defaults.schemas),
            levels: without_dropped(&self.levels, &dropped.levels, &defaults.levels),
        }
    }
}

fn without_dropped<T: Clone>(
    base: &BTreeMap<String, Entry<T>>,
    dropped: &BTreeSet<String>,
    defaults: &BTreeMap<String, Entry<T>>,
) -> BTreeMap<String, Entry<T>> {
    let mut kept = base.clone();
    for name in dropped {
        // A cluster's own default wins, since a vendor or another version may differ from ours.
        let default = base.get(name).filter(|entry| entry.is_built_in).or(defaults.get(name));
        match default {
            Some(default) => kept.insert(name.clone(), default.clone()),
            None => kept.remove(name),
        };
    }
    kept
}

fn remove<T>(
    from: &mut BTreeMap<String, Entry<T>>,
    base: &BTreeMap<String, Entry<T>>,
    kind: &'static str,
    name: &str,
) -> Result<(), RemovalError> {
    match (base.get(name), from.remove(name)) {
        (None, _) => Err(RemovalError::Missing(kind, name.to_owned())),
        (Some(was), _) if was.is_built_in => Err(RemovalError::BuiltIn(kind, name.to_owned())),
        (Some(was), Some(is)) if !std::sync::Arc::ptr_eq(&was.object, &is.object) => {
            Err(RemovalError::Applied(kind, name.to_owned()))
        }
        _ => Ok(()),
    }
}
