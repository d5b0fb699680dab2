//! The CPU time, memory and disk space of a server whose objects are patched continuously.

use super::markdown::{self, number};
use super::session::Session;
use super::side::Side;
use super::{Failures, Mode, Print, Shapes, objects};
use crate::bench::common::USER;
use crate::error::Error;
use crate::harness::all_at_once;
use crate::usage::folder_bytes;

const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const CLIENTS: usize = 4;

struct SecretLoad {
    name: &'static str,
    secrets: usize,
    bytes: usize,
    /// The number of patches, as a multiple of `--stored`.
    length: usize,
}

const LOADS: [SecretLoad; 3] = [
    SecretLoad { name: "100 Secrets of 5 kB", secrets: 100, bytes: 5_000, length: 8 },
    SecretLoad { name: "1,000 Secrets of 20 kB", secrets: 1_000, bytes: 20_000, length: 8 },
    SecretLoad { name: "4 Secrets of 400 kB", secrets: 4, bytes: 400_000, length: 1 },
];

impl Shapes {
    /// Measures each server while clients patch a fixed set of Secrets in rotation.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a request fails.
    pub fn busy_store(&self, print: Print) -> Result<(), Error> {
        let mut sides = self.own_sides(&[Mode::Default])?;
        sides.extend(self.reference_side());
        let mut rows = Vec::new();
        let mut failures = Failures::default();
        for load in self.select(LOADS.into(), |load| load.name)? {
            for side in &sides {
                let row = load.measure(side, load.length * self.objects);
                rows.extend(failures.note(load.name, &side.name, row));
            }
        }

        let header = [
            "objects",
            "server",
            "patches",
            "CPU time of a patch, ms",
            "peak memory, MB",
            "peak disk space, MB",
        ];
        print(&markdown::table("A busy store", &header, &rows));
        failures.into_result()
    }
}

impl SecretLoad {
    fn measure(&self, side: &Side, patches: usize) -> Result<Vec<String>, Error> {
        let server = side.start()?;
        server.running.wait_and_grant_access()?;
        let target = server.running.target();
        let folder = server.folder.path();

        let mut session = Session::new(target, USER, 0);
        for index in 0..self.secrets {
            session.create(SECRETS, &objects::secret(index, self.bytes))?;
        }

        let stopwatch = server.running.stopwatch()?;
        let disk_peaks = all_at_once(0..CLIENTS, |client| {
            let mut session = Session::new(target, USER, client);
            (client..patches).step_by(CLIENTS).try_fold(0, |peak: u64, patch| {
                session.label(&format!("{SECRETS}/{}", objects::name(patch % self.secrets)))?;
                Ok(peak.max(folder_bytes(folder).map_err(Error::file(folder))?))
            })
        });
        let disk_peaks = disk_peaks.into_iter().collect::<Result<Vec<_>, Error>>()?;

        Ok(vec![
            self.name.to_owned(),
            side.name.clone(),
            patches.to_string(),
            number(stopwatch.used()?.as_secs_f64() * 1e3 / patches as f64),
            number(server.running.peak_kilobytes() as f64 / 1_024.0),
            number(disk_peaks.into_iter().max().unwrap_or_default() as f64 / 1_048_576.0),
        ])
    }
}
