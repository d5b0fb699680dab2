mod mounted_files;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use apiserver::offline::check_files;
use features::Release;
use system::exit::Exit;
use tempfile::TempDir;

use super::*;

const HEAD: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n";
const PROGRAM: &str = "/usr/local/bin/kube-apiserver";
const VERSION: &str = "/usr/local/bin/emulated-version";
const CONFIG_MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";

/// An ELF file for this machine with one segment of this type, which spans the file.
fn elf(segment: u8) -> Vec<u8> {
    let mut bytes = vec![0; 128];
    bytes[..7].copy_from_slice(b"\x7fELF\x02\x01\x01");
    let machine = if cfg!(target_arch = "aarch64") { 183 } else { 62 };
    // By offset: e_type, e_machine, e_entry, e_phoff, e_phentsize, e_phnum, p_type and p_filesz.
    for (at, byte) in
        [(16, 3), (18, machine), (24, 120), (32, 64), (54, 56), (56, 1), (64, segment), (96, 128)]
    {
        bytes[at] = byte;
    }
    bytes
}

/// Reads a command line that begins with `apiserver kind-config`.
fn request(words: Vec<OsString>) -> Result<Request, Exit> {
    let words = settings::flags::canonical(words);
    let matches = command_line::parser().try_get_matches_from(&words[1..]);
    command_line::read(&matches.map_err(|error| Exit::from_parser(&error))?)
}

struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        folder.write("static", elf(1), 0o755);
        folder
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.0.path().canonicalize().unwrap().display())
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>, mode: u32) {
        fs::write(self.path(name), content).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    /// `@` in the arguments stands for the folder.
    fn run(&self, arguments: &str) -> Result<String, String> {
        let words = ["apiserver", "kind-config"].into_iter().chain(arguments.split_whitespace());
        match request(words.map(|it| it.replace('@', &self.path("")).into()).collect()) {
            Ok(request) => run(&request, check_files).map_err(|it| it.to_string()),
            Err(Exit::Failure(text)) => Err(text),
            other => panic!("{other:?}"),
        }
    }

    fn rewrite(&self, file: impl AsRef<[u8]>, flags: &str) -> Result<String, String> {
        self.write("kind.yaml", file, 0o444);
        let printed = self.run(&format!("--binary=@static {flags} @kind.yaml"));
        fs::remove_file(self.path("kind.yaml")).unwrap();
        printed
    }

    /// Returns the printed file, and checks that a second run on it changes nothing.
    #[track_caller]
    fn printed(&self, body: &str, flags: &str) -> String {
        let printed = self.rewrite(format!("{HEAD}{body}"), flags).unwrap();
        assert_eq!(self.rewrite(&printed, flags).unwrap(), printed);
        printed
    }

    #[track_caller]
    fn fails(&self, body: &str, flags: &str, expected: &str) {
        let error = self.rewrite(format!("{HEAD}{body}"), flags).unwrap_err();
        assert!(error.contains(expected), "{flags}: {error}");
    }
}

fn value(printed: &str) -> Value {
    codec::yaml::parse(printed.as_bytes()).unwrap().into_value()
}

/// The server's sorted flags that have a value, and the paths of its volumes.
fn pod(printed: &str, format: &str) -> (String, Vec<String>) {
    let file = value(printed);
    let first = file.items("nodes").iter().position(|node| node["role"] != "worker").unwrap();
    let Server { mut flags, volumes, .. } = Server::read(&file, first, format).unwrap();
    flags.sort();
    let flags = flags.iter().filter(|it| !it.1.is_empty()).map(|it| format!("{}={}", it.0, it.1));
    let paths = volumes.iter().map(|volume| volume.text("mountPath").to_owned());
    (flags.collect::<Vec<_>>().join(" "), paths.collect())
}

fn with_server(fields: &str) -> String {
    format!("kubeadmConfigPatches: ['{{kind: ClusterConfiguration, apiServer: {{{fields}}}}}']\n")
}

