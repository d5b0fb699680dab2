//! Tests of `apiserver storage`, on stores written by the server's backend.

use storage::sled::tools::read;
use storage::{Backend as _, Change, Key, KeyValue};
use tempfile::TempDir;

use super::*;

/// A data directory with one object, one deleted object and a binary value.
async fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let options = storage::Options::default();
    let store = storage::sled::Sled::open(&folder.path().join(OBJECTS), options).unwrap();
    let values: [(&str, &[u8]); 3] = [
        ("/registry/a", b"{\"a\":1}"),
        ("/registry/b", "{\"b\":\"\u{e9}\\n\"}".as_bytes()),
        ("c", b"\xff"),
    ];
    for (key, value) in values {
        let change = Change::Create { key: Key::new(key), value: value.into() };
        store.commit(change.into()).await.unwrap();
    }
    let change = Change::Delete { key: Key::new("/registry/a"), expected: Revision(2) };
    store.commit(change.into()).await.unwrap();
    folder
}

fn arguments(line: &str, folder: &TempDir) -> Arguments {
    let folder = format!("--data-dir={}", folder.path().display());
    let words = std::iter::once(NAME).chain(line.split(' ')).chain([folder.as_str()]);
    Arguments::read(&parser().try_get_matches_from(words).unwrap()).unwrap()
}

fn done(line: &str, folder: &TempDir, stdin: &[u8]) -> Result<Findings, Exit> {
    run(&arguments(line, folder), &mut &*stdin)
}

fn contents(folder: &TempDir) -> Contents {
    read(&folder.path().join(OBJECTS)).unwrap()
}

#[tokio::test]
async fn export_and_import_preserve_the_revisions_of_objects() {
    let from = folder().await;
    let to = tempfile::tempdir().unwrap();
    let file = from.path().join("export");
    done(&format!("export -f {}", file.display()), &from, b"").unwrap();
    let text = std::fs::read(&file).unwrap();
    let over_the_store = format!("export -f {}", from.path().join(OBJECTS).join("db").display());
    assert!(done(&over_the_store, &from, b"").is_err());
    let findings = done("import -f -", &to, &text).unwrap();
    let Contents { revision, entries } = contents(&to);
    assert_eq!(findings.text, format!("2 keys imported, revision {revision}\n"));
    assert_eq!(entries, contents(&from).entries);
    let findings = done("check", &to, b"").unwrap();
    assert_eq!(
        findings.text,
        format!("2 keys, 2 records, revision {revision}: nothing is broken\n")
    );
    assert!(
        matches!(done("import", &to, &text), Err(Exit::Failure(why)) if why.contains("not empty"))
    );
}

#[tokio::test]
async fn no_revision_is_used_twice_after_an_import_or_an_accepted_loss() {
    let from = folder().await;
    let mut export = Vec::new();
    lines::write(&contents(&from), &mut export).unwrap();
    let write = async |folder: &TempDir| {
        let store = storage::sled::Sled::open(&folder.path().join(OBJECTS), Default::default());
        let change = Change::Create { key: Key::new("new"), value: "1".into() };
        store.unwrap().commit(change.into()).await.unwrap().revision
    };

    let mut used = write(&from).await;
    for _ in 0..2 {
        let to = tempfile::tempdir().unwrap();
        done("import", &to, &export).unwrap();
        assert!(contents(&to).revision > used);
        used = write(&to).await;
    }

    std::fs::remove_file(from.path().join(OBJECTS).join("tip")).unwrap();
    assert!(done("compact", &from, b"").is_err());
    let findings = done("compact --accept-loss", &from, b"").unwrap();
    assert!(findings.text.ends_with("3 keys are left\n"), "{}", findings.text);
    assert!(contents(&from).revision > used);
}

