//! The search for a chain from a leaf to a root.
//!
//! Signatures are checked first, from the roots down, so only keys that chain to a root are ever
//! used. Names and policies are compared only along valid signatures. A peer without a certificate
//! from a trusted root therefore cannot cause expensive signature checks or comparisons.

use std::collections::{BTreeSet, VecDeque};

use super::{CaBundle, Certificate, ChainError, Usage, constraints, policies};

/// How many signatures are checked, and how many issuers are then tried, for one chain.
const STEPS_MAX: usize = 100;
/// How many names and policies are compared for one chain.
const COMPARISONS_MAX: usize = 250_000;
const LEAF: usize = 0;

/// The number of name and policy comparisons that one verification may still make.
pub(super) struct ComparisonBudget(usize);

impl ComparisonBudget {
    pub(super) fn spend(&mut self, comparisons: usize) -> Result<(), ChainError> {
        let left = self.0.checked_sub(comparisons);
        self.0 = left.unwrap_or_default();
        left.map(drop).ok_or(ChainError::Malformed("too many names, constraints or policies"))
    }
}

/// Verifies the certificates that a peer sent, leaf first. Returns the last Unix second at which
/// the chain is valid.
pub(super) fn verify<'a>(
    roots: &'a CaBundle,
    sent: Vec<Certificate<'a>>,
    usage: Usage<'_>,
    now: i64,
) -> Result<i64, ChainError> {
    let graph = SignatureGraph::new(roots, sent)?;
    let mut search = ChainSearch {
        graph: &graph,
        usage,
        now,
        steps: 0,
        budget: ComparisonBudget(COMPARISONS_MAX),
    };
    search.complete(&[&graph.certificates[LEAF]], LEAF)
}

/// The candidate certificates, and the verified signatures between them.
struct SignatureGraph<'a> {
    /// The leaf, then the intermediates and roots that are reachable from it by issuer names.
    certificates: Vec<Certificate<'a>>,
    first_root: usize,
    /// For each certificate except the roots, the indexes of its signers that chain to a root.
    issuers: Vec<Vec<usize>>,
}

impl<'a> SignatureGraph<'a> {
    fn new(roots: &'a CaBundle, mut unrelated: Vec<Certificate<'a>>) -> Result<Self, ChainError> {
        let mut certificates = vec![unrelated.remove(LEAF)];
        let mut names = BTreeSet::new();
        let mut next = LEAF;
        while let Some(name) = certificates.get(next).map(Certificate::issuer) {
            if names.insert(name) {
                certificates.extend(unrelated.extract_if(.., |sent| sent.subject() == name));
            }
            next += 1;
        }
        let first_root = certificates.len();
        let roots = names.into_iter().flat_map(|name| roots.named(name)).take(STEPS_MAX);
        certificates.extend(roots.filter_map(|der| Certificate::parse(der).ok()));
        let mut graph = Self { certificates, first_root, issuers: vec![Vec::new(); first_root] };
        let error = graph.check_signatures();
        if graph.issuers[LEAF].is_empty() { Err(error) } else { Ok(graph) }
    }

    /// Fills `issuers`, and returns the error to report if the leaf has none.
    fn check_signatures(&mut self) -> ChainError {
        let mut error = ChainError::UnknownAuthority;
        let mut checks = 0;
        let mut trusted: VecDeque<usize> = (self.first_root..self.certificates.len()).collect();

        while let Some(index) = trusted.pop_front() {
            let issuer = &self.certificates[index];
            for (below, signed) in self.certificates[..self.first_root].iter().enumerate() {
                if signed.issuer() != issuer.subject() || below == index || !issuer.may_sign() {
                    continue;
                }

                checks += 1;
                if checks > STEPS_MAX {
                    return ChainError::TooManySignatureChecks;
                }
                match signed.check_signed_by(issuer) {
                    Ok(()) => {
                        if below != LEAF && self.issuers[below].is_empty() {
                            trusted.push_back(below);
                        }
                        self.issuers[below].push(index);
                    }
                    Err(ChainError::UnknownAuthority) => {}
                    Err(why) => error = why,
                }
            }
        }
        error
    }
}

struct ChainSearch<'a, 'u> {
    graph: &'a SignatureGraph<'a>,
    usage: Usage<'u>,
    now: i64,
    steps: usize,
    budget: ComparisonBudget,
}

impl<'a> ChainSearch<'a, '_> {
    /// Tries every issuer of `last`, the end of `chain`: a bundle may hold both a renewed CA and
    /// its expired copy.
    fn complete(&mut self, chain: &[&Certificate<'a>], last: usize) -> Result<i64, ChainError> {
        let mut error = ChainError::UnknownAuthority;
        for &issuer in &self.graph.issuers[last] {
            self.steps += 1;
            if self.steps > STEPS_MAX {
                return Err(ChainError::TooManySignatureChecks);
            }
            match self.extend(chain, issuer) {
                Ok(end) => return Ok(end),
                // Go may accept the chain with the short key, whatever is wrong with the others.
                Err(_) if matches!(error, ChainError::ShortRsaKey(_)) => {}
                Err(ChainError::UnknownAuthority) => {}
                Err(why) => error = why,
            }
        }
        Err(error)
    }

    fn extend(&mut self, below: &[&Certificate<'a>], index: usize) -> Result<i64, ChainError> {
        let issuer = &self.graph.certificates[index];
        let is_root = index >= self.graph.first_root;

        if below.iter().any(|known| known.is_same(issuer)) {
            return Err(ChainError::UnknownAuthority);
        }
        issuer.check(self.now)?;
        if !is_root && !issuer.extensions().is_ca {
            return Err(ChainError::NotAuthorizedToSign);
        }
        if issuer.extensions().path_length.is_some_and(|max| below.len() as u64 - 1 > max) {
            return Err(ChainError::TooManyIntermediates);
        }

        let chain = [below, &[issuer]].concat();
        if !is_root {
            return self.complete(&chain, index);
        }

        policies::check(below, &mut self.budget)?;
        if !chain.iter().all(|link| link.allows(self.usage)) {
            return Err(ChainError::IncompatibleUsage);
        }
        for (position, ca) in chain.iter().enumerate() {
            constraints::check(ca, &chain[..position], &mut self.budget)?;
        }
        chain.iter().try_for_each(|link| link.check_key())?;
        Ok(chain.iter().map(|link| link.0.not_after).fold(i64::MAX, i64::min))
    }
}