#[test]
fn a_tagged_image_gets_the_mount_the_flags_and_its_release() {
    let folder = Folder::new();
    let body = "nodes: [{image: 'localhost:5000/node:v1.34.3@sha256:12'}]";
    let expected = format!(
        "apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
nodes:
- extraMounts:
  - containerPath: /opt/apiserver/kube-apiserver
    hostPath: {}
    readOnly: true
  image: localhost:5000/node:v1.34.3@sha256:12
  kubeadmConfigPatches:
  - |
    apiServer:
      extraArgs:
        enable-rehearsal: \"true\"
        v: \"2\"
        watch-lag: 1s,pods=2s
    kind: ClusterConfiguration
  - |
    # apiserver kind-config: the release of the image
    apiServer:
      extraArgs:
        emulated-version: \"1.34\"
    kind: ClusterConfiguration
  kubeadmConfigPatchesJSON6902:
  - kind: ClusterConfiguration
    patch: |
      - op: add
        path: /apiServer/extraVolumes
        value:
        - hostPath: /opt/apiserver/kube-apiserver
          mountPath: /usr/local/bin/kube-apiserver
          name: apiserver-kube-apiserver
          readOnly: true
",
        folder.path("static")
    );

    let flags = "--watch-lag=1s -v=1 --watch_lag pods=2s -v 2 --enable-rehearsal";
    assert_eq!(folder.printed(body, flags), expected);
}

#[test]
fn a_supported_kubernetes_version_overrides_the_image() {
    let folder = Folder::new();
    let oldest = Release::all().next().unwrap();
    for (version, flags, expected) in [
        (oldest.git_version().as_str(), "", oldest.to_string().as_str()),
        ("v1.20.0", "", "1.34"),
        ("v1.33.0", "--emulated-version=1.35", "1.35"),
    ] {
        let patch = format!("{{kind: ClusterConfiguration, kubernetesVersion: {version}}}");
        let body = format!("nodes: [{{image: 'node:v1.34.3'}}]\nkubeadmConfigPatches: ['{patch}']");
        let printed = folder.printed(&body, flags);
        assert_eq!(pod(&printed, V1BETA3).0, format!("emulated-version={expected}"));
    }
}

#[test]
fn without_a_tag_the_release_comes_from_the_node() {
    let folder = Folder::new();
    let bodies = [
        "",
        "nodes:",
        "nodes: []",
        "nodes: [{image: 'a@sha256:1'}]",
        "nodes: [{image: 'a:latest'}]",
    ];
    let printed = bodies.map(|body| folder.printed(body, ""));
    assert_eq!(folder.run("--binary=@static").unwrap(), printed[0]);
    for (printed, format) in printed.iter().flat_map(|it| [(it, V1BETA3), (it, V1BETA4)]) {
        assert_eq!(pod(printed, format), (String::new(), vec![PROGRAM.into(), VERSION.into()]));
        assert!(printed.contains("hostPath: /kind/version"));
    }
}

#[test]
fn a_named_release_wins_and_one_that_is_not_served_needs_it() {
    let folder = Folder::new();
    let old = "nodes: [{image: 'kindest/node:v1.25.3'}]";
    folder.fails(old, "", "\"kindest/node:v1.25.3\" names no release from 1.33");
    folder.fails("", "--emulated-version=1.25", "emulation version 1.25 is not between");
    let in_file = with_server("extraArgs: {emulated-version: \"1.33\"}");
    for printed in [
        folder.printed(old, "--emulated-version=1.33"),
        folder.printed(&format!("{in_file}nodes: [{{image: 'a:v1.35.0'}}]"), ""),
    ] {
        assert_eq!(pod(&printed, V1BETA3), ("emulated-version=1.33".into(), vec![PROGRAM.into()]));
    }
}

