//! Turns the controller manager's choice of controllers into the server's `--controllers`.

use controllers::Controllers;
use simulation::{CONTROLLERS, Program};

use super::kubeadm::{self, Document, Flags};
use super::{ConfigError, Warnings};

const COLLECTS_GARBAGE: &str = "enable-garbage-collector";
/// The names of the controller that assigns pod CIDRs to nodes. In a simulated cluster the CIDRs
/// are assigned before the server starts.
const NODE_IPAM: [&str; 2] = ["nodeipam", "node-ipam-controller"];
const ROLE_AGGREGATION: [&str; 2] =
    ["clusterrole-aggregation", "clusterrole-aggregation-controller"];

/// Takes the controller manager's flags that have an effect.
pub(super) fn take_flags(cluster: &mut Document) -> Result<Flags, ConfigError> {
    let flags = cluster.flags("controllerManager.extraArgs", |name| {
        let name = name.replace('_', "-");
        matches!(&*name, "controllers" | COLLECTS_GARBAGE | "allocate-node-cidrs" | "cluster-cidr")
            || name.starts_with("node-cidr-mask-size")
    })?;
    Ok(flags.into_iter().map(|(name, value)| (name.replace('_', "-"), value)).collect())
}

/// The items of the controller manager's `--controllers`.
pub(super) struct ControllerList<'a>(Vec<&'a str>);

impl<'a> ControllerList<'a> {
    pub(super) fn of(flags: &'a Flags) -> Result<Self, ConfigError> {
        let lists = flags.iter().filter(|flag| flag.0 == "controllers");
        let mut items: Vec<_> = lists.flat_map(|flag| flag.1.split(',')).map(str::trim).collect();
        if items.is_empty() {
            items.push("*");
        }
        items.retain(|item| !item.is_empty());
        let collects = kubeadm::last(flags, COLLECTS_GARBAGE).unwrap_or("true");
        let invalid = |why| ConfigError::Invalid(COLLECTS_GARBAGE, why);
        // Not passed on as the server's `--enable-garbage-collector`, which also changes deletes.
        if !api::strconv::parse_bool(collects).map_err(invalid)? {
            items.insert(0, "-garbage-collector");
        }
        Ok(Self(items))
    }

    /// Fails if ClusterRole aggregation is turned off, because in this server aggregated roles
    /// grant access even without their controller.
    pub(super) fn require_role_aggregation(&self) -> Result<(), ConfigError> {
        if self.runs(|name| ROLE_AGGREGATION.contains(&name)) {
            return Ok(());
        }
        Err(ConfigError::Unsupported("turns off the controller clusterrole-aggregation".to_owned()))
    }

    pub(super) fn assigns_ranges(&self) -> bool {
        self.runs(|name| NODE_IPAM.contains(&name))
    }

    /// The simulated controllers that do not run, each by its first name.
    pub(super) fn disabled(&self) -> Vec<String> {
        CONTROLLERS
            .iter()
            .filter(|it| it.program == Program::ControllerManager)
            .filter(|it| !self.runs(|name| it.is_named(name)))
            .filter_map(|it| it.names.first().copied().map(str::to_owned))
            .collect()
    }

    /// The server's `--controllers` flag, or `None` if its value would be just `*`.
    pub(super) fn server_flag(&self, warnings: &mut Warnings) -> Option<String> {
        let mut items = Vec::new();
        for &item in &self.0 {
            if Controllers::beside_simulation(&[item]).is_ok() {
                items.push(item.to_owned());
            } else if !NODE_IPAM.contains(&item.trim_start_matches('-')) {
                warnings
                    .without_effect(&format!("{item:?} in the controller manager's controllers"));
            }
        }
        if !self.0.contains(&"*") {
            // A simulation runs these controllers unless they are excluded by name. An earlier item
            // that enables one still wins.
            items.push("-garbage-collector".to_owned());
            items.extend(self.disabled().iter().map(|name| format!("-{name}")));
        }
        (items != ["*"]).then(|| format!("--controllers={}", items.join(",")))
    }

    /// The first item that names the controller decides. If none does, it runs if `*` is listed.
    fn runs(&self, is_named: impl Fn(&str) -> bool) -> bool {
        let first = self.0.iter().find(|item| is_named(item.trim_start_matches('-')));
        first.map_or_else(|| self.0.contains(&"*"), |item| !item.starts_with('-'))
    }
}

#[cfg(test)]
mod tests {
    use controllers::Controller;
    use controllers::Simulation;

    use super::*;

    fn running(name: &str, value: &str) -> (Controllers, Vec<usize>) {
        let flags = vec![(name.to_owned(), value.to_owned())];
        let flag =
            ControllerList::of(&flags).unwrap().server_flag(&mut Warnings::default()).unwrap();
        let items: Vec<_> = flag.trim_start_matches("--controllers=").split(',').collect();
        (Controllers::beside_simulation(&items).unwrap(), Simulation::controllers_in(&items))
    }

    #[test]
    fn a_controller_is_turned_off_by_either_name_or_by_being_left_out() {
        for (name, value, expected) in [
            ("controllers", "*,tokencleaner,-garbagecollector,-namespace", [false, false]),
            ("controllers", "*,-namespace-controller", [true, false]),
            ("controllers", "garbage-collector-controller", [true, false]),
            ("controllers", "job", [false, false]),
            ("controllers", "", [false, false]),
            (COLLECTS_GARBAGE, "false", [false, true]),
        ] {
            let (running, _) = running(name, value);
            let runs =
                [Controller::GarbageCollector, Controller::Namespace].map(|it| running.has(it));
            assert_eq!(runs, expected, "{name}={value}");
        }
        assert_ne!(running("controllers", "job"), running("controllers", ""));
    }
}
