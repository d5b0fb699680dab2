//! With kube-apiserver's flags, a real etcd in `--etcd-servers` holds the objects.

use std::path::Path;

use e2e::server::{Backend, Launch};

use crate::support::{CONFIG_MAPS, Requests as _, launch, named, names, server_binary};

/// A server with `--storage-backend=etcd3`, whose files go below `folder`.
fn on_etcd3(folder: &Path, servers: &str) -> Launch {
    launch(folder, Backend::Memory).flag("--storage-backend=etcd3").flag(servers)
}

#[test]
fn beside_a_sled_store_the_backend_must_be_named_even_if_etcd_does_not_answer() {
    let folder = tempfile::tempdir().unwrap();
    let servers = "--etcd-servers=unix://etcd.sock";
    let sled = on_etcd3(folder.path(), servers).flag("--storage-backend=sled");
    sled.start().unwrap().call_ok("POST", CONFIG_MAPS, named("kept"));

    for backend in ["--storage-backend=etcd3", "--storage-backend="] {
        let flags = ["run", backend, "--data-dir=data", servers, "--", "true"];
        let ended = sled.run_to_end(&flags).unwrap();
        assert!(!ended.status.success(), "{ended:?}");
        for fact in ["data/objects", "--storage-backend=sled", "--storage-backend=etcd "] {
            assert!(ended.stderr.contains(fact), "{ended:?}");
        }
    }
    assert!(names(&sled.start().unwrap().get(CONFIG_MAPS).1).contains(&"kept"));
}

#[test]
#[ignore = "slow: waits for an etcd that never comes"]
fn an_etcd_that_does_not_respond_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let flags =
        "run --storage-backend=etcd3 --data-dir=data --etcd-servers=unix://etcd.sock -- true";
    let mut command = std::process::Command::new(server_binary());
    let output = command.args(flags.split(' ')).current_dir(&folder).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("--storage-backend=memory"), "{error}");
    assert!(!folder.path().join("data").exists());
}

/// `etcd` and `etcdctl` must be on the `PATH`.
mod etcd {
    use std::fs::{self, File};
    use std::process::Command;

    use e2e::target::Target;
    use serde_json::Value;

    use super::*;
    use crate::envtest::{assets, ready};
    use crate::support::{KillOnDrop, send, start_etcd};

    fn put(address: impl std::fmt::Display, key: &str) {
        let mut command = Command::new("etcdctl");
        let output = command.arg(format!("--endpoints={address}")).args(["put", key, "a"]).output();
        assert!(output.as_ref().unwrap().status.success(), "{output:?}");
    }

    fn start_kube_apiserver(assets: &Path, folder: &Path, flags: &[&str]) -> (KillOnDrop, Target) {
        let tokens = e2e::binary::home().join("data/tokens.csv");
        let mut command = Command::new(assets.join("kube-apiserver"));
        command.arg("--secure-port=0").arg("--token-auth-file").arg(tokens).args(flags);
        command.stdout(File::create(folder.join("kube-apiserver.out")).unwrap());
        command.stderr(File::create(folder.join("log")).unwrap()).current_dir(folder);
        (KillOnDrop(command.spawn().unwrap()), ready(folder, "kube-apiserver"))
    }

    #[test]
    #[ignore = "needs etcd"]
    fn kube_apiserver_keeps_its_objects_in_etcd_and_its_certificates_in_the_cert_dir() {
        let folder = tempfile::tempdir().unwrap();
        let assets = assets();
        let (_etcd, address) = start_etcd(Path::new("etcd"), folder.path());
        let servers = format!("--etcd-servers=http://{address}");
        let start = |flags: &[&str]| {
            start_kube_apiserver(assets.path(), folder.path(), &[&[&*servers], flags].concat())
        };
        let read = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
        let kept = format!("{CONFIG_MAPS}/kept");

        let (first, target) = start(&["--cert-dir=first"]);
        // An extension API server may use the same etcd and prefix.
        put(address, "/registry/example.com/widgets/a");
        assert_eq!(send(&target, "POST", CONFIG_MAPS, &named("kept")).0, 201);
        assert!(!read("log").contains("does nothing"), "{}", read("log"));
        drop(first);

        // The server in memory leaves another CA in the directory that is used after it.
        for (flags, expected) in [
            (&["--cert-dir=first"][..], 200),
            (&["--cert-dir=other", "--storage-backend=memory"], 404),
            (&["--cert-dir=other"], 200),
            (&["--cert-dir=new", "--storage-backend=etcd3"], 200),
        ] {
            let (_server, target) = start(flags);
            assert_eq!(send(&target, "GET", &kept, &Value::Null).0, expected, "{flags:?}");
        }

        for directory in ["first", "other", "new"] {
            assert_eq!(read(&format!("{directory}/ca.crt")), read("first/ca.crt"));
            let mut verify = Command::new("openssl");
            verify.args(["verify", "-CAfile", "ca.crt", "apiserver.crt"]);
            let output = verify.current_dir(folder.path().join(directory)).output().unwrap();
            assert!(output.status.success(), "{directory}: {output:?}");
        }
    }

