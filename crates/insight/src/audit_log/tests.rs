//! Tests the memory limits for a single record. The formats themselves are tested in `insight`.

use std::collections::BTreeMap;
use std::io::Cursor;

use super::bounds::{TREE_BYTES_MAX, VALUES_MAX};
use super::*;

const LIMIT: u64 = 1 << 20;
const EVENT: &str = r#"{"stage":"ResponseComplete","requestURI":"/api","verb":"get","user":{"username":"a"},"requestReceivedTimestamp":"2026-03-02T10:00:00Z","stageTimestamp":"2026-03-02T10:00:01Z"}"#;

#[derive(Default)]
struct Counts {
    events: usize,
    servers: BTreeMap<String, usize>,
    unreadable: Vec<String>,
}

impl Sink for Counts {
    fn record(&mut self, record: &Record<'_>) -> Result<(), RecordError> {
        *self.servers.entry(record.server.unwrap_or_default().to_owned()).or_default() += 1;
        self.events += 1;
        Ok(())
    }

    fn unreadable(&mut self, _: Position, error: RecordError, _: &[u8]) {
        self.unreadable.push(error.to_string());
    }

    fn is_full(&self) -> bool {
        false
    }
}

fn counts(log: &[u8], limit: u64) -> io::Result<Counts> {
    let mut counts = Counts::default();
    read_lines(&mut plain_text(log)?, limit, &mut 0, &mut counts).map(|()| counts)
}

fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn a_record_without_an_end_is_refused_in_every_format() {
    let member = format!(r#""{}":0,"items":[{{}}],"#, "a".repeat(50_000));
    for (head, filler) in [
        ("@timestamp,@message\n1,\"", "a"),
        ("@timestamp,@message\n1,\"", "a\n"),
        ("@timestamp,@message\n1", ","),
        ("[\n{\"a\":\"", "a"),
        ("[\n", "["),
        ("{\"", "a"),
        ("{\n\"data\":[", "0,\n"),
        ("{\n\"items\":[\"", "a"),
        ("{\n", &member),
        ("---\na: ", "a"),
        ("---\na: |\n", "  a line of text\n"),
        ("---\na:\n", "- an element\n"),
        ("events:\n- a: \"", "a"),
    ] {
        let log = format!("{head}{}", filler.repeat(2 * LIMIT as usize / filler.len()));
        let error = counts(log.as_bytes(), LIMIT).err().map(|error| error.to_string());
        assert_eq!(error.as_deref(), Some("a record is longer than the limit of 1 MiB"), "{head}");
    }
}

#[test]
#[ignore = "slow: reads a large log in each format"]
fn the_limit_is_for_a_record_and_not_for_the_file() {
    let count = 2 * LIMIT as usize / EVENT.len();
    let times = |record: String| record.repeat(count);
    for log in [
        format!(
            "@timestamp,@message\n{}",
            times(format!("1,\"{}\"\n", EVENT.replace('"', "\"\"")))
        ),
        format!("[\n{}]", times(format!("{EVENT},")).trim_end_matches(',')),
        format!("{{\"hits\":{{\"hits\":[{}]}}}}", times(format!("{EVENT},")).trim_end_matches(',')),
        times(format!("{{\n{}\n", &EVENT[1..])),
        times(format!("---\n{EVENT}\n")),
        times(format!("- message: '{EVENT}'\n")),
        format!("events:\n{}nextToken: a\n", times(format!("- message: '{EVENT}'\n"))),
    ] {
        let Counts { events, unreadable, .. } = counts(log.as_bytes(), LIMIT).unwrap();
        assert_eq!((events, unreadable), (count, vec![]), "{}", &log[..30]);
    }
}

#[test]
fn one_response_may_be_longer_than_the_limit() {
    use serde_json::{Value, json};
    let limit = LIMIT / 8;
    let long = 2 * limit as usize / EVENT.len();
    // One long list; long lists with short ones around them; many lists that are long only
    // together.
    for sizes in [vec![long], vec![3, long, 5, long, 7], vec![long / 40; 50]] {
        let hosts = || sizes.iter().enumerate().map(|(at, size)| (format!("host-{at}"), *size));
        let streams: Vec<Value> = hosts()
            .map(|(host, size)| json!({"stream": {"host": host}, "values": vec![["1", EVENT]; size]}))
            .collect();
        let tables: Vec<Value> = hosts()
            .map(|(host, size)| {
                let columns = [json!({"name": "host"}), json!({"name": "log_s"})];
                json!({"columns": columns, "rows": vec![[&*host, EVENT]; size]})
            })
            .collect();

        for response in [
            json!({"status": "success", "data": {"result": streams, "stats": {"a": [1.5, -1, null]}}}),
            json!({"tables": tables, "cached": false}),
        ] {
            for log in
                [format!("{response}"), format!("{response:#}"), format!("---\n{response:#}")]
            {
                let Counts { servers, unreadable, .. } = counts(log.as_bytes(), limit).unwrap();
                assert_eq!((servers, unreadable), (hosts().collect(), vec![]), "{}", &log[..30]);
            }
        }
    }
}

#[test]
fn an_object_with_a_key_that_serde_json_reserves_costs_no_event() {
    let object = r#"{"spec":{"$serde_json::private::RawValue":"é"}}"#;
    let reserved = EVENT.replacen('{', &format!(r#"{{"requestObject":{object},"#), 1);
    let events = [EVENT, &reserved, EVENT];
    let list = events.join(" ,\n");
    let each = |wrap: &dyn Fn(&str) -> String| events.map(wrap).join("\n");

    for log in [
        events.join("\n"),
        events.concat(),
        each(&|event| format!(r#"{{"log":{event}}}"#)),
        each(&|event| format!("{{\n{}", &event[1..])),
        each(&|event| format!("---\n{event}")),
        each(&|event| format!(r#"[[{{"field":"@message","value":{event}}}]]"#)),
        each(&|event| format!(r#"{{"columns":["log"],"rows":[[{event}]]}}"#)),
        format!("[\n{list}]"),
        format!("{{\n\"items\":[{list}]}}"),
        format!("[\n{{\"items\":[{list}]}}]"),
        format!(
            r#"{{"a":{{{}"b":{{"c":{{"d":{{"e": 1,"f":[{list}],"g":2}},"h":[3 ,4]}}}}}}}}"#,
            "\n"
        ),
    ] {
        let Counts { events, unreadable, .. } = counts(log.as_bytes(), LIMIT).unwrap();
        assert_eq!((events, unreadable), (3, vec![]), "{log}");
    }
}

#[test]
fn a_record_of_many_small_values_is_refused() {
    let many = |value: &str| format!("{}{value}", format!("{value},").repeat(VALUES_MAX));
    let tree = format!("[{}0]", "0,".repeat(TREE_BYTES_MAX / 2));
    for (log, cause) in [
        (format!("{{\"a\":[{},{EVENT}]}}", many("0")), "more values"),
        (format!("{{{}}}", many("\"\":0")), "more values"),
        (format!("{{\"columns\":[\"a\"],\"rows\":[[{}]]}}", many("0")), "more values"),
        (format!("{{\"protoPayload\":{tree}}}"), "limit of 2 MiB"),
        (format!("{{\"RequestUri\":\"/\",\"SourceIps\":{tree}}}"), "limit of 2 MiB"),
        (EVENT.replace("\"username\"", &format!("\"groups\":[{}],\"b\"", many("\"\""))), "2 MiB"),
    ] {
        let Counts { unreadable, .. } = counts(log.as_bytes(), LINE_BYTES_MAX).unwrap();
        assert!(unreadable[0].contains(cause), "{}: {unreadable:?}", &log[..30]);
    }
    let row = format!("@timestamp,@message\n{}", ",".repeat(9_000_000));
    let error = counts(row.as_bytes(), LINE_BYTES_MAX).err().unwrap();
    assert!(error.to_string().contains("more delimiters"), "{error}");
}

#[test]
fn a_tar_header_without_an_end_is_refused() {
    use tar::EntryType::{GNULongLink, GNULongName, Regular, XHeader};
    let header = |kind, size| {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(size);
        header.set_cksum();
        Cursor::new(*header.as_bytes())
    };
    for kind in [GNULongName, GNULongLink, XHeader] {
        let file = || header(Regular, 4 << 20).chain(io::repeat(b'a').take(4 << 20));
        let mut rest = io::repeat(b'a').take(64 << 20);
        let mut sizes = Vec::new();
        // The first file is read, and the second is skipped.
        let archive = file().chain(file()).chain(header(kind, 1 << 32)).chain(&mut rest);
        let read = files(archive, |_, content| {
            sizes.push(if sizes.is_empty() { io::copy(content, &mut io::sink())? } else { 0 });
            Ok(())
        });
        assert_eq!(read.unwrap_err().to_string(), "a tar header is longer than the limit of 1 MiB");
        assert!(sizes == [4 << 20, 0] && rest.limit() >= 63 << 20);
    }
}

#[test]
fn a_log_in_an_unsupported_encoding_is_refused_by_name() {
    let error = plain_text(utf_16("{}\n", u16::to_le_bytes).as_slice()).err().unwrap().to_string();
    assert!(error.starts_with("UTF-16 without a byte order mark is not supported"), "{error}");
}

#[test]
fn utf_16_is_converted_as_a_stream() {
    let text = "ab\0😀".repeat(100_000);
    let marked = format!("\u{feff}{text}");
    for bytes in [utf_16(&marked, u16::to_le_bytes), utf_16(&marked, u16::to_be_bytes)] {
        let mut rest = io::repeat(0).take(64 << 20);
        let converted = plain_text(bytes.as_slice().chain(&mut rest)).unwrap();
        assert!(io::read_to_string(converted.take(text.len() as u64)).unwrap() == text);
        assert!(rest.limit() >= 63 << 20);
    }
}
