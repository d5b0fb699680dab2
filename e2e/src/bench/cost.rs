//! The throughput cost of API Priority and Fairness (APF). Servers with and without it are measured
//! alternately, so that other load on the machine affects both.

use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use super::common::{grant_cluster_admin, median};
use super::{Plan, load};
use crate::error::Error;
use crate::harness::Folder;
use crate::server::{Backend, Launch, Server};

/// How often both servers are started. Two processes of one binary can differ by 2% for their whole
/// lifetime, which is half of the effect being measured.
const STARTS: u32 = 21;
/// Rounds per start. There are many short ones because a shared machine's speed changes within
/// seconds. The total is odd, so that the median is a measured round.
const ROUNDS: u32 = 9;
/// Each server's turn lasts `Plan::each` divided by this.
const TURN_DIVISOR: u32 = 20;

/// GETs per second with and without API Priority and Fairness.
#[derive(Debug, Clone)]
pub struct Cost {
    rounds: Vec<Round>,
}

#[derive(Debug, Clone, Copy)]
struct Round {
    with: f64,
    without: f64,
}

impl Round {
    /// The loss of throughput, in percent.
    fn loss(&self) -> f64 {
        (1.0 - self.with / self.without) * 100.0
    }
}

impl Cost {
    /// The median loss of throughput over all rounds, in percent.
    #[must_use]
    pub(crate) fn loss_percent(&self) -> f64 {
        median(self.rounds.iter().map(Round::loss).collect())
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let with = median(self.rounds.iter().map(|round| round.with).collect());
        let without = median(self.rounds.iter().map(|round| round.without).collect());
        writeln!(f, "API Priority and Fairness, medians of {} rounds in turns", self.rounds.len())?;
        writeln!(f, "  GET, on          {with:.0} per second")?;
        writeln!(f, "  GET, off         {without:.0} per second")?;
        writeln!(f, "  lost             {:.1} %", self.loss_percent())
    }
}

pub(super) fn measure(plan: &Plan) -> Result<Cost, Error> {
    let mut rounds = Vec::new();
    for start in 0..STARTS {
        rounds.extend(rounds_of_two(plan, start * ROUNDS..(start + 1) * ROUNDS)?);
    }
    Ok(Cost { rounds })
}

/// Starts a server with APF and one without, and runs the rounds in `numbers`.
fn rounds_of_two(plan: &Plan, numbers: Range<u32>) -> Result<Vec<Round>, Error> {
    let folders = [Folder::new()?, Folder::new()?];
    let [with, without] = &folders;
    let with = start(plan, with.path(), "true")?;
    let without = start(plan, without.path(), "false")?;

    let per_second = |server: &Server, turn: Duration| {
        load::run(server.target(), load::RequestKind::GetSame, plan.connections, turn)
            .map(|load| load.per_second)
    };
    let turn = plan.each / TURN_DIVISOR;
    // Warm up: the first requests are slower.
    per_second(&with, turn)?;
    per_second(&without, turn)?;

    let mut rounds = Vec::new();
    for number in numbers {
        // Alternate which server goes first.
        let round = if number % 2 == 0 {
            let with = per_second(&with, turn)?;
            Round { with, without: per_second(&without, turn)? }
        } else {
            let without = per_second(&without, turn)?;
            Round { with: per_second(&with, turn)?, without }
        };
        rounds.push(round);
    }
    Ok(rounds)
}

fn start(plan: &Plan, folder: &Path, on: &str) -> Result<Server, Error> {
    let server = Launch::new(&plan.server, folder, Backend::Memory)
        .flag(format!("--enable-priority-and-fairness={on}"))
        .start()?;
    grant_cluster_admin(server.target())?;
    load::create_same(server.target())?;
    Ok(server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_is_the_median_of_the_rounds() {
        let round = |with| Round { with, without: 1000.0 };
        let cost = Cost { rounds: vec![round(950.0), round(100.0), round(980.0)] };
        assert_eq!(
            cost.to_string(),
            "API Priority and Fairness, medians of 3 rounds in turns\n\
             \x20 GET, on          950 per second\n\
             \x20 GET, off         1000 per second\n\
             \x20 lost             5.0 %\n"
        );
    }
}
