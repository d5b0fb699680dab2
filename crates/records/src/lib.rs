//! What a server leaves on disk and a command reads later.

pub mod layout;
pub mod stranded;
pub mod writes;
