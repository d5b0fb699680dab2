//! The `apiserver storage` commands, on a store that a server wrote.

use e2e::server::Backend;

use crate::config_maps::{create, delete, names};
use crate::support::{launch, start};

#[test]
fn a_store_can_be_checked_compacted_exported_and_imported() {
    let folder = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    let launch_one = launch(folder.path(), Backend::Sled);
    let server = start(&launch_one);
    for number in 0..10 {
        assert_eq!(create(&server, &format!("n{number}"), 100_000).0, 201);
    }
    for number in 1..10 {
        assert_eq!(delete(&server, &format!("n{number}")), 200);
    }

    let storage = |words: &[&str], data: &str| {
        let flag = format!("--data-dir={data}");
        let words: Vec<_> =
            ["storage"].iter().chain(words).copied().chain([flag.as_str()]).collect();
        launch_one.run_to_end(&words).unwrap()
    };
    let data = folder.path().join("data").display().to_string();
    let in_use = storage(&["check"], &data);
    assert_eq!(in_use.status.code(), Some(1));
    assert_eq!(in_use.stderr.lines().count(), 1, "{in_use:?}");
    assert!(in_use.stderr.contains("in use by another process; stop the server"), "{in_use:?}");
    drop(server);

    let checked = storage(&["check"], &data);
    assert!(checked.stdout.ends_with("nothing is broken\n"), "{checked:?}");
    let compacted = storage(&["compact"], &data);
    assert_eq!(compacted.status.code(), Some(0), "{compacted:?}");

    let exported = storage(&["export"], &data);
    assert_eq!(exported.status.code(), Some(0), "{exported:?}");
    let file = folder.path().join("export.jsonl");
    std::fs::write(&file, &exported.stdout).unwrap();

    let to = copy.path().join("data").display().to_string();
    let imported = storage(&["import", "-f", &file.display().to_string()], &to);
    assert!(imported.stdout.contains("keys imported"), "{imported:?}");
    // The header differs, because an import raises the store's revision.
    assert!(storage(&["export"], &to).stdout.lines().skip(1).eq(exported.stdout.lines().skip(1)));
    let checked = storage(&["check"], &to);
    assert_eq!(checked.status.code(), Some(0), "{checked:?}");

    for folder in [folder.path(), copy.path()] {
        let server = start(&launch(folder, Backend::Sled));
        assert_eq!(names(&server), ["n0"]);
    }
}
