//! Lesson `backlog`: what helps when messages have piled up, and what does not.
//!
//! It measures by the server's clock, which moves by the time that one message takes whenever every consumer has handled one.
//! So the figures are the same on each machine: they tell how many work at once, not how fast anything is.

use super::{Snippet, Stage};
use crate::clients::{Consumer, Context, Message, Producer, are_same};
use rmq_lite_client::Queue;

const TOPIC: &str = "photos";
/// The topic to which the pile is copied.
const WIDE_TOPIC: &str = "photos-wide";
/// How many have piled up.
const PILE: usize = 12;

/// What consumers did until there was nothing left.
struct Work {
    /// How long it took.
    seconds: i64,
    /// What each of them got.
    got: Vec<Vec<Message>>,
}

impl Work {
    /// Says whether these messages were handled, each once.
    fn is(&self, wanted: &[Message]) -> bool {
        are_same(&self.got.concat(), wanted)
    }

    fn idle(&self) -> usize {
        self.got.iter().filter(|got| got.is_empty()).count()
    }

    fn show(&self, stage: &Stage) {
        for (at, got) in self.got.iter().enumerate() {
            let texts: Vec<_> = got.iter().map(text).collect();
            stage.lane(&format!("consumer-{}", at + 1), texts.iter().map(|text| &**text));
        }
    }
}

