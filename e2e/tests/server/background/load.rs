//! `kind load` checks and reads its arguments as kind does.

use super::Home;

#[test]
fn archives_are_read_and_errors_are_those_of_kind() {
    let home = Home::new();
    let load = "kind load image-archive";
    home.write("a.tar", "image");
    home.fails(&format!("{load} a.tar b.tar"), "ERROR: stat b.tar: no such file or directory\n");
    home.fails(&format!("{load} a.tar"), "ERROR: no nodes found for cluster \"kind\"\n");
    home.ok("kind create cluster");
    home.fails(&format!("{load} a.tar --nodes b"), "ERROR: unknown node: b\n");
    home.fails("kind load docker-image a:1 --nodes b", "ERROR: unknown node: \"b\"\n");
    home.fails(&format!("{load} bin"), "ERROR: failed to load image: read bin: is a directory\n");
    assert!(home.ok(&format!("{load} a.tar 2>&1")).contains("\"a.tar\" is not loaded"));

    home.ok(&format!(
        "{{ head -c 5000000 /dev/zero && touch written; }} | {load} a.tar /dev/stdin"
    ));
    assert!(home.path("written").exists());
}