#[test]
fn a_later_run_keeps_the_flags_and_follows_the_image_and_the_binary() {
    let folder = Folder::new();
    let first = folder.printed("nodes: [{image: 'a:v1.34.0'}]", "--profiling=false --watch-lag=1s");
    let edited = first.replace("v1.34.0", "v1.36.1").replace("/static", "/moved");
    let second = folder.rewrite(edited, "--watch-lag=2s").unwrap();
    let flags = "emulated-version=1.36 profiling=false watch-lag=2s";
    assert_eq!(pod(&second, V1BETA4), (flags.into(), vec![PROGRAM.into()]));
    assert!(!second.contains("/moved"));
}

#[test]
fn every_control_plane_node_gets_the_mounts_and_the_first_the_patches() {
    let folder = Folder::new();
    let own = "{role: control-plane, extraMounts: [{hostPath: ./a, containerPath: /a}]}";
    let file = value(&folder.printed(&format!("nodes: [{{role: worker}}, {{}}, {own}]"), ""));
    let count =
        |field| -> Vec<_> { file.items("nodes").iter().map(|it| it.items(field).len()).collect() };
    assert_eq!(count("extraMounts"), [0, 1, 2]);
    assert_eq!(count("kubeadmConfigPatchesJSON6902"), [0, 1, 0]);
    assert_eq!(file["nodes"][2]["extraMounts"][0]["hostPath"], "./a");
    folder.fails("nodes: [{role: worker}]", "", "at least one control-plane node");
}

#[test]
fn the_flags_and_volumes_of_the_file_stay_in_each_format() {
    let body = "
featureGates: {WatchList: true, SizeBasedListCostEstimate: true}
kubeadmConfigPatches:
- |
  kind: ClusterConfiguration
  apiVersion: kubeadm.k8s.io/v1beta3
  apiServer:
    extraArgs: {enable-admission-plugins: AlwaysPullImages, event-ttl: 1m}
    extraVolumes: [{name: old, hostPath: /old, mountPath: /old}]
nodes:
- kubeadmConfigPatchesJSON6902:
  - group: kubeadm.k8s.io
    version: v1beta4
    kind: ClusterConfiguration
    patch: '[{op: add, path: /apiServer/extraArgs/-, value: {name: v, value: \"3\"}}]'";
    let flags =
        "--feature-gates=WatchList=false --enable-admission-plugins=PodSecurity --event-ttl=2m";

    let printed = Folder::new().printed(body, flags);
    let common =
        "PodSecurity event-ttl=2m feature-gates=SizeBasedListCostEstimate=true,WatchList=false";
    let paths = ["/old", PROGRAM, VERSION].map(String::from);
    assert_eq!(
        pod(&printed, V1BETA3),
        (format!("enable-admission-plugins=AlwaysPullImages,{common}"), paths.to_vec())
    );
    assert_eq!(
        pod(&printed, V1BETA4),
        (format!("enable-admission-plugins=NodeRestriction,{common} v=3"), paths[1..].to_vec())
    );
}

#[test]
fn a_list_of_flags_is_not_replaced_in_the_format_that_needs_a_map() {
    let folder = Folder::new();
    let body = with_server("extraArgs: [{name: profiling, value: \"false\"}]");
    let printed = folder.printed(&body, "--watch-lag=1s");
    assert_eq!(pod(&printed, V1BETA4).0, "profiling=false watch-lag=1s");
    assert!(Server::read(&value(&printed), 0, V1BETA3).is_err());
    folder.fails(&format!("{body}nodes: [{{image: 'a:v1.34.0'}}]"), "", "must be a map");
}

#[test]
fn kind_fails_in_a_format_that_cannot_be_read_until_the_file_is_corrected() {
    let body = "
kubeadmConfigPatchesJSON6902:
- group: kubeadm.k8s.io
  version: v1beta3
  kind: ClusterConfiguration
  patch: '[{op: add, path: /apiServer/extraVolumes, value: [{mountPath: /a, readOnly: null}]}]'";
    let folder = Folder::new();
    let corrected = folder.printed(body, "").replace("null}", "true}");
    assert!(matches!(Server::read(&value(&corrected), 0, V1BETA3), Err(ConfigError::Patch(..))));
    assert_eq!(pod(&corrected, V1BETA4).1, [PROGRAM, VERSION]);
    assert_eq!(pod(&folder.rewrite(corrected, "").unwrap(), V1BETA3).1, ["/a", PROGRAM, VERSION]);
}

