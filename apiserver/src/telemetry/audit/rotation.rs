//! Rotates the audit log by size, and deletes or compresses old backups.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, SyncSender};
use std::thread::{self, JoinHandle};

use api::time::Clock;
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::civil::DateTime;
use jiff::{SignedDuration, Timestamp, tz::TimeZone};
use settings::config::Rotation;

use super::destination::{AuditOutput, file};

/// The format of the UTC timestamp in a backup's name.
const BACKUP_TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S.%3f";
const COMPRESSED: &str = ".gz";

/// A log file that is rotated into backups in the same directory.
pub(super) struct RotatingFile {
    backups: Arc<LogBackups>,
    file: File,
    bytes: u64,
    /// The thread that cleans up backups. `None` until the first rotation.
    cleaner: Option<BackupCleaner>,
}

/// The rotated files of a log.
struct LogBackups {
    path: PathBuf,
    rotation: Rotation,
    clock: Arc<dyn Clock>,
}

/// The thread that deletes and compresses backups. That can take seconds, and must not delay
/// events.
struct BackupCleaner {
    wake: SyncSender<()>,
    thread: JoinHandle<()>,
}

/// A rotated log file.
struct LogBackup {
    path: PathBuf,
    at: Timestamp,
    compressed: bool,
}

impl RotatingFile {
    pub(super) fn new(
        path: PathBuf,
        file: File,
        rotation: Rotation,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Self> {
        let bytes = file.metadata()?.len();
        let backups = Arc::new(LogBackups { path, rotation, clock });
        Ok(Self { backups, file, bytes, cleaner: None })
    }

    fn rotate(&mut self) -> io::Result<()> {
        let path = &self.backups.path;
        match fs::rename(path, self.backups.unused_path()) {
            // Another program moved the file, or the last rotation could not create a new one.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        self.file = file(path)?;
        self.bytes = 0;
        if self.cleaner.is_none() {
            self.cleaner = BackupCleaner::start(Arc::clone(&self.backups))
                .inspect_err(warn_of_failed_cleanup)
                .ok();
        }
        if let Some(cleaner) = &self.cleaner {
            // Ignore a full channel: a cleanup is already scheduled, and it will see this backup.
            let _due = cleaner.wake.try_send(());
        }
        Ok(())
    }

    /// Waits until the backups are deleted and compressed as configured.
    fn wait_for_backup_cleanup(&mut self) {
        if let Some(BackupCleaner { wake, thread }) = self.cleaner.take() {
            drop(wake);
            drop(thread.join());
        }
    }
}

impl Drop for RotatingFile {
    fn drop(&mut self) {
        self.wait_for_backup_cleanup();
    }
}

impl BackupCleaner {
    fn start(backups: Arc<LogBackups>) -> io::Result<Self> {
        let (wake, woken) = mpsc::sync_channel(1);
        let thread = thread::Builder::new().name("audit-backups".to_owned()).spawn(move || {
            for () in &woken {
                if let Err(error) = backups.delete_and_compress() {
                    warn_of_failed_cleanup(&error);
                }
            }
        })?;
        Ok(Self { wake, thread })
    }
}

fn warn_of_failed_cleanup(error: &io::Error) {
    tracing::warn!(%error, "old audit logs could not be deleted or compressed");
}

impl LogBackups {
    fn now(&self) -> Timestamp {
        Timestamp::try_from(self.clock.now()).unwrap_or_default()
    }

    /// An unused backup path for the current file.
    fn unused_path(&self) -> PathBuf {
        let mut at = self.now();
        loop {
            let (stem, extension) = stem_and_extension(&self.path);
            let mut name = stem;
            name.push(format!("-{}", at.strftime(BACKUP_TIME_FORMAT)));
            name.push(extension);
            let path = self.path.with_file_name(name);
            if !path.exists() && !compressed_path(&path).exists() {
                return path;
            }
            at += SignedDuration::from_millis(1);
        }
    }

    /// Deletes and compresses backups, as configured.
    fn delete_and_compress(&self) -> io::Result<()> {
        let Rotation { backups_max, age_days_max, compress, .. } = self.rotation;
        let mut backups = self.backups()?;
        backups.sort_by_key(|backup| std::cmp::Reverse(backup.at));
        let oldest = self.now() - SignedDuration::from_hours(24 * age_days_max);
        for (index, backup) in backups.iter().enumerate() {
            let too_many = backups_max > 0 && index >= backups_max;
            let too_old = age_days_max > 0 && backup.at < oldest;
            if too_many || too_old {
                fs::remove_file(&backup.path)?;
            } else if compress && !backup.compressed {
                compress_file(&backup.path)?;
            }
        }
        Ok(())
    }

    fn backups(&self) -> io::Result<Vec<LogBackup>> {
        let (stem, extension) = stem_and_extension(&self.path);
        let stem = stem.to_string_lossy();
        let extension = extension.to_string_lossy();
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let mut backups = Vec::new();
        for entry in fs::read_dir(folder.unwrap_or(Path::new(".")))? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let plain = name.strip_suffix(COMPRESSED);
            let time = plain
                .unwrap_or(&name)
                .strip_prefix(&*stem)
                .and_then(|rest| rest.strip_prefix('-'))
                .and_then(|rest| rest.strip_suffix(&*extension));
            let at = time.and_then(|time| DateTime::strptime("%Y-%m-%dT%H-%M-%S%.f", time).ok());
            if let Some(at) = at.and_then(|at| TimeZone::UTC.to_timestamp(at).ok()) {
                backups.push(LogBackup { path, at, compressed: plain.is_some() });
            }
        }
        Ok(backups)
    }
}

/// A file's name before its extension, and the extension with its dot.
fn stem_and_extension(path: &Path) -> (OsString, OsString) {
    let stem = path.file_stem().unwrap_or_default().to_owned();
    let mut extension = OsString::new();
    if let Some(given) = path.extension() {
        extension.push(".");
        extension.push(given);
    }
    (stem, extension)
}

/// Appends a suffix to a path.
fn with_suffix(path: &Path, end: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(end);
    name.into()
}

/// The name of the compressed form of a file.
fn compressed_path(path: &Path) -> PathBuf {
    with_suffix(path, COMPRESSED)
}

/// Compresses a file and deletes the original. A complete copy exists at all times.
fn compress_file(path: &Path) -> io::Result<()> {
    let name = compressed_path(path);
    let unfinished = with_suffix(&name, ".part");
    let part = file(&unfinished)?;
    // A crash during an earlier compression may have left a partial file.
    part.set_len(0)?;
    let mut encoder = GzEncoder::new(part, Compression::default());
    io::copy(&mut File::open(path)?, &mut encoder)?;
    encoder.finish()?;
    fs::rename(&unfinished, &name)?;
    fs::remove_file(path)
}

impl AuditOutput for RotatingFile {
    fn write(&mut self, line: &str) -> io::Result<()> {
        let length = line.len() as u64;
        let max = self.backups.rotation.bytes_max;
        if length > max {
            return Err(io::Error::other(format!(
                "write length {length} exceeds maximum file size {max}"
            )));
        }
        if self.bytes + length > max {
            self.rotate()?;
        }
        self.file.write_all(line.as_bytes())?;
        self.bytes += length;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::time::{Duration, SystemTime};

    use parking_lot::Mutex;

    use super::*;

    struct ManualClock(Mutex<SystemTime>);

    impl Clock for ManualClock {
        fn now(&self) -> SystemTime {
            *self.0.lock()
        }
    }

    struct TestLog {
        folder: tempfile::TempDir,
        clock: Arc<ManualClock>,
        rotating: RotatingFile,
    }

    fn log(rotation: Rotation) -> TestLog {
        let folder = tempfile::tempdir().unwrap();
        let begin = SystemTime::UNIX_EPOCH + Duration::from_secs(1_796_000_000);
        let clock = Arc::new(ManualClock(Mutex::new(begin)));
        let path = folder.path().join("sub/audit.log");
        let opened = file(&path).unwrap();
        let rotating = RotatingFile::new(path, opened, rotation, Arc::clone(&clock) as _).unwrap();
        TestLog { folder, clock, rotating }
    }

    impl TestLog {
        fn names(&mut self) -> Vec<String> {
            self.rotating.wait_for_backup_cleanup();
            let read = fs::read_dir(self.folder.path().join("sub")).unwrap();
            let name = |entry: io::Result<fs::DirEntry>| {
                entry.unwrap().file_name().to_string_lossy().into_owned()
            };
            let mut names: Vec<String> = read.map(name).collect();
            names.sort();
            names
        }

        /// The decompressed contents of a backup.
        fn decompressed(&self, name: &str) -> String {
            let file = File::open(self.folder.path().join("sub").join(name)).unwrap();
            let mut text = String::new();
            flate2::read::GzDecoder::new(file).read_to_string(&mut text).unwrap();
            text
        }

        fn advance_clock(&self, wait: Duration) {
            *self.clock.0.lock() += wait;
        }
    }

    const ROTATION: Rotation =
        Rotation { bytes_max: 10, backups_max: 2, age_days_max: 3, compress: false };

    #[test]
    fn a_full_log_is_rotated_to_a_timestamped_backup() {
        let mut log = log(ROTATION);
        log.rotating.write("12345678\n").unwrap();
        log.rotating.write("abcdefgh\n").unwrap();
        assert_eq!(log.names(), ["audit-2026-11-30T00-53-20.000.log", "audit.log"]);
        let now = fs::read_to_string(log.folder.path().join("sub/audit.log")).unwrap();
        assert_eq!(now, "abcdefgh\n");
    }

    #[test]
    fn backups_are_limited_by_count_and_age() {
        let mut log = log(ROTATION);
        for _ in 0..5 {
            log.rotating.write("12345678\n").unwrap();
            log.advance_clock(Duration::from_secs(1));
        }
        assert_eq!(log.names().len(), 3, "{:?}", log.names());
        log.advance_clock(Duration::from_secs(4 * 24 * 3600));
        log.rotating.write("12345678\n").unwrap();
        assert_eq!(log.names().len(), 2, "{:?}", log.names());
    }

    #[test]
    fn backups_with_the_same_timestamp_are_both_kept() {
        let mut log = log(Rotation { backups_max: 0, ..ROTATION });
        for _ in 0..4 {
            log.rotating.write("12345678\n").unwrap();
        }
        assert_eq!(log.names().len(), 4, "{:?}", log.names());
    }

    #[test]
    fn backups_are_compressed_if_compression_is_enabled() {
        let mut log = log(Rotation { compress: true, ..ROTATION });
        log.rotating.write("12345678\n").unwrap();
        log.rotating.write("abcdefgh\n").unwrap();
        assert_eq!(log.names(), ["audit-2026-11-30T00-53-20.000.log.gz", "audit.log"]);
        assert_eq!(log.decompressed("audit-2026-11-30T00-53-20.000.log.gz"), "12345678\n");
    }

    #[test]
    fn lines_are_written_while_a_backup_is_compressed() {
        let mut log = log(Rotation { compress: true, backups_max: 0, ..ROTATION });
        // This backup is a named pipe, so compressing it blocks until the test writes to it.
        let pipe = log.folder.path().join("sub/audit-2026-11-30T00-00-00.000.log");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        for _ in 0..3 {
            log.rotating.write("12345678\n").unwrap();
        }
        fs::write(pipe, "slow").unwrap();
        assert_eq!(log.names().iter().filter(|name| name.ends_with(COMPRESSED)).count(), 3);
    }

    #[test]
    fn compressed_backups_with_the_same_timestamp_are_both_kept() {
        let mut log = log(Rotation { backups_max: 0, compress: true, ..ROTATION });
        for line in ["first\n", "second\n", "third\n"] {
            log.rotating.write(line).unwrap();
        }
        let texts: Vec<_> = log.names()[..2].iter().map(|name| log.decompressed(name)).collect();
        assert_eq!(texts, ["first\n", "second\n"]);
    }

    #[test]
    fn the_partial_file_of_an_interrupted_compression_is_overwritten() {
        let mut log = log(Rotation { compress: true, ..ROTATION });
        let left = "sub/audit-2026-11-30T00-53-20.000.log.gz.part";
        fs::write(log.folder.path().join(left), "something that is longer than the rest").unwrap();
        log.rotating.write("12345678\n").unwrap();
        log.rotating.write("abcdefgh\n").unwrap();
        assert_eq!(log.names(), ["audit-2026-11-30T00-53-20.000.log.gz", "audit.log"]);
        assert_eq!(log.decompressed("audit-2026-11-30T00-53-20.000.log.gz"), "12345678\n");
    }

    #[test]
    fn a_log_that_another_program_moved_is_recreated() {
        let mut log = log(ROTATION);
        log.rotating.write("12345678\n").unwrap();
        fs::remove_file(log.folder.path().join("sub/audit.log")).unwrap();
        log.rotating.write("abcdefgh\n").unwrap();
        let now = fs::read_to_string(log.folder.path().join("sub/audit.log")).unwrap();
        assert_eq!(now, "abcdefgh\n");
    }

    #[test]
    fn a_line_larger_than_the_file_size_limit_is_rejected() {
        let error = log(ROTATION).rotating.write("123456789012\n").unwrap_err();
        assert_eq!(error.to_string(), "write length 13 exceeds maximum file size 10");
    }

    #[test]
    fn an_existing_log_counts_towards_the_size_limit() {
        let mut log = log(ROTATION);
        log.rotating.write("12345678\n").unwrap();
        let path = log.folder.path().join("sub/audit.log");
        let opened = file(&path).unwrap();
        let clock = Arc::clone(&log.clock) as _;
        let mut again = RotatingFile::new(path, opened, ROTATION, clock).unwrap();
        again.write("abc\n").unwrap();
        assert_eq!(log.names().len(), 2);
    }
}
