//! Parsing of the `Accept` and `Content-Type` headers. The input is the header's value.
//!
//! What must hold: the chosen media type was offered.

use codec::MediaType;
use codec::accept::{DOCUMENT, OBJECT, Transform, check_route, negotiate, negotiate_aggregated};

use crate::{bounded, texts};

pub(super) fn run(data: &[u8]) {
    let Some([header]) = texts(data) else { return };
    bounded(|| {
        for offer in [DOCUMENT, OBJECT] {
            let Ok(accepted) = negotiate(header, &offer) else { continue };
            assert!(offer.media_types.contains(&accepted.media_type));
            let offered = match accepted.transform {
                Transform::None => true,
                Transform::Table(_) => offer.tables,
                Transform::PartialObjectMetadata(_) | Transform::PartialObjectMetadataList(_) => {
                    offer.partial_metadata
                }
            };
            assert!(offered, "{header:?} {accepted:?}");
        }

        if let Some(accepted) = negotiate_aggregated(header) {
            assert!(MediaType::ALL.contains(&accepted.media_type));
        }

        let route = check_route(header, &["application/json"]);
        assert!(route.is_ok() || !header.split(',').any(|clause| clause == "*/*"));

        if let Some(found) = MediaType::parse(header) {
            assert_eq!(MediaType::parse(found.name()), Some(found));
        }
    });
}
