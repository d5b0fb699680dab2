//! Decoding and encoding of objects in protobuf. The input is a request body.
//!
//! What must hold: encoding a decoded object and decoding it again gives the same value.

use codec::protobuf::known;

use crate::{assert_is_json, bounded};

pub(super) fn run(data: &[u8]) {
    bounded(|| {
        let Ok((kind, object)) = known::read(data, None) else { return };
        assert_is_json(&object);
        // Decoding repairs invalid UTF-8 and the like; later round trips change nothing.
        let written = known::write(&object).expect("its kind has a protobuf form");
        let (kind_again, again) =
            known::read(&written, None).expect("what was written can be read");
        assert_eq!((&kind_again, &again), (&kind, &object));
        assert_eq!(known::write(&again).as_ref(), Some(&written));
    });
}
