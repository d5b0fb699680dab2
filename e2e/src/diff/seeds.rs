//! Gathers the kinds to compare, each with its schema and the objects that mutants start from.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::{Value, json};

use super::deck::Deck;
use super::discovery::{self, Resource, prefix};
use super::manifests::Manifests;
use super::pair::{Pair, SIDES, Side};
use super::schema::Schema;
use super::trial::Operation;
use super::{Plan, Report};
use crate::case::Call;
use crate::error::Error;
use crate::harness::items;

pub(super) const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// The size limit of a seed that is not built in. Larger objects are slow and add little coverage.
pub(super) const MAX_SEED_BYTES: usize = 16 << 10;

#[derive(Debug, Clone)]
pub(super) struct Seed {
    pub(super) object: Rc<Value>,
    /// Whether it comes from `data/diff/seeds`.
    pub(super) is_built_in: bool,
}

/// A kind that is compared.
#[derive(Debug)]
pub(super) struct Subject {
    pub(super) resource: Rc<Resource>,
    pub(super) schema: Rc<Schema>,
    pub(super) seeds: Vec<Seed>,
    pub(super) decks: Vec<Deck>,
}

pub(super) fn gather(
    pair: &mut Pair,
    plan: &Plan,
    report: &mut Report,
) -> Result<Vec<Subject>, Error> {
    let mut seeds = read(plan, report)?;
    let crds = install_crds(pair, plan, &seeds, report)?;
    // Drop the seeds of the installed CRDs, because creating them again would conflict.
    seeds.retain(|seed| {
        !seed.object["metadata"]["name"].as_str().is_some_and(|name| crds.contains_key(name))
    });

    let shared = discovery::resources(pair, Side::Reference)?;
    let mut resources = discovery::resources(pair, Side::Candidate)?;
    let is_named = |r: &Resource, name: &String| names_match(name, [&r.kind, &r.plural, r.group()]);
    if let Some(name) = plan.kinds.iter().find(|name| !resources.iter().any(|r| is_named(r, name)))
    {
        let why = format!("no kind, resource or group is named {name}");
        return Err(Error::program("apiserver", why));
    }
    resources.retain(|r| plan.kinds.is_empty() || plan.kinds.iter().any(|name| is_named(r, name)));

    let mut subjects = Vec::new();
    let mut documents = BTreeMap::new();
    for mut resource in resources {
        let title = resource.title();
        resource.crd = crds.get(&format!("{}.{}", resource.plural, resource.group())).cloned();

        let is_of_kind = |seed: &&Seed| {
            seed.object["kind"] == resource.kind
                && seed.object["apiVersion"] == resource.api_version
        };
        let usable = |seed: &Seed| match seed.is_built_in {
            true => Some(seed.clone()),
            false => adapted(&seed.object),
        };
        let seeds: Vec<_> = seeds.iter().filter(is_of_kind).filter_map(usable).collect();

        let theirs = shared.iter().find(|other| other.title() == title);
        resource.subresources.retain(|each| theirs.is_some_and(|theirs| theirs.has(*each)));
        if theirs.is_none() {
            report.notes.push(format!("{title}: the reference does not serve it"));
        } else if seeds.is_empty() {
            report.notes.push(format!("{title}: no seed"));
        } else if let Some(subject) = subject(pair, resource, seeds, &mut documents)? {
            subjects.push(subject);
        } else {
            report.notes.push(format!("{title}: not in the reference's OpenAPI"));
        }
    }
    Ok(subjects)
}

fn names_match(wanted: &str, names: [&str; 3]) -> bool {
    names.iter().any(|name| name.eq_ignore_ascii_case(wanted))
}

fn read(plan: &Plan, report: &mut Report) -> Result<Vec<Seed>, Error> {
    let mut manifests = Manifests::default();
    manifests.read(&crate::binary::home().join("data/diff/seeds"))?;
    if let Some((path, why)) = manifests.unreadable.pop() {
        return Err(Error::Case { place: path.display().to_string(), why });
    }
    let built_in = manifests.objects.len();
    plan.manifests.iter().try_for_each(|path| manifests.read(path))?;
    for (path, why) in &manifests.unreadable {
        report.notes.push(format!("{}: skipped: {why}", path.display()));
    }
    let seed = |(at, object)| Seed { object: Rc::new(object), is_built_in: at < built_in };
    Ok(manifests.objects.into_iter().enumerate().map(seed).collect())
}

