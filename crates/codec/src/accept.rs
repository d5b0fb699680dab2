//! Content negotiation on the `Accept` header.

use super::MediaType;

/// The representations that a route can respond with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Offer {
    /// The media types, most preferred first.
    pub media_types: &'static [MediaType],
    /// Whether clients can request the response as a Table.
    pub tables: bool,
    /// Whether clients can request the response as PartialObjectMetadata.
    pub partial_metadata: bool,
}

/// The offer for responses that have neither a Table nor a metadata-only form, such as discovery.
pub const DOCUMENT: Offer =
    Offer { media_types: &MediaType::ALL, tables: false, partial_metadata: false };

/// The offer for the response to a review, such as a TokenReview.
pub const ANSWER: Offer = Offer { partial_metadata: true, ..DOCUMENT };

/// The offer for stored objects.
pub const OBJECT: Offer = Offer { tables: true, partial_metadata: true, ..DOCUMENT };

/// The kind, group and version by which clients request aggregated discovery.
const AGGREGATED_KIND: &str = "APIGroupDiscoveryList";
const AGGREGATED_GROUP: &str = "apidiscovery.k8s.io";
const AGGREGATED_VERSION: &str = "v2";

/// The negotiated representation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted {
    /// The media type.
    pub media_type: MediaType,
    /// The conversion to apply to the object before encoding it.
    pub transform: Transform,
    /// Whether the client asked for indented JSON.
    pub pretty: bool,
}

impl Accepted {
    /// Plain JSON.
    pub const JSON: Self =
        Self { media_type: MediaType::Json, transform: Transform::None, pretty: false };

    /// Checks that a watch can use this media type: YAML cannot be streamed.
    ///
    /// # Errors
    ///
    /// The message for a 406 response, which lists the media types that can be streamed.
    pub fn check_stream(self) -> Result<(), String> {
        if self.media_type != MediaType::Yaml {
            return Ok(());
        }
        let offered = [MediaType::Json, MediaType::Protobuf].map(|media| media.name());
        let offered = offered.map(|name| format!("{name};stream=watch"));
        Err(format!("only the following media types are accepted: {}", offered.join(", ")))
    }
}

/// The conversion applied to the object before it is encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transform {
    /// The object is sent as it is.
    None,
    /// A `meta.k8s.io` Table.
    Table(MetaVersion),
    /// Only the object's metadata.
    PartialObjectMetadata(MetaVersion),
    /// Only the metadata of each item of a list.
    PartialObjectMetadataList(MetaVersion),
}

/// The version of `meta.k8s.io` that the client asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaVersion {
    /// `v1`
    V1,
    /// `v1beta1`
    V1Beta1,
}

impl MetaVersion {
    /// `meta.k8s.io/v1`
    #[must_use]
    pub fn group_version(self) -> &'static str {
        match self {
            Self::V1 => "meta.k8s.io/v1",
            Self::V1Beta1 => "meta.k8s.io/v1beta1",
        }
    }
}

/// Picks the representation for the value of an `Accept` header.
///
/// # Errors
///
/// The message for a 406 response, which lists the offered media types.
pub fn negotiate(accept: &str, offer: &Offer) -> Result<Accepted, String> {
    negotiate_where(accept, offer, |_| true)
}

/// [`negotiate`] for a custom resource: only its metadata can be encoded in protobuf.
pub fn negotiate_untyped(accept: &str, offer: &Offer) -> Result<Accepted, String> {
    negotiate_where(accept, offer, |accepted| {
        accepted.media_type != MediaType::Protobuf || accepted.transform != Transform::None
    })
}

fn negotiate_where(
    accept: &str,
    offer: &Offer,
    is_possible: fn(&Accepted) -> bool,
) -> Result<Accepted, String> {
    let is_plain = accept == MediaType::Json.name() && offer.media_types.contains(&MediaType::Json);
    if is_plain || accept.trim().is_empty() {
        return Ok(Accepted::JSON);
    }

    clauses(accept).iter().filter_map(|clause| clause.choose(offer)).find(is_possible).ok_or_else(
        || {
            let names: Vec<&str> = offer.media_types.iter().map(|media| media.name()).collect();
            format!("only the following media types are accepted: {}", names.join(", "))
        },
    )
}

/// Picks the offered media type that the client prefers. Of clauses with the same `q`, the earlier
/// one in the header wins, and a wildcard selects the first offered type that it matches. This is
/// for documents whose media types are not in `MediaType`.
#[must_use]
pub fn choose<'o>(accept: &str, offered: &[&'o str]) -> Option<&'o str> {
    let accept = if accept.trim().is_empty() { "*/*" } else { accept };
    let suits =
        |clause: &Clause<'_>| offered.iter().copied().find(|name| clause.matches_name(name));
    clauses(accept).iter().find_map(suits)
}

