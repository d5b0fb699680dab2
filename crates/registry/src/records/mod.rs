//! The formats of data that a server writes to disk and that a command reads later.

pub mod layout;
pub mod stranded;
pub mod writes;
