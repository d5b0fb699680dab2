//! The `apiserver` program.

/// mimalloc is used because an API write makes thousands of small allocations. It is set in the
/// binary, so that users of the library keep their own allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // During startup, return freed memory to the OS at once. `program/serve.rs` turns on a delay
    // once it has started a server.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    apiserver::cli::main()
}
