//! `/lesson`: the current step of a lesson. `rmq-lite demo` posts what it draws at the terminal, and the console shows the same.
//!
//! Only the latest [`Slide`] is kept, so a slow reader skips slides and costs nothing.

use axum::http::Method;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::{Extension, Json};
use futures_util::stream;
use rmq_lite_admin::lesson::Slide;
use serde::Serialize;
use tokio::sync::watch;

use super::Resource;
use super::extract::JsonBody;

/// An empty object: the slide is now the current one.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SlideAccepted {}

type Latest = Extension<watch::Sender<Option<Slide>>>;

pub(super) fn resource() -> Resource {
    let latest: Latest = Extension(watch::Sender::new(None));
    let summary = "Streams the current step of the lesson that runs at this server as server-sent events, at once and after \
                   each change. The `data` of an event is null while no lesson runs.";
    Resource::new()
        .on(Method::GET, "/lesson", summary, follow)
        .returns::<Option<Slide>>("text/event-stream")
        .wrap(|route| route.route_layer(latest.clone()))
        .on(
            Method::POST,
            "/lesson",
            "Shows a step of a lesson on the console; `rmq-lite demo` calls this.",
            show,
        )
        .wrap(|route| route.route_layer(latest))
}

/// GET /lesson
async fn follow(Extension(latest): Latest) -> axum::response::Response {
    let mut slides = latest.subscribe();
    slides.mark_changed();
    let events = stream::unfold(slides, |mut slides| async {
        slides.changed().await.ok()?;
        let event = Event::default().json_data(&*slides.borrow_and_update());
        Some((event, slides))
    });
    Sse::new(events).keep_alive(KeepAlive::default()).into_response()
}

/// POST /lesson
async fn show(Extension(latest): Latest, JsonBody(slide): JsonBody<Slide>) -> Json<SlideAccepted> {
    latest.send_replace(Some(slide));
    Json(SlideAccepted {})
}
