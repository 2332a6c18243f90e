//! Passes the console's requests to the session in this process.

use std::io;
use std::sync::Arc;

use rmq_lite_admin::lesson::{Action, Control, ControlError, Driver, LessonInfo, Slide};
use tokio::sync::{mpsc, watch};

use super::catalog::{self, Lesson};
use super::terminal::Key;
use crate::language::Language;

/// Requests of each kind that may be pending.
const PENDING_MAX: usize = 8;

/// A request that interrupts the current step. Next and Back wait for its end instead.
pub(super) enum Jump {
    Open(Lesson, Language),
    Restart,
    Stop,
}

/// The [`Driver`] of `rmq-lite demo`.
pub(super) struct Remote {
    slides: watch::Sender<Option<Slide>>,
    clicks: mpsc::Sender<Key>,
    jumps: mpsc::Sender<Jump>,
}

impl Remote {
    /// Returns a driver, and the receivers of its Next and Back clicks and of its jumps.
    pub(super) fn new() -> (Arc<Self>, mpsc::Receiver<Key>, mpsc::Receiver<Jump>) {
        let (clicks, click_receiver) = mpsc::channel(PENDING_MAX);
        let (jumps, jump_receiver) = mpsc::channel(PENDING_MAX);
        (Arc::new(Self { slides: watch::Sender::default(), clicks, jumps }), click_receiver, jump_receiver)
    }

    /// Reads requests from standard input, one JSON object per line, and stops the lesson when the input closes.
    pub(super) fn follow_stdin(self: &Arc<Self>) {
        let remote = self.clone();
        // Not on the runtime, which would wait for this read when it ends.
        std::thread::spawn(move || {
            for line in io::stdin().lines().map_while(Result::ok) {
                if let Ok(control) = serde_json::from_str(&line) {
                    // The parent has validated the request, so only a flood of clicks is dropped.
                    let _ = remote.control(&control);
                }
            }
            let _ = remote.jumps.blocking_send(Jump::Stop);
        });
    }
}

impl Driver for Remote {
    fn catalog(&self) -> Vec<LessonInfo> {
        catalog::all()
    }

    fn slides(&self) -> watch::Sender<Option<Slide>> {
        self.slides.clone()
    }

    fn control(&self, control: &Control) -> Result<(), ControlError> {
        let click = |key| self.clicks.try_send(key).map_err(|_| ControlError::Busy);
        let jump = |jump| self.jumps.try_send(jump).map_err(|_| ControlError::Busy);
        match control.action {
            Action::Start => {
                let (lesson, language) = Lesson::requested(control)?;
                jump(Jump::Open(lesson, language))
            }
            Action::Next => click(Key::Next),
            Action::Back => click(Key::Back),
            Action::Restart => jump(Jump::Restart),
            Action::Stop => jump(Jump::Stop),
        }
    }
}
