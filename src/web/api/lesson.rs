//! `/lessons` and `/lesson`: lists lessons, controls the running one and streams its current step.
//!
//! Lessons belong to the executable, which installs a [`Driver`] for the whole process. A server that is embedded in another
//! program has none. Only the latest [`Slide`] is kept, so a slow reader skips slides and costs nothing.

use std::sync::{Arc, OnceLock};

use axum::http::{Method, StatusCode};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::{Extension, Json};
use futures_util::stream;
use rmq_lite_admin::Problem;
use rmq_lite_admin::lesson::{Action, Control, ControlError, Driver, LessonInfo, Slide};
use rmq_lite_text::coded;
use serde::Serialize;
use tokio::sync::watch;

use super::extract::JsonBody;
use super::{JsonResult, Resource};
use crate::web::read;

static DRIVER: OnceLock<Arc<dyn Driver>> = OnceLock::new();

/// Lets the consoles that this process starts from now on run lessons. Only the first call has an effect.
#[cfg(feature = "cli")]
pub(crate) fn install(driver: Arc<dyn Driver>) {
    let _ = DRIVER.set(driver);
}

/// An empty object: the request was accepted.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct SlideAccepted {}

/// The lessons of this server.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct LessonList {
    /// The lessons that can be started; null unless the server was started by `rmq-lite start` or `rmq-lite demo`.
    lessons: Option<Vec<LessonInfo>>,
    /// The name of the running lesson.
    running: Option<String>,
}

type Latest = Extension<watch::Sender<Option<Slide>>>;

pub(super) fn resource() -> Resource {
    let latest: Latest = Extension(DRIVER.get().map_or_default(|driver| driver.slides()));
    let follow_summary = "Streams the current step of the running lesson as server-sent events, on connect and after each \
                          change. The `data` of an event is null while no lesson is running.";
    let control_summary = "Starts, navigates or stops a lesson; `GET /lesson` shows the result. One lesson runs at a time, \
                           on a temporary server of its own.";
    Resource::new()
        .on(Method::GET, "/lessons", "Lists the lessons and names the running one.", list)
        .wrap(|route| route.route_layer(latest.clone()))
        .on(Method::GET, "/lesson", follow_summary, follow)
        .returns::<Option<Slide>>("text/event-stream")
        .wrap(|route| route.route_layer(latest.clone()))
        .on(Method::POST, "/lesson", "Shows a slide on the console's lesson page.", show)
        .wrap(|route| route.route_layer(latest))
        .on(Method::POST, "/lesson/control", control_summary, control)
}

/// GET /lessons
async fn list(Extension(latest): Latest) -> Json<LessonList> {
    let running = latest.borrow().as_ref().map(|slide| slide.name.clone());
    Json(LessonList { lessons: DRIVER.get().map(|driver| driver.catalog()), running })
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

/// POST /lesson/control
async fn control(JsonBody(control): JsonBody<Control>) -> JsonResult<SlideAccepted> {
    match DRIVER.get() {
        Some(driver) => read(move || driver.control(&control)).await?.map_err(problem)?,
        None if control.action == Action::Stop => {}
        None => {
            let text = coded!(
                "lessons-unavailable",
                "this server cannot run lessons; use `rmq-lite start` or `rmq-lite demo`"
            );
            return Err(Problem::new(StatusCode::CONFLICT, text));
        }
    }
    Ok(Json(SlideAccepted {}))
}

fn problem(error: ControlError) -> Problem {
    match error {
        ControlError::UnknownLesson(name) => Problem::not_found(coded!(
            "lesson-not-found",
            "lesson \"{name}\" does not exist; /api/v1/lessons lists the lessons",
            name
        )),
        ControlError::NotRunning => Problem::new(
            StatusCode::CONFLICT,
            coded!("lesson-not-running", "no lesson is running; start one first"),
        ),
        ControlError::Busy => Problem::new(
            StatusCode::CONFLICT,
            coded!("lesson-busy", "the lesson is still handling earlier requests; try again"),
        ),
        ControlError::Spawn(cause) => Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            coded!(
                "lesson-start-failed",
                "cannot start the lesson's process: {cause}",
                cause = cause.to_string()
            ),
        ),
    }
}