#[tokio::test]
async fn an_incomplete_export_is_rejected_and_imports_nothing() {
    let from = folder().await;
    let to = tempfile::tempdir().unwrap();
    let mut text = Vec::new();
    lines::write(&contents(&from), &mut text).unwrap();
    let text = String::from_utf8(text).unwrap();
    let spoilt = [
        String::new(),
        text[..text.len() - 2].to_owned(),
        text.lines().take(2).map(|line| format!("{line}\n")).collect(),
        text.replace("\"version\":1", "\"version\":2"),
        text.replace("\"base64\"", "\"other\""),
        text.replace("\"modified\":3", "\"modified\":4"),
    ];
    for spoilt in spoilt {
        let refused = done("import", &to, spoilt.as_bytes());
        assert!(matches!(refused, Err(Exit::Failure(_))), "{spoilt}");
        assert_eq!(std::fs::read_dir(to.path()).unwrap().count(), 0, "{spoilt}");
    }
}

#[tokio::test]
async fn a_re_encoded_export_reads_the_same() {
    let expected = contents(&folder().await);
    let mut text = Vec::new();
    lines::write(&expected, &mut text).unwrap();
    let text = String::from_utf8(text).unwrap();
    let windows = format!("\u{feff}{}\r\n", text.replace('\n', "\r\n"));
    let utf_16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [
        text.trim_end().into(),
        text.replace('\n', "\n\n").into_bytes(),
        windows.into_bytes(),
        utf_16,
    ] {
        assert_eq!(lines::read(&mut saved.as_slice()).as_ref(), Ok(&expected));
    }

    let units = format!("\u{feff}{text}").encode_utf16().collect::<Vec<_>>();
    let with_lone_surrogate =
        units.into_iter().map(|unit| if unit == 0xe9 { 0xd83d } else { unit });
    let damaged: Vec<u8> = with_lone_surrogate.flat_map(u16::to_le_bytes).collect();
    let error = lines::read(&mut damaged.as_slice()).unwrap_err();
    assert!(error.contains("invalid UTF-16"), "{error}");
}

#[tokio::test]
async fn compaction_preserves_symlinks_and_unrelated_files() {
    let disk = folder().await;
    let data = tempfile::tempdir().unwrap();
    let store = disk.path().join(OBJECTS);
    let link = data.path().join(OBJECTS);
    std::os::unix::fs::symlink(&store, &link).unwrap();
    std::fs::write(store.join("backup.jsonl"), "mine").unwrap();
    let before = contents(&disk);
    done("compact", &data, b"").unwrap();
    assert!(link.is_symlink());
    assert_eq!(std::fs::read_to_string(store.join("backup.jsonl")).unwrap(), "mine");
    assert_eq!(contents(&disk), before);
}

#[tokio::test]
async fn compaction_preserves_the_contents() {
    let folder = folder().await;
    let before = contents(&folder);
    let findings = done("compact", &folder, b"").unwrap();
    assert!(findings.text.contains(" kB now"), "{}", findings.text);
    assert_eq!(contents(&folder), before);
}

#[tokio::test]
async fn a_non_json_value_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let text = "{\"a\":";
    let entry = KeyValue {
        key: Key::new("/registry/a"),
        value: text.into(),
        created: Revision(2),
        modified: Revision(2),
    };
    let broken = Contents { revision: Revision(2), entries: vec![entry] };
    tools::import(&folder.path().join(OBJECTS), &broken).unwrap();
    let findings = done("check", &folder, b"").unwrap();
    assert!(
        !findings.ok && findings.text.starts_with("the value of /registry/a: EOF"),
        "{findings:?}"
    );
}

#[test]
fn a_task_is_required() {
    let matches = parser().try_get_matches_from([NAME]).unwrap();
    assert!(
        matches!(Arguments::read(&matches), Err(Exit::Failure(why)) if why.contains("compact"))
    );
    let folder = tempfile::tempdir().unwrap();
    for line in ["check", "export", "compact"] {
        let refused = done(line, &folder, b"");
        assert!(matches!(refused, Err(Exit::Failure(why)) if why.contains("there is no store")));
    }
}
