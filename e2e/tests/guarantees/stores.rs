//! A store that opened before a command still opens after it, with all its objects. A store that
//! did not open is left unchanged.
//!
//! The rows with a small disk run only where a user can mount a file system.

#![cfg(target_os = "linux")]

mod machine;
mod restores;
mod samples;

use std::path::{Path, PathBuf};
use std::process::Output;

use self::StoreCommand::{Check, Compact, Export, Mistake, Start};
use self::machine::FreeSpace::{
    Ample, ForNoCopy, ForNoCopyInMemory, ForNoCopyWithoutProc, ForOneCopy, NotOneByte, OnlyInTmp,
};
use self::machine::{FreeSpace, StoreSandbox, can_mount, killing_library};
use self::samples::StoreHealth::{Broken, Intact};
use self::samples::{Sample, offsets, read_files};

const SEGMENT_BYTES: usize = 2 << 20;

#[derive(Debug, Clone, Copy, PartialEq)]
enum StoreCommand {
    Start,
    Export,
    Check,
    Compact,
    /// A script whose last command must be refused.
    Mistake(&'static str),
}

impl StoreCommand {
    fn command(self) -> &'static str {
        match self {
            Start => r#""$SERVER" run --data-dir=data -- true"#,
            Export => r#""$SERVER" storage export"#,
            Check => r#""$SERVER" storage check"#,
            Compact => r#""$SERVER" storage compact"#,
            Mistake(script) => script,
        }
    }
}

