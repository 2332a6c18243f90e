//! The steps of each lesson, one file per lesson.

use super::Lesson;
use super::snippets::Snippet;
use super::stage::Stage;
use crate::clients::Context;

mod backlog;
mod broadcast;
mod delay;
mod failover;
mod ha;
mod lite;
mod ordered;
mod pop;
mod priority;
mod rebalance;
mod retry;
mod transaction;
mod zero_loss;

/// Runs the steps of a lesson.
pub(super) async fn teach(lesson: Lesson, stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    match lesson {
        Lesson::Ordered => ordered::teach(stage, context).await,
        Lesson::Transaction => transaction::teach(stage, context).await,
        Lesson::Retry => retry::teach(stage, context).await,
        Lesson::Delay => delay::teach(stage, context).await,
        Lesson::Broadcast => broadcast::teach(stage, context).await,
        Lesson::Rebalance => rebalance::teach(stage, context).await,
        Lesson::Backlog => backlog::teach(stage, context).await,
        Lesson::Pop => pop::teach(stage, context).await,
        Lesson::Priority => priority::teach(stage, context).await,
        Lesson::Lite => lite::teach(stage, context).await,
        Lesson::ZeroLoss => zero_loss::teach(stage, context).await,
        Lesson::Ha => ha::teach(stage, context).await,
        Lesson::Failover => failover::teach(stage, context).await,
    }
}
