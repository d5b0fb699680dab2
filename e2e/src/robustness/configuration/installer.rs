//! A client that acts like an installer: it applies many packages concurrently, deletes most of
//! them concurrently, and then deletes the rest.

use serde_json::{Value, json};

use super::{ADMIN, PROBED, RBAC, binding, definition, manifest, namespaced, policy, writes_of};
use crate::case::Call;
use crate::error::Error;
use crate::harness::{all_at_once, items};
use crate::rng::SeededRng;
use crate::robustness::data::GROUP;
use crate::robustness::findings::Property;
use crate::robustness::session::{Session, apply, collection_of, path_of, post};
use crate::robustness::stage::Shared;

/// The percentage of packages that are kept in the first wave of deletions.
const KEPT_PERCENT: u64 = 15;
/// The percentage of packages with their own namespace. Deleting a namespace costs a pass over all
/// resources.
const NAMESPACE_PERCENT: u64 = 10;
/// A generous estimate of the writes to an average object of a package, by the installer and the
/// controllers together.
const WRITES_PER_OBJECT: usize = 4;

/// A CRD with its objects, a role with its binding, and a policy with its binding.
struct Package<'a> {
    session: Session<'a>,
    name: String,
    manifests: Vec<Value>,
    objects: Vec<Value>,
    is_kept: bool,
    is_installed: bool,
}

type PackageStep = fn(&mut Package<'_>) -> Result<(), Error>;

/// Installs and deletes `size` packages, each with up to `2 * size` custom resources.
pub(in crate::robustness) fn install_and_delete(
    shared: &Shared,
    size: usize,
    rng: &mut SeededRng,
) -> Result<(), Error> {
    // Every installation uses the same names, so leftovers of an earlier one are noticed.
    let mut packages: Vec<_> =
        (0..size).map(|number| Package::new(shared, number, size, rng)).collect();
    let steps: [PackageStep; 8] = [
        |it| it.install(),
        |it| it.check_in_force(),
        |it| it.fill(),
        |it| if it.is_kept { Ok(()) } else { it.delete() },
        |it| it.check_in_force(),
        |it| it.check_objects(),
        |it| if it.is_kept { it.delete() } else { Ok(()) },
        |it| it.check_in_force(),
    ];
    steps.into_iter().try_for_each(|step| all_at_once(&mut packages, step).into_iter().collect())
}

impl<'a> Package<'a> {
    fn new(shared: &'a Shared, number: usize, size: usize, rng: &mut SeededRng) -> Self {
        let name = format!("package-{number}");
        let kind = format!("Part{number}");
        let setup = &shared.scenario.setup;

        let rule = json!({ "verbs": ["get"], "apiGroups": [""], "resources": [name] });
        let mut bound = binding("ClusterRoleBinding", &name);
        bound["subjects"][0]["name"] = json!(name);
        let constraints = json!({
            "resourceRules": writes_of("serviceaccounts"),
            "objectSelector": { "matchLabels": { "package": name } },
        });
        let role = manifest(RBAC, "ClusterRole", &name, json!({ "rules": [rule] }));
        let mut manifests = vec![definition(&kind, &json!({}), false), role, bound];
        manifests.extend(policy(&name, &constraints, "false"));

        let has_namespace = rng.percent(NAMESPACE_PERCENT) && setup.runs_controllers();
        if has_namespace {
            manifests.push(manifest("v1", "Namespace", &name, json!({})));
        }
        let object = |at| {
            let object = manifest(&format!("{GROUP}/v1"), &kind, &format!("part-{at}"), json!({}));
            namespaced(if has_namespace { &name } else { PROBED }, object)
        };
        let objects: Vec<_> = (0..=rng.index(2 * size)).map(object).collect();
        shared.note_small_writes((manifests.len() + objects.len()) * WRITES_PER_OBJECT, 0);

        let session = Session::new(shared, ADMIN, rng.index(setup.replicas()));
        Self {
            session,
            name,
            manifests,
            objects,
            is_kept: rng.percent(KEPT_PERCENT),
            is_installed: false,
        }
    }

    fn install(&mut self) -> Result<(), Error> {
        self.is_installed = true;
        self.manifests
            .iter()
            .try_for_each(|it| self.session.insist(&apply(it), &[200, 201]).map(drop))
    }

    fn fill(&mut self) -> Result<(), Error> {
        self.expect_objects(0)?;
        let create = |it| self.session.insist(&post(collection_of(it), it), &[201, 409]).map(drop);
        self.objects.iter().try_for_each(create)
    }

    /// Deletes the manifests, and waits until they are gone.
    fn delete(&mut self) -> Result<(), Error> {
        self.is_installed = false;
        let paths: Vec<_> = self.manifests.iter().map(path_of).collect();
        for path in &paths {
            self.session.insist(&Call::of("DELETE", path), &[200, 404])?;
        }
        paths.iter().try_for_each(|path| {
            expect(&mut self.session, Property::Deleted, &Call::get(path), |it| it["code"] == 404)
        })
    }

    /// Checks that a package that is still installed has all its custom resources.
    fn check_objects(&mut self) -> Result<(), Error> {
        if self.is_installed { self.expect_objects(self.objects.len()) } else { Ok(()) }
    }

    fn expect_objects(&mut self, count: usize) -> Result<(), Error> {
        let list = Call::get(collection_of(&self.objects[0]));
        let found = items(&self.session.insist(&list, &[200])?.json()["items"]).len();
        if found != count {
            let example = format!("{} has {found} objects, not {count}", list.path);
            self.session.shared.report(Property::Deleted, "a package", example);
        }
        Ok(())
    }

    /// Checks on every replica that the CRD, the role and the policy are in force if the package is
    /// installed, and not in force otherwise.
    fn check_in_force(&self) -> Result<(), Error> {
        let Self { name, is_installed, .. } = self;
        let list = Call::get(collection_of(&self.objects[0]) + "?limit=1");
        let access =
            json!({ "groups": [name], "resourceAttributes": { "verb": "get", "resource": name } });
        let review =
            post("/apis/authorization.k8s.io/v1/subjectaccessreviews", &json!({ "spec": access }));
        let account = json!({ "metadata": { "name": name, "labels": { "package": name } } });
        let create =
            post(format!("/api/v1/namespaces/{PROBED}/serviceaccounts?dryRun=All"), &account);
        for replica in 0..self.session.shared.scenario.setup.replicas() {
            let session = &mut Session::new(self.session.shared, ADMIN, replica);
            let mut probe = |call, is_in_force: fn(&Value) -> bool| {
                expect(session, Property::Converges, call, |it| is_in_force(it) == *is_installed)
            };
            probe(&list, |it| it["items"].is_array())?;
            probe(&review, |it| it["status"]["allowed"] == true)?;
            probe(&create, |it| it["code"] == 422)?;
        }
        Ok(())
    }
}

/// Repeats a request until `is_right` accepts its response. If it never does, reports a violation
/// of `property` and fails.
fn expect(
    session: &mut Session<'_>,
    property: Property,
    call: &Call,
    is_right: impl Fn(&Value) -> bool,
) -> Result<(), Error> {
    let shared = session.shared;
    let outcome = shared.retry(|| match session.insist(call, &[200, 201, 404, 422]) {
        Ok(response) if !is_right(&response.json()) => Err(response),
        outcome => Ok(outcome.map(drop)),
    });
    outcome.unwrap_or_else(|last| {
        let example = format!("{} still gets {}", session.describe(call), last.text());
        shared.report(property, "a package", example);
        Err(Error::program("the installer", "it cannot go on"))
    })
}
