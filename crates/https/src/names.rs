//! Looks up host names.
//!
//! The system's resolver blocks a thread and cannot be cancelled, so a lookup outlives a request
//! that stops waiting for it. Lookups therefore run on dedicated threads, and all callers that ask
//! for the same name share one lookup. An unresponsive DNS server thus blocks one thread for each
//! name, however often clients retry.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::os::unix::net::UnixDatagram;

use parking_lot::Mutex;
use tasks::shortage::Shortage;
use tokio::sync::{Semaphore, watch};

/// How many names one [`Resolver`] looks up at once.
const LOOKUPS_MAX: usize = 64;

/// The resolver for the nodes and pods that requests are relayed to.
pub static NODES: Resolver = Resolver::new(ask_system);
/// The resolver for webhooks, token issuers and aggregated API servers.
pub(crate) static SERVICES: Resolver = Resolver::new(ask_system);

/// The addresses of a name. The list is empty if the lookup has failed for any other reason.
type Found = Result<Vec<SocketAddr>, Shortage>;
/// The result of a lookup, once it has ended.
type LookupResult = watch::Receiver<Found>;

/// Runs a limited number of DNS lookups at once. Slow lookups in one resolver do not delay another.
pub struct Resolver {
    ask: fn(&str) -> Found,
    running: Mutex<BTreeMap<String, LookupResult>>,
    threads: Semaphore,
}

fn ask_system(host: &str) -> Found {
    (host, 0).to_socket_addrs().map(Iterator::collect).or_else(|_| {
        let open_descriptor = || UnixDatagram::unbound().map(drop);
        hidden_shortage(&io::Error::last_os_error(), open_descriptor).map_or(Ok(Vec::new()), Err)
    })
}

/// glibc can report a shortage as an unknown name, and leave the real cause only in `errno`. Some
/// modules of `nsswitch.conf` overwrite that too, so this also tries to open a descriptor.
fn hidden_shortage(
    errno: &io::Error,
    open_descriptor: impl FnOnce() -> io::Result<()>,
) -> Option<Shortage> {
    // A resolver that has waited in vain for a DNS server can leave `EAGAIN` in `errno`.
    let reported = Shortage::of(errno).filter(|_| errno.kind() != io::ErrorKind::WouldBlock);
    reported.or_else(|| Shortage::of(&open_descriptor().err()?))
}

impl Resolver {
    const fn new(ask: fn(&str) -> Found) -> Self {
        let threads = Semaphore::const_new(LOOKUPS_MAX);
        Self { ask, running: Mutex::new(BTreeMap::new()), threads }
    }

    /// Resolves a host name, or parses an IP address. Returns an empty list if the lookup fails.
    ///
    /// # Errors
    ///
    /// If the lookup fails because of a shortage.
    pub async fn lookup(&'static self, host: &str, port: u16) -> Found {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }
        let mut found = self.join_or_start(host).await.map_err(|it| Shortage::of_spawn(&it))?;
        // `changed` fails only if the lookup thread panicked, and the list is then empty.
        let _ended = found.changed().await;
        let mut addresses = found.borrow().clone()?;
        for address in &mut addresses {
            address.set_port(port);
        }
        Ok(addresses)
    }

    async fn join_or_start(&'static self, host: &str) -> io::Result<LookupResult> {
        if let Some(found) = self.running.lock().get(host) {
            return Ok(found.clone());
        }
        let permit = self.threads.acquire().await.map_err(io::Error::other)?;
        let mut running = self.running.lock();
        // Another caller may have started the lookup while this one waited for the permit.
        if let Some(found) = running.get(host) {
            return Ok(found.clone());
        }
        let (result, found) = watch::channel(Ok(Vec::new()));
        let name = host.to_owned();
        std::thread::Builder::new().name("name-lookup".to_owned()).spawn(move || {
            let addresses = (self.ask)(&name);
            self.running.lock().remove(&name);
            drop(result.send_replace(addresses));
            drop(permit);
        })?;
        running.insert(host.to_owned(), found.clone());
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// While this is locked, lookups of names that start with `slow` hang.
    static SILENCE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

    fn ask(host: &str) -> Found {
        if host.starts_with("slow") {
            drop(SILENCE.blocking_lock());
        }
        Ok(vec![(Ipv4Addr::LOCALHOST, 0).into()])
    }

    fn ask_and_give_up(resolver: &'static Resolver, host: &str) {
        let lookup = pin!(tokio::task::coop::unconstrained(resolver.lookup(host, 1)));
        assert!(lookup.poll(&mut Context::from_waker(Waker::noop())).is_pending());
    }

    #[test]
    fn a_failed_lookup_is_a_shortage_by_errno_or_if_no_descriptor_is_left() {
        use io::ErrorKind::{NotFound, OutOfMemory, PermissionDenied, WouldBlock};
        const EMFILE: i32 = 24;
        for (errno, opened, is_shortage) in [
            (NotFound, Ok(()), false),
            (WouldBlock, Ok(()), false),
            (NotFound, Err(PermissionDenied.into()), false),
            (OutOfMemory, Ok(()), true),
            (NotFound, Err(io::Error::from_raw_os_error(EMFILE)), true),
        ] {
            assert_eq!(hidden_shortage(&errno.into(), || opened).is_some(), is_shortage, "{errno}");
        }
    }

    #[tokio::test]
    async fn abandoned_lookups_take_one_thread_for_each_name_up_to_the_limit() {
        static RESOLVER: Resolver = Resolver::new(ask);
        let silence = SILENCE.lock().await;
        for _ in 0..1000 {
            ask_and_give_up(&RESOLVER, "slow");
        }
        assert_eq!(RESOLVER.running.lock().len(), 1);
        assert_eq!(
            RESOLVER.lookup("quick", 443).await.unwrap(),
            [(Ipv4Addr::LOCALHOST, 443).into()]
        );

        for number in 0..1000 {
            ask_and_give_up(&RESOLVER, &format!("slow-{number}"));
        }
        assert!(RESOLVER.running.lock().len() <= LOOKUPS_MAX);
        assert_eq!(RESOLVER.lookup("::1", 80).await.unwrap(), ["[::1]:80".parse().unwrap()]);

        drop(silence);
        assert_eq!(RESOLVER.lookup("slow", 80).await.unwrap(), [(Ipv4Addr::LOCALHOST, 80).into()]);
    }
}