#[test]
fn a_second_flag_of_the_same_meaning_cannot_undo_a_given_one() {
    let folder = Folder::new();
    let respelt = with_server("extraArgs: {anonymous_auth: \"true\"}");
    folder.fails(&respelt, "--anonymous-auth=false", "--anonymous-auth would not apply");
    folder.fails(&with_server("extraArgs: {token-auth-file=/a: b}"), "", "unknown flag");
    let twice = "
kubeadmConfigPatchesJSON6902:
- group: kubeadm.k8s.io
  version: v1beta4
  kind: ClusterConfiguration
  patch: '[{op: add, path: /apiServer/extraArgs, value: [
    {name: requestheader-allowed-names, value: a}, {name: requestheader-allowed-names, value: b}]}]'";
    folder.fails(twice, "--requestheader-allowed-names=b", "would not apply");
}

#[test]
fn patches_and_mounts_that_conflict_with_ours_are_errors() {
    let folder = Folder::new();
    let replacing = "nodes: [{image: 'a:v1.34.0', kubeadmConfigPatchesJSON6902: [{kind: \
        ClusterConfiguration, patch: '[{op: add, path: /apiServer/extraArgs, value: {}}]'}]}]";
    folder.fails(replacing, "--watch-lag=1s", "--watch-lag would not apply");
    folder.fails(replacing, "", "--emulated-version would not apply");
    let volume =
        with_server(&format!("extraVolumes: [{{name: a, hostPath: /a, mountPath: {PROGRAM}}}]"));
    folder.fails(&volume, "", "\"a\" in apiServer.extraVolumes");
    let above = "nodes: [{extraMounts: [{hostPath: /a, containerPath: /opt/}]}]";
    folder.fails(above, "", "extraMounts has the containerPath /opt/");
}

#[test]
fn flags_that_would_end_the_start_are_rejected_wherever_they_stand() {
    let folder = Folder::new();
    for (name, value, expected) in [
        ("watch-lags", "1s", "unknown flag: --watch-lags"),
        ("watch-lag", "1m", "invalid argument \"1m\""),
        ("simulate-nodes", "2", "the nodes are real"),
        ("data-dir", "d", "objects are stored in --etcd-servers"),
        ("kubeconfig-out", "k", "no certificate or key is generated"),
        ("storage-backend", "memory", "a real cluster needs"),
        ("kubernetes-service-node-port", "30000", "is not supported"),
        ("feature-gates", "None=true", "unrecognized feature gate: None"),
    ] {
        folder.fails("", &format!("--{name}={value}"), expected);
        folder.fails(&with_server(&format!("extraArgs: {{{name}: \"{value}\"}}")), "", expected);
    }
    folder.fails("", "--secure-port=7443", "set networking.apiServerPort");
    folder.fails("", "--load=@ --load=@", "--load is repeated");
}

