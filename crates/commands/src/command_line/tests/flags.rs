use std::ffi::OsString;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use auth::authorize::AuthorizationMode;
use controllers::Controller;
use settings::config::*;
use settings::flags::{flag, parse_temporary, upstream};
use system::exit::Exit;

use super::reference;
use crate::command_line::{Command, RUN_USAGE, parse, parser};

fn read(arguments: &[&str]) -> Result<Settings, Exit> {
    let arguments = std::iter::once("apiserver").chain(arguments.iter().copied());
    let Command::Serve(settings) = parse(arguments.map(OsString::from).collect(), None, |_| false)?
    else {
        panic!("a subcommand")
    };
    Ok(*settings)
}

fn failure(arguments: &[&str]) -> String {
    match read(arguments) {
        Err(Exit::Failure(text)) => text,
        other => panic!("{arguments:?}: {other:?}"),
    }
}

#[test]
fn an_empty_list_of_controllers_runs_none() {
    let controllers = |arguments| read(arguments).unwrap().controllers;
    assert_eq!(controllers(&["--controllers="]), controllers(&["--controllers=-namespace"]));
    assert_ne!(controllers(&["--controllers="]), controllers(&[]));
}

#[test]
fn without_flags_everything_has_a_default() {
    let settings = read(&[]).unwrap();
    assert_eq!(settings.serving.secure_port, 6443);
    assert_eq!(settings.serving.bind_address, IpAddr::from([127, 0, 0, 1]));
    assert_eq!(settings.generic.server_concurrency(), 600);
    assert_eq!(settings.generic.request_timeout, Duration::from_secs(60));
    assert_eq!(settings.generic.min_request_timeout, Duration::from_secs(1800));
    assert_eq!(settings.authorization.modes, [AuthorizationMode::Rbac]);
    assert!(settings.generic.priority_and_fairness && settings.authentication.anonymous_auth);
    assert_eq!(settings.generic.service_address(), Some(IpAddr::from([10, 0, 0, 1])));
    assert_eq!(settings.authentication.service_account_issuers, ["https://kubernetes.default.svc"]);
    assert_eq!(settings.authentication.api_audiences, ["https://kubernetes.default.svc"]);
    assert_eq!(settings.storage.local_store, LocalStore::Sled);
    assert_eq!(settings.storage.data_dir, PathBuf::from("data"));
    assert_eq!(settings.serving.cert_dir, PathBuf::from("data/pki"));
    assert_eq!(settings.output.kubeconfig_out, PathBuf::from("data/kubeconfig"));
    assert_eq!(settings.without_effect, [""; 0]);
}

#[test]
fn values_follow_a_space_or_an_equals_sign_and_the_last_one_counts() {
    for arguments in [
        &["--secure-port=0", "--request-timeout=1h30m", "-v=4"][..],
        &["--secure-port", "0", "--request-timeout", "1h30m", "-v", "4"],
        &["--secure-port=1", "--secure-port=0", "--request-timeout=90m", "-v4"],
        &["--secure-port=0", "--request-timeout=5400s", "--v=4"],
        &["--secure-port=0", "--request-timeout=1h30m0s", "--v", "4"],
    ] {
        let settings = read(arguments).unwrap();
        assert_eq!(settings.serving.secure_port, 0, "{arguments:?}");
        assert_eq!(settings.generic.request_timeout, Duration::from_secs(5400), "{arguments:?}");
        assert_eq!(settings.output.verbosity, 4, "{arguments:?}");
    }
}

#[test]
fn booleans_need_no_value_and_take_one_after_an_equals_sign_only() {
    for (argument, value) in [
        ("--anonymous-auth", true),
        ("--anonymous-auth=true", true),
        ("--anonymous-auth=1", true),
        ("--anonymous-auth=false", false),
        ("--anonymous-auth=F", false),
    ] {
        assert_eq!(read(&[argument]).unwrap().authentication.anonymous_auth, value, "{argument}");
    }
    assert_eq!(
        failure(&["--anonymous-auth", "false"]),
        "Error: \"apiserver\" does not take any arguments, got [\"false\"]\n"
    );
}

