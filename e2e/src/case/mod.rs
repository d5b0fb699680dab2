//! The format of recorded cases: the requests to send, and how to compare the responses.

mod fields;
mod load;
mod step;

use serde_json::Value;

pub use load::{files, load};

use crate::text::Trim;

/// A recorded case: steps to run against one server, with kube-apiserver's responses.
#[derive(Debug)]
pub struct Case {
    /// The case's name, unique within its file.
    pub name: String,
    /// Whether resourceVersions that were equal in the recording must be equal in the replay.
    /// `"rv": "any"` turns this off.
    pub follow_versions: bool,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// Requests that are sent at the end, even if a step failed.
    pub cleanup: Vec<Call>,
}

impl Case {
    /// Whether a step runs kubectl.
    #[must_use]
    pub(crate) fn needs_kubectl(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.action, Action::Kubectl(_)))
    }
}

/// One step of a recorded case.
#[derive(Debug)]
pub struct Step {
    /// The action to perform.
    pub action: Action,
    /// The recorded response, normalised. A step without one is not compared.
    pub expect: Option<Value>,
}

/// The action of a step.
#[derive(Debug)]
pub enum Action {
    /// Sends one request.
    Request(Box<Request>),
    /// Opens a watch and keeps it open.
    Open(Open),
    /// Sends a GET without waiting for its response.
    BeginGet(Open),
    /// Waits for events of an open watch, and takes all that have not been collected yet.
    Collect(Collect),
    /// Sends requests except for their last byte, so that they hold their seats.
    Begin(Begin),
    /// Sends the last bytes of begun requests, and reads the responses.
    Finish(Finish),
    /// Sends a number of whole requests at once and counts the statuses.
    Burst(Burst),
    /// Waits for this number of seconds.
    Sleep(f64),
    /// Runs kubectl.
    Kubectl(Kubectl),
}

/// The user who sends a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Sender {
    /// The anonymous user: no token is sent.
    Anonymous,
    /// The user whose bearer token has this name.
    Named(String),
}

/// A request's body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// No body.
    None,
    /// JSON, sent as `application/json` unless a header overrides that.
    Json(Value),
    /// Text, sent without a default `Content-Type`.
    Text(String),
    /// Bytes.
    Bytes(Vec<u8>),
}

/// An HTTP request, which may still contain `${name}` variables.
#[derive(Debug, Clone)]
pub struct Call {
    /// The method.
    pub method: String,
    /// Path and query.
    pub path: String,
    /// The user who sends the request.
    pub sender: Sender,
    /// Headers to set. A value of `None` removes the header.
    pub headers: Vec<(String, Option<String>)>,
    /// The body.
    pub body: Body,
}

/// A request step.
#[derive(Debug)]
pub struct Request {
    /// The request to send.
    pub call: Call,
    /// How the response is compared.
    pub look: Look,
    /// Repeats the request until a condition holds.
    pub retry: Option<Retry>,
    /// Whether the object that a POST creates is kept instead of deleted at the end of the case.
    pub keep: bool,
}

/// The `retryUntil` setting of a request.
#[derive(Debug)]
pub struct Retry {
    /// The time limit, in seconds.
    pub seconds: f64,
    /// Retrying stops when any of these holds.
    pub until: Vec<Condition>,
}

/// A condition that ends the retries of a request.
#[derive(Debug)]
pub enum Condition {
    /// The response has this status code.
    Status(u16),
    /// The value at the JSON pointer equals the given value.
    Equals(String, Value),
    /// The body contains this string.
    Contains(String),
    /// The request was classified into the FlowSchema with this name.
    FlowSchema(String),
}

/// The parts of a response that are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compare {
    /// Status, headers and body.
    Body,
    /// Status, headers and the body as text even if it is JSON.
    Text,
    /// Status and headers.
    Headers,
    /// The status alone.
    Status,
}

/// Settings for comparing a response.
#[derive(Debug)]
pub struct Look {
    /// The parts to compare.
    pub compare: Compare,
    /// The headers to compare, in lower case. `None` selects a default set.
    pub keep_headers: Option<Vec<String>>,
    /// If set, a JSON body is compared only at these JSON pointers.
    pub select: Option<Vec<String>>,
    /// Variables to capture for later steps, as name and JSON pointer.
    pub capture: Vec<(String, String)>,
    /// Whether list items or Table rows are sorted before comparing.
    pub sort_items: bool,
    /// Filters for a text body.
    pub trim: Trim,
    /// Whether a body that is not text is compared byte by byte.
    pub bytes: bool,
}

/// A watch to open, or a GET to leave waiting.
#[derive(Debug)]
pub struct Open {
    /// The name by which later steps refer to the stream.
    pub id: String,
    /// The request; its method is GET.
    pub call: Call,
    /// How long to wait for a watch's response headers, in seconds. `None` selects the default. A
    /// `begin-get` step ignores this field.
    pub settle_seconds: Option<f64>,
}

/// A step that collects the events of an open watch.
#[derive(Debug)]
pub struct Collect {
    /// The `id` of the step that opened the watch.
    pub id: String,
    /// The number of events to wait for. With `None`, all that arrive in time are collected.
    pub events: Option<usize>,
    /// How long to wait, in seconds.
    pub seconds: f64,
    /// If set, only the values at these JSON pointers are compared in each event.
    pub select: Option<Vec<String>>,
    /// Whether the events are sorted before comparing.
    pub sort: bool,
    /// Whether the comparison includes whether the server has ended the watch.
    pub ended: bool,
}

/// A step that sends requests except for their last byte.
#[derive(Debug)]
pub struct Begin {
    /// The name by which later steps refer to these requests.
    pub id: String,
    /// The request, which must have a JSON body.
    pub call: Call,
    /// The number of copies to send.
    pub count: usize,
    /// How long to wait for the server to execute or queue the requests, in seconds.
    pub settle_seconds: f64,
}

/// A step that completes partially sent requests.
#[derive(Debug)]
pub struct Finish {
    /// The `id`s of the `begin` steps to complete.
    pub ids: Vec<String>,
    /// How the responses are compared.
    pub look: Look,
}

/// A step that sends many copies of a request concurrently.
#[derive(Debug)]
pub struct Burst {
    /// The request to send.
    pub call: Call,
    /// The number of copies.
    pub count: usize,
}

/// A kubectl command.
#[derive(Debug)]
pub struct Kubectl {
    /// The user in the kubeconfig.
    pub sender: Sender,
    /// The command-line arguments.
    pub args: Vec<String>,
    /// The standard input.
    pub stdin: String,
    /// Files to create in kubectl's working directory, as name and content.
    pub files: Vec<(String, String)>,
    /// The value of `KUBE_EDITOR`, for `kubectl edit`.
    pub editor: String,
    /// The time limit, in seconds.
    pub seconds: f64,
    /// Whether only the exit code is compared.
    pub exit_code_only: bool,
    /// Whether runs of spaces and tabs are collapsed before comparing.
    pub squeeze: bool,
    /// Filters for the output.
    pub trim: Trim,
}
