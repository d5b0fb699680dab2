//! HTTP/2 floods and protocol errors, sent as raw frames.

use std::collections::BTreeMap;

use e2e::http::Introduction;

use super::*;
use crate::support::named;

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
const WINDOW_UPDATE: u8 = 8;
const DATA: u8 = 0;

/// The server's limit on concurrent streams per connection.
const STREAMS_MAX: u32 = 250;
/// The error code for a stream that the server did not process.
const REFUSED_STREAM: [u8; 4] = [0, 0, 0, 7];

const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// The server must stop reading a flood before this many bytes.
const FLOOD_BYTES: usize = 64 << 20;

/// The allowed memory growth after a flood: enough for a debug build's buffers, but not the flood.
const GROWTH_MAX_KIB: u64 = 24 << 10;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut frame = vec![length[1], length[2], length[3], kind, flags];
    frame.extend(stream.to_be_bytes());
    frame.extend(payload);
    frame
}

/// Encodes a header as an HPACK literal without indexing.
fn header(name: &str, value: &str) -> Vec<u8> {
    let text = |text: &str| {
        let mut bytes = Vec::new();
        match u8::try_from(text.len()) {
            Ok(length @ 0..127) => bytes.push(length),
            _ => {
                bytes.push(127);
                let mut rest = text.len() - 127;
                while rest >= 128 {
                    bytes.push(u8::try_from(rest % 128).unwrap() | 128);
                    rest /= 128;
                }
                bytes.push(u8::try_from(rest).unwrap());
            }
        }
        bytes.extend(text.as_bytes());
        bytes
    };
    [vec![0], text(name), text(value)].concat()
}

/// The header block of a GET as `admin`.
fn request(path: &str) -> Vec<u8> {
    request_with("GET", path)
}

fn request_with(method: &str, path: &str) -> Vec<u8> {
    let pairs = [
        (":method", method),
        (":scheme", "https"),
        (":authority", "a"),
        (":path", path),
        ("authorization", "Bearer admintoken"),
    ];
    pairs.iter().flat_map(|(name, value)| header(name, value)).collect()
}

impl Victim {
    /// Opens a connection, and sends the HTTP/2 preface and settings.
    fn http_2(&self) -> Connection {
        // Allow a long time in total: thousands of requests on one connection are slow on a busy
        // machine.
        let whole = Some(Duration::from_secs(600));
        let timeouts = Timeouts { whole, ..Timeouts::of_seconds(TIMEOUT_SECONDS) };
        let client = Introduction { protocols: vec!["h2"], identity: None };
        let mut connection = self.server.target().address.connect_as(timeouts, &client).unwrap();
        connection.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
        connection.write_all(&frame(SETTINGS, 0, 0, &[])).unwrap();
        connection.flush().unwrap();
        connection
    }

    /// Sends `pieces`, up to [`FLOOD_BYTES`]. Returns whether the server closed the connection.
    fn flood(&self, pieces: impl Iterator<Item = Vec<u8>>) -> bool {
        let mut connection = self.http_2();
        let mut sent = 0;
        for piece in pieces {
            if let Err(why) = connection.write_all(&piece).and_then(|()| connection.flush()) {
                return !is_timeout(&why);
            }
            sent += piece.len();
            if sent > FLOOD_BYTES {
                return false;
            }
        }
        false
    }
}

#[test]
fn a_continuation_flood_ends_the_connection() {
    let victim = Victim::start();
    let before = victim.memory_kib();
    let start = frame(HEADERS, END_STREAM, 1, &request("/version"));
    let some = frame(CONTINUATION, 0, 1, &header("x", &"y".repeat(16_000)));
    let empty = frame(CONTINUATION, 0, 1, &[]).repeat(1_000);
    for more in [some, empty] {
        let pieces = std::iter::once(start.clone()).chain(std::iter::repeat(more));
        assert!(victim.flood(pieces), "it takes all");
    }
    let after = victim.memory_kib();
    assert!(after < before + GROWTH_MAX_KIB, "{before} KiB, then {after} KiB");
    victim.assert_healthy();
}

