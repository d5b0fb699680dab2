//! The user's kubeconfig is never damaged.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use e2e::os::{self, Signal};
use eventually::wait_for;
use serde_json::{Value, json};

use super::{CONFIG, Home, PRODUCTION, STATE, without_current};

#[test]
fn only_the_lines_of_the_cluster_change_in_any_form_of_file() {
    let home = Home::new();
    home.ok("mv .kube/config real; chmod 640 real; ln -s ../real .kube/config");
    home.ok("kind create cluster");
    assert!(home.read("real").contains("current-context: kind-kind  # the usual one\n"));

    let windows = format!("\u{feff}---\n{PRODUCTION}").replace('\n', "\r\n");
    let user = json!({ "name": "1e3", "user": { "token": "yes" } });
    let mut json = json!({ "x": [1.5, null], "users": [user], "clusters": [], "contexts": [] });
    home.write("windows", &windows);
    home.write("json", &json.to_string());
    home.write("flow", "users: [{name: '1e3', user: {token: 'yes'}}]\nclusters: null");
    home.write("empty", "");
    home.write("directive", "%YAML 1.1\n---\n");
    for file in ["windows", "json", "flow", "empty", "directive", "new/file"] {
        home.ok(&format!("kind export kubeconfig --kubeconfig {file}\n").repeat(2));
        assert_eq!(home.read(file).matches("kind-kind").count(), 6, "{}", home.read(file));
    }

    home.ok("cd /; kind delete cluster");
    assert_eq!(home.read("real"), without_current(PRODUCTION));
    assert_eq!(home.read("windows"), without_current(&windows));
    json["current-context"] = "".into();
    assert_eq!(serde_json::from_str::<Value>(&home.read("json")).unwrap(), json);
    assert_eq!(
        home.read("flow"),
        "users:\n- name: \"1e3\"\n  user:\n    token: \"yes\"\n\
         clusters: []\ncontexts: []\ncurrent-context: \"\"\n"
    );
    assert!(!home.read("empty").contains("kind-kind"));
    let mode = |file| fs::metadata(home.path(file)).unwrap().mode() & 0o777;
    assert_eq!((mode("real"), mode("new/file")), (0o640, 0o600));
    assert!(home.path(CONFIG).is_symlink());
    assert_eq!(home.files(".kube"), ["config"]);
}

#[test]
fn comments_and_spelling_outlast_unusual_layouts() {
    let home = Home::new();
    let none = "current-context: \"\"";
    let current = |text| PRODUCTION.replace("current-context: prod", text);
    let mixed = PRODUCTION.replace("Config\n", "Config\r\n");
    let merged = PRODUCTION
        .replace("\ncontexts:", "  - {name: b, cluster: {<<: *prod, server: b}}\ncontexts:");

    let cases = [
        (format!("{PRODUCTION}---\n"), without_current(PRODUCTION) + "---\n"),
        (
            "users: [] # a\n---".to_owned(),
            format!("users: [] # a\nclusters: []\ncontexts: []\n{none}\n---"),
        ),
        (mixed.clone(), without_current(&mixed)),
        (merged.clone(), without_current(&merged)),
        (current("current-context: 'a #2'"), without_current(PRODUCTION)),
        (
            PRODUCTION.replace(": prod  # the usual one", ":  # the usual one\n  prod"),
            without_current(PRODUCTION),
        ),
        (
            "x: 0123\nusers: [\n  # old\n  {name: a}\n]\n".to_owned(),
            format!("x: 0123\nusers:\n- name: a\n  # old\nclusters: []\ncontexts: []\n{none}\n"),
        ),
        (
            "# token: old\n{users: [{name: a}]}".to_owned(),
            format!("# token: old\nclusters: []\ncontexts: []\n{none}\nusers:\n- name: a\n"),
        ),
    ];

    home.ok("kind create cluster");
    for (index, (before, _)) in cases.iter().enumerate() {
        home.write(&index.to_string(), before);
        home.ok(&format!("kind export kubeconfig --kubeconfig {index}"));
    }

    home.ok("kind delete cluster");
    for (index, (_, after)) in cases.iter().enumerate() {
        assert_eq!(&home.read(&index.to_string()), after);
    }
}