/// Negotiates aggregated discovery; `None` if the client prefers legacy discovery or accepts
/// neither.
#[must_use]
pub fn negotiate_aggregated(accept: &str) -> Option<Accepted> {
    clauses(accept).iter().find_map(Clause::discovery).flatten()
}

/// Checks that the route produces an accepted media type, ignoring parameters. Runs before
/// negotiation.
///
/// # Errors
///
/// The message for a 406 response, which lists the media types that the route produces.
pub fn check_route(accept: &str, produces: &[&str]) -> Result<(), String> {
    let accept = if accept.trim().is_empty() { "*/*" } else { accept };
    let taken = accept.split(',').any(|clause| {
        let name = clause.split(';').next().unwrap_or_default().trim();
        name == "*/*" || produces.contains(&name)
    });
    if taken {
        return Ok(());
    }
    Err(format!("406: Not Acceptable\n\nAvailable representations: {}", produces.join(", ")))
}

/// One comma-separated media range of an `Accept` header, with its parameters.
struct Clause<'a> {
    main: &'a str,
    sub: &'a str,
    quality: f32,
    parameters: Vec<(&'a str, &'a str)>,
}

/// Parses the clauses and sorts them by descending `q` value. Ties keep the header's order.
fn clauses(accept: &str) -> Vec<Clause<'_>> {
    let mut clauses: Vec<Clause<'_>> = accept.split(',').filter_map(Clause::parse).collect();
    clauses.sort_by(|a, b| b.quality.total_cmp(&a.quality));
    clauses
}

impl<'a> Clause<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split(';').map(str::trim);
        let (main, sub) = match parts.next()?.split_once('/') {
            Some(names) => names,
            None if text.trim() == "*" => ("*", "*"),
            None => return None,
        };

        let mut clause =
            Self { main: main.trim(), sub: sub.trim(), quality: 1.0, parameters: Vec::new() };
        for (name, value) in parts.filter_map(|part| part.split_once('=')) {
            if name.trim() == "q" {
                clause.quality = value.trim().parse().unwrap_or(1.0);
            } else {
                clause.parameters.push((name.trim(), value.trim()));
            }
        }
        Some(clause)
    }

    fn choose(&self, offer: &Offer) -> Option<Accepted> {
        offer
            .media_types
            .iter()
            .filter(|media| self.matches(**media))
            .find_map(|media| self.accept(*media, offer))
    }

    fn matches(&self, media: MediaType) -> bool {
        self.matches_name(media.name())
    }

    fn matches_name(&self, media: &str) -> bool {
        let (main, sub) = media.split_once('/').unwrap_or_default();
        (self.main == "*" && self.sub == "*")
            || (self.main == main && (self.sub == "*" || self.sub == sub))
    }

    /// The discovery format that a clause requests: `Some(Some(_))` for aggregated, `Some(None)`
    /// for legacy, `None` for neither.
    fn discovery(&self) -> Option<Option<Accepted>> {
        MediaType::ALL.into_iter().filter(|media| self.matches(*media)).find_map(|media_type| {
            if self.parameter("as") != Some(AGGREGATED_KIND) {
                return self.accept(media_type, &DOCUMENT).map(|_older| None);
            }
            let asks = self.parameter("g") == Some(AGGREGATED_GROUP)
                && self.parameter("v") == Some(AGGREGATED_VERSION)
                && self.has_valid_stream_parameter();
            asks.then(|| Some(self.accepted(media_type, Transform::None)))
        })
    }

    /// The last value of a parameter.
    fn parameter(&self, wanted: &str) -> Option<&'a str> {
        let values = self.parameters.iter().rev();
        values.copied().find(|(name, _)| *name == wanted).map(|(_, value)| value)
    }

    /// Whether the `stream` parameter is absent, empty or `watch`.
    fn has_valid_stream_parameter(&self) -> bool {
        self.parameter("stream").is_none_or(|stream| stream.is_empty() || stream == "watch")
    }

    fn accepted(&self, media_type: MediaType, transform: Transform) -> Accepted {
        Accepted { media_type, transform, pretty: self.parameter("pretty") == Some("1") }
    }

    /// Reads the parameters; `None` if they ask for something that is not offered.
    fn accept(&self, media_type: MediaType, offer: &Offer) -> Option<Accepted> {
        if !self.has_valid_stream_parameter() {
            return None;
        }
        let transform = match self.parameter("as") {
            None | Some("") => Transform::None,
            Some(kind) => transform(
                kind,
                self.parameter("g").unwrap_or_default(),
                self.parameter("v").unwrap_or_default(),
                media_type,
                offer,
            )?,
        };
        Some(self.accepted(media_type, transform))
    }
}

