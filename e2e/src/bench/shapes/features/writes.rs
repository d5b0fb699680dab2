//! Writes whose cost depends on other objects.

use serde_json::{Value, json};

use super::{Feature, Trial};
use crate::bench::common::CONFIG_MAPS;
use crate::bench::shapes::form::JSON;
use crate::bench::shapes::objects::name;
use crate::error::Error;

const SERVICES: &str = "/api/v1/namespaces/default/services";

pub(super) fn all() -> Vec<Feature> {
    vec![
        Feature::new("create and delete a Service beside {} others, ms", 10, service),
        Feature::new("create and delete a Service beside {} others, ms", 2_000, service),
        Feature::new("delete a collection of {} ConfigMaps, ms", 10, delete_collection),
        Feature::new("delete a collection of {} ConfigMaps, ms", 1_000, delete_collection),
    ]
}

fn service(trial: &Trial<'_>) -> Result<f64, Error> {
    fn named(name: &str) -> Value {
        let spec = json!({ "selector": { "app": name }, "ports": [{ "port": 80 }] });
        json!({ "metadata": { "name": name }, "spec": spec })
    }

    let server = trial.start(&["--service-cluster-ip-range=10.0.0.0/16".to_owned()])?;
    trial.fill(&server, SERVICES, |number| named(&name(number)))?;
    trial.repeated(&server, |session| {
        session.create(SERVICES, &named("new"))?;
        session.delete(&format!("{SERVICES}/new"))
    })
}

fn delete_collection(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    trial.fill(&server, CONFIG_MAPS, |number| {
        json!({ "metadata": { "name": name(number) }, "data": { "text": "x".repeat(1_000) } })
    })?;
    trial.once(&server, |session| {
        session.read(JSON.request("DELETE", CONFIG_MAPS), JSON, trial.count)
    })
}