#[cfg(target_os = "linux")]
#[test]
fn an_access_control_list_is_neither_lost_nor_gained() {
    use rustix::fs::{XattrFlags, getxattr, setxattr};

    // POSIX ACL entries as (tag, permissions, ID): the owner may read and write, user 1234 may only
    // read, and the group and others have no access.
    let entries = [(1_u16, 6_u16, !0_u32), (2, 4, 1234), (4, 0, !0), (16, 4, !0), (32, 0, !0)];
    let entries = entries.map(|(tag, may, id)| [u32::from(tag) | (u32::from(may) << 16), id]);
    let words = std::iter::once(2).chain(entries.into_iter().flatten());

    let home = Home::new();
    let list = words.flat_map(u32::to_le_bytes).collect::<Vec<_>>();
    home.ok("mkdir shared; touch shared/config");
    for (file, name) in
        [(CONFIG, "system.posix_acl_access"), ("shared", "system.posix_acl_default")]
    {
        match setxattr(home.path(file), name, &list, XattrFlags::empty()) {
            Err(rustix::io::Errno::NOTSUP) => {
                return eventually::skip("needs a file system with ACLs");
            }
            set => set.unwrap(),
        }
    }

    home.ok("kind create cluster; kind export kubeconfig --kubeconfig shared/config");
    home.ok("kind delete cluster");

    let read = |file| {
        let mut found = [0_u8; 100];
        let length = getxattr(home.path(file), "system.posix_acl_access", &mut found).ok()?;
        Some(found[..length].to_vec())
    };
    assert_eq!([CONFIG, "shared/config"].map(read), [Some(list), None]);
}

#[test]
fn one_file_that_cannot_be_changed_keeps_no_entries_in_the_others() {
    let home = Home::new();
    home.ok("kind create cluster; for file in .a .b; do kind export kubeconfig --kubeconfig $file; done");
    home.fails("chmod 400 .a; rm .b; mkdir .b; kind delete cluster", "Fix or remove that file");
    assert_eq!(home.read(CONFIG), without_current(PRODUCTION));
    home.ok("chmod 600 .a; kind delete cluster");
    assert!(!home.read(".a").contains("kind-kind"));

    home.fails(&format!("kind create cluster --kubeconfig {STATE}/kind/a"), "own directory");
    assert_eq!(home.files(STATE).len(), 0);
}

#[test]
fn a_file_that_is_not_understood_or_not_to_be_written_stays() {
    let home = Home::new();
    for (text, error) in [
        ("clusters: [", "is left as it is: line"),
        ("users: []\n---\nusers: []\n", "text follows the end of the document"),
        ("users: []\nusers: []\n", "line 2: the key \"users\" is repeated"),
        ("users: {a: b}", "users is no list"),
        ("kind: Pod", "it is no kubeconfig"),
        ("export A=b", "it is no kubeconfig"),
    ] {
        home.write("bad", text);
        home.fails("apiserver cluster create a --kubeconfig bad", error);
        assert_eq!((home.read("bad").as_str(), home.files(STATE).len()), (text, 0));
    }

    home.ok("kind create cluster; mkfifo pipe; echo '{}' > fixed; chmod 400 fixed");
    for file in ["pipe", "fixed", "bin"] {
        home.fails(
            &format!("kind export kubeconfig --kubeconfig {file}"),
            "read-only or no regular",
        );
    }

    home.fails("cp .kube/config good; cp bad .kube/config; kind delete cluster", "left as it is");
    assert_eq!((home.read(CONFIG), home.listed("STATUS")), (home.read("bad"), "stopped".into()));
    home.ok("cp good .kube/config; kind delete cluster");
    assert_eq!(home.read(CONFIG), without_current(PRODUCTION));
}

#[test]
fn a_real_kind_cluster_of_the_same_name_is_left_alone() {
    let home = Home::new();
    let real = PRODUCTION.replace("prod", "kind-kind");
    home.write("real", &real);
    for files in ["real", ".kube/config:real"] {
        home.fails(&format!("KUBECONFIG={files} kind create cluster"), "of another cluster");
        let printed = home.ok(&format!("KUBECONFIG={files} kind delete cluster 2>&1"));
        assert!(printed.contains("was not created by apiserver"), "{printed}");
    }
    assert_eq!((home.read("real"), home.read(CONFIG)), (real.clone(), PRODUCTION.into()));

    home.ok("kind create cluster; cp real .kube/config");
    home.fails("kind export kubeconfig", "of another cluster");
    home.ok("kind delete cluster");
    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (real, 0));
}

#[test]
fn delete_does_not_uncover_the_current_context_of_another_file() {
    let home = Home::new();
    home.ok("touch first; KUBECONFIG=missing::first:.kube/config apiserver cluster create a");
    assert!(home.read("first").contains("client-key-data") && !home.path("missing").exists());
    home.ok("apiserver cluster delete a");
    assert!(home.read("first").ends_with("users: []\ncurrent-context: apiserver-a\n"));

    // `--kubeconfig` names a file that `KUBECONFIG` lists under another path, and only one of the
    // two commands has `KUBECONFIG` set.
    let list = "KUBECONFIG=bin/../second:.kube/config";
    for (create, delete) in [(list, ""), ("", list)] {
        home.ok(&format!("rm -f second; {create} kind create cluster --kubeconfig second"));
        home.ok(&format!("{delete} kind delete cluster --kubeconfig second"));
        assert!(home.read("second").ends_with("users: []\ncurrent-context: kind-kind\n"));
    }
    assert_eq!(home.read(CONFIG), PRODUCTION);
}