    #[test]
    #[ignore = "needs etcd"]
    fn the_keys_of_a_sled_store_are_not_replaced_with_those_in_etcd() {
        let [folder, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (_etcd, address) = start_etcd(Path::new("etcd"), other.path());
        let servers = format!("--etcd-servers=http://{address}");
        drop(on_etcd3(other.path(), &servers).start().unwrap());
        drop(launch(folder.path(), Backend::Sled).start().unwrap());
        let read_key = || fs::read(folder.path().join("data/pki/ca.key")).unwrap();
        let key = read_key();

        drop(start_kube_apiserver(assets().path(), folder.path(), &[&servers]));
        assert!(read_key() == key);
    }

    #[test]
    #[ignore = "needs etcd"]
    fn etcd3_ignores_other_files_and_does_not_choose_between_two_stores() {
        let folder = tempfile::tempdir().unwrap();
        let (_etcd, address) = start_etcd(Path::new("etcd"), folder.path());
        let servers = format!("--etcd-servers=http://{address}");
        let etcd3 = on_etcd3(folder.path(), &servers);
        let with = |flag: &str| etcd3.clone().flag(flag);
        let serves = |launch: &Launch, name: &str| {
            names(&launch.start().unwrap().get(CONFIG_MAPS).1).contains(&name)
        };
        etcd3.start().unwrap().call_ok("POST", CONFIG_MAPS, named("in-etcd"));
        fs::create_dir_all(folder.path().join("data/objects/lost+found")).unwrap();
        fs::write(folder.path().join("data/objects/.gitignore"), "/db\n").unwrap();
        assert!(serves(&etcd3, "in-etcd"));

        let sled = with("--storage-backend=sled");
        sled.start().unwrap().call_ok("POST", CONFIG_MAPS, named("in-sled"));
        let flags = ["run", "--storage-backend=etcd3", "--data-dir=data", &servers, "--", "true"];
        let ended = etcd3.run_to_end(&flags).unwrap();
        assert!(!ended.status.success(), "{ended:?}");
        for (way_out, name) in
            [("--storage-backend=sled", "in-sled"), ("--storage-backend=etcd", "in-etcd")]
        {
            assert!(ended.stderr.contains(way_out), "{ended:?}");
            assert!(serves(&with(way_out), name), "{way_out}");
        }
    }

    #[test]
    #[ignore = "needs etcd"]
    fn etcd3_shares_objects_and_names_memory_if_the_prefix_has_foreign_keys() {
        let [one, other, third] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let (_etcd, address) = start_etcd(Path::new("etcd"), one.path());
        let servers = format!("--etcd-servers=http://{address}");
        let writer = on_etcd3(one.path(), &servers).start().unwrap();
        writer.call_ok("POST", CONFIG_MAPS, named("shared"));
        let reader = on_etcd3(other.path(), &servers).start().unwrap();
        assert!(names(&reader.get(CONFIG_MAPS).1).contains(&"shared"));

        put(address, "/foreign/namespaces/default");
        let flags =
            ["run", "--storage-backend=etcd3", &servers, "--etcd-prefix=/foreign", "--", "true"];
        let ended = launch(third.path(), Backend::Memory).run_to_end(&flags).unwrap();
        assert!(!ended.status.success(), "{ended:?}");
        for advice in ["--etcd-prefix", "--storage-backend=memory"] {
            assert!(ended.stderr.contains(advice), "{ended:?}");
        }
    }
}
