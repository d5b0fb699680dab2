//! Black-box tests of the server and its commands. Tests do not share servers.
//!
//! The server is the one that `$APISERVER_BINARY` names, or else it is built.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod apf_diff;
mod applied_manifests;
mod assets;
mod audit;
mod background;
mod bench;
mod certificates;
mod cluster;
#[cfg(target_os = "linux")]
mod container;
mod custom_resources;
mod dead_ends;
mod diff;
mod disputes;
mod envtest;
mod envtest_store;
mod failure_log;
mod files;
#[cfg(target_os = "linux")]
mod free_memory;
mod https_proxy;
mod identity;
#[cfg(target_os = "linux")]
mod interrupts;
mod key_rotation;
mod large_objects;
mod life;
mod live_view;
mod manual;
mod old_versions;
mod operator_log;
mod paths;
mod pipes;
mod process;
mod random;
mod real_cluster;
mod real_etcd;
mod releases;
mod retries;
mod run;
mod run_environment;
mod secret_errors;
mod sequences;
mod settings_files;
mod shell_jobs;
mod simulated_config;
mod simulated_nodes;
mod simulated_pods;
mod simulated_waits;
mod stale_check;
#[path = "../support/mod.rs"]
mod support;
mod thresholds;
mod watch_starts;
mod web_sockets;
mod webhook_urls;

/// Waits for the exit of a process that is not a child of the test.
#[track_caller]
fn wait_for_exit(pid: u32) {
    eventually::wait_for(&format!("the exit of process {pid}"))
        .until(|| e2e::os::is_running(pid), |is_running| !is_running);
}
