//! Injects the failures that Fault objects describe into a watch's event stream.

use std::time::Duration;

use bytes::Bytes;
use rehearsal::{OpenWatch, Order, WatchEnd};
use storage::Revision;

use super::stream::{EventBatching, WatchStream};
use crate::connections::AbortResponse;
use crate::serving::handlers::ResourceRequest;
use crate::serving::request::{FAULT_ANNOTATION, caller};

/// How long to wait before an injected reset. A reset discards unsent data, so earlier events
/// need time to be flushed.
const FLUSH_WAIT: Duration = Duration::from_millis(20);

/// With `--enable-rehearsal`, registers the watch so that Faults can stall or end it. If a Fault
/// fires at once, the audit event names it.
pub(super) async fn register(
    call: &ResourceRequest,
    resumes_from: Option<Revision>,
) -> Option<Box<OpenWatch>> {
    let faults = call.server.rehearsal.as_ref()?;
    let request = &call.request;
    let caller = caller(&request.parts, &request.info, &request.user);
    let (watch, fired) = Box::pin(faults.open_watch(caller, resumes_from)).await?;
    if let Some(fault) = fired {
        request.record.annotate(FAULT_ANNOTATION, fault);
    }
    Some(Box::new(watch))
}

/// Like [`WatchStream::next`], but checks before each step whether a Fault stalls or ends the
/// watch. Returning `AbortResponse` resets the HTTP/2 stream, or closes the HTTP/1 connection.
pub(super) async fn next(
    stream: &mut WatchStream,
    faults: &mut OpenWatch,
) -> Option<Result<Bytes, AbortResponse>> {
    loop {
        let batching = match faults.order() {
            Order::None => EventBatching::Joined,
            Order::Count => EventBatching::OneByOne,
            Order::End(WatchEnd::Stall) => {
                stream.release_seats();
                tokio::select! {
                    () = faults.changed() => continue,
                    () = tokio::time::sleep_until(stream.watch.ends_at) => return None,
                    () = stream.watch.server.draining.until_refusing() => return None,
                }
            }
            Order::End(end) => {
                faults.end(stream.sent_up_to).await;
                return end_with_fault(stream, end).await;
            }
        };

        let input = tokio::select! {
            () = faults.changed() => continue,
            input = stream.next_input() => input?,
        };

        let is_counted = batching == EventBatching::OneByOne && stream.is_object_next();
        let chunk = stream.step(input, batching).await;
        if is_counted {
            faults.delivered();
        }
        if let Some(chunk) = chunk {
            return Some(Ok(chunk));
        }
    }
}

/// Ends the watch as the Fault specifies: with a 410 event, a reset or a normal close.
async fn end_with_fault(
    stream: &mut WatchStream,
    end: WatchEnd,
) -> Option<Result<Bytes, AbortResponse>> {
    stream.cancel();
    match end {
        WatchEnd::Expired => {
            stream.expire(stream.sent_up_to);
            stream.next().await.map(Ok)
        }
        WatchEnd::Reset => {
            tokio::time::sleep(FLUSH_WAIT).await;
            Some(Err(AbortResponse))
        }
        WatchEnd::Close | WatchEnd::Stall => None,
    }
}
