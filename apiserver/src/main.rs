//! The `apiserver` program.

/// A write makes thousands of small allocations. A library user keeps its own allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    apiserver::cli::main()
}
