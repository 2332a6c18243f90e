//! The steps that the reader's consumer goes through after its first, one function each.

use super::super::require;
use super::{Consuming, LENT, OTHER, UserConsumer, send};
use crate::clients::pop::Popped;
use crate::clients::{Consumer, Decision, Producer};
use crate::lesson::stage::Stage;
use rmq_lite_admin::lesson::Tone;
use rmq_lite_protocol::wire::code::response;
use rmq_lite_protocol::wire::message::property_name::DELAY;
use rmq_lite_system::faults::{Fault, FaultPoint, Mishap};

/// The keys of the messages of a second step.
const KEYS: [&str; 3] = ["D", "E", "F"];

impl UserConsumer<'_> {
    pub(super) async fn takes_over(&mut self, stage: &mut Stage, other: Consumer<'_>) -> anyhow::Result<()> {
        let texts = [
            ["Another consumer crashes", "成员宕机"],
            [
                "Your consumer takes over the queue of a crashed consumer.",
                "成员宕机后，你的消费者接管它的队列。",
            ],
            [
                "Queue 1 is assigned to another consumer, which finishes D and crashes while processing E.",
                "此前队列 1 属于另一个成员。它处理完 D，拿着 E 时宕机。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        let queue = self.context.queue(self.task.topic, 1);
        if self.task.consuming == Consuming::Orderly {
            other.lock(std::slice::from_ref(&queue)).await?;
        }
        send(self.task, self.context, 1, &KEYS[..1]).await?;
        self.send(1, &KEYS[1..]).await?;
        other.done(&other.next(&queue).await?).await?;
        let unfinished = other.next(&queue).await?;
        self.poll(stage).await?;
        drop(other);
        self.behaviour.has_to_share = false;
        self.finish(stage, &KEYS[1..]).await?;
        let text = [
            "E was redelivered to your consumer, which continued with F.",
            "E 又来了一次，由你的消费者处理，接着是 F。",
        ];
        stage.verify(unfinished.key == "E", text).await
    }

    pub(super) async fn suspends(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        let texts = [
            ["A message fails", "消费失败"],
            [
                "A failing message blocks its own queue, but no other.",
                "消费失败的消息只堵住自己的队列，不影响别的队列。",
            ],
            [
                "Queue 0 gets G, the bad message H, and I. Then queue 1 gets J.",
                "队列 0 来了 G、坏消息 H 和 I，随后队列 1 来了 J。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        self.send(0, &["G", "H", "I"]).await?;
        self.finish(stage, &["G"]).await?;
        self.send(1, &["J"]).await?;
        self.finish(stage, &["J"]).await?;
        require!(
            !self.finished.contains("I"),
            "Your consumer finished I before H. Retry H, and let the messages behind it wait.",
            "它抢在 H 之前处理了 I。请重试 H，让后面的消息等着。"
        );
        stage
            .verify(
                true,
                ["G and J were consumed. I is blocked behind H.", "G 和 J 已处理完，I 在 H 后面等着。"],
            )
            .await
    }

    pub(super) async fn gets_what_is_committed(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        let texts = [
            ["Commit and rollback", "提交与回滚"],
            ["Your consumer receives only committed messages.", "你的消费者只收到已提交的消息。"],
            [
                "A producer rolls back D, leaves E pending and commits F.",
                "柜员回滚 D，对 E 不作决定，提交 F。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        let (queue, teller) = (
            self.context.queue(self.task.topic, 0),
            Producer::join(self.context, "teller", "tellers").await?,
        );
        for (key, decision) in KEYS.into_iter().zip([Decision::Rollback, Decision::Unknown, Decision::Commit])
        {
            teller.decide(&teller.send_half(&queue, key, "good").await?, decision).await?;
        }
        self.finish_only(stage, "F").await
    }

    pub(super) async fn gets_what_is_due(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        let texts = [
            ["Delivery order", "按时间先后"],
            ["Your consumer receives only messages that are due.", "你的消费者只收到已到期的消息。"],
            [
                "D is delayed by two hours and E by a minute. Then the clock advances by a minute.",
                "D 两小时后投递，E 一分钟后投递。然后把时钟快进一分钟。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        let calendar = Producer::join(self.context, "calendar", "calendars").await?;
        for (key, level) in [("D", "18"), ("E", "5")] {
            calendar
                .send_with(&self.context.queue(self.task.topic, 0), key, "good", &[(DELAY, level)])
                .await?;
        }
        self.context.control_clock("advance", "1m").await?;
        self.finish_only(stage, "E").await
    }

    /// Ends a step in which one message enters the queue after waiting elsewhere.
    async fn finish_only(&mut self, stage: &Stage, key: &str) -> anyhow::Result<()> {
        let queue = self.context.queue(self.task.topic, 0);
        self.context.keys(&queue, self.messages.len() + 1).await?;
        self.messages = self.context.messages(&queue).await?;
        self.finish(stage, &[key]).await?;
        let is_alone = KEYS.into_iter().filter(|other| self.delivered.contains(*other)).eq([key]);
        stage
            .verify(
                is_alone,
                [&format!("Your consumer received only {key}."), &format!("你的消费者只收到了 {key}。")],
            )
            .await
    }

    pub(super) async fn fails_to_the_end(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        let texts = [
            ["Dead letters", "死信"],
            [
                "A message that always fails moves to the dead-letter queue.",
                "你的消费者总是处理失败的消息，最终进入死信队列。",
            ],
            ["The clock advances from one retry to the next.", "把时钟一次次快进到下一次重试。"],
        ];
        self.observer.step(stage, texts).await?;
        // Before its first dead letter a group has no such list.
        while !self.context.open_dead_letters(self.task.group).await.is_ok_and(|open| open == 1) {
            require!(
                self.observer.has_time_left(),
                "B has not reached the dead-letter queue. Fail it every time.",
                "B 没有进入死信队列。请让它每次都失败。"
            );
            // Refused while the consumer has the message.
            let _ = self.context.control_clock("advance_to_next", "retry").await;
            self.poll(stage).await?;
        }
        self.poll(stage).await?;
        let tries = self.messages.iter().filter(|message| message.key == "B").count();
        let text = [
            &*format!("B moved to the dead-letter queue after {tries} attempts."),
            &format!("B 尝试 {tries} 次后进入了死信队列。"),
        ];
        stage.verify(tries > 1, text).await
    }

    pub(super) async fn reads_beside_another(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        let texts = [
            ["Another consumer joins", "另一个消费者加入"],
            [
                "Your consumer still receives every message when another one joins.",
                "其他成员不会分走你的消费者的消息。",
            ],
            [
                "Another consumer joins the group. Then D, E and F are sent.",
                "另一个缓存加入，随后来了 D、E、F。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        let other = Consumer::join_broadcast(self.context, OTHER, self.task.group, self.task.topic).await?;
        let before = self.messages.len();
        self.send(0, &KEYS).await?;
        self.finish(stage, &KEYS).await?;
        let mut got = Vec::new();
        for sent in &self.messages[before..] {
            got.extend(other.poll_from(&sent.queue, sent.offset).await?.map(|message| message.key));
        }
        stage
            .verify(got == KEYS, ["Both consumers received all three messages.", "两者都收到了全部三条。"])
            .await
    }

    pub(super) async fn gets_what_was_lent(
        &mut self,
        stage: &mut Stage,
        other: Consumer<'_>,
        mut lent: Popped,
    ) -> anyhow::Result<()> {
        let texts = [
            ["No acknowledgement", "没有确认"],
            [
                "Your consumer receives a message that another did not acknowledge in time.",
                "别人没有按时确认的消息，会交给你的消费者。",
            ],
            [
                "Another consumer popped Z earlier. It sets the invisible time to one second and crashes.",
                "另一个客服一直拿着 Z。它要求再延长一秒，随后宕机。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        self.poll(stage).await?;
        let was_invisible = !self.delivered.contains(LENT);
        other.change_invisible_time(&mut lent, 1_000).await?;
        drop(other);
        self.finish(stage, &[LENT]).await?;
        stage
            .verify(
                was_invisible,
                [
                    "Your consumer received Z only then, and acknowledged it.",
                    "你的消费者这时才收到 Z，并确认了它。",
                ],
            )
            .await
    }

    pub(super) async fn reads_from_the_slave(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        if self.behaviour.pops {
            let text = [
                "Step 2 needs a pull consumer, because a slave does not serve POP. To see yours survive a broker crash, \
                 use the lesson \"failover\".",
                "第 2 步需要 Pull 消费者，因为 Slave 不支持 POP。想看你的消费者如何度过 Broker 宕机，\
                 请用 failover 一课。",
            ];
            stage.paragraph(Tone::Plain, ["skipped", "略过"], text).await;
            return Ok(());
        }
        let texts = [
            ["The master crashes", "Master 宕机"],
            [
                "While the master is down, your consumer continues from the slave.",
                "Master 宕机后，你的消费者从 Slave 继续读。",
            ],
            [
                "The master stores D, E and F and is killed before delivering them. Clients need up to 30 s to notice.",
                "Master 收下 D、E、F，还没投递就被终止。客户端最多需要 30 秒才会发现。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        self.refuse_pulls(stage).await?;
        self.send(0, &KEYS).await?;
        self.context.in_sync().await?;
        self.poll(stage).await?;
        let were_held_back = KEYS.iter().all(|key| !self.delivered.contains(*key));
        self.context.kill_master().await?;
        // Go's library commits only at a master.
        self.commits = false;
        self.finish(stage, &KEYS).await?;
        stage
            .verify(
                were_held_back,
                ["Your consumer received all three from the slave.", "你的消费者从 Slave 读到了全部三条。"],
            )
            .await
    }

    /// Has the master refuse the consumer's pulls, and waits until it holds none from before.
    async fn refuse_pulls(&mut self, stage: &Stage) -> anyhow::Result<()> {
        let refusal = Mishap::Refuse {
            code: response::SYSTEM_BUSY,
            remark: "the lesson is about to stop the master".to_owned(),
        };
        let mut fault = Fault::at(FaultPoint::Request(refusal)).for_topic(self.task.topic);
        fault.only.group = Some(self.task.group.to_owned());
        self.context.host.faults().order(fault);
        let faults = self.context.host.faults();
        let refused = || faults.all().into_iter().flat_map(|it| it.last_hits).filter_map(|hit| hit.request);
        while !refused().any(|request| request.contains("PULL")) && self.is_working_on(&KEYS, true)? {
            self.context.host.master()?.wake_pulls(self.task.topic);
            self.poll(stage).await?;
        }
        Ok(())
    }

    pub(super) async fn follows_the_leader(&mut self, stage: &mut Stage) -> anyhow::Result<()> {
        let texts = [
            ["The leader crashes", "Leader 宕机"],
            ["Your consumer continues on the new leader.", "你的消费者在新 Leader 上继续消费。"],
            [
                "The lesson kills the leader and sends D, E and F to the new one. Clients need up to 30 s to find it.",
                "终止 Leader，把 D、E、F 发给新的 Leader。客户端最多需要 30 秒才能找到它。",
            ],
        ];
        self.observer.step(stage, texts).await?;
        self.context.host.kill_master().await;
        self.send(0, &KEYS).await?;
        self.finish(stage, &KEYS).await?;
        stage.verify(true, ["Your consumer processed all three.", "你的消费者处理完了全部三条。"]).await
    }
}
