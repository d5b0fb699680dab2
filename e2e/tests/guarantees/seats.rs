//! A request takes the seats that Kubernetes gives it, and always returns them.
//!
//! Flow control comes before authorization. So an authorization webhook that delays its response
//! holds any request on its seats, while the test reads the server's dumps and metrics.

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