#[test]
fn lists_add_up_and_are_split_at_commas_where_kube_apiserver_does() {
    let settings = read(&[
        "--authorization-mode=Node,RBAC",
        "--authorization-mode",
        "AlwaysDeny",
        "--service-account-key-file=a,b",
        "--service-account-key-file=c",
        "--service-account-issuer=https://one",
        "--service-account-issuer=https://two",
        "--api-audiences=x,y",
        "--emulated-version=1.37",
        "--feature-gates=WatchList=false,AllAlpha=true",
        "--feature-gates=OpenAPIEnums=false",
    ])
    .unwrap();
    use AuthorizationMode::{AlwaysDeny, Node, Rbac};
    assert_eq!(settings.authorization.modes, [Node, Rbac, AlwaysDeny]);
    assert_eq!(
        settings.authentication.service_account_key_files,
        [PathBuf::from("a,b"), PathBuf::from("c")]
    );
    assert_eq!(settings.authentication.service_account_issuers, ["https://one", "https://two"]);
    assert_eq!(settings.authentication.api_audiences, ["x", "y"]);
    let is_on = |name| settings.features.gates().any(|(known, _, on)| on && known == name);
    assert!(!is_on("WatchList") && !is_on("OpenAPIEnums"));
    assert!(is_on("CBORServingAndStorage"));
}

#[test]
fn kube_apiservers_flags_are_taken_even_without_effect() {
    let settings = read(&[
        "--etcd-servers=http://127.0.0.1:2379",
        "--watch-cache",
        "--event-ttl=1h",
        "--vmodule=a=1,b=2",
        "--etcd-servers=http://127.0.0.1:2380",
        "--storage-backend=etcd3",
    ])
    .unwrap();
    let mut names = settings.without_effect;
    names.sort_unstable();
    assert_eq!(names, ["etcd-servers", "vmodule", "watch-cache"]);
}

#[test]
fn every_flag_of_kube_apiserver_is_taken_in_each_of_its_forms() {
    assert_eq!(upstream::UPSTREAM_FLAGS.lines().count(), 175);
    for line in upstream::UPSTREAM_FLAGS.lines() {
        let mut columns = line.splitn(3, ' ');
        let [name, kind, default] = [(); 3].map(|()| columns.next().unwrap_or_default());
        let flag = format!("--{name}");
        let with_underscores = format!("--{}", name.replace('-', "_"));
        let assigned = [&flag, &with_underscores].map(|flag| format!("{flag}={default}"));
        // A flag that follows a boolean flag must not be taken as its value.
        let apart = vec![&*flag, if kind == "bool" { "--v=0" } else { default }];
        for arguments in [vec![&*assigned[0]], vec![&*assigned[1]], apart] {
            let Err(Exit::Failure(text)) = read(&arguments) else { continue };
            // kube-apiserver rejects these too.
            let is_incomplete = name.starts_with("oidc-") && text.contains("specified together");
            let has_no_mode = text.contains("at least one authorization-mode");
            assert!(is_incomplete || has_no_mode, "{arguments:?}: {text}");
        }
    }
}

