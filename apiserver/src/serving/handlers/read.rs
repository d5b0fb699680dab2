//! The get and list handlers.

use std::ops::{Deref, Range};
use std::sync::Arc;

use api::status::Status;
use features::Change;
use openapi::resource::Verb;
use storage::Revision;
use storage::cache::{Decoder, Filter, Freshness, List, Outline, PastList, ReadError, StoredList};
use tuning::Tunable;

use super::options::{ListOptions, ResourceVersionMatch};
use super::present::{ListMeta, ObjectPresenter};
use super::selection::{depends_on_version, may_select, selects};
use super::{LIST_TYPES, OBJECT_TYPES, ResourceRequest, watch};
use crate::serving::response::{HandlerReply, RequestFailure};
use api::quote::go_quote;
use api::strconv::parse_uint;
use codec::accept::{self, Accepted};
use codec::continue_token::ContinueToken;
use registry::conversion::{self, ConvertingReader, Sharing};
use registry::errors;
use registry::objects::{Object, ObjectEntry};
use registry::work::{self, CpuCost};
use validation::field::{Error, ErrorList};

/// The error message for an expired continue token.
const EXPIRED: &str = "The provided continue parameter is too old to display a consistent list \
    result. You can start a new list without the continue parameter, or use the continue token in \
    this response to retrieve the remainder of the results. Continuing with the provided token \
    results in an inconsistent list - objects that were created, modified, or deleted between the \
    time the first chunk was returned and now may show up in the list.";

/// The maximum number of objects in one batch of a list that is rebuilt from the store's copies.
const BACKEND_BATCH_MAX: Tunable = Tunable::new(512);

/// Serves a GET of an object or of a subresource.
pub(crate) async fn read(call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_verb(Verb::Get)?;
    call.check_accept(&OBJECT_TYPES)?;
    call.check_name()?;

    let accepted = call.negotiate(&accept::OBJECT)?;
    let query = &call.request.query;
    if query.flag("export") == Some(true) {
        let why = "the export parameter, deprecated since v1.14, is no longer supported";
        return Err(Status::bad_request(why).into());
    }
    let freshness = match query.text("resourceVersion") {
        "" => Freshness::Consistent,
        "0" => Freshness::Any,
        text => {
            let revision =
                parse_uint(text).map_err(|why| malformed_version_error(&call, text, &why))?;
            Freshness::NotOlderThan(Revision(revision))
        }
    };

    let entry = call.entry(freshness).await?;
    let cost = call.presenter(accepted)?.cost(&entry.object);
    work::announce(cost).await;
    Ok(call.respond(200, &entry.object, accepted)?)
}

fn malformed_version_error(call: &ResourceRequest, text: &str, why: &str) -> Status {
    let message = malformed_version_message(text, why);
    if !call.server.registry.catalog.features().has(Change::InvalidGetRevision) {
        return Status::other(message);
    }
    let errors = ErrorList::from_iter([Error::invalid(&"resourceVersion", text, why.to_owned())]);
    Status::invalid(call.resource.group_resource(), &call.name, &message, errors.causes())
}

/// The error message for a malformed resource version.
pub(super) fn malformed_version_message(text: &str, why: &str) -> String {
    format!("resourceVersion: Invalid value: {}: {why}", go_quote(text))
}

/// Serves a GET of a collection, which `?watch=true` turns into a watch.
pub(crate) async fn list_or_watch(call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    if call.request.info.verb == "watch" {
        call.check_verb(Verb::Watch)?;
        return Box::pin(watch::watch(call)).await;
    }
    call.check_verb(Verb::List)?;
    call.check_accept(&LIST_TYPES)?;
    Ok(list(&call).await?)
}

async fn list(call: &ResourceRequest) -> Result<HandlerReply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let mut options = ListOptions::read(&call.request.query, false)?;
    call.validate_and_parse_selectors(&mut options).await?;
    call.drop_limit_if_cached(&mut options);
    let presenter = call.presenter(accepted)?;
    let mut page = call.page(&options).await?;
    page.meta.shard_selector = call.reported_shard_selector(&options, accepted.transform);

    if let Some(encoding) = presenter.encoding_to_keep() {
        for entry in page.entries.iter() {
            work::announce(presenter.cost(&entry.object)).await;
            call.store.keep_encoding(entry, &call.resource, encoding);
        }
    }
    Box::pin(call.respond_with_list(presenter.form, page)).await
}

