//! A request takes the seats that Kubernetes gives it, and always returns them.
//!
//! Flow control runs before authorization, so an authorization webhook that delays its response
//! makes a request keep its seats. Meanwhile the test reads the APF debug dumps and metrics.

mod bursts;
mod classification;
mod clients;
mod cluster;
mod deadlines;
mod estimates;
mod limits;
mod mock;
mod returns;
mod table;
