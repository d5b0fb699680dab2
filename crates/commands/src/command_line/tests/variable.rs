use system::exit::Exit;

use crate::command_line::{Command, parse};

fn read(command_line: &str, variable: &str) -> Result<Command, Exit> {
    parse(command_line.split(' ').map(Into::into).collect(), Some(variable.as_ref()), |_| false)
}

#[test]
fn the_variable_is_split_as_by_a_shell_and_applies_after_the_command_line() {
    let given = "--watch-lag=1s --event-ttl=1s --emulated-version=1.34";
    let variable =
        "--watch-lag pods=2s\n--event-ttl=3s --emulated-version=1.35 --log-creates='/a b'";
    for command_line in [format!("kube-apiserver {given}"), format!("a run {given} -- true")] {
        let settings = match read(&command_line, variable).unwrap() {
            Command::Serve(settings) => settings,
            Command::Run(run) => run.settings,
            other => panic!("{other:?}"),
        };
        assert_eq!(settings.storage.watch_lag.to_string(), "1s,pods=2s");
        assert_eq!(settings.storage.event_ttl.as_secs(), 3);
        assert_eq!(settings.features.release().to_string(), "1.35");
        assert_eq!(settings.output.create_log, Some("/a b".into()));
    }
}

#[test]
fn other_commands_ignore_the_variable() {
    for command_line in [
        "apiserver",
        "etcd",
        "kube-apiserver --help",
        "kube-apiserver --version",
        "apiserver run --help",
        "apiserver envtest-assets a",
    ] {
        let without = parse(command_line.split(' ').map(Into::into).collect(), None, |_| false);
        for variable in ["--watch-lag=1s", "--no-such-flag '"] {
            assert_eq!(read(command_line, variable), without, "{command_line}");
        }
    }
}

#[test]
fn an_error_says_whether_it_is_in_the_variable() {
    for (flags, variable, expected) in [
        ("-v=0", "--watch-lags=1s", "APISERVER_FLAGS: unknown flag: --watch-lags\nDid you"),
        ("-v=0", "--watch-lag", "APISERVER_FLAGS: flag needs an argument: --watch-lag"),
        ("-v=0", "--watch-lag=1m", "APISERVER_FLAGS: invalid argument \"1m\""),
        ("-v=0", "--watch-lag='1s", "APISERVER_FLAGS: a quote is not closed"),
        ("-v=0", "--help", "APISERVER_FLAGS: unknown flag: --help"),
        ("-v=0", "validate", "APISERVER_FLAGS: \"apiserver\" does not take any arguments"),
        ("--secure-port=1", "--secure-port=2", "APISERVER_FLAGS: --secure-port is set by"),
        ("--watch-lag=1m", "-v=0", "invalid argument \"1m\""),
    ] {
        let read = read(&format!("kube-apiserver {flags}"), variable);
        let Err(Exit::Failure(error)) = read else { panic!("{variable}: {read:?}") };
        assert!(error.starts_with(&format!("Error: {expected}")), "{error}");
    }
}
