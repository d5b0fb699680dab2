//! How the CPU time of a list grows with the number of objects.

use std::collections::BTreeSet;

use super::markdown::{self, cell};
use super::shape::Shape;
use super::stored::{self, Collection};
use super::{Failures, Mode, Print, Shapes, catalog};
use crate::error::Error;

const FACTOR: usize = 10;

impl Shapes {
    /// Measures this server's lists of pods and custom resources, then repeats that with ten times
    /// as many objects.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a response is not the expected one.
    pub fn list_growth(&self, print: Print) -> Result<(), Error> {
        let many = FACTOR * self.objects;
        let small = self.growing_lists(self.objects)?;
        let large = self.growing_lists(many)?;
        let collections: BTreeSet<_> = small.iter().filter_map(|shape| shape.needs).collect();

        let mut failures = Failures::default();
        for side in &self.own_sides(&[Mode::Default])? {
            let servers = [side.start()?];
            let running = &servers[0].running;
            let mut costs = |shapes: &[Shape]| -> Vec<_> {
                shapes.iter().map(|shape| self.costs(shape, &servers, &mut failures)[0]).collect()
            };

            stored::prepare(running, collections.iter().copied(), self.objects)?;
            let before = costs(&small);
            for collection in &collections {
                collection.fill(running.target(), self.objects..many, many)?;
            }
            let after = costs(&large);

            let ratio = |row: usize| Some(after[row]? / before[row]?);
            let mut order: Vec<_> = (0..small.len()).collect();
            let rank = |row| ratio(row).unwrap_or(f64::INFINITY);
            order.sort_by(|a, b| rank(*b).total_cmp(&rank(*a)));

            let cells = |row: usize| {
                vec![small[row].name.clone(), cell(before[row]), cell(after[row]), cell(ratio(row))]
            };
            let header = [
                "request".to_owned(),
                format!("{} objects, ms", self.objects),
                format!("{many} objects, ms"),
                "times as much".to_owned(),
            ];
            let rows: Vec<_> = order.into_iter().map(cells).collect();
            print(&markdown::table(&format!("CPU time of a list, {}", side.name), &header, &rows));
        }
        failures.into_result()
    }

    fn growing_lists(&self, pods: usize) -> Result<Vec<Shape>, Error> {
        let mut shapes = catalog::all(pods);
        shapes.retain(|shape| {
            shape.is_list && matches!(shape.needs, Some(Collection::Pods | Collection::Widgets))
        });
        self.select(shapes, |shape| &shape.name)
    }
}
