//! Limits on connections and streams.

/// The default of `--max-connections`.
pub const CONNECTIONS_MAX: usize = 10_000;
/// The default of `--max-connections-per-address`, so that one client cannot take every slot.
pub const CONNECTIONS_PER_ADDRESS_MAX: usize = 5_000;
/// The default of `--http2-max-streams-per-connection`.
pub const STREAMS_MAX: u32 = 250;

/// The connection limits that flags set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Connections at a time; more are closed at once.
    pub connections_max: usize,
    /// Concurrent connections from one address; more are closed at once.
    pub connections_per_address_max: usize,
    /// Streams at a time in an HTTP/2 connection.
    pub streams_max: u32,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            connections_max: CONNECTIONS_MAX,
            connections_per_address_max: CONNECTIONS_PER_ADDRESS_MAX,
            streams_max: STREAMS_MAX,
        }
    }
}
