//! Black-box tests of CRDs, custom resources, webhooks and admission policies.

mod admission;
mod admission_requests;
mod admission_writes;
mod changes;
mod conversion;
mod crds;
mod defaults;
mod discovery;
mod expensive_cel;
mod limits;
mod migration;
mod mutations;
mod policies;
mod selectors;
mod storing;
mod subresources;
mod support;
mod versions;