/// One page of a list.
pub(super) struct ListPage {
    pub(super) entries: PageEntries,
    pub(super) meta: ListMeta,
}

/// The objects in one page of a list. Cloning this does not copy the objects.
#[derive(Clone)]
pub(super) enum PageEntries {
    /// A range of a cached list, without copying.
    CachedRange(List<Object>, Range<usize>),
    /// A separate list of objects, for example after filtering, converting or sorting them.
    Picked(Arc<[ObjectEntry]>),
}

impl Deref for PageEntries {
    type Target = [ObjectEntry];

    fn deref(&self) -> &[ObjectEntry] {
        match self {
            Self::CachedRange(list, positions) => &list.entries[positions.clone()],
            Self::Picked(entries) => entries,
        }
    }
}

impl ResourceRequest {
    /// Gets the object named in the request, converted to the requested version.
    pub(super) async fn entry(&self, freshness: Freshness) -> Result<ObjectEntry, Status> {
        let key = self.resource.key(&self.namespace, &self.name);
        let found = self.store.cache.get(&key, freshness).await;
        let found = found.map_err(|error| errors::read(&error))?;
        let found = found.map(errors::unless_unreadable).transpose()?;
        let found = self.convert_to_served_version(found.into_iter().collect()).await?.pop();
        found.ok_or_else(|| Status::not_found(self.resource.group_resource(), &self.name))
    }

    async fn convert_to_served_version(
        &self,
        entries: Vec<ObjectEntry>,
    ) -> Result<Vec<ObjectEntry>, Status> {
        // A get and a `deletecollection` call the webhook themselves.
        let is_list = self.request.info.verb == "list";
        let reader = ConvertingReader {
            registry: &self.server.registry,
            store: &self.store,
            resource: &self.resource,
            sharing: if is_list { Sharing::WithListsAndWatches } else { Sharing::None },
        };
        reader.read(entries).await
    }

