//! `export` and `import` with `--etcd-servers`.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches};
use settings::config::EtcdFlags;
use storage::Revision;
use storage::etcd::Settings;
use storage::sled::tools::Contents;

const SERVERS: &str = "etcd-servers";

type Failure = Box<dyn std::error::Error>;

pub(super) fn arguments() -> [Arg; 5] {
    let argument =
        |name, value_name, help| Arg::new(name).long(name).value_name(value_name).help(help);
    let with_servers = |name, value_name, help| argument(name, value_name, help).requires(SERVERS);
    let servers = argument(SERVERS, "URL,...", "Use the store in this etcd instead of --data-dir");
    [
        servers.action(ArgAction::Append).value_delimiter(',').conflicts_with("data-dir"),
        with_servers("etcd-prefix", "PREFIX", "The prefix of its keys [/registry]"),
        with_servers("etcd-cafile", "FILE", "The CA of etcd's certificates"),
        with_servers("etcd-certfile", "FILE", "The client certificate for etcd"),
        with_servers("etcd-keyfile", "FILE", "The key of --etcd-certfile"),
    ]
}

pub(super) fn flags(matches: &ArgMatches) -> Option<EtcdFlags> {
    let servers = matches.try_get_many::<String>(SERVERS).ok()??.cloned().collect();
    let path = |name| matches.get_one::<String>(name).map(PathBuf::from);
    Some(EtcdFlags {
        servers,
        prefix: matches
            .get_one("etcd-prefix")
            .cloned()
            .unwrap_or_else(|| EtcdFlags::PREFIX.to_owned()),
        ca_file: path("etcd-cafile"),
        cert_file: path("etcd-certfile"),
        key_file: path("etcd-keyfile"),
    })
}

pub(super) fn export(flags: &EtcdFlags) -> Result<Contents, Failure> {
    with_etcd(flags, storage::etcd::export)
}

pub(super) fn import(flags: &EtcdFlags, contents: &Contents) -> Result<Revision, Failure> {
    with_etcd(flags, async |settings| storage::etcd::import(settings, contents).await)
}

fn with_etcd<T>(
    flags: &EtcdFlags,
    task: impl AsyncFnOnce(&Settings) -> Result<T, storage::Error>,
) -> Result<T, Failure> {
    let settings = settings::files::outgoing::etcd(flags)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(task(&settings)).map_err(|error| match error {
        storage::Error::ReadOnly(why) => why.into(),
        other => other.into(),
    })
}
