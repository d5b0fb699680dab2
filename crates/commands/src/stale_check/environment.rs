//! Sets up the environment so that envtest, Makefiles and the pytest plugin use this server.
//!
//! The user's own `APISERVER_FLAGS` are kept, but must not include `--watch-lag` or
//! `--record-writes`.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use settings::flags::release;
use settings::flags::variable;
use system::exit::Exit;
use system::shell;

use super::Error;
use crate::run_environment::Environment;
use crate::subcommands::{envtest_assets, setup_envtest};

const MAKEFILE: &str = include_str!("use_this_server.mk");

/// Points the suite at this program, and sets `APISERVER_FLAGS` to `flags`. Generated files go into
/// `directory`.
pub(super) fn prepare(
    environment: &mut Environment,
    flags: &str,
    directory: &Path,
) -> Result<(), Error> {
    environment.set(variable::NAME, flags);
    // An interrupted envtest leaves temporary files, so put them where they are cleaned up.
    environment.set("TMPDIR", new_folder(directory, "t")?);
    // The pytest plugin would prefer the program of its own wheel, which may be older.
    environment.set("APISERVER_BINARY", std::env::current_exe().map_err(Error::at(directory))?);
    // A unique GODEBUG defeats Go's test cache. `-count=1` in GOFLAGS would be lost if a Makefile
    // sets that variable, and would be an error if the Makefile passes it to `go build`.
    let unique = format!("stalecheck={}", uuid::Uuid::new_v4().simple());
    prepend(environment, "GODEBUG", unique.as_ref(), ",");

    let assets = directory.join("assets");
    install_assets(environment, &assets)?;
    environment.set("KUBEBUILDER_ASSETS", &assets);
    // These take precedence over the KUBEBUILDER_ASSETS of a Makefile.
    environment.set("TEST_ASSET_KUBE_APISERVER", assets.join("kube-apiserver"));
    environment.set("TEST_ASSET_ETCD", assets.join("etcd"));
    replace_setup_envtest(environment, &assets, directory)
}

/// Installs envtest assets, with the kubectl and the Kubernetes release of the user's own assets.
fn install_assets(environment: &Environment, assets: &Path) -> Result<(), Error> {
    let failed = |exit| {
        let (Exit::Failure(text) | Exit::Success(text)) = exit;
        Error::Setup(text.trim_start_matches("Error: ").trim_end().to_owned())
    };
    let users = environment.get("KUBEBUILDER_ASSETS").map(Path::new);
    let server = users.map(|folder| OsString::from(folder.join("kube-apiserver")));
    let release = release::beside(server.as_ref()).map_err(failed)?;
    fs::create_dir(assets).map_err(Error::at(assets))?;
    let kubectl = users.map(|folder| folder.join("kubectl"));
    if let Some(kubectl) = kubectl.filter(|file| envtest_assets::is_readable_file(file)) {
        let asset = assets.join("kubectl");
        envtest_assets::put_copy(&kubectl, &asset).map_err(Error::at(&asset))?;
    }
    envtest_assets::install(assets, false, release).map(drop).map_err(failed)
}

/// Makes the suite use our setup-envtest, which downloads nothing and writes nothing into the
/// project. It passes on the Kubernetes release that the Makefile asks for.
fn replace_setup_envtest(
    environment: &mut Environment,
    assets: &Path,
    directory: &Path,
) -> Result<(), Error> {
    let programs = new_folder(directory, "bin")?;
    let setup = programs.join(setup_envtest::NAME);
    let ours = shell::quoted(&assets.join(setup_envtest::NAME));
    let script = format!("#!/bin/sh\nexec {ours} --into {} \"$@\"\n", shell::quoted(assets));
    fs::write(&setup, script)
        .and_then(|()| fs::set_permissions(&setup, fs::Permissions::from_mode(0o755)))
        .map_err(Error::at(&setup))?;
    prepend(environment, "PATH", programs.as_os_str(), ":");

    // make cannot handle a path that needs quoting or has a colon. The Makefile's own setup-envtest
    // then runs, but the `TEST_ASSET_` variables override its result.
    let is_plain = |path: &&str| *path == shell::quoted(&setup) && !path.contains(':');
    if let Some(plain) = setup.to_str().filter(is_plain) {
        let file = directory.join("envtest.mk");
        fs::write(&file, MAKEFILE.replace("@SETUP@", plain)).map_err(Error::at(&file))?;
        prepend(environment, "MAKEFILES", file.as_os_str(), " ");
    }
    Ok(())
}

fn new_folder(directory: &Path, name: &str) -> Result<std::path::PathBuf, Error> {
    let folder = directory.join(name);
    fs::create_dir(&folder).map_err(Error::at(&folder))?;
    Ok(folder)
}

fn prepend(environment: &mut Environment, name: &str, item: &OsStr, separator: &str) {
    let items: Vec<_> = [item].into_iter().chain(environment.get(name)).collect();
    let joined = items.join(OsStr::new(separator));
    environment.set(name, joined);
}
