//! Compares the cost of the same writes in a small and a large cluster.

use super::driver::{self, Driver};
use super::table::{Figure, Unit};
use super::{Encoding, Size};
use crate::error::Error;
use crate::harness::{Folder, Program};

/// The maximum number of creates, and of patches, that are measured at each size.
const WRITES: usize = 2_000;

/// The measurements at one cluster size.
struct CostsAtSize {
    create: f64,
    patch: f64,
    /// Resident memory with all nodes watching.
    kilobytes: u64,
}

pub(super) fn run(
    program: &Program,
    size: Size,
    base: usize,
    encoding: Encoding,
) -> Result<Vec<Figure>, Error> {
    let pods = size.pods;
    if base >= pods {
        return Err(Error::program(
            "the benchmark",
            format!("{pods} pods are no more than {base}"),
        ));
    }

    let folder = Folder::new()?;
    let mut driver = Driver::new(driver::start(program, folder.path(), size)?, size, encoding)?;
    let writes = WRITES.min(base).min(pods - base);
    let small = grow(&mut driver, 0, base, writes)?;
    let large = grow(&mut driver, base, pods, writes)?;

    let compared = |name: &str, small: f64, large: f64| {
        let growth = if small > 0.0 { large / small } else { f64::NAN };
        [
            Figure::new(format!("{name} at {base} pods"), small, Unit::ProcessorMilliseconds),
            Figure::new(format!("{name} at {pods} pods"), large, Unit::ProcessorMilliseconds),
            Figure::new(format!("{name}, large over small"), growth, Unit::Ratio),
        ]
    };

    let for_a_pod = large.kilobytes.saturating_sub(small.kilobytes) as f64 / (pods - base) as f64;
    let mut figures = Vec::from(compared("create", small.create, large.create));
    figures.extend(compared("watched patch", small.patch, large.patch));
    figures.extend([
        Figure::memory(format!("memory at {base} pods"), small.kilobytes),
        Figure::memory(format!("memory at {pods} pods"), large.kilobytes),
        Figure::new("memory for a pod", for_a_pod, Unit::Kilobytes),
        Figure::memory("memory, peak", driver.running.peak_kilobytes()),
    ]);
    Ok(figures)
}

/// Grows the cluster to `to` pods, and measures the last `writes` creates. Then measures as many
/// patches while all nodes watch.
fn grow(driver: &mut Driver, from: usize, to: usize, writes: usize) -> Result<CostsAtSize, Error> {
    driver.create_pods(from..to - writes)?;
    let create = driver.create_pods(to - writes..to)?;
    let mut watchers = driver.watch_nodes(writes)?;
    let patch = driver.patch_pods(writes, &mut watchers)?;
    Ok(CostsAtSize { create, patch, kilobytes: driver.running.resident_kilobytes() })
}
