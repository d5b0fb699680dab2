//! The `apiserver` program.

/// A write makes thousands of small allocations. A library user keeps its own allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // By default freed memory is kept for a second, and for good if the server is idle by then.
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    apiserver::cli::main()
}