const MISTAKES: [StoreCommand; 3] = [
    Mistake(r#""$SERVER" storage export -f data/objects/db"#),
    Mistake(
        r#"mv data/objects/db log; ln -s "$PWD/log" data/objects/db; "$SERVER" storage export -f log"#,
    ),
    Mistake(r#""$SERVER" storage export -f saved; "$SERVER" storage import -f saved"#),
];

struct CommandRow<'a> {
    sample: &'a Sample,
    room: FreeSpace,
    action: StoreCommand,
    /// Whether the command is also killed before each rename, removal and sync of the store's own
    /// files.
    is_killed: bool,
}

#[test]
fn no_command_makes_a_store_worse() {
    let healthy = Sample::written();
    let released = Sample::released("release-0.1.8");
    let copied_over = Sample::released("release-0.1.7/refreshed");
    let with_blobs = Sample::released("release-0.1.6/blobs");
    let unused_bit = healthy.with("a flipped unused bit", Intact, "db", |log| {
        let offset = offsets(log, "/registry/")[0];
        log[offset] ^= 1;
    });
    let used_bit = healthy.with("a flipped bit in an object", Broken, "db", |log| {
        let offset = offsets(log, "/shop/newest").pop().unwrap();
        log[offset] ^= 1;
    });
    let zeroed = healthy.with("a zeroed segment", Broken, "db", |log| log[..SEGMENT_BYTES].fill(0));
    let cut_short =
        healthy.with("a log that is cut short", Broken, "db", |log| log.truncate(1 << 20));
    let released_cut_short = released.with("", Broken, "db", |log| log.truncate(log.len() / 2));

    let marker = "db.rewrite/THE-SERVER-DELETES-THIS-DIRECTORY";
    let dead_rewrite = unused_bit
        .with("", Intact, "db.rewrite/db", |log| log.resize(12 << 20, 1))
        .with("damage and a dead rewrite", Intact, marker, Vec::clear);
    let variants = [
        healthy.without("a removed tip", Broken, "tip"),
        cut_short.without("an interrupted copy", Broken, "tip"),
        released_cut_short.without("a release's interrupted copy", Broken, "tip"),
        released.with("a release's store with an empty tip", Intact, "tip", Vec::clear),
        released_cut_short.with(
            "a release's copy that ran out of space",
            Broken,
            "tip",
            Vec::clear,
        ),
        healthy.with("a damaged segment header", Intact, "db", |log| log[5] ^= 1),
        healthy.with("a damaged snapshot", Intact, "snap.", |snapshot| snapshot[9] ^= 1),
        healthy.with(
            "an unfinished snapshot",
            Intact,
            "snap.0000000000FFFFFF.generating",
            Vec::clear,
        ),
        healthy.with("an unfinished swap", Intact, "db.rewritten", |log| {
            log.extend(&released.files[Path::new("db")]);
        }),
        healthy.with("a copy of the user", Intact, "db.trial/db", |log| {
            log.extend(&released.files[Path::new("db")]);
        }),
        healthy.with("an unfinished blob", Intact, "blobs/99999999", |blob| blob.push(1)),
        healthy.with("a file of the user", Intact, "notes", |notes| notes.push(b'a')),
        cut_short.with("a copy that ran out of space", Broken, "tip", Vec::clear),
        cut_short,
        healthy.with("an empty log", Broken, "db", Vec::clear),
        healthy.with("a damaged tip", Broken, "tip", |tip| tip[7] ^= 1),
        healthy.with("damaged settings", Broken, "conf", |settings| settings[14] ^= 1),
        with_blobs.with("a blob that is cut short", Broken, "blobs/", |blob| blob.truncate(9)),
        with_blobs.with("a zeroed segment that was reused", Broken, "db", |log| {
            log[..SEGMENT_BYTES].fill(0);
        }),
        with_blobs.with("a log without its last segment", Broken, "db", |log| {
            log.truncate(7 * SEGMENT_BYTES);
        }),
        with_blobs.without("lost blobs whose records are also in the log", Intact, "blobs/"),
        zeroed.with("a zeroed segment and a damaged snapshot", Broken, "snap.", |snapshot| {
            snapshot[9] ^= 1;
        }),
    ];

    let mut rows = Vec::new();
    let mut add = |sample, rooms: &[FreeSpace], actions: &[StoreCommand], is_killed| {
        for &room in rooms {
            rows.extend(actions.iter().map(|&action| CommandRow {
                sample,
                room,
                action,
                is_killed,
            }));
        }
    };
    add(&healthy, &[Ample], &[Compact], true);
    add(&unused_bit, &[ForOneCopy], &[Compact], true);
    add(&copied_over, &[ForNoCopy], &[Start], true);
    for sample in [&healthy, &unused_bit, &used_bit] {
        add(sample, &[Ample, ForNoCopy], &[Start, Export, Check], false);
        add(sample, &[ForNoCopy, NotOneByte], &[Compact], false);
    }
    add(&healthy, &[NotOneByte], &[Start, Export], false);
    add(&unused_bit, &[ForOneCopy], &[Start, Export], false);
    add(&copied_over, &[Ample], &[Start, Export, Check], false);
    add(&released, &[ForNoCopy], &[Start, Compact], false);
    add(&with_blobs, &[ForOneCopy], &[Compact], false);
    add(&with_blobs, &[ForNoCopy], &[Start, Export], false);
    add(&zeroed, &[ForNoCopy], &[Start, Export, Check, Compact], false);
    for sample in [&healthy, &copied_over, &with_blobs, &zeroed, &used_bit] {
        add(sample, &[ForNoCopyInMemory], &[Start, Export], false);
    }
    add(&dead_rewrite, &[ForNoCopyWithoutProc], &[Compact], false);
    // Only `compact` is tried on the variants: a start opens the store in the same way, but is
    // slower.
    for sample in &variants {
        add(sample, &[Ample, ForNoCopy], &[Compact], false);
        if sample.health == Broken {
            add(sample, &[ForNoCopyInMemory], &[Compact], false);
        }
    }
    add(&healthy, &[Ample], &MISTAKES, false);

    let folder = tempfile::tempdir().unwrap();
    if !can_mount(folder.path()) {
        eventually::skip("some rows need a small disk, and `unshare -rm` cannot mount one");
        rows.retain(|row| row.room == Ample);
    }
    let library = killing_library(folder.path());
    let run = |rows: &[CommandRow<'_>]| {
        Vec::from_iter(rows.iter().filter_map(|row| row.failure(&library)))
    };
    let (killed, others): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row.is_killed);
    let failures = std::thread::scope(|scope| {
        let killing = scope.spawn(|| run(&killed));
        [run(&others), killing.join().unwrap()].concat()
    });
    assert!(failures.is_empty(), "{} rows fail:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn every_command_refuses_an_interrupted_copy_and_names_the_way_to_accept_the_loss() {
    let cut_short = Sample::released("release-0.1.8")
        .with("", Broken, "db", |log| log.truncate(log.len() / 2))
        .without("an interrupted copy", Broken, "tip");
    let machine = StoreSandbox::with(&cut_short);
    let remedy = "storage compact --accept-loss --data-dir=data";
    for action in [Start, Export, Check, Compact] {
        let output = machine.run(Ample, action.command());
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(remedy), "{action:?}: {output:?}");
    }

    let output = machine.run(Ample, &format!(r#""$SERVER" {remedy} && {}"#, Start.command()));
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_first_start_or_an_import_that_is_killed_at_any_step_can_be_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let library = killing_library(folder.path());
    let sample = Sample::released("release-0.1.8");
    let import = r#""$SERVER" storage import -f saved"#;
    for command in [Start.command(), import] {
        for step in 1.. {
            let machine = StoreSandbox::with(&sample);
            std::fs::write(machine.path("saved"), &sample.export).unwrap();
            let kill = format!("LD_PRELOAD='{}' KILL_AT_STEP={step}", library.display());
            let output = machine.run(Ample, &format!("rm -r data/objects/*; {kill} {command}"));
            if output.status.success() {
                assert!(step > 1, "it was never killed");
                break;
            }

            // A second import is refused if the first has already installed its log.
            let repeated = machine.run(Ample, command);
            let export = machine.run(Ample, Export.command());
            let is_whole = if command == import {
                sample.is_whole_after_start(&String::from_utf8_lossy(&export.stdout))
            } else {
                repeated.status.success() && export.status.success()
            };
            assert!(is_whole, "{command}, step {step}: {repeated:?}");
        }
    }
}

#[test]
fn a_killed_command_leaves_no_object_in_the_temporary_directory() {
    let folder = tempfile::tempdir().unwrap();
    if !can_mount(folder.path()) {
        return eventually::skip("needs a small disk, and `unshare -rm` cannot mount one");
    }
    let sample = Sample::released("release-0.1.8");
    if StoreSandbox::with(&sample).run(Ample, "stat -f -c %T tmp").stdout == b"tmpfs\n" {
        return eventually::skip("needs a temporary directory that is not in memory");
    }
    let library = killing_library(folder.path());
    let library = library.display();
    for action in [Start, Export] {
        let machine = StoreSandbox::with(&sample);
        let command = action.command();
        let script = format!(r#"LD_PRELOAD='{library}' KILL_BELOW="$TMPDIR" {command}"#);
        let output = machine.run(OnlyInTmp, &script);
        assert_eq!(output.status.code(), Some(137), "{output:?}");
        let found = machine.run(Ample, "grep -rl /registry/ tmp");
        assert_eq!(String::from_utf8_lossy(&found.stdout), "", "{action:?}");
        let output = machine.run(OnlyInTmp, command);
        assert!(output.status.success(), "{output:?}");
    }
}

/// If a store has blob files, a start must not make its trial copy in the temporary directory.
/// While sled reads the copy, sled writes objects into new blob files beside it.
#[test]
fn a_start_tries_a_store_with_blob_files_in_no_temporary_directory() {
    let folder = tempfile::tempdir().unwrap();
    let library = killing_library(folder.path());
    let sample = Sample::released("release-0.1.6/blobs");
    let machine = StoreSandbox::with(&sample);
    // With all these names taken, the trial copy cannot be made beside the log.
    let script = format!(
        r#"(cd data/objects; touch db.trial db.trial-2 db.trial-3)
        LD_PRELOAD='{}' KILL_BELOW="$TMPDIR/apiserver-store-" {}"#,
        library.display(),
        Start.command()
    );
    let output = machine.run(Ample, &script);
    assert!(output.status.success(), "{output:?}");
    let export = machine.run(Ample, Export.command()).stdout;
    assert!(sample.is_whole_after_start(&String::from_utf8_lossy(&export)));
}

impl CommandRow<'_> {
    fn failure(&self, library: &Path) -> Option<String> {
        let result = if self.is_killed { self.kill_at_each_step(library) } else { self.run() };
        let why = result.err()?;
        Some(format!(
            "{}, room {:?}, {:?}: {}",
            self.sample.name,
            self.room,
            self.action,
            why.trim()
        ))
    }

    fn run(&self) -> Result<(), String> {
        let machine = StoreSandbox::with(self.sample);
        self.check_outcome(&machine, &machine.run(self.room, self.action.command()))
    }

    fn kill_at_each_step(&self, library: &Path) -> Result<(), String> {
        let command = self.action.command();
        let library = library.display();
        let mut step = 1;
        loop {
            let machine = StoreSandbox::with(self.sample);
            let script = format!("LD_PRELOAD='{library}' KILL_AT_STEP={step} {command}");
            let output = machine.run(self.room, &script);
            // A shell reports SIGKILL as 137.
            if output.status.code().is_some_and(|code| code != 137) {
                self.check_outcome(&machine, &output)?;
                return require(step > 1, "it was never killed");
            }
            let checked = self.check_whole(&machine, self.room);
            checked.map_err(|why| format!("killed at step {step}, {why}"))?;
            step += 1;
        }
    }

    /// Whether the command must succeed or must fail. `None` if the disk is so full that either may
    /// happen.
    fn must_succeed(&self) -> Option<bool> {
        match (self.sample.health, self.room, self.action) {
            (Broken, ..) | (.., Mistake(_)) => Some(false),
            (.., Export | Check) => Some(true),
            (_, NotOneByte, _) => None,
            _ => Some(true),
        }
    }

    fn check_outcome(&self, machine: &StoreSandbox, output: &Output) -> Result<(), String> {
        let before = &self.sample.files;
        let after = read_files(&machine.path("data/objects"));

        // Unchanged files need not be opened again, because other rows show that they open.
        if after != *before {
            require(self.sample.health != Broken, "the broken store was changed")?;
            self.check_whole(machine, Ample)?;
            let reads_a_copy =
                matches!(self.action, Export | Check) && self.room != ForNoCopyInMemory;
            require(!reads_a_copy && self.must_succeed() != Some(false), "its files were changed")?;
        }

        let has_succeeded = output.status.success();
        require(
            self.must_succeed()
                .is_none_or(|expected| output.status.code() == Some((!expected).into())),
            &format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr)),
        )?;
        if !has_succeeded {
            return require(
                before.keys().all(|file| after.contains_key(file)),
                "a file was removed",
            );
        }

        let users_files = ["notes", "db.rewritten", "db.trial/db"].map(Path::new);
        let is_kept = |file: &&Path| after.get(*file) == before.get(*file);
        require(users_files.iter().all(is_kept), "the user's file was changed")?;
        require(read_files(&machine.path("tmp")).is_empty(), "a temporary file is left")?;

        match self.action {
            Export => require(output.stdout == self.sample.export.as_bytes(), "the export differs"),
            Compact => {
                // A damaged file that might be the user's is kept under a name with `kept-`.
                let is_saved = |file: &Path| {
                    file.to_string_lossy().contains("kept-")
                        && before.values().any(|content| *content == after[file])
                };
                let files = after.keys().map(PathBuf::as_path).filter(|file| *file != ".gitignore");
                let names: Vec<_> =
                    files.filter(|file| !users_files.contains(file) && !is_saved(file)).collect();
                require(
                    names == ["conf", "db", "tip"].map(Path::new),
                    &format!("it leaves {names:?}"),
                )
            }
            _ => Ok(()),
        }
    }

    fn check_whole(&self, machine: &StoreSandbox, room: FreeSpace) -> Result<(), String> {
        let output = machine.run(room, Export.command());
        let error = String::from_utf8_lossy(&output.stderr);
        require(output.status.success(), &format!("the store no longer opens: {error}"))?;
        let export = String::from_utf8_lossy(&output.stdout);
        let is_whole = match self.action {
            Start => self.sample.is_whole_after_start(&export),
            _ => export == self.sample.export,
        };
        require(is_whole, "the store has other objects or revisions")
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}
