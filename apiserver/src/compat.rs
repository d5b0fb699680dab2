//! Module paths of release 0.1.0 whose contents have moved. Code in this crate does not use them.

pub use admission::dynamic;
pub use codec;
pub use https::webhook;
pub use registry::{catalog, objects, resources};

/// Now [`crate::transport`].
pub mod connection {
    pub use crate::config::{Bounds, CipherSuites, MinVersion, Protocol};
    pub use crate::transport::*;
}

/// Now [`crate::response`].
pub mod reply {
    pub use crate::flow_state::ClassifiedHeaders;
    pub use crate::response::*;
}

/// Now [`crate::filters`].
pub mod serve {
    pub use crate::filters::Service;
}
