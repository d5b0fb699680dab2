//! The flags of admission.

use admission::AdmissionPlugins;
use api::quote::go_quote;
use kinds::admission::TolerationSeconds;

use super::flag::{ADMISSION, Flag, Kind, flag};
use super::reader::Reader;
use crate::config::AdmissionSettings;

pub(super) static ADMISSION_FLAGS: &[Flag] = &[
    flag(
        ADMISSION,
        "enable-admission-plugins",
        Kind::List,
        "",
        "Admission plugins to enable in addition to the default ones",
    ),
    flag(
        ADMISSION,
        "disable-admission-plugins",
        Kind::List,
        "",
        "Default admission plugins to disable",
    ),
    flag(
        ADMISSION,
        "admission-control",
        Kind::List,
        "",
        "The only admission plugins to enable; replaces the two flags above",
    ),
    flag(
        ADMISSION,
        "admission-control-config-file",
        Kind::Text,
        "",
        "A file with an AdmissionConfiguration",
    ),
    flag(ADMISSION, "allow-privileged", Kind::Bool, "true", "Accept privileged containers"),
    flag(
        ADMISSION,
        "default-not-ready-toleration-seconds",
        Kind::Integer,
        "300",
        "The default tolerationSeconds of pods for the taint node.kubernetes.io/not-ready",
    ),
    flag(
        ADMISSION,
        "default-unreachable-toleration-seconds",
        Kind::Integer,
        "300",
        "The default tolerationSeconds of pods for the taint node.kubernetes.io/unreachable",
    ),
];

pub(super) fn read(reader: &mut Reader<'_>) -> AdmissionSettings {
    AdmissionSettings {
        options: options(reader),
        config_file: reader.path("admission-control-config-file"),
        allows_privileged: reader.boolean("allow-privileged"),
        simulates_webhooks: reader.boolean("simulate-webhooks"),
    }
}

fn options(reader: &mut Reader<'_>) -> admission::Config {
    let tolerations = TolerationSeconds {
        not_ready: reader.integer("default-not-ready-toleration-seconds"),
        unreachable: reader.integer("default-unreachable-toleration-seconds"),
    };
    admission::Config {
        plugins: admission_plugins(reader),
        tolerations,
        ..admission::Config::default()
    }
}

fn admission_plugins(reader: &mut Reader<'_>) -> AdmissionPlugins {
    let [enabled, disabled] =
        ["enable-admission-plugins", "disable-admission-plugins"].map(|flag| reader.list(flag));
    let parsed = if reader.given("admission-control").is_empty() {
        AdmissionPlugins::parse(&enabled, &disabled)
    } else if enabled.is_empty() && disabled.is_empty() {
        AdmissionPlugins::only(&reader.list("admission-control"))
            .map_err(|name| vec![format!("admission-control plugin {} is unknown", go_quote(name))])
    } else {
        let why = "admission-control and enable-admission-plugins/disable-admission-plugins flags \
                   are mutually exclusive";
        Err(vec![why.to_owned()])
    };
    parsed.unwrap_or_else(|errors| {
        for error in errors {
            reader.add_error(error);
        }
        AdmissionPlugins::default()
    })
}
