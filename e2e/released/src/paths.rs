//! Every path that 0.1.0 exported, listed from its rustdoc output. Lines are never removed.

#![expect(unused_imports, deprecated, reason = "that they resolve is the test")]

use apf::allocation::{Allocation as _, AllocationError as _, Item as _, allocate as _};
use apf::bootstrap::{
    AUTOUPDATE_ANNOTATION as _, BootstrapObject as _, BootstrapSpec as _, Decision as _,
    FIELD_MANAGER as _, flow_schemas as _, is_obsolete_flow_schema as _,
    is_obsolete_priority_level as _, priority_levels as _,
};
use apf::borrowing::{AdjustedLevel as _, Adjustment as _, Borrower as _, adjust as _};
use apf::classify::{
    Claim as _, Classifier as _, DistinguisherMethod as _, SubjectMatcher as _,
    non_resource_rule_matches as _, path_matches as _, resource_rule_matches as _,
};
use apf::config::{
    BrokenLevel as _, CATCH_ALL as _, ConditionUpdate as _, Digested as _, EXEMPT as _,
    LevelInUse as _, LevelKind as _, LevelSpec as _, LimitResponse as _, Limits as _, Queuing as _,
    digest as _, share_sum as _,
};
use apf::controller::{
    ADJUSTMENT_PERIOD as _, Admitted as _, Classification as _, FlowController as _,
    LevelLimits as _, Options as _, Precedent as _, Rejected as _, Request as _,
};
use apf::digest::{RequestDigest as _, RequestKind as _, ResourceTarget as _, Target as _};
use apf::dump::{Detail as _, render as _};
use apf::estimate::{
    ESTIMATED_SERVICE_DURATION as _, Estimated as _, Estimator as _, EstimatorConfig as _,
    ListQuery as _, NoObjectStatistics as _, ObjectStatistics as _, ObjectStatisticsSource as _,
    UndecodableQuery as _, WorkEstimate as _,
};
use apf::gate::{RequestDescription as _, RequestDetails as _, Seats as _};
use apf::integrator::{SeatDemandStatistics as _, Statistics as _};
use apf::max_in_flight::{
    MaxInFlight as _, Permit as _, RETRY_AFTER_SECONDS as _, TooManyRequests as _,
};
use apf::metrics::{
    ESTIMATE_BOUNDS as _, Kind as _, METRICS as _, Metric as _, QUEUE_LENGTH_BOUNDS as _,
    Stability as _, WAIT_BOUNDS as _, WATCHES_BOUNDS as _,
};
use apf::moment::Moment as _;
use apf::observe::{
    ExecutionType as _, FlowObserver as _, LevelObserver as _, Observer as _, Unobserved as _,
};
use apf::queue_wait_limit::QueueWaitLimit as _;
use apf::queueset::{
    Arrival as _, Arrived as _, Bounds as _, Configuration as _, DispatchOrder as _, Effect as _,
    Effects as _, Finished as _, Intake as _, QueueSet as _, QueueView as _, RejectReason as _,
    RequestId as _, RequestView as _, Snapshot as _, Totals as _, WaitingSums as _,
};
use apf::ratios::{
    DEMAND_BOUNDS as _, InFlight as _, KIND_BOUNDS as _, LevelRatiosSnapshot as _, Phase as _,
    REQUEST_BOUNDS as _, SEAT_BOUNDS as _,
};
use apf::retry_after::RetryAfter as _;
use apf::seat_seconds::SeatSeconds as _;
use apf::shuffle_shard::{
    Dealer as _, DealerError as _, Hand as _, flow_hash as _, required_entropy_bits as _,
};
use apf::status_writes::{
    FIELD_MANAGER as _, JITTER_SECONDS as _, StatusWriteLimiter as _, StatusWrites as _,
};
use apf::timing_histogram::{HistogramSnapshot as _, bucket_of as _};
use apf::watch_tracker::{WatchRegistration as _, WatchTracker as _};
use apf::{
    allocation as _, bootstrap as _, borrowing as _, classify as _, config as _, controller as _,
    digest as _, dump as _, estimate as _, gate as _, integrator as _, max_in_flight as _,
    metrics as _, moment as _, observe as _, queue_wait_limit as _, queueset as _, ratios as _,
    retry_after as _, seat_seconds as _, shuffle_shard as _, status_writes as _,
    timing_histogram as _, watch_tracker as _,
};
use api::decode::{
    Decoded as _, Mismatch as _, SyntaxError as _, Tree as _, canonical_base64 as _,
    declared_name as _, decode as _, decode_value as _, kind_of as _, null_as_empty as _,
    parse_json as _,
};
use api::flowcontrol::bootstrap::{
    Bootstrap as _, flow_schemas as _, mandatory_flow_schema as _, mandatory_priority_level as _,
    priority_level_configurations as _,
};
use api::flowcontrol::v1::{
    ExemptPriorityLevelConfiguration as _, FlowDistinguisherMethod as _, FlowSchema as _,
    FlowSchemaCondition as _, FlowSchemaSpec as _, FlowSchemaStatus as _, GroupSubject as _,
    LimitResponse as _, LimitedPriorityLevelConfiguration as _, NonResourcePolicyRule as _,
    PolicyRulesWithSubjects as _, PriorityLevelConfiguration as _,
    PriorityLevelConfigurationCondition as _, PriorityLevelConfigurationReference as _,
    PriorityLevelConfigurationSpec as _, PriorityLevelConfigurationStatus as _,
    QueuingConfiguration as _, ResourcePolicyRule as _, ServiceAccountSubject as _, Subject as _,
    UserSubject as _, VERSION as _,
};
use api::flowcontrol::{GROUP as _, bootstrap as _, v1 as _};
use api::meta::aggregated::{
    ApiGroupDiscovery as _, ApiGroupDiscoveryList as _, ApiResourceDiscovery as _,
    ApiSubresourceDiscovery as _, ApiVersionDiscovery as _, GroupVersionKind as _,
};
use api::meta::discovery::{
    ApiGroup as _, ApiGroupList as _, ApiResource as _, ApiResourceList as _, ApiVersions as _,
    GroupVersionForDiscovery as _, ServerAddressByClientCidr as _,
};
use api::meta::status::{Status as _, StatusCause as _, StatusDetails as _};
use api::meta::version::Info as _;
use api::meta::{
    DeleteOptions as _, ListMeta as _, ManagedFieldsEntry as _, ObjectMeta as _,
    OwnerReference as _, Preconditions as _, ShardInfo as _, WatchEvent as _, aggregated as _,
    discovery as _, status as _, version as _,
};
use api::quantity::{Quantity as _, QuantityError as _};
use api::quote::{go_quote as _, is_printable as _};
use api::schema::tag::{Argument as _, Literal as _, Payload as _, Tag as _};
use api::schema::{
    Described as _, Field as _, FieldParts as _, IntOrString as _, Json as _, List as _,
    ListType as _, PatchMerge as _, Presence as _, Quantity as _, RecordedType as _, Shape as _,
    TypeDef as _, TypeRef as _, Union as _, ValueType as _, literal as _, tag as _,
};
use api::status::{
    Cause as _, Details as _, GroupResource as _, ListMeta as _, Reason as _, Status as _,
};
use api::time::{
    Clock as _, MicroTime as _, ParseError as _, SystemClock as _, Timestamp as _, go_duration as _,
};
use api::{
    Schema as _, decode as _, flowcontrol as _, meta as _, quantity as _, quote as _, schema as _,
    status as _, time as _,
};
use api_derive::Schema as _;
use apiserver::access::{Access as _, Issued as _, TokenKeys as _, default_policy as _};
use apiserver::audit::{
    Audit as _, Ending as _, Level as _, Next as _, Notes as _, Part as _, Parts as _,
    Rotation as _, Trail as _, policy_from_text as _,
};
use apiserver::authentication::config::{
    AuthenticationConfig as _, ConfigError as _, IssuerConfig as _, OidcFlags as _,
};
use apiserver::authentication::limits::{
    ASK_INTERVAL as _, CATCH_UP_MAX as _, DOCUMENT_BYTES_MAX as _, FETCH_MAX as _,
    REFRESH_INTERVAL as _, RELOAD_INTERVAL as _, RELOAD_MAX as _, RETRY_INTERVAL as _,
};
use apiserver::authentication::{
    AuthenticationConfig as _, ConfigError as _, Issuers as _, OidcFlags as _, config as _,
    limits as _,
};
use apiserver::catalog::{Catalog as _, CustomResource as _, Served as _};
use apiserver::codec::accept::{
    ANSWER as _, Accepted as _, DOCUMENT as _, MetaVersion as _, OBJECT as _, Offer as _,
    Transform as _, check_route as _, choose as _, negotiate as _, negotiate_aggregated as _,
};
use apiserver::codec::body::{
    Body as _, FieldValidation as _, NOT_MARSHALABLE as _, ReadAs as _, Typed as _, no_kind as _,
    not_text as _, parse as _, read as _, read_delete_options as _, set_type_meta as _,
};
use apiserver::codec::continue_token::ContinueToken as _;
use apiserver::codec::json::{push_string as _, to_vec as _, to_vec_pretty as _};
use apiserver::codec::protobuf::known::{read as _, type_of as _, write as _, write_text as _};
use apiserver::codec::protobuf::{
    DecodeError as _, Envelope as _, Lookup as _, PREFIX as _, WireError as _, decode as _,
    encode as _, encode_list as _, encode_status as _, known as _, message as _,
    partial_object_metadata as _, raw_texts as _, seal as _, seal_list as _, watch_event as _,
    with_length as _,
};
use apiserver::codec::raw::{RawText as _, RawTexts as _, Step as _, sort_merged as _};
use apiserver::codec::yaml::{
    Document as _, RepeatedKeys as _, parse as _, read as _, to_vec as _,
};
use apiserver::codec::{
    MediaType as _, accept as _, body as _, continue_token as _, json as _, protobuf as _,
    raw as _, yaml as _,
};
use apiserver::commands::{Findings as _, Subcommand as _};
use apiserver::connection::limits::{
    ACCEPT_PAUSE as _, ANSWER_STALL_MAX as _, BACKLOG as _, CONNECTIONS_MAX as _,
    CONNECTIONS_PER_ADDRESS_MAX as _, DRAIN_MAX as _, HANDSHAKE_MAX as _, HEAD_BYTES_MAX as _,
    HEAD_MAX as _, HEADERS_MAX as _, IDLE_MAX as _, PING_INTERVAL as _, PING_TIMEOUT as _,
    RESET_STREAMS_MAX as _, SEND_BYTES_MAX as _, STREAMS_MAX as _, UNREAD_BYTES_MAX as _,
    UNREAD_MAX as _, WRITE_STALL_MAX as _,
};
use apiserver::connection::signals::shutdown_on_signal as _;
use apiserver::connection::{
    Arriving as _, Authorities as _, Bounds as _, CipherSuites as _, ClientCertificate as _,
    Connection as _, ConnectionInfo as _, Listener as _, MinVersion as _, Protocol as _,
    Reloader as _, Shutdown as _, Tls as _, TlsError as _, Workers as _, limits as _, signals as _,
};
use apiserver::descriptors::raise_limit as _;
use apiserver::draining::{Draining as _, Running as _};
use apiserver::dynamic::review::{Answer as _, Version as _, read as _, refusal as _};
use apiserver::dynamic::{DynamicAdmission as _, review as _};
use apiserver::envtest::{Bound as _, Etcd as _, Parent as _, Persona as _};
use apiserver::flow_control::{Applicant as _, FlowControl as _, LastRequest as _, Seats as _};
use apiserver::logging::start as _;
use apiserver::metrics::{
    About as _, Answer as _, AuditMetrics as _, Counting as _, Endpoint as _, Filter as _,
    FlowControlObserver as _, Metrics as _, RequestMetrics as _, ValidationObserver as _,
    WatchMetrics as _, Watching as _,
};
use apiserver::nonresource::{AboutServer as _, Documents as _, Health as _};
use apiserver::object_counts::ObjectCounts as _;
use apiserver::objects::metadata::{
    finalizers as _, is_being_deleted as _, members_mut as _, set as _, set_resource_version as _,
    text as _, uid as _,
};
use apiserver::objects::{
    Object as _, ObjectDecoder as _, ObjectEntry as _, ObjectStore as _, StoreOpener as _,
    Stores as _, metadata as _,
};
use apiserver::options::duration::{GoDuration as _, parse as _};
use apiserver::options::{
    AdmissionPlugins as _, AuditFlags as _, AuditFormat as _, AuditLogFlags as _, AuditMode as _,
    BatchFlags as _, Command as _, Config as _, Controller as _, Controllers as _, Exit as _,
    FeatureGates as _, FrontProxyFlags as _, IssuerFlags as _, LogPath as _, LoggingFormat as _,
    RuntimeConfig as _, ShutdownFlags as _, VERSION as _, duration as _, parse as _,
};
use apiserver::pki::{
    ADMINISTRATORS as _, Authority as _, CERTIFICATE_IDENTITIES as _, CertificateIdentity as _,
    Error as _, Identity as _, Kubeconfig as _, Pair as _, PemFile as _, Pki as _, READERS as _,
    SERVICE_ACCOUNT_CONTEXT as _, Subject as _, hostname as _, reachable as _,
};
use apiserver::reply::{
    ClassifiedHeaders as _, Failure as _, Reply as _, compressed as _, write as _, write_panic as _,
};
use apiserver::request::query::{Query as _, parse_int as _, parse_uint as _};
use apiserver::request::{
    Acting as _, Authorized as _, BODY_BYTES_MAX as _, Bounded as _, Received as _, Record as _,
    RequestBody as _, Turn as _, header_text as _, query as _, read_body as _,
};
use apiserver::resources::custom::{Compiled as _, Reviewed as _, version_order as _};
use apiserver::resources::{
    Convert as _, GroupVersionKind as _, Kinds as _, Layout as _, Parts as _, Printer as _,
    Resource as _, Resources as _, Reviewed as _, SelectableFields as _, Strategy as _,
    custom as _, field_text as _, needs_whole as _,
};
use apiserver::selector::{FieldSelector as _, LabelSelector as _};
use apiserver::serve::Service as _;
use apiserver::server::{Ready as _, Server as _, start as _, start_with_clock as _};
use apiserver::webhook::{
    CallError as _, ConfigError as _, Services as _, Target as _, Webhook as _,
};
use apiserver::{
    access as _, audit as _, authentication as _, catalog as _, codec as _, commands as _,
    connection as _, descriptors as _, draining as _, dynamic as _, envtest as _,
    flow_control as _, logging as _, metrics as _, nonresource as _, object_counts as _,
    objects as _, options as _, pki as _, reply as _, request as _, resources as _, selector as _,
    serve as _, server as _, webhook as _,
};
use audit::line::{TooLarge as _, json as _, legacy as _, truncated as _};
use audit::policy::{
    GroupResources as _, Plan as _, Policy as _, PolicyDocument as _, PolicyRule as _,
};
use audit::{
    Event as _, Facts as _, Level as _, ObjectRef as _, Outcome as _, Plan as _, Policy as _,
    Stage as _, Stages as _, line as _, policy as _, source_addresses as _,
};
use auth::authenticate::jwt::{
    ExternalTokens as _, IssuerKeys as _, JwtIssuer as _, JwtTokens as _, KeySet as _,
    KeySetError as _, PrefixedClaim as _, Rule as _, SigningAlgorithm as _, Source as _,
    UnknownAlgorithm as _,
};
use auth::authenticate::service_account::{
    BoundObject as _, IssueError as _, JsonWebKey as _, JsonWebKeySet as _, KeyAlgorithm as _,
    KeyError as _, LiveObject as _, ObjectKind as _, ObjectLookup as _, ObjectRef as _,
    OpenIdConfiguration as _, PublicKey as _, ServiceAccountTokens as _, SigningKey as _,
    TokenIssuer as _, TokenSpec as _, public_keys as _, read_public_keys as _,
};
use auth::authenticate::{
    Anonymous as _, Authentication as _, AuthenticationError as _, Authenticator as _,
    BOOTSTRAP_TOKEN_NAMESPACE as _, BootstrapTokens as _, CertificateError as _, Credentials as _,
    CsvError as _, EXTRA_SPACE_WARNING as _, FrontProxy as _, Holder as _,
    INVALID_BEARER_TOKEN as _, Known as _, NameNotAllowed as _, Outcome as _, PeerCertificate as _,
    SecretLookup as _, StoredSecret as _, TokenAuthenticator as _, TokenCache as _, TokenFile as _,
    TokenFileError as _, TokenUser as _, WebSocketTokenError as _, is_web_socket as _, jwt as _,
    requested_subject as _, service_account as _,
};
use auth::authorize::node::restriction::{
    Lookup as _, Operation as _, Refusal as _, Write as _, restrict as _,
};
use auth::authorize::node::{NodeAuthorizer as _, NodeObject as _, restriction as _};
use auth::authorize::rbac::bootstrap::{BootstrapError as _, objects as _, policy as _};
use auth::authorize::rbac::{
    AggregationRule as _, Binding as _, LabelSelector as _, LabelSelectorRequirement as _,
    Metadata as _, ObjectError as _, PolicyObjects as _, PolicyRule as _, RbacAuthorizer as _,
    RbacIndex as _, Role as _, RoleRef as _, Subject as _, TooManyRights as _, bootstrap as _,
    has_every_right as _, rules_by_name as _, uncovered as _,
};
use auth::authorize::{
    AlwaysAllow as _, AlwaysDeny as _, Attributes as _, Authorization as _, AuthorizationMode as _,
    Authorizer as _, Decision as _, Forbidden as _, NonResourceRule as _, ResourceRule as _,
    ResourceTarget as _, Target as _, Union as _, UnknownMode as _, UserRules as _, node as _,
    rbac as _,
};
use auth::impersonate::{
    ConstrainedImpersonation as _, Impersonated as _, NoUserName as _, impersonate as _,
    requested_user as _, strip_headers as _,
};
use auth::percent::{BadEscape as _, decode_path as _, query_pairs as _};
use auth::request_info::{MutatingKind as _, RequestInfo as _, RequestInfoError as _};
use auth::user::{
    ANONYMOUS as _, AUTHENTICATED_GROUP as _, CREDENTIAL_ID_KEY as _, MASTERS_GROUP as _,
    NODE_NAME_KEY as _, NODE_UID_KEY as _, NODES_GROUP as _, POD_NAME_KEY as _, POD_UID_KEY as _,
    SERVICE_ACCOUNTS_GROUP as _, ServiceAccountName as _, UNAUTHENTICATED_GROUP as _, User as _,
    is_service_account as _, node_name as _,
};
use auth::{
    User as _, authenticate as _, authorize as _, impersonate as _, percent as _,
    request_info as _, user as _,
};
use custom::admission::{
    Access as _, Annotation as _, Authority as _, Change as _, CheckedKind as _, Conditions as _,
    Decision as _, Mutations as _, Outcome as _, Part as _, Policy as _, Principal as _,
    ResourceAccess as _, Subject as _, TypeWarning as _, Verdict as _, is_identifier as _,
    type_warnings as _,
};
use custom::authentication::{Expression as _, Seen as _, Subject as _, Wanted as _};
use custom::cel::{
    Access as _, Authority as _, CompileError as _, Dialect as _, EvalError as _, FieldType as _,
    ListType as _, MapType as _, ObjectType as _, Principal as _, Program as _,
    ResourceAccess as _, Type as _, UNKNOWN as _, Value as _, Variable as _, Verdict as _,
};
use custom::definition::{
    Cell as _, Column as _, Conversion as _, Definition as _, DefinitionError as _, FieldPath as _,
    Names as _, Scale as _, Version as _, Webhook as _, label_problem as _,
    unrecognized_formats as _, validate_create as _, validate_update as _,
};
use custom::schema::{KindName as _, Schema as _, SchemaError as _};
use custom::{
    Definition as _, DefinitionError as _, Schema as _, SchemaError as _, Version as _,
    admission as _, authentication as _, cel as _, definition as _, label_problem as _,
    schema as _, validate_create as _, validate_update as _,
};
use e2e::bench::{
    Baseline as _, Cost as _, FanOut as _, Lists as _, Plan as _, Report as _, fan_out as _,
    flow_control_cost as _, lists as _, run as _,
};
use e2e::binary::{home as _, server as _};
use e2e::case::{
    Action as _, Begin as _, Body as _, Burst as _, Call as _, Case as _, Collect as _,
    Compare as _, Condition as _, Finish as _, Kubectl as _, Look as _, Open as _, Request as _,
    Retry as _, Sender as _, Step as _, files as _, load as _,
};
use e2e::client::Client as _;
use e2e::clock::{Deadline as _, Pace as _, now as _, poll as _};
use e2e::crash::{Plan as _, Report as _, run as _};
use e2e::dice::Dice as _;
use e2e::fresh::Fresh as _;
use e2e::http::{
    Address as _, BodyReader as _, Connection as _, Head as _, Introduction as _, Message as _,
    Response as _, Timeouts as _, answered as _, read_head as _, read_response as _,
};
use e2e::json::{Members as _, ascii as _, diff as _, pointer as _, select as _};
use e2e::normalise::{Symbols as _, is_age as _};
use e2e::ratchet::{Complaint as _, FILE as _, Ratchet as _};
use e2e::replay::{
    CaseOutcome as _, Options as _, StepKey as _, StepOutcome as _, Tool as _, Verdict as _,
    file as _,
};
use e2e::server::{Backend as _, Ended as _, Launch as _, Server as _, Signal as _};
use e2e::soak::{Plan as _, Sample as _, Series as _, Soak as _, Verdict as _, run as _};
use e2e::suite::{FileOutcome as _, SUITES as _, Suite as _, find as _, name as _};
use e2e::target::{OpenBody as _, TOKENS as _, Target as _};
use e2e::text::Trim as _;
use e2e::upstream::{
    Claims as _, FOCUS as _, Listing as _, Plan as _, Report as _, SKIP as _, Spec as _,
    State as _, run as _,
};
use e2e::usage::{folder_bytes as _, kilobytes as _, threads as _};
use e2e::{
    Error as _, bench as _, binary as _, case as _, client as _, clock as _, crash as _, dice as _,
    fresh as _, http as _, json as _, normalise as _, ratchet as _, replay as _, server as _,
    soak as _, suite as _, target as _, text as _, upstream as _, usage as _,
};
use kinds::admission::pod_security::{
    ANNOTATION_PREFIX as _, Finding as _, Level as _, NamespaceVerdict as _, NoLevel as _,
    NoVersion as _, Place as _, Pod as _, PodSecurity as _, Policy as _, Standard as _,
    Verdict as _, Version as _, check as _, details as _, first_of_each as _, reasons as _,
};
use kinds::admission::quota::{
    Amounts as _, Counted as _, added as _, charge as _, concerns as _, count as _,
    count_many as _, counted_status as _,
};
use kinds::admission::{
    DEFAULT_ACCOUNT as _, Refusal as _, TolerationSeconds as _, account_name as _,
    check_limits as _, default_class as _, fill_limits as _, is_limited as _, keep_priority as _,
    mirror_refusal as _, no_such_account as _, pod_security as _, protect as _, quota as _,
    second_default as _, set_account as _, set_ingress_class as _, set_priority as _,
    set_runtime_class as _, set_storage_class as _, taint_node as _, tolerate_node_failures as _,
};
use kinds::api_service::{Availability as _, availability as _, service_of as _, status as _};
use kinds::convert::{
    Conversion as _, OLDER_VERSIONS as _, PRESERVE_ZERO as _, Shares as _, derived_annotation as _,
    of as _, shares as _,
};
use kinds::defaults::{
    allows_create_on_update as _, allows_unconditional_update as _, deletion_grace_seconds as _,
    fill as _, has_generation as _, metadata_with_status as _, orphans_dependents as _,
    prepare_create as _, prepare_part_update as _, prepare_update as _, resized as _,
    unnoted_members as _,
};
use kinds::definition::{
    Cleanup as _, Condition as _, ESTABLISHED as _, TakenNames as _, accepted_names as _,
    established as _, is_served as _, is_terminating as _, is_true as _, set_condition as _,
    with_names as _,
};
use kinds::deletion::{
    CLEANUP as _, begin as _, finalizer as _, holds as _, refusal as _, warning as _,
};
use kinds::deprecation::{Deprecation as _, deprecation as _};
use kinds::eviction::{
    Refusal as _, charge as _, covers as _, disrupts as _, mark as _, spares as _,
};
use kinds::raw::{EACH as _, RawMember as _, members as _};
use kinds::rules::{
    validate_create as _, validate_part_update as _, validate_status_update as _,
    validate_update as _,
};
use kinds::services::{
    Free as _, Network as _, NodePorts as _, RangeError as _, Refused as _, addresses as _,
    allocate as _, node_ports as _, settle as _, with_further as _,
};
use kinds::table::{
    Cells as _, Column as _, GENERIC as _, NONE as _, PLAIN as _, Table as _, age as _,
    age_of as _, cell as _, of as _, pod_row_conditions as _,
};
use kinds::warnings::{before_creation as _, of as _};
use kinds::{
    admission as _, api_service as _, convert as _, defaults as _, definition as _, deletion as _,
    deprecation as _, eviction as _, raw as _, rules as _, services as _, table as _,
    warnings as _,
};
use openapi::digest::sha512_hex as _;
use openapi::discovery::{
    aggregated_core as _, aggregated_groups as _, core_versions as _, group as _, group_list as _,
    resource_list as _,
};
use openapi::marks::{MapType as _, PatchStrategy as _, map_type as _, patch_strategy as _};
use openapi::recorded::{
    RecordedVersion as _, group_versions as _, groups as _, type_def as _, wire_path as _,
};
use openapi::resource::{
    Group as _, GroupVersion as _, ParameterType as _, Published as _, QueryParameter as _,
    Resource as _, Serves as _, Subresource as _, Verb as _, Version as _,
};
use openapi::v2::{document as _, encode as _};
use openapi::v3::{Key as _, document as _, encode as _, index as _, keys as _};
use openapi::{
    digest as _, discovery as _, marks as _, recorded as _, resource as _, v2 as _, v3 as _,
};
use patch::fieldset::{FieldSet as _, FieldsError as _, Literal as _, Path as _, PathElement as _};
use patch::go_text::{as_text as _, json_number as _, plain as _, syntax as _, type_name as _};
use patch::managed::{
    ApplyError as _, Cause as _, Conflicts as _, Endpoint as _, OneVersion as _, Versions as _,
    Writer as _, apply as _, keep_times_if_unchanged as _, manager_from_user_agent as _,
    reset_on_main as _, reset_on_status as _, update as _,
};
use patch::typed::{
    Comparison as _, Duplicates as _, Invalid as _, atomics as _, compare as _, extract as _,
    field_set as _, merge as _, remove as _, validate as _, with_named_fields as _,
    with_whole_atomics as _,
};
use patch::{
    PatchError as _, Patched as _, fieldset as _, go_text as _, json_patch as _, managed as _,
    merge_patch as _, note_duplicates as _, restore as _, strategic as _, typed as _,
};
use storage::backend::{
    At as _, Backend as _, BoxFuture as _, Change as _, Committed as _, Error as _, Event as _,
    EventKind as _, Key as _, KeyValue as _, Page as _, Revision as _, Snapshot as _, Status as _,
    WATCH_EVENTS_MAX as _, Watch as _, WatchEnd as _,
};
use storage::cache::{
    Cache as _, CacheSet as _, Caches as _, Decoder as _, Entry as _, Event as _, FRESH_FOR as _,
    FUTURE_WAIT as _, Feed as _, Freshness as _, HISTORY_BYTES_MAX as _, HISTORY_EVENTS_MAX as _,
    List as _, ReadError as _, Subscription as _, WATCHER_EVENTS_MAX as _,
};
use storage::fault::{Fault as _, Faults as _};
use storage::memory::Memory as _;
use storage::mvcc::Index as _;
use storage::sled::tools::{
    Checked as _, Compacted as _, Contents as _, check as _, compact as _, disk_bytes as _,
    import as _, read as _,
};
use storage::sled::{Options as _, Sled as _, tools as _};
use storage::{
    At as _, Backend as _, BackendKind as _, COMPACTION_INTERVAL as _, Change as _, Committed as _,
    Error as _, Event as _, EventKind as _, Key as _, KeyValue as _, Options as _, Page as _,
    Revision as _, Snapshot as _, Status as _, Watch as _, WatchEnd as _, backend as _, cache as _,
    compact_each as _, fault as _, memory as _, mvcc as _, open as _, open_with_faults as _,
    sled as _,
};
use validation::field::{
    Error as _, ErrorList as _, ErrorType as _, Level as _, Origin as _, Path as _, Shown as _,
    Trail as _, clipped as _,
};
use validation::flowcontrol::{
    Context as _, Gates as _, validate_create as _, validate_create_observed as _,
    validate_status_update as _, validate_status_update_observed as _, validate_update as _,
    validate_update_observed as _,
};
use validation::format::{
    Unit as _, c_identifier as _, dns_label as _, dns_subdomain as _, dns_subdomain_caseless as _,
    extended_resource_name as _, label_value as _, path_segment as _, path_segment_prefix as _,
    prefixed_qualified_name as _, qualified_name as _, uuid as _,
};
use validation::lifecycle::{
    Identifier as _, Lifecycle as _, Normalization as _, Observer as _, Silent as _,
};
use validation::object_meta::{
    ANNOTATIONS_BYTES_MAX as _, Metadata as _, NameRule as _, validate as _,
    validate_field_manager as _, validate_finalizer_names as _, validate_update as _,
};
use validation::rules::{
    CustomRule as _, CustomRules as _, CustomTag as _, DescribedRule as _, Request as _,
    Validator as _, describe as _,
};
use validation::text::{go_quote as _, is_printable as _, json as _, json_escape as _};
use validation::{
    field as _, flowcontrol as _, format as _, lifecycle as _, object_meta as _, rules as _,
    text as _,
};
use validation_tags::model::{
    Constant as _, Default as _, Definition as _, Field as _, Int as _, Kind as _, Model as _,
    NamedType as _, Type as _, TypeId as _,
};
use validation_tags::{
    Argument as _, Arguments as _, CheckError as _, Constraint as _, Finding as _, Format as _,
    ListKind as _, Literal as _, Model as _, PackageLevel as _, ParseError as _, Payload as _,
    PayloadKind as _, Rule as _, RuleError as _, Scope as _, Stability as _, TAGS as _, Tag as _,
    TagInfo as _, check as _, info as _, lint as _, markdown as _, model as _,
};
