mod cluster_mode;
mod examples;
mod flags;
mod reference;
mod released;
mod variable;
