//! An authorization webhook that sleeps. Authorization runs after flow control, so the sleep sets
//! how long a request holds its seats.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use serde_json::json;

use crate::error::Error;
use crate::http::serve_json;

/// The impersonation header that carries the number of milliseconds to sleep.
pub(super) const SLEEP_HEADER: &str = "Impersonate-Extra-sleep";

/// Serves on loopback until the process ends.
pub(super) fn start(port: u16) -> Result<(), Error> {
    let listener = TcpListener::bind(("127.0.0.1", port)).map_err(Error::io("webhook"))?;
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || serve(&stream));
        }
    });
    Ok(())
}

fn serve(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    serve_json(stream, |review| {
        let sleep = review["spec"]["extra"]["sleep"][0].as_str().and_then(|ms| ms.parse().ok());
        std::thread::sleep(Duration::from_millis(sleep.unwrap_or(0)));
        review["status"] = json!({ "allowed": sleep.is_some() });
    })
}