#[test]
fn the_file_is_the_one_that_kind_would_change() {
    let home = Home::new();
    home.ok("kind create cluster --kubeconfig other");
    for (index, (environment, file)) in [
        ("HOME=near", "near/.kube/config"),
        ("HOME=near KUBECONFIG=", "near/.kube/config"),
        ("HOME=near KUBECONFIG=:", "near/.kube/config"),
        ("KUBECONFIG=a::b:a:", "b"),
    ]
    .into_iter()
    .enumerate()
    {
        let printed = home.ok(&format!(
            "mkdir {index}; cd {index}; env {environment} XDG_STATE_HOME=$HOME/.local/state \
             kind export kubeconfig -q 2>&1; find . -type f"
        ));
        let warning = "WARNING: kubectl reads no kubeconfig, because KUBECONFIG names no file\n";
        let warning = if environment.ends_with("=:") { warning } else { "" };
        assert_eq!(printed, format!("{warning}./{file}\n"), "{environment}");
    }
    assert_eq!(home.read(CONFIG), PRODUCTION);
}

/// Deletes a cluster that does not exist, which only reads the kubeconfig. That way a regression
/// cannot change the user's real kubeconfig.
#[test]
fn without_home_the_file_is_below_the_working_directory() {
    let home = Home::new();
    home.write(CONFIG, &PRODUCTION.replace("prod", "kind-only-here"));
    for environment in ["-u HOME", "HOME="] {
        let printed = home.ok(&format!(
            "env {environment} XDG_STATE_HOME=$HOME/state kind delete cluster -n only-here 2>&1"
        ));
        assert!(printed.contains("was not created by apiserver"), "{printed}");
    }
}

#[test]
#[ignore = "slow: waits for the lock's timeout"]
fn a_create_that_the_kubeconfig_fails_has_not_opened_its_store() {
    let home = Home::new();
    home.write("real", &PRODUCTION.replace("prod", "apiserver-a"));
    home.ok("touch fixed held held.lock; chmod 400 fixed; mkfifo pipe; echo [ > bad");
    home.ok(&format!("ln -s {STATE}/a/config inside; ln -s missing dangling"));

    let create = "apiserver cluster create a --data-dir data --kubeconfig";
    for (file, error) in [
        ("fixed", "read-only"),
        ("pipe", "no regular file"),
        ("bad", "is left as it is"),
        ("held", "is locked"),
        ("real", "of another cluster"),
        ("inside", "own directory"),
        ("fixed/config", "Not a directory"),
        ("dangling/config", "dangling"),
    ] {
        home.fails(&format!("{create} {file}"), error);
        assert!(!home.path("data").exists(), "{file}");
    }

    // The "Permission denied" cases need a user other than root. The mount point case needs root.
    home.ok("mkdir closed; ln -s ../new/config closed/link");
    if home.ok("chmod 500 closed; test -w closed || echo closed") == "closed\n" {
        for file in ["closed/config", "closed/new/config", "closed/link"] {
            home.fails(&format!("{create} {file}"), "Permission denied");
        }
    } else {
        eventually::skip("some rows need a user other than root");
    }
    home.ok("chmod 700 closed");

    let mounted =
        |then: &str| format!("unshare -m sh -c 'mount --bind {CONFIG} {CONFIG} && {then}'");
    if home.spawn(&mounted("true")).wait().unwrap().success() {
        home.fails(&mounted(&format!("{create} {CONFIG}")), "is a mount point");
    } else {
        eventually::skip("one row needs the permission to mount");
    }

    home.fails(&format!("{create} new/config --load missing"), "missing: No such file");
    assert!(!home.path("data").exists() && !home.path("new").exists());
    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (PRODUCTION.into(), 0));
}

#[test]
fn the_lock_of_kubectl_is_respected() {
    let home = Home::new();
    home.fails("touch .kube/config.lock; apiserver cluster create a", "the kubeconfig is locked");
    assert!(home.path(".kube/config.lock").exists());
    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (PRODUCTION.into(), 0));
}

