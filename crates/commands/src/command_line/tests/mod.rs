mod cluster_mode;
mod flags;
mod reference;
mod released;
mod variable;