#[test]
fn a_rapid_reset_flood_ends_the_connection() {
    let victim = Victim::start();
    let before = victim.memory_kib();
    let open_and_reset = |stream: u32| {
        let opened = frame(HEADERS, END_STREAM | END_HEADERS, stream, &request(FLOW_SCHEMAS));
        [opened, frame(RST_STREAM, 0, stream, &[0, 0, 0, 8])].concat()
    };
    let pieces = (0..10_000).map(|piece| {
        (0..100).flat_map(|number| open_and_reset((piece * 100 + number) * 2 + 1)).collect()
    });
    assert!(victim.flood(pieces), "it takes all");
    let after = victim.memory_kib();
    assert!(after < before + GROWTH_MAX_KIB, "{before} KiB, then {after} KiB");
    victim.assert_healthy();
}

#[test]
fn a_flood_of_provoked_resets_ends_the_connection() {
    let victim = Victim::start();
    let mut connection = BufReader::new(victim.http_2());
    let head = [request_with("POST", FLOW_SCHEMAS), header("content-length", "1")].concat();
    let provoke = |number: u32| {
        let stream = number * 2 + 1;
        let frames =
            [frame(HEADERS, END_HEADERS, stream, &head), frame(DATA, 0, stream, b"too long")];
        connection.get_mut().write_all(&frames.concat()).unwrap();
        connection.get_mut().flush().unwrap();
        let mut kinds = std::iter::repeat_with(|| read_frame(&mut connection).0);
        kinds.find(|kind| [RST_STREAM, GOAWAY].contains(kind)).unwrap()
    };
    assert_eq!((0..2_000).map(provoke).position(|kind| kind == GOAWAY), Some(1_024));
    victim.assert_healthy();
}

#[test]
fn bodies_that_arrive_after_their_rejections_do_not_end_the_connection() {
    let victim = Victim::start();
    let mut connection = BufReader::new(victim.http_2());
    let heads = [
        [request_with("POST", FLOW_SCHEMAS), header("impersonate-user", "nobody")].concat(),
        [request_with("POST", FLOW_SCHEMAS), header("content-type", "text/plain")].concat(),
        request_with("POST", "/api/v1/unknown"),
        request_with("PUT", FLOW_SCHEMAS),
    ];

    let mut frames = frame(WINDOW_UPDATE, 0, 0, &(16_u32 << 20).to_be_bytes());
    for round in 0..16 {
        let streams = || (0..100).map(|number| (round * 100 + number) * 2 + 1);
        for (stream, head) in streams().zip(heads.iter().cycle()) {
            frames.extend(frame(HEADERS, END_HEADERS, stream, head));
        }
        connection.get_mut().write_all(&frames).unwrap();
        connection.get_mut().flush().unwrap();

        let mut responses = 0;
        while responses < 100 {
            let (kind, flags, ..) = read_frame(&mut connection);
            assert_ne!(kind, GOAWAY, "in round {round}");
            responses += usize::from(kind == DATA && flags & END_STREAM != 0);
        }

        let body = |stream| [0, 0, END_STREAM].map(|flags| frame(DATA, flags, stream, b"late"));
        frames = streams().flat_map(body).flatten().collect();
    }
}

#[test]
fn a_client_may_cancel_all_its_requests_at_once_and_keep_its_connection() {
    let victim = Victim::start();
    let mut connection = BufReader::new(victim.http_2());
    let open = |stream| frame(HEADERS, END_STREAM | END_HEADERS, stream, &request(FLOW_SCHEMAS));
    let streams = || (0..STREAMS_MAX).map(|number| number * 2 + 1);
    let cancelled = streams().map(|stream| frame(RST_STREAM, 0, stream, &[0, 0, 0, 8]));
    let last = STREAMS_MAX * 2 + 1;
    let frames: Vec<u8> =
        streams().map(open).chain(cancelled).chain([open(last)]).flatten().collect();
    connection.get_mut().write_all(&frames).unwrap();
    connection.get_mut().flush().unwrap();
    let mut frames = std::iter::repeat_with(|| read_frame(&mut connection));
    assert_eq!(frames.find(|(_, _, stream, _)| *stream == last).unwrap().0, HEADERS);
}