    pub(super) fn presenter(&self, accepted: Accepted) -> Result<ObjectPresenter<'_>, Status> {
        ObjectPresenter::of(
            &self.request,
            &self.resource,
            accepted,
            self.server.registry.clock.timestamp(),
        )
    }

    /// The response with the object that was read or updated.
    pub(super) fn respond(
        &self,
        code: u16,
        object: &Object,
        accepted: Accepted,
    ) -> Result<HandlerReply, Status> {
        // Some kinds hide stored fields when the main resource is read. A subresource's response
        // includes those fields.
        let whole =
            if self.subresource.is_none() { None } else { object.undecorated(&self.resource) };
        let whole = whole.map(|value| Object::unstored(value, self.resource.layout));
        self.presenter(accepted)?.object(code, whole.as_ref().unwrap_or(object))
    }

    /// Takes a page from a cached list. `start` is the key at which a continued list resumes,
    /// relative to the namespace's prefix.
    async fn page_from_cache(
        &self,
        list: List<Object>,
        start: Option<&str>,
        options: &ListOptions,
    ) -> Result<ListPage, Status> {
        let prefix = self.resource.key_prefix_in(&self.namespace);
        let mut ahead = list.positions_below(&prefix);
        if let Some(start) = start {
            let from = prefix.clone() + start;
            let below = &list.entries[ahead.clone()];
            ahead.start += below.partition_point(|entry| entry.key.as_str() < from.as_str());
        }

        let candidates = &list.entries[ahead.clone()];
        let limit = page_size(options);
        let unfiltered = is_unfiltered(options);
        let count = limit.min(ahead.len());
        let (entries, examined) =
            if unfiltered && !conversion::is_needed(&self.resource, &candidates[..count]) {
                (PageEntries::CachedRange(list.clone(), ahead.start..ahead.start + count), count)
            } else {
                self.select_matching(candidates, options, limit).await?
            };

        let rest = if self.selects_one_name(options) { 0 } else { candidates.len() - examined };
        let mut meta = ListMeta { resource_version: list.revision.0, ..ListMeta::default() };
        if rest > 0
            && let Some(last) = candidates[..examined].last()
        {
            meta.continue_token = continue_token_after(last, &prefix, list.revision);
            meta.remaining_items = unfiltered.then_some(rest);
        }
        Ok(ListPage { entries, meta })
    }

    /// Like [`Self::page_from_cache`], for a revision whose objects must be rebuilt from the store's
    /// copies. It reads batches of doubling size, to avoid reading all the objects after the page.
    async fn page_from_backend(
        &self,
        list: StoredList<'_, impl Decoder<Object = Object>>,
        start: Option<&str>,
        options: &ListOptions,
    ) -> Result<ListPage, Status> {
        let failure = |error| list_error_status(&error, start);
        let prefix = self.resource.key_prefix_in(&self.namespace);
        let limit = page_size(options);
        let mut meta = ListMeta { resource_version: list.revision.0, ..ListMeta::default() };

        let mut entries = Vec::new();
        let mut from = prefix.clone() + start.unwrap_or_default();
        // If one name is selected, this prefix is that object's key. It sorts before every other
        // key with the same prefix, so reading one entry is enough.
        let selected_prefix = self.filter(options).prefix;
        let selects_one_name = self.selects_one_name(options);
        let mut step = if selects_one_name { 1 } else { limit.min(BACKEND_BATCH_MAX.get()) };
        let is_candidate =
            |outline: &dyn Outline<Object>| may_select(options, &self.resource, outline);

        loop {
            let (read, key_after) =
                list.read(&selected_prefix, from, step, &is_candidate).await.map_err(failure)?;
            let (picked, examined) =
                self.select_matching(&read, options, limit - entries.len()).await?;
            entries.extend_from_slice(&picked);
            if selects_one_name {
                break;
            }

            let next = read.get(examined).map(|entry| &entry.key).or(key_after.as_ref());
            let Some((last, next)) = read[..examined].last().zip(next) else { break };
            from = next.as_str().to_owned();
            if entries.len() == limit {
                meta.continue_token = continue_token_after(last, &prefix, list.revision);
                if is_unfiltered(options) {
                    meta.remaining_items = Some(list.count(&prefix, &from).await.map_err(failure)?);
                }
                break;
            }

            step = (2 * step).min(BACKEND_BATCH_MAX.get());
            work::announce(read.iter().map(|entry| CpuCost::scanning(entry.bytes)).sum()).await;
        }
        Ok(ListPage { entries: PageEntries::Picked(entries.into()), meta })
    }

    /// Returns up to `limit` matching objects in the served version, and the number examined.
    async fn select_matching(
        &self,
        candidates: &[ObjectEntry],
        options: &ListOptions,
        limit: usize,
    ) -> Result<(PageEntries, usize), Status> {
        if depends_on_version(options, &self.resource) {
            return self.convert_and_select_matching(candidates, options, limit).await;
        }
        let mut rest = candidates.iter();
        let is_taken = |entry: &&ObjectEntry| selects(options, &self.resource, &entry.object);
        let entries = rest.by_ref().filter(is_taken).take(limit).cloned().collect();
        let entries = self.convert_to_served_version(entries).await?;
        Ok((PageEntries::Picked(entries.into()), candidates.len() - rest.len()))
    }

    /// Like [`Self::select_matching`], for selectors that must see the converted objects. It
    /// converts batches of doubling size, to avoid converting all the objects after the page.
    async fn convert_and_select_matching(
        &self,
        candidates: &[ObjectEntry],
        options: &ListOptions,
        limit: usize,
    ) -> Result<(PageEntries, usize), Status> {
        let mut entries = Vec::new();
        let mut examined = 0;
        while entries.len() < limit && examined < candidates.len() {
            let rest = &candidates[examined..];
            let step = &rest[..limit.max(examined).min(rest.len())];
            let mut converted = self.convert_to_served_version(step.to_vec()).await?.into_iter();
            let is_taken = |entry: &ObjectEntry| selects(options, &self.resource, &entry.object);
            let room = limit - entries.len();
            entries.extend(converted.by_ref().filter(is_taken).take(room));
            examined += step.len() - converted.len();
        }
        Ok((PageEntries::Picked(entries.into()), examined))
    }

    /// Whether the field selector narrows the list to one object by name.
    fn selects_one_name(&self, options: &ListOptions) -> bool {
        let name = options.fields.required("metadata.name");
        self.names_are_unique() && name.is_some_and(|name| !name.is_empty())
    }

    /// The current objects that may match the selectors.
    async fn candidates(
        &self,
        options: &ListOptions,
        freshness: Freshness,
    ) -> Result<List<Object>, ReadError> {
        let cache = &self.store.cache;
        let filter = self.filter(options);
        let list = cache.list_matching(&filter, freshness).await?;
        if filter.values.is_empty() || list.entries.len() < page_size(options) {
            return Ok(list);
        }
        // The page may be full. It then needs a continue token if any object comes after it, even
        // an object that does not match the selectors. The filtered list cannot show that, so list
        // the whole namespace instead.
        let prefix = self.resource.key_prefix_in(&self.namespace);
        cache.list_matching(&Filter { prefix, values: Vec::new() }, freshness).await
    }

    /// Reads one page of the list. The options `continue`, `resourceVersion` and
    /// `resourceVersionMatch` determine the revision to read at.
    pub(super) async fn page(&self, options: &ListOptions) -> Result<ListPage, Status> {
        let version = options.resource_version.as_str();
        if !options.continue_token.is_empty() {
            let token = ContinueToken::decode(&options.continue_token)?;
            if !version.is_empty() && version != "0" {
                return Err(Status::bad_request(
                    "specifying resource version is not allowed when using continue",
                ));
            }
            return Box::pin(self.continued_page(token, options)).await;
        }

        let revision = match version {
            "" => None,
            text => Some(parse_uint(text).map_err(|why| {
                let why = malformed_version_message(text, &why);
                Status::bad_request(format!("invalid resource version: {why}"))
            })?),
        };
        let revision = revision.filter(|revision| *revision > 0).map(Revision);

        let exactly = match options.resource_version_match {
            Some(ResourceVersionMatch::Exact) => true,
            Some(ResourceVersionMatch::NotOlderThan) => false,
            None => options.limit.is_some(),
        };

        let list = match revision {
            Some(revision) if exactly => {
                return Box::pin(self.page_at(revision, None, options)).await;
            }
            Some(revision) => self.candidates(options, Freshness::NotOlderThan(revision)).await,
            None if version.is_empty() => self.candidates(options, Freshness::Consistent).await,
            None => self.candidates(options, Freshness::Any).await,
        };
        self.page_from_cache(list.map_err(|error| errors::read(&error))?, None, options).await
    }

    /// Ignores `limit` if `resourceVersion=0`, as kube-apiserver does when it lists from its watch
    /// cache. Events keep the limit, because kube-apiserver does not cache them.
    pub(super) fn drop_limit_if_cached(&self, options: &mut ListOptions) {
        let is_event = self.resource.described.plural == "events"
            && matches!(&*self.resource.kind.group, "" | "events.k8s.io");
        if options.allows_stale_data() && !is_event {
            options.limit = None;
        }
    }

    /// Reads the next page of a list, starting at a continue token.
    async fn continued_page(
        &self,
        token: ContinueToken,
        options: &ListOptions,
    ) -> Result<ListPage, Status> {
        let start = Some(token.start.as_str());
        if let Some(revision) = token.revision {
            return self.page_at(Revision(revision), start, options).await;
        }
        let list = self.store.cache.list(Freshness::Consistent).await;
        self.page_from_cache(list.map_err(|error| errors::read(&error))?, start, options).await
    }

    /// A page of the list at an exact revision.
    async fn page_at(
        &self,
        revision: Revision,
        start: Option<&str>,
        options: &ListOptions,
    ) -> Result<ListPage, Status> {
        match self.store.cache.past(revision).await {
            Ok(PastList::Cached(list)) => self.page_from_cache(list, start, options).await,
            Ok(PastList::Stored(list)) => self.page_from_backend(list, start, options).await,
            Err(error) => Err(list_error_status(&error, start)),
        }
    }
}

/// Converts a list's read error to a Status. If the revision in the continue token has been
/// compacted, the 410 includes a new token. The client can use it to resume from the same key at
/// the latest revision.
fn list_error_status(error: &ReadError, start: Option<&str>) -> Status {
    let (ReadError::TooOld { .. }, Some(start)) = (error, start) else {
        return errors::read(error);
    };
    let inconsistent = ContinueToken { revision: None, start: start.to_owned() };
    let mut status = Status::expired(EXPIRED);
    status.metadata.continue_token = inconsistent.encode();
    status
}

fn continue_token_after(last: &ObjectEntry, prefix: &str, revision: Revision) -> String {
    let key = last.key.as_str().strip_prefix(prefix).unwrap_or_default();
    ContinueToken::after(key, Some(revision.0)).encode()
}

fn is_unfiltered(options: &ListOptions) -> bool {
    options.labels.is_empty() && options.fields.is_empty() && options.shards.is_none()
}

/// The maximum number of objects in a page.
fn page_size(options: &ListOptions) -> usize {
    options.limit.unwrap_or(usize::MAX)
}
