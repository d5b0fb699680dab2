//! Reads `data/diff/sequences`, whose README has the format, and draws sequences from it.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde::Deserialize;
use serde_json::{Value, json};

use super::step::SequenceStep;
use crate::diff::schema::Schema;
use crate::diff::seeds::Subject;
use crate::diff::trial::{Operation, pin_addresses};
use crate::diff::yaml;
use crate::error::Error;
use crate::normalise::compile;
use crate::rng::SeededRng;

const FILES: [&str; 4] =
    ["admission.yaml", "interactions.yaml", "kinds.yaml", "custom-resources.yaml"];
const STEPS: usize = 8;
const WRITTEN_PERCENT: u64 = 60;
const COMMON_PERCENT: u64 = 25;
const DRY_RUN_PERCENT: u64 = 20;

static ALTERNATIVES: LazyLock<Regex> = LazyLock::new(|| compile(r"\(([^()|]*(?:\|[^()|]*)+)\)"));

/// A request line and its body.
type Template = BTreeMap<String, Value>;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Scenario {
    name: String,
    collection: String,
    seed: Value,
    setup: Vec<Template>,
    steps: Vec<Template>,
    only_own_steps: bool,
    /// Whether the server's own controllers write to the object.
    #[serde(skip)]
    is_controlled: bool,
    #[serde(skip)]
    schema: Option<Rc<Schema>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Common {
    create: Template,
    steps: Vec<Template>,
    status: Vec<Template>,
    scale: Vec<Template>,
}

/// A series of requests for one object. They still contain `$ns`, because each run has a new
/// namespace.
#[derive(Clone)]
pub(super) struct Sequence {
    pub(super) scenario: String,
    pub(super) collection: String,
    pub(super) name: String,
    pub(super) schema: Option<Rc<Schema>>,
    pub(super) is_controlled: bool,
    pub(super) steps: Vec<SequenceStep>,
}

pub(super) struct Scenarios {
    common: Common,
    written: Vec<Scenario>,
    /// Generated scenarios: one for each seed of each stored kind. Kinds that configure the server
    /// use only their built-in seeds.
    of_seeds: Vec<Scenario>,
}

fn read<T: serde::de::DeserializeOwned>(file: &str) -> Result<T, Error> {
    let path = crate::binary::home().join("data/diff/sequences").join(file);
    let malformed = |why: String| Error::Case { place: path.display().to_string(), why };
    let text = std::fs::read(&path).map_err(Error::file(&path))?;
    let document = yaml::documents(&text).map_err(|why| malformed(why.to_string()))?.pop();
    serde_json::from_value(document.unwrap_or_default()).map_err(|why| malformed(why.to_string()))
}

impl Scenarios {
    pub(super) fn load(subjects: &[Subject], wanted: &[String]) -> Result<Self, Error> {
        let common = read("common.yaml")?;
        let mut written = Vec::<Scenario>::new();
        for file in FILES {
            written.append(&mut read(file)?);
        }

        for scenario in &mut written {
            let subject = subjects.iter().find(|it| scenario.seed["kind"] == it.resource.kind);
            scenario.schema = subject.map(|subject| Rc::clone(&subject.schema));
        }

        let stored = subjects.iter().filter(|subject| subject.resource.is_stored);
        let mut of_seeds: Vec<_> =
            stored.flat_map(|subject| of_subject(subject, &common)).collect();

        let is_known = |name: &&String| written.iter().chain(&of_seeds).any(|it| it.name == **name);
        if let Some(name) = wanted.iter().find(|name| !is_known(name)) {
            return Err(Error::program("e2e", format!("no kind or scenario is named {name}")));
        }
        for scenarios in [&mut written, &mut of_seeds] {
            scenarios.retain(|it| wanted.is_empty() || wanted.contains(&it.name));
        }
        Ok(Self { common, written, of_seeds })
    }

    pub(super) fn draw(&self, rng: &mut SeededRng) -> Result<Sequence, Error> {
        let is_written =
            self.of_seeds.is_empty() || (!self.written.is_empty() && rng.percent(WRITTEN_PERCENT));
        let scenario = rng.pick(if is_written { &self.written } else { &self.of_seeds });
        let collection = choose_text(&scenario.collection, rng);
        let seed = choose(&scenario.seed, rng);
        let name = seed["metadata"]["name"].as_str().unwrap_or_default().to_owned();

        let mut steps = Vec::new();
        for index in 0..scenario.setup.len() + STEPS {
            let is_common = !scenario.only_own_steps && rng.percent(COMMON_PERCENT);
            let pool = if is_common { &self.common.steps } else { &scenario.steps };
            for (line, body) in scenario.setup.get(index).unwrap_or_else(|| rng.pick(pool)) {
                let step =
                    SequenceStep::parse(&choose_text(line, rng), choose(body, rng), &seed, rng);
                let step = step.map_err(|why| Error::Case { place: line.clone(), why })?;
                steps.extend(step.dry_run().filter(|_| rng.percent(DRY_RUN_PERCENT)));
                steps.push(step);
            }
        }

        Ok(Sequence {
            scenario: scenario.name.clone(),
            collection,
            name,
            schema: scenario.schema.clone(),
            is_controlled: scenario.is_controlled,
            steps,
        })
    }
}

fn of_subject(subject: &Subject, common: &Common) -> Vec<Scenario> {
    let resource = &subject.resource;
    let mut steps = common.steps.clone();
    for (subresource, more) in
        [(Operation::Status, &common.status), (Operation::Scale, &common.scale)]
    {
        steps.extend(more.iter().filter(|_| resource.has(subresource)).cloned());
    }

    let account = json!({"metadata": {"name": "default"}, "automountServiceAccountToken": false});
    let account = Template::from([("POST $core/serviceaccounts".to_owned(), account)]);
    let setup =
        (resource.kind == "Pod").then_some(account).into_iter().chain([common.create.clone()]);

    let usable = subject.seeds.iter().filter(|it| it.is_built_in || !resource.configures_server());
    let scenario = |mut seed: Value| {
        pin_addresses(&mut seed);
        Scenario {
            name: resource.kind.clone(),
            collection: resource.collection_in("$ns"),
            seed,
            setup: setup.clone().collect(),
            steps: steps.clone(),
            only_own_steps: true,
            is_controlled: ["APIService", "CustomResourceDefinition", "FlowSchema"]
                .contains(&&*resource.kind),
            schema: Some(Rc::clone(&subject.schema)),
        }
    };
    usable.map(|seed| scenario((*seed.object).clone())).collect()
}

/// Replaces each `(a|b)` by one of its alternatives.
fn choose_text(text: &str, rng: &mut SeededRng) -> String {
    let one =
        |found: &Captures<'_>| (*rng.pick(&found[1].split('|').collect::<Vec<_>>())).to_owned();
    ALTERNATIVES.replace_all(text, one).into_owned()
}

/// Replaces each `{any: [a, b]}` by one of its alternatives, and leaves out the value `absent`.
fn choose(value: &Value, rng: &mut SeededRng) -> Value {
    match (value, &value["any"]) {
        (_, Value::Array(alternatives)) => choose(rng.pick(alternatives), rng),
        (Value::Array(items), _) => {
            items.iter().map(|item| choose(item, rng)).filter(|item| item != "absent").collect()
        }
        (Value::Object(fields), _) => {
            let chosen = fields.iter().map(|(name, value)| (name.clone(), choose(value, rng)));
            chosen.filter(|(_, value)| value != "absent").collect()
        }
        _ => value.clone(),
    }
}