#[test]
#[ignore = "slow: waits until writes to a full socket time out"]
fn unread_ping_and_settings_acknowledgements_do_not_pile_up() {
    let victim = Victim::start();
    let before = victim.memory_kib();
    for control_frame in [frame(PING, 0, 0, &[0; 8]), frame(SETTINGS, 0, 0, &[0, 4, 0, 1, 0, 0])] {
        // The acknowledgements are never read. Once they fill the buffers, the server must stop
        // reading.
        let mut connection = victim.http_2();
        connection.socket().set_write_timeout(Some(Duration::from_secs(2))).unwrap();
        let piece = control_frame.repeat(1_000);
        let mut sent = 0;
        while sent < FLOOD_BYTES && connection.write_all(&piece).is_ok() {
            sent += piece.len();
        }
        let after = victim.memory_kib();
        assert!(after < before + GROWTH_MAX_KIB, "{before} KiB, then {after} KiB");
        assert!(sent < FLOOD_BYTES, "it goes on reading");
    }
    victim.assert_healthy();
}

#[test]
fn invalid_frames_end_the_connection() {
    let victim = Victim::start();

    for (kind, flags, stream, payload) in [
        (HEADERS, END_HEADERS, 0, request("/version")),
        (HEADERS, END_HEADERS, 2, request("/version")),
        (HEADERS, END_HEADERS | 8, 1, vec![255]),
        (HEADERS, END_HEADERS, 1, vec![0x80]),
        (HEADERS, END_HEADERS, 1, vec![0xff; 100]),
        (CONTINUATION, END_HEADERS, 1, Vec::new()),
        (RST_STREAM, 0, 1, vec![0]),
        (SETTINGS, 0, 0, vec![0]),
        (SETTINGS, 1, 0, vec![0; 6]),
        (SETTINGS, 0, 0, vec![0, 4, 0xff, 0xff, 0xff, 0xff]),
        (PING, 0, 0, vec![0]),
        (WINDOW_UPDATE, 0, 0, vec![0; 4]),
        (DATA, 0, 1, vec![0; 10]),
        (5, END_HEADERS, 1, vec![0; 10]),
        (HEADERS, END_HEADERS, 1, vec![0; 20_000]),
    ] {
        let mut connection = victim.http_2();
        let _sent = connection.write_all(&frame(kind, flags, stream, &payload));
        let _flushed = connection.flush();
        let _response = read_until_closed(connection);
    }

    victim.assert_healthy();
}

/// Reads a frame, and returns its type, flags, stream ID and payload.
fn read_frame(from: &mut impl std::io::Read) -> (u8, u8, u32, Vec<u8>) {
    let mut head = [0; 9];
    from.read_exact(&mut head).unwrap();
    let [a, b, c, kind, flags, stream @ ..] = head;
    let mut payload = vec![0; usize::try_from(u32::from_be_bytes([0, a, b, c])).unwrap()];
    from.read_exact(&mut payload).unwrap();
    (kind, flags, u32::from_be_bytes(stream), payload)
}

/// Reads until `count` streams have had a frame of type `kind`. Returns the payloads by stream.
fn read_streams(from: &mut impl std::io::Read, kind: u8, count: usize) -> BTreeMap<u32, Vec<u8>> {
    let mut found: BTreeMap<u32, Vec<u8>> = BTreeMap::new();
    while found.len() < count {
        let (of, flags, stream, payload) = read_frame(from);
        assert!(of != HEADERS || flags & END_STREAM == 0, "stream {stream} is refused");
        if of == kind && !payload.is_empty() {
            found.entry(stream).or_default().extend(payload);
        }
    }
    found
}