#[test]
fn values_are_read_as_kube_apiserver_reads_them() {
    for (text, port) in [("0x1F", 31), ("0o17", 15), ("0b11", 3), ("+1_000", 1000)] {
        assert_eq!(read(&["--secure_port", text]).unwrap().serving.secure_port, port, "{text}");
    }
    for text in ["_1", "1_", "1__0", "0x", "0x-1", "--1", ""] {
        assert!(failure(&["--secure-port", text]).contains("invalid syntax"), "{text}");
    }
    let settings = read(&[r#"--api-audiences="a,b",c,"d""#, "--kubernetes-service-node-port=00"]);
    let settings = settings.unwrap();
    assert_eq!(settings.authentication.api_audiences, ["a,b", "c", "d"]);
    assert_eq!(settings.without_effect, [""; 0]);
    assert_eq!(read(&["--service-node-port-range=", "--version=false"]), read(&[]));
    assert_eq!(success(&["--version=raw"]), success(&["--version=true"]));
}

#[test]
fn a_leading_zero_leaves_an_integer_decimal() {
    for (text, port) in [("06443", 6443), ("010", 10), ("08", 8), ("0900", 900), ("00", 0)] {
        assert_eq!(read(&["--secure-port", text]).unwrap().serving.secure_port, port, "{text}");
    }
    assert_eq!(read(&["-v=010"]).unwrap().output.verbosity, 10);
}

#[test]
fn a_quoted_blank_value_does_not_count_as_an_empty_list() {
    for blank in [r#""""#, r#"" ""#] {
        let names = format!("--requestheader-allowed-names={blank}");
        let settings = read(&["--requestheader-client-ca-file=a", &names]).unwrap();
        assert_eq!(settings.authentication.front_proxy.unwrap().proxy.allowed_names, [blank]);
        assert!(failure(&["--admission-control", blank]).contains("is unknown"));
        assert_eq!(
            read(&["--api-audiences", blank]).unwrap().authentication.api_audiences,
            [blank]
        );
    }
    let claim = r#"--oidc-required-claim="a=b""#;
    let settings = read(&["--oidc-issuer-url=https://a", "--oidc-client-id=a", claim]).unwrap();
    let IssuerFlags::Oidc(oidc) = settings.authentication.issuers else {
        panic!("{:?}", settings.authentication.issuers)
    };
    assert_eq!(oidc.required_claims, [("\"a".to_owned(), "b\"".to_owned())]);
}

#[test]
fn a_value_that_looks_like_a_flag_is_not_rewritten() {
    for value in ["--secure_port", "--help=false", "--version=1", "--"] {
        let settings = read(&["--api_audiences", value, "--profiling", "--secure_port=1"]).unwrap();
        assert_eq!(
            (settings.authentication.api_audiences, settings.serving.secure_port),
            (vec![value.to_owned()], 1)
        );
    }
}

#[test]
fn a_former_name_sets_its_successor_and_a_command_keeps_its_arguments() {
    let settings = |name: &str| {
        parse_temporary(vec!["--audit-webhook-config-file=a".into(), format!("--{name}=3s").into()])
    };
    let expected = settings("audit-webhook-initial-backoff").unwrap();
    assert_eq!(settings("audit-webhook-batch-initial-backoff"), Ok(expected));
    let line = ["apiserver", "run", "--secure_port=0", "--", "a", "--secure_port", "--help=false"];
    let Ok(Command::Run(run)) = parse(line.map(OsString::from).into(), None, |_| false) else {
        panic!()
    };
    assert_eq!(run.arguments, ["--secure_port", "--help=false"]);
}

#[test]
fn a_default_in_another_spelling_gives_the_same_settings() {
    let flags = [
        "--event-ttl=60m",
        "--allow-privileged=false",
        "--allow-privileged=1",
        "--endpoint-reconciler-type=master-count",
        "--encryption-provider-config=",
    ];
    assert_eq!(read(&flags).unwrap(), read(&[]).unwrap());
}

#[test]
fn no_flag_is_defined_twice() {
    let mut names: Vec<_> = flag::accepted().map(|(name, _)| name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), flag::accepted().count());
    // clap panics if a flag is defined twice.
    parser::program().debug_assert();
}

#[test]
fn admission_control_names_the_only_plugins() {
    let flag = "--admission-control=NamespaceLifecycle,NodeRestriction";
    let settings = read(&[flag]).unwrap();
    assert!(
        settings.admission.options.plugins.has("NodeRestriction")
            && !settings.admission.options.plugins.has("LimitRanger")
    );
    assert!(failure(&[flag, "--enable-admission-plugins=Priority"]).contains("mutually exclusive"));
    assert_eq!(
        failure(&["--admission-control=A"]),
        "Error: admission-control plugin \"A\" is unknown\n"
    );
}

#[test]
fn with_always_allow_nobody_is_anonymous() {
    let settings = read(&["--authorization-mode=AlwaysAllow", "--anonymous-auth"]).unwrap();
    assert!(!settings.authentication.anonymous_auth);
}

#[test]
fn what_is_wrong_is_said_in_kube_apiservers_words() {
    for (argument, error) in [
        ("--bogus=1", "unknown flag: --bogus"),
        ("-x", "unknown shorthand flag: 'x' in -x"),
        ("--secure-port", "flag needs an argument: --secure-port"),
        (
            "--secure-port=http",
            "invalid argument \"http\" for \"--secure-port\" flag: strconv.ParseInt: parsing \
             \"http\": invalid syntax",
        ),
        ("--controllers=x", "\"x\" is not in the list of known controllers"),
        ("--disable-admission-plugins=x", "disable-admission-plugins plugin \"x\" is unknown"),
        ("--secure-port=99999", "--secure-port 99999 must be between 0 and 65535, inclusive"),
        ("--max-requests-inflight=-1", "--max-requests-inflight can not be negative value"),
        (
            "--max-mutating-requests-inflight=-1",
            "--max-mutating-requests-inflight can not be negative value",
        ),
        ("--request-timeout=-1s", "--request-timeout can not be negative value"),
        ("--min-request-timeout=-1", "--min-request-timeout can not be negative value"),
        (
            "--request-timeout=abc",
            "invalid argument \"abc\" for \"--request-timeout\" flag: time: invalid duration \
             \"abc\"",
        ),
        ("--goaway-chance=0.03", "--goaway-chance can not be less than 0 or greater than 0.02"),
        ("--goaway-chance=NaN", "--goaway-chance can not be less than 0 or greater than 0.02"),
        (
            "--goaway-chance=x",
            "invalid argument \"x\" for \"--goaway-chance\" flag: strconv.ParseFloat: parsing \
             \"x\": invalid syntax",
        ),
        (
            "--anonymous-auth=maybe",
            "invalid argument \"maybe\" for \"--anonymous-auth\" flag: strconv.ParseBool: parsing \
             \"maybe\": invalid syntax",
        ),
        (
            "--bind-address=localhost",
            "invalid argument \"localhost\" for \"--bind-address\" flag: failed to parse IP: \
             \"localhost\"",
        ),
        (
            "--authorization-mode=Webhook",
            "authorization-mode Webhook's authorization config file not passed",
        ),
        ("--authorization-mode=Nope", "authorization-mode \"Nope\" is not a valid mode"),
        (
            "--authorization-mode=RBAC,RBAC",
            "authorization-mode [\"RBAC\" \"RBAC\"] has mode specified more than once",
        ),
        ("--authorization-mode=", "at least one authorization-mode must be passed"),
        (
            "--oidc-client-id=x",
            "oidc-issuer-url and oidc-client-id must be specified together when any oidc-* flags \
             are set",
        ),
        (
            "--oidc-jwks-file=keys.json",
            "invalid argument \"keys.json\" for \"--oidc-jwks-file\" flag: malformed pair, expect \
             string=string",
        ),
        (
            "--requestheader-group-headers=X-Remote-Group, ",
            "empty value in \"requestheader-group-headers\"",
        ),
        ("--feature-gates=Bogus=true", "unrecognized feature gate: Bogus"),
        ("--runtime-config=api/all=false", "invalid key with only api/all=false"),
        (
            "--event-ttl=soon",
            "invalid argument \"soon\" for \"--event-ttl\" flag: time: invalid duration \"soon\"",
        ),
        (
            "-v=loud",
            "invalid argument \"loud\" for \"-v, --v\" flag: strconv.ParseInt: parsing \"loud\": \
             invalid syntax",
        ),
        ("--tls-cert-file=a", "--tls-cert-file and --tls-private-key-file go together"),
        (
            "--storage-backend=etcd2",
            "invalid argument \"etcd2\" for \"--storage-backend\" flag: must be sled, memory or etcd",
        ),
        (
            "--service-cluster-ip-range=10.0.0.0",
            "invalid argument \"10.0.0.0\" for \"--service-cluster-ip-range\" flag: not a network \
             such as 10.0.0.0/24",
        ),
    ] {
        assert_eq!(failure(&[argument]), format!("Error: {error}\n"));
    }
}

#[test]
fn errors_of_feature_gates_match_kube_apiserver() {
    for (value, error) in [
        (
            "DeclarativeValidation=false",
            "cannot set feature gate DeclarativeValidation to false, feature is locked to true",
        ),
        ("DeclarativeValidationBeta", "missing bool value for DeclarativeValidationBeta"),
        (
            "DeclarativeValidationBeta=maybe",
            "invalid value of DeclarativeValidationBeta=maybe, err: strconv.ParseBool: parsing \
             \"maybe\": invalid syntax",
        ),
        ("wardle:Foo=true", "component not registered: wardle"),
    ] {
        assert_eq!(failure(&["--feature-gates", value]), format!("Error: {error}\n"));
    }
}

#[test]
fn a_gate_set_by_name_wins_over_its_group() {
    let is_on = |flags: &[&str], name: &str| {
        read(flags).unwrap().features.gates().any(|(known, _, on)| on && known == name)
    };
    let flags =
        ["--emulated-version=1.37", "--feature-gates=DeclarativeValidationBeta=true,AllBeta=false"];
    assert!(is_on(&flags, "DeclarativeValidationBeta"));
    assert!(!is_on(&flags, "WatchList"));
    assert!(is_on(&[], "WatchList"));
}

#[test]
fn rotated_audit_logs_are_deleted_by_default_only_since_1_36() {
    for (version, flag, expected) in [
        ("1.33", "-v=0", (0, 0)),
        ("1.35", "-v=0", (0, 0)),
        ("1.36", "-v=0", (366, 100)),
        ("1.34", "--audit-log-maxage=366", (366, 0)),
        ("1.34", "--audit-log-maxbackup=3", (0, 3)),
        ("1.37", "--audit-log-maxbackup=3", (366, 3)),
    ] {
        let settings = read(&["--audit-log-path=a", "--emulated-version", version, flag]).unwrap();
        let rotation = settings.audit.log.unwrap().rotation.unwrap();
        assert_eq!((rotation.age_days_max, rotation.backups_max), expected, "{version} {flag}");
        assert_eq!(rotation.bytes_max, 100 << 20);
    }
}

#[test]
fn every_service_account_issuer_is_an_audience_by_default() {
    let flags = ["--service-account-issuer=https://one", "--service-account-issuer=https://two"];
    assert_eq!(read(&flags).unwrap().authentication.api_audiences, ["https://one", "https://two"]);
}

#[test]
fn spaces_in_authentication_lists_are_not_trimmed() {
    let settings = read(&[
        "--api-audiences=a, b",
        "--requestheader-client-ca-file=a",
        "--requestheader-allowed-names=c, d",
        "--requestheader-group-headers=E, F",
    ])
    .unwrap();
    assert_eq!(settings.authentication.api_audiences, ["a", " b"]);
    let proxy = settings.authentication.front_proxy.unwrap().proxy;
    assert_eq!(proxy.allowed_names, ["c", " d"]);
    assert_eq!(proxy.group_headers, ["E", " F"]);
}

#[test]
fn an_empty_required_claim_is_refused() {
    let flags = ["--oidc-issuer-url=https://x", "--oidc-client-id=c", "--oidc-required-claim="];
    assert_eq!(
        failure(&flags),
        "Error: invalid argument \"\" for \"--oidc-required-claim\" flag: malformed pair, expect \
         string=string\n"
    );
}

#[test]
fn issuers_come_from_flags_or_from_a_file() {
    let flags = ["--oidc-issuer-url=https://x", "--oidc-client-id=c"];
    let more = ["a=1", "b=2,c=4", "a=3"].map(|claim| format!("--oidc-required-claim={claim}"));
    let settings = read(&[flags[0], flags[1], &more[0], &more[1], &more[2]]).unwrap();
    let IssuerFlags::Oidc(oidc) = settings.authentication.issuers else {
        panic!("{:?}", settings.authentication.issuers)
    };
    assert_eq!((oidc.username_claim.as_str(), oidc.signing_algorithms.len()), ("sub", 1));
    let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    assert_eq!(oidc.required_claims, [pair("b", "2,c=4"), pair("a", "3")]);
    let file = "--authentication-config=authn.yaml";
    assert_eq!(
        read(&[file]).unwrap().authentication.issuers,
        IssuerFlags::File("authn.yaml".into())
    );
    assert_eq!(
        failure(&[file, flags[0], flags[1]]),
        "Error: authentication-config file and oidc-* flags are mutually exclusive\n"
    );
    assert_eq!(
        failure(&[flags[0], flags[1], "--oidc-signing-algs=HS256"]),
        "Error: oidc: unsupported signing alg: \"HS256\"\n"
    );
}

#[test]
fn modes_come_from_a_flag_or_from_a_file() {
    let file = "--authorization-config=authz.yaml";
    assert_eq!(read(&[file]).unwrap().authorization.config_file, Some("authz.yaml".into()));
    assert_eq!(
        failure(&[file, "--authorization-mode=RBAC"]),
        "Error: --authorization-config can not be specified when --authorization-mode or \
         --authorization-webhook-* flags are defined\n"
    );
}

#[test]
fn all_flag_errors_are_reported_together() {
    let text = failure(&[
        "--max-requests-inflight=-1",
        "--request-timeout=abc",
        "--authorization-mode=Nope",
        "--secure-port=99999",
    ]);
    assert_eq!(text.lines().count(), 4, "{text}");
    assert!(text.lines().all(|line| line.starts_with("Error: ")), "{text}");
}

#[test]
fn seats_must_add_up_to_something_unless_there_is_no_priority_and_fairness() {
    let none = ["--max-requests-inflight=0", "--max-mutating-requests-inflight=0"];
    assert_eq!(
        failure(&none),
        "Error: invalid configuration: MaxRequestsInFlight=0 and MaxMutatingRequestsInFlight=0; \
         they must add up to something positive\n"
    );
    let off = [none[0], none[1], "--enable-priority-and-fairness=false"];
    assert_eq!(read(&off).unwrap().generic.server_concurrency(), 0);
    let many = ["--max-requests-inflight=4294967295", "--max-mutating-requests-inflight=1"];
    assert_eq!(read(&many).unwrap().generic.server_concurrency(), u32::MAX);
}

#[test]
fn help_and_version_are_no_failures() {
    for flag in ["--help", "help"] {
        let Err(Exit::Success(text)) = read(&[flag]) else { panic!("{flag}") };
        let mut at = 0;
        for section in [
            "Commands:",
            "validate",
            "explain-validation",
            "Storage:",
            "--data-dir <string>",
            "Secure serving:",
            "--secure-port <int>",
            "Generic:",
            "Authentication:",
            "Authorization:",
            "Logs and output:",
            "Accepted for compatibility, without effect:",
            "--etcd-servers-overrides <strings>",
        ] {
            at += text[at..].find(section).unwrap_or_else(|| panic!("{section} in\n{text}"));
        }
    }

    let Err(Exit::Success(text)) = read(&["--version"]) else { panic!() };
    let default = features::Release::default().git_version();
    assert_eq!(text, crate::command_line::version_line(option_env!("APISERVER_COMMIT"), &default));
    let line = |commit| crate::command_line::version_line(commit, "v1.37.2");
    assert_eq!(line(None), format!("apiserver {VERSION} (Kubernetes v1.37.2)\n"));
    assert_eq!(line(Some("")), line(None));
    assert_eq!(
        line(Some("0a1b")),
        format!("apiserver {VERSION} at commit 0a1b (Kubernetes v1.37.2)\n")
    );
}

#[test]
fn the_short_help_fits_a_screen_and_the_long_one_has_every_flag() {
    let mut program = parser::program();
    program.build();

    let commands = reference::commands_below(&program).into_iter();
    for (name, command) in commands.map(|it| (reference::name(it), it)).chain([("", &program)]) {
        let [short, long] = ["-h", "--help"].map(|flag| {
            let line = ["apiserver"].into_iter().chain(name.split_whitespace()).chain([flag]);
            let help = parser::program().term_width(80).try_get_matches_from(line).unwrap_err();
            let Exit::Success(text) = Exit::from_parser(&help) else { panic!("{help}") };
            text
        });

        assert!(short.lines().count() <= 25, "{short}");
        assert!(short.lines().all(|line| line.chars().count() <= 80), "{short}");

        let flags =
            command.get_arguments().filter_map(|arg| Some(format!("--{}", arg.get_long()?)));
        for flag in flags {
            let is_in = |text: &str| text.split([' ', '\n', '[']).any(|word| word == flag);
            assert!(is_in(&long), "{flag} in\n{long}");
            assert!(
                is_in(&short) || short.contains("--help lists all flags"),
                "{flag} in\n{short}"
            );
        }
        assert!(command.get_subcommands().all(|it| short.contains(it.get_name())), "{short}");
    }

    assert!(success(&["-h"]).contains("[6443]") && success(&["run", "-h"]).contains("[memory]"));
}

#[test]
fn connections_are_bounded_and_encrypted_as_flags_say() {
    let usual = read(&[]).unwrap();
    assert_eq!((usual.serving.connections, usual.serving.tls_protocol), Default::default());
    let settings = read(&[
        "--http2-max-streams-per-connection=100",
        "--max-connections=20",
        "--max-connections-per-address=10",
        "--tls-min-version=VersionTLS13",
    ]);
    let settings = settings.unwrap();
    assert_eq!(settings.serving.connections.streams_max, 100);
    assert_eq!(settings.serving.connections.connections_max, 20);
    assert_eq!(settings.serving.connections.connections_per_address_max, 10);
    assert_eq!(settings.serving.tls_protocol.min_version, MinVersion::Tls13);
    let text = failure(&["--tls-min-version=X", "--tls-cipher-suites=Y"]);
    assert!(text.contains("unknown tls version \"X\""), "{text}");
    assert!(text.contains("Cipher suite Y not supported or doesn't exist"), "{text}");
}

fn success(arguments: &[&str]) -> String {
    match read(arguments) {
        Err(Exit::Success(text)) => text,
        other => panic!("{arguments:?}: {other:?}"),
    }
}

#[test]
fn help_version_and_completions_are_commands() {
    assert_eq!(success(&["help"]), success(&["--help"]));
    assert_eq!(success(&["version"]), success(&["--version"]));
    assert_eq!(success(&["help", "storage", "check"]), success(&["storage", "check", "--help"]));
    assert!(success(&["help", "run"]).contains("0 takes any free one [0]"));
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let script = success(&["completions", shell]);
        assert!(
            ["secure-port", "envtest-assets", "load"].iter().all(|word| script.contains(word)),
            "{shell}"
        );
    }
}

