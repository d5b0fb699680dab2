//! The `apiserver` program.

/// A write makes thousands of small allocations. A library user keeps its own allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // A start returns freed memory at once. For a running server, see `program/free_memory.rs`.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    apiserver::cli::main()
}
