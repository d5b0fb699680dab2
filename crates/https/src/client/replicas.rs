//! Spreads requests over the replicas of a Service, and passes over those that take no connection.
//!
//! A request is sent to one replica at most: once it has a connection, no other is tried.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::{CaptureConnection, capture_connection};
use hyper_util::client::legacy::{self, ResponseFuture};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{Address, Cause, Client, readdress};

/// How many replicas one request tries to connect to.
const ATTEMPTS_MAX: usize = 8;
/// How long a connection may take before the next replica is dialled too. A lost node does not
/// refuse connections; it is silent.
const NEXT_ATTEMPT_AFTER: Duration = Duration::from_millis(250);
/// How long other replicas are preferred to one whose connection failed.
const AVOIDED_AFTER_FAILURE: Duration = Duration::from_secs(5);
/// The same for one that left a request unanswered. The pool may hold more dead connections to it,
/// so this outlasts the 50 seconds in which Kubernetes notices a lost node.
const AVOIDED_AFTER_SILENCE: Duration = Duration::from_secs(60);
/// A request that is given up sooner says nothing about its replica. It is below the shortest
/// timeout of a webhook, one second.
const SILENCE_MIN: Duration = Duration::from_millis(500);

/// A request extension: like [`Address`], for a host with several replicas.
#[derive(Debug, Clone)]
pub(crate) struct Addresses(pub(crate) Vec<Address>);

/// Whose turn it is, and which replicas have failed lately.
#[derive(Debug, Default)]
pub(super) struct Rotation {
    turn: AtomicUsize,
    avoided_until: Mutex<BTreeMap<String, Instant>>,
}

impl Rotation {
    /// The order in which one request tries the replicas: round-robin, and avoided ones last.
    fn order<'a>(&self, addresses: &'a [Address]) -> Vec<&'a Address> {
        let now = Instant::now();
        let mut avoided_until = self.avoided_until.lock();
        avoided_until.retain(|_, until| *until > now);
        let (mut avoided, mut order): (Vec<_>, Vec<_>) =
            addresses.iter().partition(|address| avoided_until.contains_key(address.0.as_str()));
        drop(avoided_until);

        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        for group in [&mut order, &mut avoided] {
            let first = turn.checked_rem(group.len()).unwrap_or(0);
            group.rotate_left(first);
        }
        order.append(&mut avoided);
        order.truncate(ATTEMPTS_MAX);
        order
    }

    fn avoid(&self, address: &Address, duration: Duration) {
        let until = Instant::now() + duration;
        let mut avoided_until = self.avoided_until.lock();
        let known = avoided_until.entry(address.0.to_string()).or_insert(until);
        *known = until.max(*known);
    }

    /// Otherwise one slow call would put a healthy replica on a level with one that hangs.
    fn stop_avoiding(&self, address: &Address) {
        self.avoided_until.lock().remove(address.0.as_str());
    }
}

/// A request to one replica. It makes progress only while it is polled.
struct Attempt<'a> {
    address: &'a Address,
    response: ResponseFuture,
    /// Set just before the request is written.
    connection: CaptureConnection,
}

/// Avoids a replica if the caller gives up waiting for its response.
struct Unanswered<'a> {
    rotation: &'a Rotation,
    /// `None` once the wait is over.
    address: Option<&'a Address>,
    since: Instant,
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if let Some(address) = self.address
            && self.since.elapsed() >= SILENCE_MIN
        {
            self.rotation.avoid(address, AVOIDED_AFTER_SILENCE);
        }
    }
}

/// What happens next among the attempts of a request. The numbers are their positions.
enum Progress {
    Ended(usize, Result<Response<Incoming>, legacy::Error>),
    Connected(usize),
    Slow,
}

impl Client {
    pub(crate) fn order<'a>(&self, addresses: &'a [Address]) -> Vec<&'a Address> {
        self.rotation.order(addresses)
    }

    /// Like [`Self::stream`], to the first replica that takes a connection.
    pub(crate) async fn stream_to_any(
        &self,
        addresses: &[Address],
        request_for: impl Fn(&Address) -> Request<Bytes>,
    ) -> Result<Response<Incoming>, Cause> {
        let mut untried = self.order(addresses).into_iter();
        let mut attempts = Vec::new();
        let mut failure = Cause::Other("no endpoints available".to_owned());
        loop {
            if let Some(address) = untried.next() {
                attempts.push(self.attempt(request_for(address), address)?);
            }
            if attempts.is_empty() {
                return Err(failure);
            }
            let has_untried = untried.len() > 0;
            let (address, outcome) = match progress(&mut attempts, has_untried).await {
                Progress::Slow => continue,
                Progress::Ended(position, outcome) => (attempts.remove(position).address, outcome),
                Progress::Connected(position) => {
                    for overtaken in &attempts[..position] {
                        self.rotation.avoid(overtaken.address, AVOIDED_AFTER_FAILURE);
                    }
                    let chosen = attempts.remove(position);
                    attempts.clear();
                    (chosen.address, self.response_to(chosen).await)
                }
            };
            let error = match outcome {
                Ok(response) => {
                    self.rotation.stop_avoiding(address);
                    return Ok(response);
                }
                Err(error) => error,
            };
            self.rotation.avoid(address, AVOIDED_AFTER_FAILURE);
            failure = Cause::of(&error);
            if !error.is_connect() {
                // The replica may have received the request.
                return Err(failure);
            }
        }
    }

    fn attempt<'a>(
        &self,
        mut request: Request<Bytes>,
        address: &'a Address,
    ) -> Result<Attempt<'a>, Cause> {
        readdress(&mut request, address)?;
        let connection = capture_connection(&mut request);
        Ok(Attempt { address, connection, response: self.pool.request(request.map(Full::new)) })
    }

    async fn response_to(&self, attempt: Attempt<'_>) -> Result<Response<Incoming>, legacy::Error> {
        let address = Some(attempt.address);
        let mut unanswered =
            Unanswered { rotation: &self.rotation, address, since: Instant::now() };
        let outcome = attempt.response.await;
        unanswered.address.take();
        outcome
    }
}

