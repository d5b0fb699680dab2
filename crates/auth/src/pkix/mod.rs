//! Parses certificates, certificate requests and public keys. The parser follows Go's
//! `crypto/x509`, but is stricter in a few places. For example, it rejects data after the last
//! field of a structure.
//!
//! The `der` crate decodes single elements. The structures are parsed here and not by `x509-cert`,
//! because that crate sorts the attributes of a name, which can change the user name. It also
//! rejects certificates that Go creates and accepts, such as those with a `notBefore` before 1970.

mod alt_name;
mod certificate;
mod elements;
mod extensions;
mod key;
mod name;
mod request;
mod signature;
mod time;

pub use alt_name::{AltName, Mailbox, Subtree, is_domain};
pub use certificate::Certificate;
pub use extensions::{ANY_POLICY, Extensions, NameConstraints, Policies, Purposes};
pub use key::{Curve, Key, KeyInfo, rsa_modulus};
pub use name::{Attribute, Name};
pub use request::{Request, RequestError};
pub use signature::{SignatureError, Signed};

/// A parse error, mostly with Go's message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// A structure cannot be read. Go may accept it, because it ignores some surplus data.
    #[error("x509: {0}")]
    Unreadable(&'static str),
    /// A field has a value that Go rejects too, such as a negative serial number.
    #[error("x509: {0}")]
    Forbidden(&'static str),
}