#[test]
fn a_kill_in_the_middle_of_a_change_leaves_the_file_whole_and_blocks_no_later_command() {
    let home = Home::new();
    let long = format!("{PRODUCTION}{}\n", "#".repeat(20_000));
    home.write(CONFIG, &long);
    home.ok("kind create cluster --kubeconfig other");
    for command in ["kind export kubeconfig", "kind delete cluster"] {
        let before = home.read(CONFIG);
        // The file size limit kills the command after it has written part of the new file.
        let mut killed = home.spawn(&format!("ulimit -c 0; ulimit -f 8; exec {command}"));
        assert_eq!(killed.wait().unwrap().code(), None);
        assert_eq!((home.read(CONFIG), home.files(".kube").len()), (before, 3));
        home.ok(command);
        assert_eq!(home.files(".kube"), ["config"]);
    }
    assert_eq!(home.read(CONFIG), without_current(&long));
}

#[test]
fn twenty_commands_at_once_lose_no_change() {
    let home = Home::new();
    let failures = |verb: &str| {
        let spawn = |index| home.spawn(&format!("apiserver cluster {verb} c{}", index % 5));
        let commands: Vec<_> = (0..20).map(spawn).collect();
        let outputs = commands.into_iter().map(|command| command.wait_with_output().unwrap());
        let failed = outputs.filter(|output| !output.status.success());
        failed.map(|output| String::from_utf8(output.stderr).unwrap()).collect::<Vec<_>>()
    };

    let errors = failures("create");
    assert!(
        errors.len() == 15 && errors.iter().all(|it| it.contains("already exist")),
        "{errors:?}"
    );
    assert_eq!(home.read(CONFIG).matches("name: apiserver-c").count(), 15);
    assert_eq!(home.ok("apiserver cluster list").matches("running").count(), 5);

    assert_eq!(failures("delete"), [""; 0]);
    assert_eq!((home.read(CONFIG), home.files(STATE).len()), (without_current(PRODUCTION), 0));
}

#[test]
#[ignore = "slow: waits three times for the lock's timeout"]
fn a_signal_waits_until_the_lock_is_removed() {
    let home = Home::new();
    home.ok("kind create cluster; touch real real.lock; ln -s real link");
    let hangup = cfg!(target_os = "linux").then_some(Signal::HUP);
    for signal in [Signal::TERM].into_iter().chain(hangup) {
        // The command holds `link.lock` while it waits for `real.lock`.
        let mut export = home.spawn("exec kind export kubeconfig --kubeconfig link");
        wait_for("the link's lock")
            .until(|| home.path("link.lock").read_link(), Result::is_ok)
            .unwrap();
        os::kill(export.id(), signal).unwrap();
        // SIGHUP is ignored if the test itself runs under `nohup`.
        let code = export.wait().unwrap().code();
        assert!(code.is_none() || Some(signal) == hangup, "{code:?}");
        assert!(!home.path("link.lock").is_symlink());
    }

    if cfg!(target_os = "linux") {
        let mut export = home.spawn("trap '' TERM; exec kind export kubeconfig --kubeconfig link");
        wait_for("the link's lock")
            .until(|| home.path("link.lock").read_link(), Result::is_ok)
            .unwrap();
        os::kill(export.id(), Signal::TERM).unwrap();
        assert_eq!(export.wait().unwrap().code(), Some(1), "an ignored signal stays ignored");
    }
}

#[test]
fn a_context_that_another_file_overrides_gives_a_warning() {
    let home = Home::new();
    let printed = home.ok("KUBECONFIG=.kube/config:a kind create cluster -q --kubeconfig a 2>&1");
    assert!(printed.contains("kubectl still uses the current context of"), "{printed}");
    assert_eq!(home.ok("KUBECONFIG=a:.kube/config kind export kubeconfig -q 2>&1"), "");
}

#[test]
fn an_indented_comment_stays_with_its_entry() {
    let home = Home::new();
    let user = "users:\n- name: a\n  user:\n    # token: old\n";
    home.write(CONFIG, user);
    home.ok("kind create cluster");
    assert!(home.read(CONFIG).starts_with(user));
}

#[test]
fn a_group_that_cannot_be_kept_is_an_error_only_if_it_has_rights_of_its_own() {
    let home = Home::new();
    let limited = "setpriv --bounding-set -chown --inh-caps -chown";
    // Only root can set this up.
    if home.spawn(&format!("chgrp 54321 {CONFIG}; {limited} true")).wait().unwrap().success() {
        let create = |mode| format!("chmod {mode} {CONFIG}; {limited} kind create cluster");
        home.fails(&create(640), "cannot keep its owner and group");
        home.ok(&create(600));
    } else {
        eventually::skip("needs root and setpriv");
    }
}
