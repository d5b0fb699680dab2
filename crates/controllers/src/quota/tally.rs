//! Sums up the quota usage of objects incrementally: a repeated count decodes only the objects that
//! have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::time::Timestamp;
use kinds::admission::quota::{Amounts, count};
use registry::objects::{ObjectEntry, ObjectStore};
use serde_json::Value;

use super::counted;

/// The last sums of one namespace.
pub(super) struct Tallies {
    by_key_prefix: BTreeMap<String, Tally>,
    /// The time at which pods are judged as overdue. It is fixed, so that a removed pod is
    /// subtracted with the usage that it was added with.
    now: Timestamp,
}

#[derive(Default)]
struct Tally {
    specs: Vec<Value>,
    objects: Vec<ObjectEntry>,
    /// One for each spec.
    usages: Vec<Amounts>,
}

impl Tallies {
    pub(super) fn new(now: Timestamp) -> Self {
        Self { by_key_prefix: BTreeMap::new(), now }
    }

    /// Returns how much one resource's objects use of each quota.
    pub(super) fn usages(
        &mut self,
        store: &ObjectStore,
        quotas: &[&Value],
        objects: Vec<ObjectEntry>,
    ) -> &[Amounts] {
        let tally = self.by_key_prefix.entry(store.resource.key_prefix().to_owned()).or_default();
        let specs: Vec<_> = quotas.iter().map(|quota| quota["spec"].clone()).collect();
        if tally.specs != specs {
            *tally =
                Tally { specs, objects: Vec::new(), usages: vec![Amounts::new(); quotas.len()] };
        }

        let added = usages(store, quotas, only_in(&objects, &tally.objects), self.now);
        let removed = usages(store, quotas, only_in(&tally.objects, &objects), self.now);
        for ((usage, added), removed) in tally.usages.iter_mut().zip(&added).zip(&removed) {
            for (name, sum) in &mut *usage {
                *sum = removed.get(name).map_or(*sum, |quantity| sum.less(*quantity));
            }
            add(usage, added);
        }
        tally.objects = objects;
        &tally.usages
    }
}

pub(super) fn add(sums: &mut Amounts, more: &Amounts) {
    for (name, quantity) in more {
        sums.entry(name.clone()).and_modify(|sum| *sum = sum.plus(*quantity)).or_insert(*quantity);
    }
}

fn only_in<'a>(
    these: &'a [ObjectEntry],
    others: &[ObjectEntry],
) -> impl Iterator<Item = &'a ObjectEntry> + use<'a> {
    let others: BTreeSet<_> = others.iter().map(Arc::as_ptr).collect();
    these.iter().filter(move |entry| !others.contains(&Arc::as_ptr(entry)))
}

/// Returns the objects' usage of each quota. Each object is decoded once for all quotas.
fn usages<'a>(
    store: &ObjectStore,
    quotas: &[&Value],
    objects: impl Iterator<Item = &'a ObjectEntry>,
    now: Timestamp,
) -> Vec<Amounts> {
    let mut usages = vec![Amounts::new(); quotas.len()];
    for object in objects.map(|entry| entry.object.value(&store.resource)) {
        for (quota, usage) in quotas.iter().zip(&mut usages) {
            count(quota, counted(store), &object, now, usage);
        }
    }
    usages
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn an_incremental_sum_equals_the_usage_of_the_current_objects() {
        let cluster = registry::testing::TestCluster::start().await;
        let served = cluster.registry.served();
        let store = served.stores.find("", "persistentvolumeclaims").unwrap();
        let mut claims = Vec::new();
        for size in ["1Gi", "2Gi", "4Gi"] {
            let spec = json!({ "resources": { "requests": { "storage": size } } });
            let key = store.resource.key("a", size);
            let claim = json!({ "metadata": {}, "spec": spec });
            claims.push(store.create(&key, &claim, Default::default()).await.unwrap());
        }
        let quota = json!({ "spec": { "hard": { "requests.storage": "9Gi" } } });
        let mut tallies = Tallies::new(Timestamp::default());
        for (present, expected) in [(&claims[..2], "3Gi"), (&claims[1..], "6Gi"), (&[], "0")] {
            let usages = tallies.usages(store, &[&quota], present.to_vec());
            assert_eq!(usages[0]["requests.storage"].to_string(), expected);
        }
    }
}
