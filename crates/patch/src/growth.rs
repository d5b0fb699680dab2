//! Tests how work grows with input size by counting instructions, which machine load cannot skew.

use std::process::Command;

/// The environment variable that passes the input size to the test process under Valgrind.
const SIZE: &str = "COUNTED_INPUT_SIZE";

/// Runs `work` on an input of `size`. With Valgrind on the `PATH`, it also reruns the calling test
/// on small inputs, and fails if eight times the input takes over twelve times the instructions.
/// That leaves room for sorting, whereas quadratic code approaches 64 times.
pub(crate) fn assert_about_linear(size: usize, work: impl Fn(usize)) {
    if let Ok(size) = std::env::var(SIZE) {
        return work(size.parse().unwrap());
    }

    if !eventually::skip_without("valgrind") {
        // Subtracting the count for a tiny input removes the cost of starting the process.
        let [start, small, large] = [10, 10 + 250, 10 + 8 * 250].map(instructions);
        let small = small - start;
        let large = large - start;
        assert!(large > 4 * small, "the work ignores its size: {small}, then {large} instructions");
        assert!(large <= 12 * small, "8 times the input: {small}, then {large} instructions");
    }

    work(size);
}

fn instructions(size: usize) -> u64 {
    let output = Command::new("valgrind")
        .args(["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/stdout"])
        .arg(std::env::current_exe().unwrap())
        .args(["--include-ignored", "--exact", std::thread::current().name().unwrap()])
        .env(SIZE, size.to_string())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let counts = String::from_utf8_lossy(&output.stdout);
    counts.lines().find_map(|line| line.strip_prefix("summary: ")).unwrap().parse().unwrap()
}
