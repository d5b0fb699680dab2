//! A busy priority level borrows seats from an idle one, and gives them back.
//!
//! The configuration does not change after the requests begin, so only the server's periodic
//! adjustment can move the seats.

use serde_json::json;

use super::super::Scenario;
use super::super::checker::{Checker, Outcome, fail};
use super::{DUMP, Flow, Load, add_limited_level, queue, seats};

/// Gives the server 20 seats, and a timeout that lets a request wait through several adjustments.
pub(in super::super) const FLAGS: &[&str] =
    &["--max-requests-inflight=10", "--max-mutating-requests-inflight=10", "--request-timeout=10m"];

/// Each of the two levels gets half of the seats, and each built-in level at most one.
const SHARES: u32 = 10_000;

pub(in super::super) fn scenarios() -> Vec<Scenario> {
    vec![Scenario::new("a-busy-level-borrows-seats-and-gives-them-back", borrows_and_gives_back)]
}

fn borrows_and_gives_back(checker: &Checker<'_>) -> Outcome {
    for (level, borrowing_limit_percent) in [("lender", 0), ("borrower", 50)] {
        let limited = json!({
            "nominalConcurrencyShares": SHARES,
            "lendablePercent": 90,
            "borrowingLimitPercent": borrowing_limit_percent,
            "limitResponse": queue(50),
        });
        add_limited_level(checker, level, &limited)?;
    }
    let nominal = seats(checker, "borrower")?;
    let borrowed = nominal / 2;

    let mut borrower = Flow::new(checker, "borrower", "client");
    borrower.hold(2 * nominal)?;
    borrower.wait_until(Load { executing: nominal + borrowed, waiting: nominal - borrowed })?;

    let mut lender = Flow::new(checker, "lender", "client");
    lender.hold(2 * nominal)?;
    lender.wait_until(Load { executing: nominal, waiting: nominal })?;

    // The borrower gives seats back as its requests end. If it kept them, none of its requests
    // would be left waiting.
    for _ in borrowed..nominal {
        borrower.finish_oldest()?;
    }
    borrower.wait_until_all_are_known()?;
    let load = borrower.load()?;
    if load.executing >= nominal && load.waiting > 0 {
        return Ok(());
    }
    let expected = format!("{nominal} to {} requests execute in borrower", nominal + borrowed - 1);
    fail(format!("GET {DUMP}"), expected, format!("{load:?}"))
}
