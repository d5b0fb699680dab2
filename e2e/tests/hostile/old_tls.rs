//! Clients with obsolete TLS versions, simulated with raw records.

use super::*;

const HANDSHAKE: u8 = 22;
const ALERT: u8 = 21;
const FATAL: u8 = 2;
const PROTOCOL_VERSION: u8 = 70;

/// Prefixes `bytes` with their length, as a big-endian integer of `width` bytes.
fn length_prefixed(width: usize, bytes: &[u8]) -> Vec<u8> {
    let length = bytes.len().to_be_bytes();
    [&length[length.len() - width..], bytes].concat()
}

fn extension(kind: u8, bytes: &[u8]) -> Vec<u8> {
    [vec![0, kind], length_prefixed(2, bytes)].concat()
}

/// An otherwise valid ClientHello whose highest version is 3.`minor`: 1 is TLS 1.0, 3 is TLS 1.2.
fn hello(minor: u8) -> Vec<u8> {
    let suites = [0xc0, 0x2b, 0xc0, 0x2f, 0xc0, 0x09, 0xc0, 0x13, 0x00, 0x2f];
    let extensions = [
        extension(10, &length_prefixed(2, &[0, 23, 0, 29])),
        extension(11, &length_prefixed(1, &[0])),
        extension(13, &length_prefixed(2, &[4, 3, 8, 4, 4, 1])),
        extension(23, &[]),
    ];
    let body = [
        vec![3, minor],
        vec![7; 32],
        length_prefixed(1, &[]),
        length_prefixed(2, &suites),
        length_prefixed(1, &[0]),
        length_prefixed(2, &extensions.concat()),
    ];
    let message = [vec![1], length_prefixed(3, &body.concat())].concat();
    [vec![HANDSHAKE, 3, 1], length_prefixed(2, &message)].concat()
}

/// Sends a ClientHello for version 3.`minor`, and returns the server's raw response.
fn send_hello(victim: &Victim, minor: u8) -> Vec<u8> {
    let mut socket = victim.tcp();
    socket.write_all(&hello(minor)).unwrap();
    socket.shutdown(Shutdown::Write).unwrap();
    read_until_closed(socket)
}

#[test]
fn versions_before_tls_1_2_are_rejected() {
    let victim = Victim::start();
    for minor in 0..=2 {
        let response = send_hello(&victim, minor);
        assert_eq!(response.first(), Some(&ALERT), "3.{minor}: {response:?}");
        assert_eq!(response[5..7], [FATAL, PROTOCOL_VERSION], "3.{minor}");
    }
    // The same ClientHello with TLS 1.2 continues the handshake.
    assert_eq!(send_hello(&victim, 3).first(), Some(&HANDSHAKE));
    victim.assert_healthy();
}

#[test]
fn the_minimum_version_can_be_tls_1_3() {
    let victim = Victim::start_with(&["--tls-min-version=VersionTLS13"]);
    let response = send_hello(&victim, 3);
    assert_eq!(response.first(), Some(&ALERT), "{response:?}");
    assert_eq!(response[5..7], [FATAL, PROTOCOL_VERSION]);
    victim.assert_healthy();
}
