//! Items for the other crates of the workspace. They may change in any commit.
