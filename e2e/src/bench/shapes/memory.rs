//! The memory that concurrent lists add, and the memory of a stored pod.

use std::time::Duration;

use super::form::TABLE;
use super::markdown::{self, cell, number};
use super::session::Session;
use super::shape::{Shape, Stored};
use super::side::Side;
use super::stored::{self, Collection};
use super::{Failures, Mode, Print, Shapes, catalog};
use crate::bench::common::USER;
use crate::error::Error;
use crate::harness::{Running, all_at_once};

/// By default, how long clients wait before they read a list, so that all lists are in progress at
/// the same time even if the server is fast.
const READ_DELAY: Duration = Duration::from_millis(250);

impl Shapes {
    /// Measures how much this server's memory grows while it sends concurrent lists of each shape.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a response is not the expected one.
    pub fn list_memory(&self, print: Print) -> Result<(), Error> {
        let mut shapes = catalog::all(self.objects);
        shapes.retain(|shape| shape.is_list);
        let shapes = self.select(shapes, |shape| &shape.name)?;

        let mut failures = Failures::default();
        let mut header = vec!["request".to_owned()];
        let mut rows: Vec<_> = shapes.iter().map(|shape| (shape, Vec::new())).collect();
        for side in &self.own_sides(&[Mode::Default])? {
            header.push(format!("{}, MB", side.name));
            let mut server = side.start()?;
            let collections = shapes.iter().filter_map(|shape| shape.needs);
            stored::prepare(&server.running, collections, self.objects)?;
            for (shape, megabytes) in &mut rows {
                // Restart, because reusing memory that an earlier row freed would hide this row's.
                server = server.restart()?;
                let added = self.added_megabytes(shape, &server.running);
                megabytes.push(failures.note(&shape.name, &side.name, added));
            }
        }

        let rank = |megabytes: &[Option<f64>]| megabytes[0].unwrap_or(f64::INFINITY);
        rows.sort_by(|a, b| rank(&b.1).total_cmp(&rank(&a.1)));
        let cells = |(shape, megabytes): (&Shape, Vec<_>)| {
            std::iter::once(shape.name.clone()).chain(megabytes.into_iter().map(cell)).collect()
        };

        let title = format!("Memory that {} concurrent lists add at their peak", self.connections);
        print(&stored::describe(self.objects));
        print(&markdown::table(&title, &header, &rows.into_iter().map(cells).collect::<Vec<_>>()));
        failures.into_result()
    }

    fn added_megabytes(&self, shape: &Shape, running: &Running) -> Result<f64, Error> {
        let target = running.target();
        if let Some(collection) = shape.needs {
            collection.wait_until_served(target)?;
        }

        let delay = self.each.unwrap_or(READ_DELAY);
        // Give the server time to free the memory that it needed only during start-up.
        std::thread::sleep(delay);
        running.reset_server_peak()?;
        let before = running.server_kilobytes("VmRSS");

        let outcomes = all_at_once(0..self.connections, |number| {
            let mut session = Session::new(target, USER, number);
            session.read_delay = delay;
            session.checks_bodies = number == 0;
            shape.send(&mut session)
        });
        outcomes.into_iter().collect::<Result<(), _>>()?;
        Ok(running.server_kilobytes("VmHWM").saturating_sub(before) as f64 / 1_024.0)
    }

    /// Measures this server's memory for a stored pod, before and after `kubectl get` has read it.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a response is not the expected one.
    pub fn pod_memory(&self, print: Print) -> Result<(), Error> {
        let pods = 10 * self.objects;
        let sides = self.own_sides(&[Mode::Default])?;
        let rows = sides.iter().map(|side| self.kilobytes_of_a_pod(side, pods));
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        let header = ["server", "stored, kB", "after it was read as a Table, kB"];
        print(&markdown::table(&format!("Memory for one of {pods} pods"), &header, &rows));
        Ok(())
    }

    fn kilobytes_of_a_pod(&self, side: &Side, pods: usize) -> Result<Vec<String>, Error> {
        let server = side.start()?;
        let target = server.running.target();
        let resident = || {
            // Time for the allocator to return freed memory.
            std::thread::sleep(self.each.unwrap_or(Duration::from_secs(10)));
            server.running.server_kilobytes("VmRSS")
        };

        stored::prepare(&server.running, [], pods)?;
        let empty = resident();
        let per_pod = || number(resident().saturating_sub(empty) as f64 / pods as f64);

        Collection::Pods.fill(target, 0..pods, pods)?;
        let stored = per_pod();

        let list = Stored::new(Collection::Pods, pods).all_pages(TABLE.gzip());
        list.check(&mut Session::new(target, USER, 0))?;
        Ok(vec![side.name.clone(), stored, per_pod()])
    }
}
