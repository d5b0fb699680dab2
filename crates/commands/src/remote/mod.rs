//! Another cluster, reached through kubectl, for `apf view`, `apf top` and `--context`.

mod kubectl;
pub(crate) mod login;
pub(crate) mod poll;
pub(crate) mod proxy;
mod survey;
pub(crate) mod upstream;

use insight::Objects;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub(crate) use self::kubectl::{Context, Kubectl, KubectlError};
pub(crate) use self::survey::{Survey, SurveyError};

pub(crate) const METRICS: &str = "/metrics";
pub(crate) const SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
pub(crate) const LEVELS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";

#[derive(Debug, thiserror::Error)]
#[error("the response for {0} is no list of Kubernetes: {1}")]
pub(crate) struct NoList(&'static str, serde_json::Error);

/// Parses the responses for [`SCHEMAS`] and [`LEVELS`]. The objects are not validated, because the
/// cluster has done that, and a newer cluster may have more fields.
pub(crate) fn objects(schemas: &str, levels: &str) -> Result<Objects, NoList> {
    let mut objects = Objects::default();
    for schema in items(SCHEMAS, schemas)? {
        objects.add_schema(schema, None);
    }
    for level in items(LEVELS, levels)? {
        objects.add_level(level, None);
    }
    Ok(objects)
}

fn items<T: DeserializeOwned>(path: &'static str, text: &str) -> Result<Vec<T>, NoList> {
    #[derive(Deserialize)]
    struct List<T> {
        items: Vec<T>,
    }
    serde_json::from_str::<List<T>>(text).map(|list| list.items).map_err(|why| NoList(path, why))
}