#[test]
fn streams_per_connection_are_limited_and_each_watch_gets_the_event() {
    let victim = Victim::start();
    let before = victim.memory_kib();
    let mut connection = BufReader::new(victim.http_2());

    let path = format!("{FLOW_SCHEMAS}?watch=true&fieldSelector=metadata.name%3Dmany");
    let watch =
        |number: u32| frame(HEADERS, END_STREAM | END_HEADERS, number * 2 + 1, &request(&path));
    let window = frame(WINDOW_UPDATE, 0, 0, &(16_u32 << 20).to_be_bytes());
    connection.get_mut().write_all(&window).unwrap();
    for number in 0..STREAMS_MAX {
        connection.get_mut().write_all(&watch(number)).unwrap();
    }
    connection.get_mut().flush().unwrap();
    read_streams(&mut connection, HEADERS, STREAMS_MAX as usize);

    connection.get_mut().write_all(&watch(STREAMS_MAX)).unwrap();
    connection.get_mut().flush().unwrap();
    let refused = read_streams(&mut connection, RST_STREAM, 1);
    assert_eq!(refused, [(STREAMS_MAX * 2 + 1, REFUSED_STREAM.to_vec())].into());

    let level = r#"{"metadata":{"name":"many"},"spec":{"matchingPrecedence":900,"priorityLevelConfiguration":{"name":"exempt"}}}"#;
    assert_eq!(victim.post(level).head.status, 201);
    for (stream, data) in read_streams(&mut connection, DATA, STREAMS_MAX as usize) {
        let data = String::from_utf8_lossy(&data).into_owned();
        assert!(data.contains(r#""type":"ADDED""#), "{stream}: {data}");
    }

    let after = victim.memory_kib();
    assert!(after < before + GROWTH_MAX_KIB, "{before} KiB, then {after} KiB");
    drop(connection);
    victim.assert_healthy();
}

#[test]
fn a_client_with_a_wrong_token_does_not_keep_its_connection() {
    let victim = Victim::start();
    let mut connection = victim.http_2();
    let pairs =
        [(":method", "GET"), (":scheme", "https"), (":path", "/"), ("authorization", "Bearer a")];
    let head: Vec<u8> = pairs.iter().flat_map(|(name, value)| header(name, value)).collect();
    connection.write_all(&frame(HEADERS, END_STREAM | END_HEADERS, 1, &head)).unwrap();
    connection.flush().unwrap();

    loop {
        let mut head = [0; 9];
        std::io::Read::read_exact(&mut connection, &mut head).unwrap();
        let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        std::io::Read::read_exact(&mut connection, &mut payload).unwrap();
        // GOAWAY must come first: a connection that was merely idle would get a PING before it.
        assert_ne!(head[3], PING);
        if head[3] == GOAWAY {
            assert_eq!(payload[4..8], [0; 4]);
            break;
        }
    }
    victim.assert_healthy();
}

#[test]
fn a_request_whose_body_is_reset_without_an_error_has_no_effect() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    let victim = Victim::start();
    let call = |call: Call| victim.server.response(&call);
    let path = format!("{MAPS}/a");
    let map = Body::Json(named("a"));
    let created = call(Call::of("POST", MAPS).with_body(map)).body;

    for (method, sent) in [("PUT", "metadata: {name: a}\ndata:\n  a: hal"), ("DELETE", "")] {
        let mut connection = victim.http_2();
        let head = [request_with(method, &path), header("content-type", "application/yaml")];
        let frames = [
            frame(HEADERS, END_HEADERS, 1, &head.concat()),
            frame(DATA, 0, 1, sent.as_bytes()),
            frame(HEADERS, END_STREAM | END_HEADERS, 3, &request(&path)),
        ];
        connection.write_all(&frames.concat()).and_then(|()| connection.flush()).unwrap();
        // Once stream 3 has its response, the request on stream 1 is waiting for the rest of its
        // body.
        read_streams(&mut connection, DATA, 1);
        let reset = frame(RST_STREAM, 0, 1, &[0; 4]);
        connection.write_all(&reset).and_then(|()| connection.flush()).unwrap();

        let parts = ["apiserver_request_total{", "configmaps", method];
        eventually::wait_for("the request to end").until(
            || String::from_utf8(call(Call::of("GET", "/metrics")).body).unwrap(),
            |metrics| metrics.lines().any(|line| parts.iter().all(|part| line.contains(part))),
        );
        assert_eq!(call(Call::of("GET", &path)).body, created, "{method}");
    }
    victim.assert_healthy();
}
