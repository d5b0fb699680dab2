mod cluster_mode;
mod flags;
mod reference;
mod variable;
