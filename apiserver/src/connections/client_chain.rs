//! Tracks the validity of a client's certificate chain while its connection is open.
//!
//! The chain is not verified for each request. It is verified after the handshake, and again when
//! the CAs change or a certificate becomes valid or expires.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use auth::authenticate::{Holder, PeerCertificate};
use auth::pkix::Certificate;
use rustls_pki_types::{CertificateDer, UnixTime};
use tokio::sync::{Semaphore, watch};
use tuning::Tunable;

use super::ServerTls;

/// A chain with more certificates than this, or more bytes than `USUAL_BYTES_MAX`, is verified on
/// the blocking thread pool after the handshake, so that it does not delay other connections.
const USUAL_CERTIFICATES_MAX: Tunable = Tunable::new(4);
const USUAL_BYTES_MAX: Tunable = Tunable::new(8 * 1024);

/// The expiry time that marks an invalid chain.
const NEVER: i64 = i64::MIN;

/// A certificate that a client presented in the handshake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClientCertificate {
    /// The identity in the certificate.
    pub holder: Holder,
    /// Whether it was valid for client authentication under the client CA at the handshake.
    pub verified: bool,
    /// Whether the certificate was valid under the front proxy CA at the handshake.
    pub front_proxy: bool,
    validity: Arc<ChainValidity>,
    /// The expiry of the leaf certificate in Unix seconds, if it can be parsed.
    pub(crate) not_after: Option<i64>,
}

/// The result of the most recent verification of a certificate chain.
#[derive(Debug)]
struct ChainValidity {
    /// The last Unix second at which the whole chain is valid. Index 0 is the result for the client
    /// CA, and index 1 for the front proxy CA.
    ends: [AtomicI64; 2],
    is_refused_proxy: AtomicBool,
}

impl ChainValidity {
    fn expiry_times(&self) -> [i64; 2] {
        self.ends.each_ref().map(|end| end.load(Ordering::Relaxed))
    }
}

impl PartialEq for ChainValidity {
    fn eq(&self, other: &Self) -> bool {
        self.expiry_times() == other.expiry_times()
    }
}

impl Eq for ChainValidity {}

impl ClientCertificate {
    pub(super) fn new(holder: Holder, ends: [Option<i64>; 2]) -> Self {
        let [verified, front_proxy] = ends.map(|end| end.is_some());
        let ends = ends.map(|end| AtomicI64::new(end.unwrap_or(NEVER)));
        let validity = Arc::new(ChainValidity { ends, is_refused_proxy: AtomicBool::new(false) });
        Self { holder, verified, front_proxy, validity, not_after: None }
    }

    /// Returns the identity, and whether it is trusted at the given time. This can change on an
    /// open connection, because the certificate can expire or its CA can be removed.
    #[must_use]
    pub(crate) fn at(&self, now_unix_seconds: i64) -> PeerCertificate<'_> {
        let [is_client, is_front_proxy] =
            self.validity.expiry_times().map(|end| now_unix_seconds <= end);
        PeerCertificate { holder: &self.holder, is_client, is_front_proxy }
    }

    /// Whether the certificate was issued by a front proxy CA that is configured, but that a reload
    /// refused to trust, for example because it overlaps with a client CA. kube-apiserver would
    /// trust that CA.
    pub(crate) fn is_refused_proxy(&self, now_unix_seconds: i64) -> bool {
        self.validity.is_refused_proxy.load(Ordering::Relaxed)
            && !self.at(now_unix_seconds).is_front_proxy
    }

    fn set_refused_proxy(&self, is_refused: bool) {
        self.validity.is_refused_proxy.store(is_refused, Ordering::Relaxed);
    }

    /// The Unix second after which the chain must be verified again; `None` if no CA accepts it.
    pub(super) fn earliest_expiry(&self) -> Option<i64> {
        self.validity.expiry_times().into_iter().filter(|end| *end != NEVER).min()
    }
}

fn unix_now() -> i64 {
    UnixTime::now().as_secs().cast_signed()
}

/// A client's certificate chain, with the result of verifying it.
pub(super) struct ClientChain {
    pub(super) certificate: ClientCertificate,
    /// The certificates, leaf first. Empty if the chain was rejected and is too large to keep.
    chain: Vec<CertificateDer<'static>>,
    /// The leaf's `notBefore` time, if the certificate is not valid yet (for example because of
    /// clock skew). The chain is verified again at that time.
    start: Option<i64>,
}

impl ClientChain {
    /// Verifies the chain that a client sent; `None` if it sent no certificate.
    pub(super) async fn verify(tls: ServerTls, sent: &[CertificateDer<'static>]) -> Option<Self> {
        // Verify large chains one at a time, so that untrusted clients cannot keep more than one
        // CPU busy by sending them.
        static UNUSUAL: Semaphore = Semaphore::const_new(1);
        let is_usual = sent.len() <= USUAL_CERTIFICATES_MAX.get()
            && sent.iter().map(|der| der.len()).sum::<usize>() <= USUAL_BYTES_MAX.get();

        if is_usual {
            return Self::verify_on_this_thread(&tls, sent.to_vec(), is_usual);
        }

        let permit = UNUSUAL.acquire().await;
        let chain = sent.to_vec();
        let verified = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            Self::verify_on_this_thread(&tls, chain, is_usual)
        });
        verified.await.ok()?
    }

    /// Verifies `chain`. If no CA accepts it, it is kept for later verification only if `is_usual`,
    /// which means that the chain has an ordinary size.
    fn verify_on_this_thread(
        tls: &ServerTls,
        chain: Vec<CertificateDer<'static>>,
        is_usual: bool,
    ) -> Option<Self> {
        let leaf = chain.first()?;
        let now = unix_now();
        let parsed =
            Certificate::parse(leaf).ok().map(|parsed| (parsed.not_before, parsed.not_after));
        let (not_before, not_after) = parsed.unzip();

        let certificate = ClientCertificate::new(Holder::of(leaf), tls.verify(&chain));
        let certificate = ClientCertificate { not_after, ..certificate };
        certificate.set_refused_proxy(tls.is_refused_proxy(&chain));

        let start =
            not_before.filter(|start| certificate.earliest_expiry().is_none() && *start > now);
        let is_kept = is_usual || certificate.earliest_expiry().is_some();
        Some(Self { certificate, start, chain: if is_kept { chain } else { Vec::new() } })
    }

    /// Completes when a CA that used to accept the chain stops accepting it. To detect this, the
    /// chain is verified again whenever the CAs change, or it expires or becomes valid.
    pub(super) async fn until_distrusted(&mut self, tls: &mut watch::Receiver<ServerTls>) {
        loop {
            let next =
                self.certificate.earliest_expiry().map(|end| end.saturating_add(1)).or(self.start);
            let left = next.map_or(Duration::MAX, |next| {
                Duration::from_secs(next.saturating_sub(unix_now()).try_into().unwrap_or(0))
            });
            tokio::select! {
                Ok(()) = tls.changed() => {}
                () = tokio::time::sleep(left) => {}
            }

            self.start = self.start.filter(|start| *start > unix_now());
            let current = tls.borrow_and_update().clone();
            self.certificate.set_refused_proxy(current.is_refused_proxy(&self.chain));

            let mut is_lost = false;
            for (end, new) in self.certificate.validity.ends.iter().zip(current.verify(&self.chain))
            {
                is_lost |=
                    end.swap(new.unwrap_or(NEVER), Ordering::Relaxed) != NEVER && new.is_none();
            }
            if is_lost {
                return;
            }
        }
    }
}
