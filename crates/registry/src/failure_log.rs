//! The log of `--log-failures`: one line for each thing that may explain a failing test.

use https::log_limit::LogLimit;

/// One server's rate limits, one for each kind of line. A limit's subject is the line without the
/// object's name, so that a thousand pods with the same problem get one line.
#[derive(Debug, Default)]
pub struct FailureLog {
    excused_pods: LogLimit,
}

impl FailureLog {
    /// Logs that a simulated pod starts although it needs the Secret or ConfigMap `name`, which is
    /// missing. `kind` is the kind of that object.
    pub fn pod_started_without(&self, namespace: &str, pod: &str, kind: &str, name: &str) {
        let missing = format!("{kind} {name}");
        if self.excused_pods.admit(&format!("{namespace} {missing}")).is_some() {
            tracing::warn!(
                pod = format!("{namespace}/{pod}"),
                missing,
                "a pod starts without an object that it needs, because a service account might \
                 have written it"
            );
        }
    }
}
