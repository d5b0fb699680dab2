//! Parsing of quantities and times.
//!
//! What must hold: quantities and times round-trip.

use api::quantity::Quantity;
use api::time::{MicroTime, Timestamp};

use crate::{bounded, texts};

pub(super) fn run(data: &[u8]) {
    let Some([text]) = texts(data) else { return };
    bounded(|| {
        if let Ok(quantity) = text.parse::<Quantity>() {
            let written = quantity.to_string();
            let again: Quantity = written.parse().expect("what was written can be read");
            assert!(again.equals(quantity), "{text} {written} {again}");
            assert_eq!(again.to_string(), written);
            assert_eq!(again.sign(), quantity.sign());
        }
        if let Ok(time) = text.parse::<Timestamp>() {
            assert_eq!(time.to_string().parse::<Timestamp>(), Ok(time));
        }
        if let Ok(time) = text.parse::<MicroTime>() {
            assert_eq!(time.to_string().parse::<MicroTime>(), Ok(time));
        }
    });
}