/// Returns as soon as one attempt has a connection, before any other is polled and could send too.
async fn progress(attempts: &mut [Attempt<'_>], has_untried: bool) -> Progress {
    let mut slow = pin!(sleep(NEXT_ATTEMPT_AFTER));
    poll_fn(|context| {
        for (position, attempt) in attempts.iter_mut().enumerate() {
            if let Poll::Ready(outcome) = Pin::new(&mut attempt.response).poll(context) {
                return Poll::Ready(Progress::Ended(position, outcome));
            }
            if attempt.connection.connection_metadata().is_some() {
                return Poll::Ready(Progress::Connected(position));
            }
        }
        if has_untried {
            slow.as_mut().poll(context).map(|()| Progress::Slow)
        } else {
            Poll::Pending
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::client::{Roots, client_config};
    use crate::testing::{Mock, response};

    fn client() -> Client {
        let tls = client_config(Roots::Unverified, None).unwrap();
        Client::for_service(tls, "hook.default.svc".try_into().unwrap(), 99)
    }

    fn at(port: u16) -> Address {
        Address(format!("127.0.0.1:{port}").parse().unwrap())
    }

    async fn post(client: &Client, addresses: &[Address]) -> Result<u16, Cause> {
        let mut request = Request::post("https://hook.default.svc/").body(Bytes::new()).unwrap();
        request.extensions_mut().insert(Addresses(addresses.to_vec()));
        let sent = client.send(&request).await;
        sent.map(|response| response.status().as_u16()).map_err(|error| error.cause)
    }

    #[tokio::test(start_paused = true)]
    async fn replicas_take_turns_and_a_failed_one_comes_last_for_a_while() {
        let rotation = Rotation::default();
        let addresses = [1, 2, 3].map(at);
        let next =
            || Vec::from_iter(rotation.order(&addresses).iter().flat_map(|it| it.0.port_u16()));
        assert_eq!([next(), next(), next()], [[1, 2, 3], [2, 3, 1], [3, 1, 2]]);

        rotation.avoid(&addresses[0], AVOIDED_AFTER_FAILURE);
        assert_eq!([next(), next(), next()], [[3, 2, 1], [2, 3, 1], [3, 2, 1]]);
        tokio::time::advance(AVOIDED_AFTER_FAILURE).await;
        assert_eq!(next(), [1, 2, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_lets_a_call_time_out_is_avoided() {
        let rotation = Rotation::default();
        let address = at(1);
        for (waited, is_avoided) in [(Duration::ZERO, false), (Duration::from_secs(1), true)] {
            let since = Instant::now();
            let unanswered = Unanswered { rotation: &rotation, address: Some(&address), since };
            tokio::time::advance(waited).await;
            drop(unanswered);
            assert_eq!(!rotation.avoided_until.lock().is_empty(), is_avoided);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_failure_does_not_shorten_the_avoidance() {
        let rotation = Rotation::default();
        let addresses = [1, 2].map(at);
        rotation.avoid(&addresses[0], AVOIDED_AFTER_SILENCE);
        rotation.avoid(&addresses[0], AVOIDED_AFTER_FAILURE);
        tokio::time::advance(AVOIDED_AFTER_FAILURE).await;
        assert_eq!(rotation.order(&addresses)[0].0.port_u16(), Some(2));
    }

    #[tokio::test]
    async fn a_replica_that_responds_is_preferred_again() {
        let slow_once = Mock::start(|_| response("200 OK", "")).await;
        let hung = Mock::start(|_| String::new()).await;
        let addresses = [slow_once.port, hung.port].map(at);
        let client = client();
        for address in &addresses {
            client.rotation.avoid(address, AVOIDED_AFTER_SILENCE);
        }
        for _ in 0..4 {
            assert_eq!(post(&client, &addresses).await, Ok(200));
        }
        assert_eq!(hung.seen.lock().len(), 0);
    }

    #[tokio::test]
    async fn replicas_that_refuse_connections_or_are_silent_fail_no_call() {
        let live = Mock::start(|_| response("200 OK", "")).await;
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // Bound, so that no other program gets the port, but not listening.
        let refusing = tokio::net::TcpSocket::new_v4().unwrap();
        refusing.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let [silent_port, refusing_port] =
            [silent.local_addr(), refusing.local_addr()].map(|address| address.unwrap().port());
        let addresses = [silent_port, refusing_port, live.port].map(at);

        let client = client();
        for _ in 0..6 {
            assert_eq!(post(&client, &addresses).await, Ok(200));
        }
        assert_eq!(live.seen.lock().len(), 6);
    }

    #[tokio::test]
    async fn a_request_that_a_replica_has_received_goes_to_no_other() {
        let closing = Mock::start(|_| String::new()).await;
        let live = Mock::start(|_| response("200 OK", "")).await;
        let addresses = [closing.port, live.port].map(at);
        let client = client();
        let mut failures = 0;
        for _ in 0..4 {
            failures += usize::from(post(&client, &addresses).await.is_err());
        }
        assert_eq!((closing.seen.lock().len(), live.seen.lock().len()), (failures, 4 - failures));
    }
}
