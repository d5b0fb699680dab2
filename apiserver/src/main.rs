//! The `apiserver` program.

/// mimalloc is used because an API write makes thousands of small allocations. It is set in the
/// binary, so that users of the library keep their own allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // Return freed memory to the OS at once. `program/free_memory.rs` turns on a delay for the
    // commands that start a server.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    apiserver::cli::main()
}