/// Makes a seed of a manifest. Of its metadata, the labels and annotations are kept, and the name
/// if the kind does not allow an arbitrary one. `None` if the manifest is too large.
fn adapted(manifest: &Value) -> Option<Seed> {
    if manifest.to_string().len() > MAX_SEED_BYTES {
        return None;
    }
    let mut object = manifest.clone();
    object["metadata"] = json!({"name": "seed"});
    let has_fixed_name = ["APIService", "CustomResourceDefinition", "IPAddress"]
        .iter()
        .any(|kind| manifest["kind"] == *kind);
    for key in ["labels", "annotations"].into_iter().chain(has_fixed_name.then_some("name")) {
        if let Some(value) = manifest["metadata"].get(key) {
            object["metadata"][key] = value.clone();
        }
    }
    Some(Seed { object: Rc::new(object), is_built_in: false })
}

/// Installs the CRDs whose kinds are wanted and have seeds. Returns them by name.
fn install_crds(
    pair: &mut Pair,
    plan: &Plan,
    seeds: &[Seed],
    report: &mut Report,
) -> Result<BTreeMap<String, Value>, Error> {
    let mut installed = BTreeMap::new();
    for crd in seeds.iter().map(|seed| &*seed.object) {
        let text = |at: &str| crd.pointer(at).and_then(Value::as_str).unwrap_or_default();
        let names = ["/spec/names/kind", "/spec/names/plural", "/spec/group"].map(text);
        let [kind, plural, group] = names;
        let name = text("/metadata/name");
        let is_of_kind = |seed: &Seed| {
            let version = seed.object["apiVersion"].as_str().and_then(|v| v.split_once('/'));
            seed.object["kind"] == kind && version.is_some_and(|(other, _)| other == group)
        };

        if crd["kind"] != "CustomResourceDefinition"
            || crd["apiVersion"] != "apiextensions.k8s.io/v1"
            || installed.contains_key(name)
            || !(plan.kinds.is_empty() || plan.kinds.iter().any(|name| names_match(name, names)))
            || !seeds.iter().any(is_of_kind)
        {
            continue;
        }

        let mut crd = crd.clone();
        if let Some(Value::Object(spec)) = crd.get_mut("spec") {
            // Otherwise the servers would call the conversion webhook.
            spec.shift_remove("conversion");
        }
        let outcomes = pair.both(&Call::json("POST", CRDS, &crd))?;
        if let Some(side) = SIDES.into_iter().find(|side| !outcomes[*side as usize].is_accepted()) {
            let why = outcomes[side as usize].message();
            report.notes.push(format!("CRD {name}: {side:?} rejects it: {why}"));
            continue;
        }

        for version in items(&crd["spec"]["versions"]).iter().filter(|v| v["served"] == true) {
            let path = format!("/apis/{group}/{}", version["name"].as_str().unwrap_or_default());
            for side in SIDES {
                let lists = |list: &Value| items(list).iter().any(|entry| entry["name"] == plural);
                if pair.wait(side, &path, |o| lists(&o.body["resources"]).then_some(()))?.is_none()
                {
                    report.notes.push(format!("CRD {name}: {side:?} does not serve {path}"));
                }
            }
        }
        installed.insert(name.to_owned(), crd);
    }
    Ok(installed)
}

/// Builds a subject from kube-apiserver's OpenAPI schema, so that mutants use only fields that
/// kube-apiserver knows. Returns `None` if the kind has no schema there.
fn subject(
    pair: &mut Pair,
    resource: Resource,
    seeds: Vec<Seed>,
    documents: &mut BTreeMap<String, Value>,
) -> Result<Option<Subject>, Error> {
    let document = documents.entry(resource.api_version.clone()).or_default();
    let schema_in = |document: &Value| Schema::of(document, &resource.api_version, &resource.kind);
    let schema = match schema_in(document) {
        Some(schema) => Rc::new(schema),
        None => {
            let path = format!("/openapi/v3{}", prefix(&resource.api_version));
            let found =
                pair.wait(Side::Reference, &path, |o| Some((schema_in(&o.body)?, o.body)))?;
            let Some((schema, body)) = found else { return Ok(None) };
            *document = body;
            Rc::new(schema)
        }
    };

    let mut operations = vec![Operation::Create];
    if resource.is_stored {
        operations.extend([Operation::Update, Operation::Apply]);
        operations.extend(&resource.subresources);
    }

    let deck = |operation| {
        let (api_version, kind) = match operation {
            Operation::Binding => ("v1", "Binding"),
            Operation::Eviction => ("policy/v1", "Eviction"),
            Operation::Scale => ("autoscaling/v1", "Scale"),
            Operation::Token => ("authentication.k8s.io/v1", "TokenRequest"),
            _ => return Some(Deck::both(operation, &schema)),
        };
        Some(Deck::both(operation, &Rc::new(Schema::of(document, api_version, kind)?)))
    };

    let decks =
        operations.into_iter().filter_map(deck).flatten().filter(|deck| deck.size() > 0).collect();
    Ok(Some(Subject { resource: Rc::new(resource), schema, seeds, decks }))
}
