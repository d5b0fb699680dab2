//! Has the linker put the functions of `layout/used.txt` side by side in a release build.
//!
//! The kernel maps a program in pieces of 64 KiB or more, so that the fifth of the code that a
//! server runs keeps nearly all of it in memory if it is spread out. Names that are gone match
//! nothing: a list that is out of date costs some memory and speed, and nothing else.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

const USED: &str = "layout/used.txt";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={USED}");
    if variable("PROFILE") != "release" || variable("CARGO_CFG_TARGET_OS") != "linux" {
        return Ok(());
    }
    let out = PathBuf::from(variable("OUT_DIR"));
    let path = out.join("layout.ld");
    fs::write(&path, script(&fs::read_to_string(USED)?))?;
    let argument = format!("-T{}", path.display());
    if links_with(&argument, &out)? {
        println!("cargo::rustc-link-arg-bins={argument}");
    }
    Ok(())
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}

/// A linker script with one run of functions for each paragraph of the list, and then the rest.
fn script(used: &str) -> String {
    let runs = used.split("\n\n").map(|paragraph| {
        let names = paragraph.lines().filter(|line| !line.starts_with('#'));
        let sections: Vec<_> =
            names.map(|name| format!(".text.{name} .text.unlikely.{name}")).collect();
        format!("*({})\n", sections.join("\n"))
    });
    let runs: String = runs.collect();
    format!("SECTIONS {{ .text : {{\n{runs}*(.text .text.*)\n}} }} INSERT AFTER .init;\n")
}

/// Whether the linker in use takes the argument: lld and GNU ld do, gold and mold know no `INSERT`.
fn links_with(argument: &str, out: &Path) -> io::Result<bool> {
    let source = out.join("empty.rs");
    fs::write(&source, "fn main() {}")?;
    let mut rustc = Command::new(variable("RUSTC"));
    rustc.arg(source).arg("--out-dir").arg(out).args(["--target", &variable("TARGET")]);
    rustc.args(variable("CARGO_ENCODED_RUSTFLAGS").split_terminator('\x1f'));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    Ok(rustc.arg(format!("-Clink-arg={argument}")).output()?.status.success())
}
