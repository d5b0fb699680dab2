//! Limits on connections and streams.

/// The default of `--max-connections`.
const CONNECTIONS_MAX: usize = 10_000;
/// The default of `--max-connections-per-address`. It is below the total limit, so that one client
/// cannot take all connections.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 5_000;
/// The default of `--http2-max-streams-per-connection`.
pub const STREAMS_MAX: u32 = 250;

/// The connection limits that flags set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// The maximum number of concurrent connections. Further connections are closed at once.
    pub connections_max: usize,
    /// The maximum number of concurrent connections from one IPv4 address or one IPv6 /64 prefix.
    /// Further connections are closed at once.
    pub connections_per_address_max: usize,
    /// The maximum number of concurrent streams in an HTTP/2 connection.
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
