//! Turns the parsed flags into settings.

use clap::ArgMatches;

use super::flag::Kind;
use super::reader::{Mode, Reader};
use super::{
    admission_flags, aggregation_flags, audit_flags, authentication_flags, authorization_flags,
    cluster_mode, controller_flags, etcd_flags, generic_flags, kubelet_flags, output_flags,
    serving_flags, storage_flags, table, values,
};
use crate::config::Settings;

/// Builds the settings from the flags of all sources. Later sources override or add to earlier
/// ones.
///
/// # Errors
///
/// One message for each invalid flag or combination of flags.
pub(super) fn interpret(sources: &[&ArgMatches], mode: Mode) -> Result<Settings, Vec<String>> {
    let mut reader = Reader::new(sources, mode);
    let mut settings = read(&mut reader);
    cluster_mode::complete(&mut reader, &mut settings);
    if !reader.errors.is_empty() {
        return Err(reader.errors);
    }

    // This comes last, because an invalid number is read as 0.
    if settings.generic.priority_and_fairness && settings.generic.server_concurrency() == 0 {
        let why = "invalid configuration: MaxRequestsInFlight=0 and MaxMutatingRequestsInFlight=0; \
                   they must add up to something positive";
        return Err(vec![why.to_owned()]);
    }
    Ok(settings)
}

fn read(reader: &mut Reader<'_>) -> Settings {
    let authorization = authorization_flags::read(reader);
    let admission = admission_flags::read(reader);
    let features = generic_flags::features(reader);
    let storage = storage_flags::read(reader);
    let serving = serving_flags::read(reader, &storage.data_dir);
    let generic = generic_flags::read(reader);
    let authentication = authentication_flags::read(reader, &authorization.modes);
    let bare = !admission.options.plugins.has("ServiceAccount");
    let (controllers, simulation) = controller_flags::read(reader, bare);

    Settings {
        aggregation: aggregation_flags::read(reader),
        audit: audit_flags::read(reader, features.release()),
        output: output_flags::read(reader, &storage.data_dir),
        kubelet: kubelet_flags::read(reader),
        storage,
        serving,
        generic,
        features,
        authentication,
        authorization,
        admission,
        controllers,
        simulation,
        cluster_mode: None,
        ends_with_parent: matches!(reader.mode, Mode::Program(it) if it.ends_with_parent()),
        renews_identity: true,
        egress_selectors: reader.path("egress-selector-config-file"),
        without_effect: without_effect(reader),
        with_leading_zero: with_leading_zero(reader),
    }
}

fn without_effect(reader: &mut Reader<'_>) -> Vec<&'static str> {
    let mut flags = reader.without_effect();
    flags.extend(etcd_flags::without_effect(reader));
    flags.extend(authorization_flags::without_effect(reader));
    flags.extend(aggregation_flags::without_effect(reader));
    flags.extend(audit_flags::without_effect(reader));
    flags.extend(kubelet_flags::without_effect(reader));
    flags.extend(storage_flags::without_effect(reader));
    flags.extend(generic_flags::without_effect(reader));
    flags
}

fn with_leading_zero(reader: &Reader<'_>) -> Vec<&'static str> {
    // `-v` is skipped, because kube-apiserver also reads it as decimal.
    let integers = table::ours().filter(|flag| flag.kind == Kind::Integer && flag.name != "v");
    integers.map(|flag| flag.name).filter(|name| values::looks_octal(reader.text(name))).collect()
}
