//! The directories of `envtest-assets`, `setup-envtest`, `kind-assets` and `stale-check`. Makefiles
//! copy programs into them, which must change no file elsewhere.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::process::Command;

use e2e::binary;
use tempfile::TempDir;

const KUBECTL: &str = "#!/bin/sh\nprintf 'own kubectl'; printf ' [%s]' \"$@\"\n";
/// A shell function that writes into every file of a directory, as `cp` or `curl -o` would.
const OVERWRITE: &str = r#"overwrite() { for file in "$1"/*; do echo pinned >"$file"; done; }"#;

/// A home directory with an installed `apiserver` and a kubectl in `my 'bin'`.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        fs::create_dir(home.program("")).unwrap();
        fs::write(home.program("kubectl"), KUBECTL).unwrap();
        fs::set_permissions(home.program("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();
        // In another process, because a file that this one has open for writing cannot be run.
        let mut copy = Command::new("cp");
        copy.arg(binary::server().unwrap()).arg(home.program("apiserver"));
        assert!(copy.status().unwrap().success());
        home
    }

    fn program(&self, name: &str) -> PathBuf {
        self.0.path().join("my 'bin'").join(name)
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", &format!("{OVERWRITE}\n{script}")]).current_dir(&self.0).env_clear();
        shell.env("HOME", self.0.path()).env("BIN", self.program(""));
        shell.env("PATH", format!("{}:/usr/bin:/bin", self.program("").display()));
        let output = shell.output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn assert_programs_are_intact(&self) {
        assert_eq!(fs::read_to_string(self.program("kubectl")).unwrap(), KUBECTL);
        assert!(self.run("apiserver version").starts_with("apiserver "));
    }
}

#[test]
fn writing_into_a_directory_of_assets_changes_no_installed_program() {
    let home = Home::new();
    for script in [
        "apiserver envtest-assets a; overwrite a",
        "apiserver envtest-assets --copy b; overwrite b",
        "apiserver envtest-assets c; overwrite \"$(c/setup-envtest use 1.34 --bin-dir d -p path)\"",
        "apiserver kind-assets e; overwrite e",
    ] {
        home.run(script);
        home.assert_programs_are_intact();
    }
}

#[test]
fn a_suite_under_stale_check_can_overwrite_only_the_temporary_assets() {
    let home = Home::new();
    let suite = format!("{OVERWRITE}\noverwrite \"$KUBEBUILDER_ASSETS\" && echo >>runs");
    fs::write(home.0.path().join("suite"), suite).unwrap();
    home.run("mkdir own; cp \"$BIN/kubectl\" own");
    for variable in ["", "KUBEBUILDER_ASSETS=own"] {
        // It fails, because the suite starts no server.
        let runs =
            format!("{variable} apiserver stale-check -- sh suite >&2 || :; cat runs; rm runs");
        assert_ne!(home.run(&runs), "");
        home.assert_programs_are_intact();
        assert_eq!(home.run("cat own/kubectl"), KUBECTL);
    }
}

#[test]
fn the_links_of_an_earlier_version_are_replaced() {
    let home = Home::new();
    let assets = home.0.path().join("a");
    fs::create_dir(&assets).unwrap();
    for name in ["kube-apiserver", "etcd", "kind"] {
        symlink(home.program("apiserver"), assets.join(name)).unwrap();
    }
    symlink(home.program("kubectl"), assets.join("kubectl")).unwrap();
    symlink("kube-apiserver", assets.join("setup-envtest")).unwrap();
    home.run("PATH=$HOME/a:$PATH; apiserver envtest-assets a; apiserver kind-assets a");
    assert!(assets.read_dir().unwrap().all(|entry| !entry.unwrap().path().is_symlink()));
    assert_eq!(home.run("a/kubectl 'a b' ''"), "own kubectl [a b] []");
    home.run("overwrite a");
    home.assert_programs_are_intact();
}

#[test]
fn a_link_to_a_kubectl_that_is_not_on_the_path_is_replaced_too() {
    let home = Home::new();
    home.run("mkdir old a b c; sed s/own/old/ \"$BIN/kubectl\" >old/kubectl; chmod +x old/kubectl");
    home.run("ln -s \"$HOME/old/kubectl\" a; ln -s ../old/kubectl b");
    for folder in ["a", "b"] {
        let script = format!("apiserver envtest-assets {folder} >&2; {folder}/kubectl x");
        assert_eq!(home.run(&script), "old kubectl [x]");
        assert_eq!(home.run(&format!("overwrite {folder}; old/kubectl y")), "old kubectl [y]");
    }
    // This one depends on the name under which it is started.
    home.run("cp old/kubectl old/k3s; ln -s ../old/k3s c/kubectl; apiserver envtest-assets c");
    assert!(home.0.path().join("c/kubectl").is_symlink());
}

#[test]
fn the_assets_follow_an_upgrade_unless_they_are_copies() {
    let home = Home::new();
    home.run(
        "apiserver envtest-assets a; apiserver envtest-assets --copy --emulated-version=1.34 b",
    );
    assert!(home.run("a/kube-apiserver --version").starts_with("Kubernetes v1.37."));
    home.run("cp \"$BIN/kubectl\" new; mv new \"$BIN/apiserver\"; mv b moved");
    assert!(home.run("a/kube-apiserver --version").starts_with("own kubectl"));
    assert!(home.run("moved/kube-apiserver --version").starts_with("Kubernetes v1.34."));
    assert!(home.run("moved/setup-envtest version").starts_with("setup-envtest version"));
}

#[test]
fn a_kubectl_that_has_moved_is_found_again() {
    let home = Home::new();
    home.run("apiserver envtest-assets a; mkdir new; mv \"$BIN/kubectl\" new");
    let script = "PATH=$HOME/a:$HOME/new:$PATH; apiserver envtest-assets a >&2; kubectl x";
    assert_eq!(home.run(script), "own kubectl [x]");
}
