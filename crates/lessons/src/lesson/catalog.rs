//! The list of lessons: their titles, lengths and the brokers that they need.

use clap::ValueEnum;
use rmq_lite_admin::lesson::{Control, ControlError, LessonInfo, Slide};

use super::name_of;
use crate::language::{Language, Text};

/// The lessons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Lesson {
    /// Ordered messages
    Ordered,
    /// Transactional messages
    Transaction,
    /// Retries and dead letters
    Retry,
    /// Delayed messages
    Delay,
    /// Broadcast consumption
    Broadcast,
    /// Rebalancing
    Rebalance,
    /// Clearing a backlog
    Backlog,
    /// POP consumption
    Pop,
    /// Priority messages
    Priority,
    /// Lite topics
    Lite,
    /// Zero message loss
    ZeroLoss,
    /// Master-slave replication
    Ha,
    /// Automatic failover
    Failover,
}

impl Lesson {
    /// Returns the number of steps, the title and the summary.
    fn entry(self) -> (usize, Text<'static>, Text<'static>) {
        match self {
            Self::Ordered => (
                7,
                ["Ordered messages", "顺序消息"],
                [
                    "Queue selectors, queue locks, a consumer crash, a blocked queue",
                    "队列选择器、队列锁、消费者宕机、队列阻塞",
                ],
            ),
            Self::Transaction => (
                5,
                ["Transactional messages", "事务消息"],
                ["Half messages, commit, rollback, transaction checks", "半消息、提交、回滚、事务回查"],
            ),
            Self::Retry => (
                5,
                ["Retries and dead letters", "重试与死信"],
                ["16 retries, the dead-letter queue, resending", "16 次重试、死信队列、重新发送"],
            ),
            Self::Delay => (
                5,
                ["Delayed messages", "延时消息"],
                ["Delay levels, exact delivery times, the maximum delay", "延时等级、定时消息、最长延时"],
            ),
            Self::Broadcast => (
                5,
                ["Broadcast consumption", "广播消费"],
                ["Local offsets, no retries, one group per consumer", "本地位点、不重试、每个消费者一个组"],
            ),
            Self::Rebalance => (
                5,
                ["Rebalancing", "重平衡"],
                ["Queue assignment, idle consumers, duplicates", "队列分配、空闲的消费者、重复消费"],
            ),
            Self::Backlog => (
                5,
                ["Clearing a backlog", "消息堆积"],
                ["More consumers, more queues, a new topic", "加消费者、加队列、换新 Topic"],
            ),
            Self::Pop => (
                5,
                ["POP consumption", "POP 消费"],
                ["Shared queues, invisible time, late acknowledgements", "共享队列、不可见时间、过期的确认"],
            ),
            Self::Priority => (
                5,
                ["Priority messages", "优先级消息"],
                ["Levels, starvation, retries, pull consumers", "优先级的级数、饥饿、重试、Pull 消费者"],
            ),
            Self::Lite => (
                5,
                ["Lite topics", "Lite Topic"],
                [
                    "A queue per conversation, subscriptions, takeover, expiry",
                    "每个会话一个队列、订阅、接管、过期",
                ],
            ),
            Self::ZeroLoss => (
                6,
                ["Zero message loss", "消息零丢失"],
                ["Four ways to lose a message, and how to prevent each", "丢消息的四种原因及各自的对策"],
            ),
            Self::Ha => (
                6,
                ["Master-slave replication", "主从复制"],
                ["Reading from the slave, ASYNC_MASTER and SYNC_MASTER", "从 Slave 读取、异步复制与同步复制"],
            ),
            Self::Failover => (
                6,
                ["Automatic failover", "自动切换"],
                [
                    "Raft elections, losing the leader, losing the majority",
                    "Raft 选举、Leader 宕机、失去多数",
                ],
            ),
        }
    }

    /// Says whether it has steps for `--bring`.
    pub fn takes_own_clients(self) -> bool {
        !matches!(self, Self::Priority | Self::Lite)
    }

    pub(super) fn step_count(self) -> usize {
        self.entry().0
    }

    pub(super) fn title(self) -> Text<'static> {
        self.entry().1
    }

    /// Returns the slide that the console shows until the first step starts.
    pub(super) fn blank_slide(self, language: Language) -> Slide {
        Slide {
            name: name_of(&self),
            title: language.say(self.title()).to_owned(),
            language: name_of(&language),
            step_count: self.step_count(),
            ..Slide::default()
        }
    }

    /// Returns the lesson and the language that a `start` request names.
    pub(super) fn requested(control: &Control) -> Result<(Self, Language), ControlError> {
        let name = control.name.as_deref().unwrap_or_default();
        let lesson = Self::from_str(name, false)
            .map_err(|_| ControlError::UnknownLesson(name.chars().take(64).collect()))?;
        Ok((lesson, Language::of_code(control.language)))
    }
}

/// Describes all lessons for the console.
pub(super) fn all() -> Vec<LessonInfo> {
    let describe = |lesson: &Lesson| {
        let (step_count, [title, title_zh], [summary, summary_zh]) = lesson.entry();
        LessonInfo { name: name_of(lesson), step_count, title, title_zh, summary, summary_zh }
    };
    Lesson::value_variants().iter().map(describe).collect()
}

/// The brokers that a lesson needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Topology {
    /// One broker.
    Single,
    /// A master and its slave.
    MasterAndSlave,
    /// A Raft group of three.
    Raft,
}

impl Topology {
    /// Returns the topology of a lesson.
    pub fn of(lesson: Lesson) -> Self {
        match lesson {
            Lesson::ZeroLoss | Lesson::Ha => Self::MasterAndSlave,
            Lesson::Failover => Self::Raft,
            _ => Self::Single,
        }
    }
}
