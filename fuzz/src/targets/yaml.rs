//! YAML round trips.
//!
//! What must hold: encoding a parsed document and parsing it again gives the same value.

use codec::yaml;

use crate::bounded;

pub(super) fn run(data: &[u8]) {
    bounded(|| {
        let Ok(document) = yaml::read(data) else { return };
        let value = document.tree.into_value();
        let written = yaml::to_vec(&value);
        let again = yaml::read(&written).map(|again| again.tree.into_value());
        assert_eq!(again.as_ref(), Ok(&value), "{}", String::from_utf8_lossy(&written));
        assert_eq!(yaml::to_vec(&value), written);
    });
}