#[test]
fn a_file_of_this_machine_is_mounted_only_if_the_server_reads_just_that() {
    let folder = Folder::new();
    folder.write("tokens", "", 0o600);
    let body = with_server("extraVolumes: [{name: a, hostPath: /a, mountPath: /logs}]");

    let printed = folder.printed(&body, "--token-auth-file=@tokens --log-creates=/logs/creates");
    let (flags, paths) = pod(&printed, V1BETA3);
    assert_eq!(flags, "log-creates=/logs/creates token-auth-file=/opt/apiserver/token-auth-file");
    assert_eq!(paths, ["/logs", PROGRAM, "/opt/apiserver/token-auth-file", VERSION]);

    let mut mounts = Server::read(&value(&printed), 0, V1BETA3).unwrap().mounts;
    let on_host = mounts.in_container(Path::new(&paths[2])).unwrap();
    assert_eq!((on_host.path, on_host.is_read_only), (folder.path("tokens").into(), true));

    folder.write("jwks", include_str!("../../../../../../../e2e/data/issuer-keys.json"), 0o600);
    fs::create_dir(folder.path("manifests")).unwrap();
    folder.write("manifests/a.yaml", CONFIG_MAP, 0o600);
    let keys = "--oidc-issuer-url=https://a.test --oidc-client-id=a \
        --oidc-jwks-file=https://a.test=@jwks --load=@manifests";
    let (flags, _) = pod(&folder.printed("", keys), V1BETA3);
    assert!(flags.contains("oidc-jwks-file=https://a.test=/opt/apiserver/oidc-jwks-file"));
    assert!(flags.contains("load=/opt/apiserver/load"));

    for (flag, why) in [
        ("--token-auth-file=@none", "no such file"),
        ("--token-auth-file=@", "it is a directory"),
        ("--load=-", "no such file"),
        ("--log-creates=@tokens", "would write it"),
        ("--audit-log-path=logs/audit", "would write it"),
        ("--admission-control-config-file=@tokens", "may name other files"),
    ] {
        folder.fails(&body, flag, why);
    }
}

#[test]
fn the_file_of_egress_selectors_is_read_through_the_mounts() {
    let folder = Folder::new();
    let flag = "--egress-selector-config-file=@egress";
    let file = "{apiVersion: apiserver.k8s.io/v1beta1, kind: EgressSelectorConfiguration, \
        egressSelections: [{name: cluster, connection: {proxyProtocol: Direct}}]}";
    folder.write("egress", file, 0o600);
    folder.printed("", flag);
    folder.write("egress", file.replace("Direct", "GRPC"), 0o600);
    folder.fails("", flag, "egress selectors are not supported");
}

#[test]
fn a_file_reads_the_same_however_it_was_saved() {
    let folder = Folder::new();
    let body = "name: a\nkubeadmConfigPatches:\n- |\n  kind: InitConfiguration\n  skipPhases: []\n";
    let saved = format!("\u{feff}{HEAD}{body}").replace('\n', "\r\n");
    let utf16: Vec<_> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [saved.into_bytes(), utf16] {
        assert_eq!(folder.rewrite(saved, "").unwrap(), folder.printed(body, ""));
    }
    assert!(folder.rewrite("", "").unwrap_err().contains("must have kind: Cluster"));
    folder.fails("nodes: [{labels: {a: 1.10}}]", "", "put it in quotes");
}

#[test]
fn a_binary_that_cannot_run_on_a_node_is_rejected() {
    let folder = Folder::new();
    let with = |at: usize, byte| [&elf(1)[..at], &[byte], &elf(1)[at + 1..]].concat();
    for (content, mode, expected) in [
        (elf(3), 0o755, "linked dynamically"),
        (with(18, 243), 0o755, "another architecture"),
        (with(4, 1), 0o755, "no 64-bit program for Linux"),
        (with(7, 9), 0o755, "no 64-bit program for Linux"),
        ([&b"\xcf\xfa\xed\xfe"[..], &[0; 124]].concat(), 0o755, "no 64-bit program for Linux"),
        (Vec::new(), 0o755, "no 64-bit program for Linux"),
        (elf(1)[..124].to_vec(), 0o755, "its end is missing"),
        (elf(1), 0o644, "not executable"),
    ] {
        folder.write("other", content, mode);
        let error = folder.run("--binary=@other").unwrap_err();
        assert!(error.contains(expected) && error.contains("-linux-musl.tar.gz"), "{error}");
    }
    folder.write("a:b", elf(1), 0o755);
    assert!(folder.run("--binary=@a:b").unwrap_err().contains("has a colon"));
    assert!(folder.run("--binary=@").unwrap_err().contains("no 64-bit program"));
}
