//! Black-box tests of cluster behaviour: controllers, admission plugins and Service IP allocation.

mod admission;
mod controllers;
mod crds;
mod job_labels;
mod leases;
mod metrics;
mod pod_certificates;
mod races;
mod role_changes;
mod role_scopes;
mod selectors;
mod services;
mod subresources;
mod support;
mod watch_selectors;