#[test]
fn a_typo_gets_a_suggestion() {
    for (arguments, last_line) in [
        (&["valdate"][..], "Did you mean \"validate\"?"),
        (&["storage", "exprot"], "Did you mean \"export\"?"),
        (&["--secure-prot=1"], "Did you mean \"--secure-port\"?"),
        (&["validate", "--filname=a"], "Did you mean \"--filename\"?"),
        (&["completions", "bsh"], "Did you mean \"bash\"?"),
        (&["completions", "nu"], "Possible values: bash, elvish, fish, powershell, zsh"),
        (&["run", "kubectl", "version"], RUN_USAGE.trim_end()),
        (&["run"], RUN_USAGE.trim_end()),
        (
            &["--anonymous-auth=false", "run", "--", "true"],
            "Error: --anonymous-auth must come after \"run\"",
        ),
        (
            &["--load="],
            "Error: invalid argument \"\" for \"--load\" flag: must name a file or directory",
        ),
    ] {
        assert_eq!(failure(arguments).lines().last(), Some(last_line), "{arguments:?}");
    }
}

#[test]
fn a_temporary_server_writes_only_where_flags_say() {
    let writes = |flag: &str| {
        let settings = parse_temporary(vec![flag.into()]).unwrap();
        assert!(
            settings.serving.secure_port == 0
                && settings.controllers.has(Controller::GarbageCollector)
        );
        (
            settings.storage.local_store,
            settings.serving.keeps_pki,
            settings.output.writes_kubeconfig,
        )
    };
    assert_eq!(writes("-v=0"), (LocalStore::Memory, false, false));
    assert_eq!(writes("--cert-dir=c"), (LocalStore::Memory, true, false));
    assert_eq!(writes("--kubeconfig-out=k"), (LocalStore::Memory, false, true));
    assert_eq!(writes("--data-dir=d"), (LocalStore::Sled, true, true));
}
