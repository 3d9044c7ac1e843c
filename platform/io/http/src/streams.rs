//! Server-sent events: one request, all answers of a tag, all observations.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response as HttpResponse};
use futures::stream::{self, Stream, StreamExt};
use serde_json::json;
use tally_model::RequestId;
use tally_roles::gateway::Response;
use tokio_util::sync::CancellationToken;

use crate::handle::App;
use crate::problem::ApiError;
use crate::read;
use crate::submit::MAX_TAG_LEN;
use crate::subscribers::Item;

/// Interval of keep-alives on an idle stream.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// A stream of events that begins with a comment, so that the client sees at once that it is subscribed.
fn event_stream_response(events: impl Stream<Item = Event> + Send + 'static) -> HttpResponse {
    let hello = stream::once(async { Event::default().comment("listening") });
    let events = hello.chain(events).map(Ok::<Event, Infallible>);
    let keep_alive = KeepAlive::new().interval(KEEP_ALIVE_INTERVAL).text("keep-alive");
    Sse::new(events).keep_alive(keep_alive).into_response()
}

/// `GET /v1/expressions/{id}/events`: `accepted`, then `done`, then the end of the stream.
pub(crate) async fn events(
    State(app): State<App>,
    path: Result<Path<String>, PathRejection>,
) -> Result<HttpResponse, ApiError> {
    let id = read::id_from_path(path)?;
    let lookup = app
        .handle
        .lookup(id)
        .await
        .map_err(|_| read::gateway_unavailable(&app.handle))?;
    if !matches!(lookup, Response::Pending { .. } | Response::Answered { .. }) {
        return read::to_http_response(lookup, false);
    }

    let accepted = Event::default()
        .event("accepted")
        .data(json!({"id": id}).to_string());
    let done = stream::once(done_event(app, id, lookup)).filter_map(|event| async { event });
    Ok(event_stream_response(
        stream::once(async { accepted }).chain(done),
    ))
}

/// Waits for the answer to a request whose lookup gave `response`. Returns `None` if the stream should end without it.
async fn done_event(app: App, id: RequestId, mut response: Response) -> Option<Event> {
    loop {
        match response {
            Response::Answered { answer } => {
                let data = read::answer_json(&answer, false).to_string();
                return Some(Event::default().event("done").data(data));
            }
            Response::Pending { .. } => {}
            // The client reconnects and asks again.
            _ => return None,
        }

        response = tokio::select! {
            () = app.stop.cancelled() => return None,
            response = app.handle.wait(id, Duration::MAX) => response.ok()?,
        };
    }
}

/// Tells a slow client how many events it missed.
fn lost_event(count: u64) -> Event {
    Event::default()
        .event("lost")
        .data(json!({"lost": count}).to_string())
}

/// `GET /v1/answers?tag=T`: every answer of the tag that is stored from now on.
pub(crate) async fn answers(State(app): State<App>, uri: Uri) -> Result<HttpResponse, ApiError> {
    let mut tag = None;
    for (name, value) in read::query_parameters(&uri)? {
        let is_valid_tag =
            (1..=MAX_TAG_LEN).contains(&value.len()) && value.bytes().all(|b| b.is_ascii_graphic());
        match name.as_str() {
            "tag" if is_valid_tag => tag = Some(value),
            _ => {
                return Err(read::unknown_parameter_error(
                    &name,
                    "`tag=NAME`, visible ASCII, required",
                ));
            }
        }
    }
    let tag = tag.ok_or_else(|| ApiError::bad_request("a tag is required: `?tag=NAME`"))?;

    let subscription = app.handle.inner.subscribers.subscribe(tag);
    let items = stream::unfold((subscription, app.stop), |(mut subscription, stop)| async move {
        let item = tokio::select! {
            () = stop.cancelled() => None,
            item = subscription.next() => item,
        };
        item.map(|item| (item, (subscription, stop)))
    });
    Ok(event_stream_response(items.map(|item| match item {
        Item::Answer(json) => Event::default().event("answer").data(&*json),
        Item::Lost(count) => lost_event(count),
    })))
}

/// `GET /v1/observations?since=N`: from entry N of the journal on (0: all that is kept), or from now on. The number of an
/// entry is its event id, and `Last-Event-ID` continues where a broken stream ended.
pub(crate) async fn observations(
    State(app): State<App>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<HttpResponse, ApiError> {
    let mut from = app.handle.inner.journal.next_number();
    for (name, value) in read::query_parameters(&uri)? {
        match (name.as_str(), value.parse()) {
            ("since", Ok(since)) => from = since,
            _ => return Err(read::unknown_parameter_error(&name, "`since=NUMBER`")),
        }
    }
    let last_event_id = headers.get("last-event-id").and_then(|value| value.to_str().ok());
    if let Some(last_event_id) = last_event_id.and_then(|text| text.parse::<u64>().ok()) {
        from = last_event_id.saturating_add(1);
    }

    let pages = stream::unfold((app, from), |(app, from)| async move {
        let (events, next) = next_observations(&app, from, &app.stop).await?;
        Some((stream::iter(events), (app, next)))
    });
    Ok(event_stream_response(pages.flatten()))
}

/// Waits for the journal entries from number `from` on. Returns their events and the number to continue from, or `None`
/// at shutdown.
async fn next_observations(app: &App, from: u64, stop: &CancellationToken) -> Option<(Vec<Event>, u64)> {
    let page = tokio::select! {
        () = stop.cancelled() => return None,
        page = app.handle.inner.journal.wait_for_page(from) => page,
    };
    let mut events = Vec::with_capacity(page.entries.len() + 1);
    if page.lost > 0 {
        events.push(lost_event(page.lost));
    }
    let mut number = page.first;
    for entry in &page.entries {
        events.push(
            Event::default()
                .event("observation")
                .id(number.to_string())
                .data(&**entry),
        );
        number += 1;
    }
    Some((events, number))
}