fn transform(
    kind: &str,
    group: &str,
    version: &str,
    media_type: MediaType,
    offer: &Offer,
) -> Option<Transform> {
    let version = match (group, version) {
        ("meta.k8s.io", "v1") => MetaVersion::V1,
        ("meta.k8s.io", "v1beta1") => MetaVersion::V1Beta1,
        _ => return None,
    };

    match kind {
        "Table" if offer.tables && media_type != MediaType::Protobuf => {
            Some(Transform::Table(version))
        }
        "PartialObjectMetadata" if offer.partial_metadata => {
            Some(Transform::PartialObjectMetadata(version))
        }
        "PartialObjectMetadataList" if offer.partial_metadata => {
            Some(Transform::PartialObjectMetadataList(version))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clauses_are_tried_best_first() {
        let accepted = negotiate("application/json;q=0.1,application/yaml;q=0.9", &OBJECT);
        assert_eq!(accepted.unwrap().media_type, MediaType::Yaml);
    }

    #[test]
    fn a_clause_that_asks_for_an_unknown_form_is_skipped() {
        let accept = "application/json;as=Table;v=v9;g=meta.k8s.io,application/json";
        assert_eq!(negotiate(accept, &OBJECT), Ok(Accepted::JSON));
        assert!(negotiate("application/json;as=Nope;v=v1;g=meta.k8s.io", &OBJECT).is_err());
    }

    #[test]
    fn virtual_objects_have_no_table() {
        let accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
        assert!(negotiate(accept, &DOCUMENT).is_err());
        let accepted = negotiate(accept, &OBJECT).unwrap();
        assert_eq!(accepted.transform, Transform::Table(MetaVersion::V1));
    }

    #[test]
    fn custom_media_types_are_chosen_by_name() {
        let offered = ["application/json", "application/x+protobuf"];
        for (accept, expected) in [
            ("", Some("application/json")),
            ("*", Some("application/json")),
            ("application/x+protobuf;q=0.5,application/json", Some("application/json")),
            ("text/html,application/x+protobuf", Some("application/x+protobuf")),
            ("application/yaml", None),
            ("json", None),
        ] {
            assert_eq!(choose(accept, &offered), expected, "{accept}");
        }
    }

    #[test]
    fn watches_are_not_written_in_yaml() {
        assert_eq!(
            negotiate("application/yaml", &OBJECT).unwrap().check_stream().unwrap_err(),
            "only the following media types are accepted: application/json;stream=watch, \
             application/vnd.kubernetes.protobuf;stream=watch"
        );
    }

    #[test]
    fn aggregated_discovery_is_chosen_when_preferred() {
        let v2 = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
        let old = "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList";
        let binary = v2.replace("json", "vnd.kubernetes.protobuf");
        let media_type = |accept: &str| negotiate_aggregated(accept).map(|found| found.media_type);
        assert_eq!(media_type(v2), Some(MediaType::Json));
        assert_eq!(media_type(&format!("{old},{v2},application/json")), Some(MediaType::Json));
        assert_eq!(media_type(&format!("{binary},{v2}")), Some(MediaType::Protobuf));
        assert_eq!(media_type(&format!("{v2};q=0.5,{binary}")), Some(MediaType::Protobuf));
        assert_eq!(media_type(&format!("application/json,{v2}")), None);
        assert_eq!(media_type(&format!("{old},application/json")), None);
        assert_eq!(media_type(&v2.replace("apidiscovery", "meta")), None);
        assert_eq!(media_type(""), None);
    }

    #[test]
    fn cbor_is_unknown_as_it_is_to_kube_apiserver_with_its_default_gates() {
        for offer in [&OBJECT, &DOCUMENT] {
            assert!(negotiate("application/cbor", offer).is_err());
            assert!(negotiate("application/cbor-seq", offer).is_err());
            let accepted = negotiate("application/cbor,application/json;q=0.1", offer);
            assert_eq!(accepted.unwrap().media_type, MediaType::Json);
        }
        assert_eq!(MediaType::parse("application/cbor"), None);
    }

    #[test]
    fn route_check_ignores_parameters() {
        let produces = ["application/json", "application/yaml"];
        assert!(check_route("application/json;q=0.1", &produces).is_ok());
        assert!(check_route("", &produces).is_ok());
        assert!(check_route("application/*", &produces).is_err());
        assert!(check_route("text/html", &produces).is_err());
    }
}