pub(super) async fn teach(stage: &mut Stage, context: &Context) -> anyhow::Result<()> {
    stage.caption = text;
    let queues = context.topic(TOPIC, 2).await?;
    let camera = Producer::join(context, "camera", "cameras").await?;
    let pile = send(context, &camera, &queues, 'a').await?;
    // Only the work of the consumers is to count.
    context.control_clock("freeze", true).await?;

    stage
        .claim(
            ["One consumer", "一个消费者"],
            [
                "A single-threaded consumer needs the sum of all processing times.",
                "一个消费者逐条处理，总耗时是每条耗时之和。",
            ],
        )
        .await?;
    stage
        .act([
            "Two queues have a backlog of 12 photos; 1·b is photo b in queue 1. Resizing one takes a second. The clock \
             is frozen, and advances by 1 s each time every consumer has resized a photo.",
            "两个队列里堆积了 12 张照片，1·b 表示队列 1 里的照片 b。压缩一张要一秒。时钟已冻结，\
             每当所有消费者各压缩完一张，就快进一秒。",
        ])
        .await;
    let alone = work_off(context, &mut crew(context, "crew-of-1", 1, TOPIC).await?, &queues).await?;
    alone.show(stage);
    stage
        .verify(
            alone.seconds == PILE as i64 && alone.is(&pile),
            [
                &format!("It took {} s to process {PILE} photos.", alone.seconds),
                &format!("{PILE} 张照片用了 {} 秒。", alone.seconds),
            ],
        )
        .await?;
    stage
        .because([
            "Check the thread count first. This consumer has one thread; Java's push consumer has 20 by default \
             (consumeThreadMin). For I/O-bound work, more threads are cheaper than more machines.",
            "先从这里查起。Java 的推模式消费者默认同时处理 20 条（consumeThreadMin），本课为了便于计数只处理一条。\
             如果时间主要花在等待上，加线程比加机器便宜。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("topicStatus -t {TOPIC}")).await;
    stage.see("offset list").await;

    stage
        .claim(
            ["A second consumer", "加一个消费者"],
            ["Two consumers with a queue each need half the time.", "两个消费者各管一个队列，时间减半。"],
        )
        .await?;
    stage
        .act([
            "Each group has its own offsets, so a new group sees the same backlog. This group has two consumers.",
            "每个组有自己的位点，所以另一个组面对的是同样的堆积。这个组有两个消费者。",
        ])
        .await;
    let two = work_off(context, &mut crew(context, "crew-of-2", 2, TOPIC).await?, &queues).await?;
    two.show(stage);
    stage
        .verify(
            two.seconds * 2 == alone.seconds && two.is(&pile),
            [
                &format!("{} s instead of {} s.", two.seconds, alone.seconds),
                &format!("{} 秒，原来是 {} 秒。", two.seconds, alone.seconds),
            ],
        )
        .await?;
    stage
        .because([
            "Each consumer has its own queue, and neither waits for the other.",
            "各有各的队列，互不等待。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, "consumerProgress -g crew-of-2").await;

    stage
        .claim(
            ["More consumers than queues", "再加消费者"],
            [
                "Once every queue has a consumer, more consumers do not help.",
                "每个队列都有了消费者之后，再加消费者没有用。",
            ],
        )
        .await?;
    stage
        .act(["A group of four consumers processes the same backlog.", "同样的堆积，这次四个消费者。"])
        .await;
    let four = work_off(context, &mut crew(context, "crew-of-4", 4, TOPIC).await?, &queues).await?;
    four.show(stage);
    stage
        .verify(
            four.seconds == two.seconds && four.idle() == 2 && four.is(&pile),
            [
                &format!("{} s, the same as with two consumers. The other two were idle.", four.seconds),
                &format!("{} 秒，与两个消费者时相同。另外两个什么也没收到。", four.seconds),
            ],
        )
        .await?;
    stage
        .because([
            "Within a group, a queue has one consumer at a time (see the lesson \"rebalance\"). POP consumption removes \
             that limit (lesson \"pop\").",
            "一个队列同一时刻只归组内一个消费者，见 rebalance 一课。pop 一课里没有这个限制。",
        ])
        .await;
    stage.by_hand(Snippet::Consume, &format!("allocateMQ -t {TOPIC} -i 1,2,3,4")).await;
    stage.see("offset show crew-of-4").await;

    stage
        .claim(
            ["More queues", "加队列"],
            [
                "More queues help with new messages, but not with the existing backlog.",
                "加队列只对新来的消息有用，对已经堆积的没有用。",
            ],
        )
        .await?;
    stage
        .act([
            "The topic grows from two queues to four. Four consumers process the backlog (top), then 12 new photos \
             (bottom).",
            "把 Topic 从两个队列加到四个。四个消费者先处理堆积（上），再处理 12 张新照片（下）。",
        ])
        .await;
    let more_queues = context.topic(TOPIC, 4).await?;
    let mut crew_of_4 = crew(context, "crew-of-4-new", 4, TOPIC).await?;
    let old = work_off(context, &mut crew_of_4, &more_queues).await?;
    let come = send(context, &camera, &more_queues, 'm').await?;
    let new = work_off(context, &mut crew_of_4, &more_queues).await?;
    old.show(stage);
    stage.gap();
    new.show(stage);
    stage
        .verify(
            old.seconds == two.seconds
                && old.is(&pile)
                && new.seconds * 2 == old.seconds
                && new.idle() == 0
                && new.is(&come),
            [
                &format!("The backlog still took {} s; the new photos took {} s.", old.seconds, new.seconds),
                &format!("堆积的仍然用了 {} 秒，新照片用了 {} 秒。", old.seconds, new.seconds),
            ],
        )
        .await?;
    stage
        .because([
            "Stored messages never move. Only new ones are spread over four queues.",
            "已存储的消息不会移动，只有新消息才分散到四个队列。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicRoute -t {TOPIC}")).await;

    stage
        .claim(
            ["A new topic", "换新 Topic"],
            [
                "Forwarding the backlog to a topic with more queues lets more consumers process it.",
                "把堆积的消息转发到队列更多的新 Topic，就能由更多消费者同时处理。",
            ],
        )
        .await?;
    stage
        .act([
            "One consumer forwards each photo, unprocessed, to a new topic with six queues. Six consumers process them \
             there.",
            "新 Topic 有六个队列。一个消费者读出堆积的照片，不压缩，原样转发。六个消费者在新 Topic 上处理。",
        ])
        .await;
    let wide = context.topic(WIDE_TOPIC, 6).await?;
    let mover = Consumer::join(context, "mover", "movers", TOPIC).await?;
    let started_ms = stage.clock.now_ms();
    let mut copies = Vec::new();
    for (at, photo) in pile.iter().enumerate() {
        let photo = mover.next(&photo.queue).await?;
        copies.push(camera.send(&wide[at % wide.len()], &photo.key, &photo.body).await?);
        mover.done(&photo).await?;
    }
    let copied_ms = stage.clock.now_ms() - started_ms;
    context.readable(&copies).await?;
    let six = work_off(context, &mut crew(context, "crew-of-6", 6, WIDE_TOPIC).await?, &wide).await?;
    six.show(stage);
    let keys = |messages: &[Message]| messages.iter().map(|it| it.key.clone()).collect::<Vec<_>>();
    stage
        .verify(
            six.seconds * 3 == two.seconds && six.is(&copies) && keys(&copies) == keys(&pile),
            [
                &format!(
                    "{} s instead of {} s. Forwarding took {copied_ms} ms of real time.",
                    six.seconds, two.seconds
                ),
                &format!("{} 秒，原来是 {} 秒。转发实际用了 {copied_ms} 毫秒。", six.seconds, two.seconds),
            ],
        )
        .await?;
    stage
        .because([
            "Forwarding is fast; processing is slow. Forward ordered messages by key, and check that your database can \
             handle six consumers at once.",
            "转发很快，慢的是处理。顺序消息转发时也要按 Key 选队列，并确认数据库承受得住六个消费者的并发。",
        ])
        .await;
    stage.by_hand(Snippet::Send, &format!("topicStatus -t {WIDE_TOPIC}")).await;
    stage.see(&format!("topic show {WIDE_TOPIC}")).await;
    Ok(())
}

/// Sends as many photos as make a pile to the queues in turn, named by letters from `first` on.
async fn send(
    context: &Context,
    camera: &Producer,
    queues: &[Queue],
    first: char,
) -> anyhow::Result<Vec<Message>> {
    let mut sent = Vec::new();
    for (name, queue) in (first..='z').take(PILE).zip(queues.iter().cycle()) {
        sent.push(camera.send(queue, &name.to_string(), "photo").await?);
    }
    context.readable(&sent).await?;
    Ok(sent)
}

/// Makes a group with so many consumers.
async fn crew<'a>(
    context: &'a Context,
    group: &str,
    size: usize,
    topic: &str,
) -> anyhow::Result<Vec<Consumer<'a>>> {
    let mut crew = Vec::new();
    for number in 1..=size {
        crew.push(Consumer::join(context, &format!("consumer-{number}"), group, topic).await?);
    }
    Ok(crew)
}

/// Has the members of a group share the queues, and handle one message each second until nothing is left.
async fn work_off(context: &Context, crew: &mut [Consumer<'_>], queues: &[Queue]) -> anyhow::Result<Work> {
    let members = crew.len();
    let mut shares = Vec::new();
    for consumer in &mut *crew {
        shares.push(consumer.share(members, queues).await?);
    }
    let mut got = vec![Vec::new(); members];
    let started_ms = context.now_ms().await?;
    loop {
        let mut is_over = true;
        for ((consumer, share), got) in crew.iter().zip(&shares).zip(&mut got) {
            if let Some(message) = next(consumer, share).await? {
                got.push(message);
                is_over = false;
            }
        }
        if is_over {
            let seconds = (context.now_ms().await? - started_ms) / 1_000;
            return Ok(Work { seconds, got });
        }
        context.control_clock("advance", "1s").await?;
    }
}

/// Has a consumer handle the next message of its queues, if there is one.
async fn next(consumer: &Consumer<'_>, queues: &[Queue]) -> anyhow::Result<Option<Message>> {
    for queue in queues {
        if let Some(message) = consumer.poll(queue).await? {
            consumer.done(&message).await?;
            return Ok(Some(message));
        }
    }
    Ok(None)
}

fn text(photo: &Message) -> String {
    format!("{}·{}", photo.queue.queue_id, photo.key)
}
