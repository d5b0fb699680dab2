//! Finds which entry in the comma-separated value of `--watch-lag` applies to a resource.

use std::time::Duration;

use registry::resources::{Resource, Resources};
use settings::config::{Lagging, Lags};

/// Returns the delay of the most specific `--watch-lag` entry that matches the resource. If several
/// are equally specific, the last one wins.
pub(super) fn delay(
    lags: &Lags,
    resource: &Resource,
    is_owned: bool,
    served: &Resources,
) -> Duration {
    // The same objects may be served in several versions and groups, as Events are.
    let aliases = || served.iter().filter(|other| other.key_prefix() == resource.key_prefix());
    let named = |name: &str| {
        if !aliases().any(|alias| is_name_of(name, alias)) {
            return None;
        }
        Some(if name.contains('.') { 4 } else { 3 })
    };

    let specificity = |resources: &Lagging| match resources {
        Lagging::All => Some(0),
        Lagging::BuiltIn => resource.is_typed().then_some(1),
        Lagging::Owned => is_owned.then_some(2),
        Lagging::Named(name) => named(name),
    };

    let applying = lags.0.iter().filter_map(|lag| Some((specificity(&lag.resources)?, lag.delay)));
    applying.max_by_key(|(specificity, _)| *specificity).map_or(Duration::ZERO, |(_, delay)| delay)
}

/// Whether `name` is the plural, singular, kind or a short name, with or without `.GROUP` or
/// `.VERSION.GROUP`.
pub(super) fn is_name_of(name: &str, resource: &Resource) -> bool {
    let described = &resource.described;
    let kind = &resource.kind;
    let (name, qualifier) = name.split_once('.').unwrap_or((name, &kind.group));
    let (version, group) = qualifier.split_once('.').unwrap_or((qualifier, ""));
    let names = [&described.plural, &described.singular, &described.kind];
    (qualifier == kind.group || (version == kind.version && group == kind.group))
        && names
            .into_iter()
            .chain(&described.short_names)
            .any(|known| known.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use registry::RuntimeConfig;
    use settings::config::Lag;

    use super::*;

    #[test]
    fn the_most_specific_lag_entry_applies_whichever_resource_alias_it_uses() {
        let served = Resources::built_in(features::Features::default(), &RuntimeConfig::default());
        let pods = ("", "v1", "pods");
        let deployments = ("apps", "v1", "deployments");
        let events = ("", "v1", "events");
        let new_events = ("events.k8s.io", "v1", "events");

        for (flag, (group, version, plural), seconds) in [
            ("1s", pods, 1),
            ("1s,2s", pods, 2),
            ("builtin=2s,1s", pods, 2),
            ("pods=0,builtin=2s", pods, 0),
            ("Owned=3s,builtin=2s,1s", pods, 3),
            ("owned=3s,builtin=2s", deployments, 2),
            ("pods=0,owned=3s", pods, 0),
            ("pods=3s", deployments, 0),
            ("po=1s,Pod=3s", pods, 3),
            ("pods.=3s,pods=1s", pods, 3),
            ("pods.v1=3s", pods, 3),
            ("pods.v1.=3s", pods, 3),
            ("pods.apps=3s", pods, 0),
            ("deploy=3s", deployments, 3),
            ("deployment.apps=3s,deploy=1s", deployments, 3),
            ("Deployment.v1.apps=3s", deployments, 3),
            ("deployments.v1=3s,deployments.=3s", deployments, 0),
            ("events.events.k8s.io=3s", events, 3),
            ("events.v1=3s", new_events, 3),
            ("hpa.v1.autoscaling=3s", ("autoscaling", "v2", "horizontalpodautoscalers"), 3),
        ] {
            let lags = Lags(flag.split(',').map(|item| Lag::parse(item).unwrap()).collect());
            let resource = served.find(group, version, plural).unwrap();
            assert_eq!(
                delay(&lags, resource, resource.kind.group.is_empty(), &served).as_secs(),
                seconds,
                "{flag}: {plural}"
            );
        }
    }
}
