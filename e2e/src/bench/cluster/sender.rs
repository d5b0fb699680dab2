//! The process whose CPU time is the lower bound ("floor") for sending watch events. It has one
//! thread, blocking sockets, no HTTP framing, and the server's TLS library and cipher.
//!
//! It reads an event as its first line of input, and prints its URL. Each later line says how many
//! copies of the event to send to every connection.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::driver::FULL_WATCHES;
use crate::bench::processor_time::Stopwatch;
use crate::error::Error;
use crate::harness::Process;
use crate::http::{Address, read_request, self_signed_tls};
use crate::target::{TOKENS, Target};

/// The running process, which is killed on drop.
pub(super) struct FloorProcess {
    process: Process,
    input: Option<ChildStdin>,
}

impl FloorProcess {
    /// Starts the process. `event` must end with a newline.
    pub(super) fn start(event: &[u8]) -> Result<Self, Error> {
        let e2e = std::env::current_exe().map_err(Error::io("finding the running program"))?;
        let mut command = Command::new(&e2e);
        command.arg("bench-floor").stdin(Stdio::piped()).stdout(Stdio::piped());
        let process = Process::spawn(&mut command)?;
        let mut sender = Self { input: process.take_stdin(), process };
        sender.tell(event).map(|()| sender)
    }

    /// Waits until the process listens, and returns its address.
    pub(super) fn target(&mut self) -> Result<Target, Error> {
        let url =
            self.process.take_stdout().and_then(|out| BufReader::new(out).lines().next()?.ok());
        let url = url.ok_or_else(|| Error::program("the floor", "it printed no URL"))?;
        Ok(Target::new(Address::parse(&url)?, TOKENS))
    }

    pub(super) fn stopwatch(&self) -> Result<Stopwatch, Error> {
        Stopwatch::start([self.process.id()])
    }

    pub(super) fn send(&mut self, events: usize) -> Result<(), Error> {
        self.tell(format!("{events}\n").as_bytes())
    }

    fn tell(&mut self, line: &[u8]) -> Result<(), Error> {
        let written = self.input.iter_mut().try_for_each(|input| input.write_all(line));
        written.map_err(Error::io("writing to the floor"))
    }
}

/// The main function of `e2e bench-floor`: sends events until standard input ends.
///
/// # Errors
///
/// If a connection fails or the input is malformed.
pub fn serve_floor() -> Result<(), Error> {
    serve().map_err(Error::io("sending events"))
}

fn serve() -> io::Result<()> {
    let cipher_suites = vec![aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256];
    let provider = CryptoProvider { cipher_suites, ..aws_lc_rs::default_provider() };
    let (tls, _) = self_signed_tls(provider)?;
    let mut lines = io::stdin().lines();
    let event = lines.next().ok_or(io::ErrorKind::UnexpectedEof)?? + "\n";

    let listener = TcpListener::bind("127.0.0.1:0")?;
    writeln!(io::stdout(), "https://{}", listener.local_addr()?)?;
    let streams = listener.incoming().take(FULL_WATCHES).map(|socket| answer(socket?, &tls));
    let mut streams = streams.collect::<io::Result<Vec<_>>>()?;

    for count in lines {
        let events = event.repeat(count?.parse().map_err(io::Error::other)?);
        for stream in &mut streams {
            stream.write_all(events.as_bytes())?;
            stream.flush()?;
        }
    }
    Ok(())
}

/// Reads a request, and begins a response that lasts until the connection closes.
fn answer(
    socket: TcpStream,
    tls: &Arc<ServerConfig>,
) -> io::Result<StreamOwned<ServerConnection, TcpStream>> {
    socket.set_nodelay(true)?;
    let mut connection = ServerConnection::new(Arc::clone(tls)).map_err(io::Error::other)?;
    connection.set_buffer_limit(None);
    let mut stream = StreamOwned::new(connection, socket);
    read_request(&mut BufReader::new(&mut stream))?;
    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n")?;
    stream.flush().map(|()| stream)
}
