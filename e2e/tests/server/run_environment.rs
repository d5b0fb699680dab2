//! Under `apiserver run`, the start-up files of shells and make's variables cannot point a command
//! to another cluster, but their other settings still apply.

use std::fs;
use std::process::{Command, Stdio};

use eventually::skip_without;
use tempfile::TempDir;

use crate::support::server_binary;

/// A script that prints `server`, `$HELM_KUBEAPISERVER` and `$OTHER` if `$KUBECONFIG` and
/// `$KUBE_CONFIG_PATH` both name the server's kubeconfig.
const SHOW: &str = r#"grep -q 'server: https' "$KUBECONFIG" && [ "$KUBE_CONFIG_PATH" = "$KUBECONFIG" ] &&
    echo "server ${HELM_KUBEAPISERVER-}$OTHER""#;
const START_UP: &str = "set -eu; IFS=,; export KUBECONFIG=own HELM_KUBEAPISERVER=own OTHER=kept
    unset KUBE_CONFIG_PATH; [ -e missing ] && . missing";

/// A home directory, which is also the working directory.
struct Home(TempDir);

impl Home {
    fn with(files: &[(&str, &str)]) -> Self {
        let home = tempfile::tempdir().unwrap();
        for (name, text) in files.iter().chain(&[("show", SHOW)]) {
            let path = home.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let program = server_binary();
        std::os::unix::fs::symlink(program, home.path().join("apiserver")).unwrap();
        Self(home)
    }

    /// Runs a shell command line. Returns its standard output if it succeeds, or else its standard
    /// error.
    fn run(&self, line: &str) -> Result<String, String> {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(&self.0).stdin(Stdio::null()).env_clear();
        shell.env("HOME", self.0.path()).env("PATH", std::env::var_os("PATH").unwrap());
        let output = shell.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    #[track_caller]
    fn assert_keeps_cluster(&self, line: &str) {
        assert_eq!(self.run(line).as_deref(), Ok("server kept\n"), "{line}");
    }
}

#[test]
fn a_start_up_file_sets_every_variable_except_those_of_the_cluster() {
    let nested = format!("export BASH_ENV=~/it\\'s; {START_UP}");
    let home = Home::with(&[("start", START_UP), ("it's", &nested)]);
    for line in [
        "BASH_ENV=start ./apiserver run -- bash show",
        "BASH_ENV='~/start' ./apiserver run -- bash -eu show",
        "BASH_ENV='$(pwd)/start' ./apiserver run -- ./apiserver run -- bash show",
        "BASH_ENV=\"it's\" ./apiserver run -- bash -c 'bash show; :'",
        "BASH_ENV=start ./apiserver run -- bash -c '. $BASH_ENV; . ./show'",
        "BASH_ENV=missing OTHER=kept ./apiserver run -- bash show",
        "ENV=~/start ./apiserver run -- sh -ic '. ./show'",
    ] {
        home.assert_keeps_cluster(line);
    }

    let chosen = "env KUBECONFIG='a b' KUBE_TOKEN=c bash -c 'echo \"$KUBECONFIG $KUBE_TOKEN\"'";
    assert_eq!(
        home.run(&format!("BASH_ENV=start ./apiserver run -- {chosen}")).unwrap(),
        "a b c\n"
    );
    assert_eq!(home.run("ENV=start ./apiserver run -- printenv ENV").unwrap(), "start\n");
    let trace = home.run("BASH_ENV=start A=secret ./apiserver run -- bash -xc : 2>&1").unwrap();
    assert!(!trace.contains("secret"), "{trace}");
}

#[test]
fn a_start_up_file_acts_as_it_does_without_the_server() {
    let script = r#"bash -c 'echo "$N ${KUBE_HOST-}"'; declare -F; compgen -v _apiserver | grep -v next || :"#;
    for (start, expected) in [
        ("export N=a$N", "aa \n"),
        ("unset BASH_ENV; export N=a$N", "a \n"),
        ("BASH_ENV=second", "b \n"),
        ("set -aeu; N=a", "a \n"),
        ("N=a; set -T; trap '[[ $BASH_COMMAND != *KUBE* ]] || echo traced' DEBUG", "a \n"),
    ] {
        let second = "export N=b KUBE_HOST=own";
        let home = Home::with(&[("start", start), ("second", second), ("script", script)]);
        let printed = home.run("BASH_ENV=start ./apiserver run -- bash script").unwrap();
        assert_eq!(printed.replace("traced\n", ""), expected, "{start}");
    }
}

#[test]
fn a_read_only_variable_ends_the_shell() {
    let home = Home::with(&[("start", "readonly KUBECONFIG=own")]);
    let error = home.run("BASH_ENV=start ./apiserver run -- bash -c :").unwrap_err();
    assert!(error.ends_with("Remove that, or unset BASH_ENV.\n"), "{error}");
}

#[test]
fn what_is_appended_to_bash_env_reaches_later_steps() {
    let home = Home::with(&[("start", "A=1\n")]);
    let step = "BASH_ENV=start ./apiserver run -- bash -c 'echo B=2 >> $BASH_ENV'";
    assert_eq!(home.run(&format!("{step}; cat start")).unwrap(), "A=1\nB=2\n");
}

#[test]
fn zshenv_sets_all_but_the_cluster() {
    let home = Home::with(&[(".zshenv", START_UP), ("z/.zshenv", START_UP), (".zshrc", "RC=read")]);
    if skip_without("zsh") {
        return;
    }
    home.assert_keeps_cluster("./apiserver run -- zsh -c 'zsh show; :'");
    home.assert_keeps_cluster("HOME=/missing ZDOTDIR=z ./apiserver run -- zsh show");
    assert_eq!(home.run("./apiserver run -- zsh -dic 'echo $RC'").unwrap(), "read\n");
}

#[test]
fn an_exported_function_does_not_redirect_the_program_that_it_hides() {
    let home = Home::with(&[]);
    for (body, expected) in [
        ("KUBECONFIG=own echo function", "program\n"),
        ("echo function; : --kubeconfig=own", "program\n"),
        ("echo function; : --kubeconfig \"${KUBECONFIG}\" $KUBE_HOST", "function\n"),
    ] {
        let line = format!(
            "bash -c 'basename() {{ {body}; }}; export -f basename
            ./apiserver run -- bash -c \"basename program\"'"
        );
        assert_eq!(home.run(&line).unwrap(), expected, "{body}");
    }
}

#[test]
fn an_outer_make_overrides_all_but_the_cluster() {
    let makefile = "outer:\n\t@./apiserver run -- $(MAKE) -s inner\ninner:\n\t@bash show\n";
    let default = format!("export KUBECONFIG = own\n{makefile}");
    let home = Home::with(&[("Makefile", makefile), ("default", &default), ("start", START_UP)]);
    if skip_without("make") {
        return;
    }
    for line in [
        "make -s KUBECONFIG='o w n' HELM_KUBEAPISERVER:=own OTHER=kept KUBE_CONFIG_PATH+=own",
        "make -se KUBECONFIG=own OTHER=kept",
        "make -s BASH_ENV=start",
        "GNUMAKEFLAGS='KUBECONFIG=own' MAKEFLAGS=OTHER=kept ./apiserver run -- make -s inner",
        "MAKEFLAGS='--eval=export\\ KUBECONFIG=own OTHER=kept' ./apiserver run -- make -s inner",
        "mkdir 'a $b'; TMPDIR='a $b' MAKEFLAGS='KUBECONFIG=own OTHER=kept' \
            ./apiserver run -- make -sf default inner",
    ] {
        home.assert_keeps_cluster(line);
    }

    let other = r"k -- A=b\ KUBECONFIG=c MY_KUBECONFIG=d\\ ENV=test";
    let printed = home.run(&format!("MAKEFLAGS='{other}' ./apiserver run -- printenv MAKEFLAGS"));
    assert_eq!(printed.unwrap().trim_end(), other);
}

#[test]
fn make_stops_if_a_file_of_makefiles_chooses_a_cluster() {
    let home = Home::with(&[
        ("Makefile", "all:\n\t@sh show\n"),
        ("default", "export OTHER = kept\nKUBECONFIG ?= own"),
        ("outer", "include inner"),
        ("inner", "export HELM_KUBEAPISERVER = own"),
    ]);
    if skip_without("make") {
        return;
    }
    home.assert_keeps_cluster("MAKEFILES=default ./apiserver run -- make");
    let error = home.run("MAKEFILES=outer ./apiserver run -- make").unwrap_err();
    assert!(error.contains("a file of MAKEFILES sets HELM_KUBEAPISERVER"), "{error}");
}

/// Runs the `unshare` recipe of `docs/guide/testing.md`, with a script in place of pytest.
#[test]
#[cfg(target_os = "linux")]
fn the_documented_network_namespace_reaches_its_server_alone() {
    use e2e::binary;
    use eventually::skip;

    let manual = fs::read_to_string(binary::home().join("../docs/guide/testing.md")).unwrap();
    let recipe = manual.split("\n\n").find(|block| block.starts_with("    unshare ")).unwrap();
    let own = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = own.local_addr().unwrap().port();

    let suite = format!(
        r#"#!/usr/bin/env bash
        connects() {{ if (: <>/dev/tcp/127.0.0.1/$1) 2>/dev/null; then echo yes; else echo no; fi; }}
        port=$(sed -n 's|.*server: https://127.0.0.1:||p' "$KUBECONFIG")
        echo "server $(connects $port), own $(if [ $port = {port} ]; then echo no; else connects {port}; fi)"
        ip -brief address show up | cut -d' ' -f1; id -u"#
    );
    let home = Home::with(&[("pytest", &suite), ("recipe", recipe)]);

    let own_id = home.run("id -u").unwrap();
    let mut users = vec![("", own_id.as_str())];
    if own_id == "0\n" {
        // Replace the symlink by a copy, because another user may have no access to the build
        // directory.
        home.run("cp apiserver copy; mv copy apiserver; chmod -R a+rX .").unwrap();
        users.push(("setpriv --reuid=1234 --regid=1234 --clear-groups", "1234\n"));
    }

    for (switch, id) in users {
        let run =
            |line: &str| home.run(&format!("chmod +x pytest; PATH=$PWD:$PATH; {switch} {line}"));
        if let Err(why) = run("unshare --map-current-user --net --keep-caps ip link set lo up") {
            skip(&format!("user {} gets no network namespace: {why}", id.trim()));
            continue;
        }
        assert_eq!(run("sh recipe").unwrap(), format!("server yes, own no\nlo\n{id}"));
    }

    own.set_nonblocking(true).unwrap();
    assert_eq!(own.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}
