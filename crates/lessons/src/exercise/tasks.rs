//! The exercises: what each asks for, its hints, and what it teaches.

use super::checks::{self, Attempt, Verdict};
use super::seeds::{self, SeedLine};
use crate::language::Text;

/// One exercise.
pub(super) struct Task {
    pub(super) title: Text<'static>,
    pub(super) text: Text<'static>,
    /// Where to look, what is wrong, what to write.
    pub(super) hints: [Text<'static>; 3],
    /// What is said when it is solved.
    pub(super) lesson: Text<'static>,
    /// A Java program with the mistake that it is about.
    pub(super) starter: &'static str,
    pub(super) seed: fn() -> Vec<SeedLine>,
    pub(super) check: fn(&Attempt<'_>) -> Verdict,
}

pub(super) static TASKS: [Task; 8] = [
    Task {
        title: ["Send the events of an order in sequence", "按顺序发送订单的各个步骤"],
        text: [
            "Send the events create, pay, ship and finish for orders A, B and C to topic \"orders\". Use the order as \
             the key and the event as the body. Consumers must receive each order's events in sequence.",
            "把订单 A、B、C 的 create、pay、ship、finish 四个步骤发送到 Topic orders，\
             key 为订单，消息体为步骤。要保证消费者能按顺序收到同一订单的步骤。",
        ],
        hints: [
            [
                "Check which queues the events are in:\nrmq-lite tail orders --key A --name exercise",
                "看看这些步骤在哪些队列里：\
                 \nrmq-lite tail orders --key A --name exercise",
            ],
            [
                "Order is guaranteed only within a queue, and by default a producer sends to all queues round robin.",
                "只有队列内部有序，而生产者默认轮询所有队列。",
            ],
            [
                "Select the queue by order: send(message, new SelectMessageQueueByHash(), order). With gRPC, set the \
                 message group.",
                "让订单决定队列：send(message, new SelectMessageQueueByHash(), order)。\
                 gRPC 客户端请设置 message group。",
            ],
        ],
        lesson: [
            "Send related messages to the same queue. Different orders can still be consumed in parallel.",
            "相关的消息进入同一个队列，不同的订单仍可并行消费。",
        ],
        starter: include_str!("starters/ordered-producer.java"),
        seed: seeds::no_orders,
        check: checks::sent_in_order,
    },
    Task {
        title: ["Consume messages in order", "让乱序的消费者按顺序消费"],
        text: [
            "Topic \"orders\" has the events of three orders, each order in one queue. Group \"warehouse\" still ships \
             before payment, because each payment fails on its first attempt. Consume in order, and report each event \
             to topic \"done\" with the same key and body.",
            "Topic orders 中有三个订单的步骤，每个订单在一个队列里。但付款第一次总会失败，\
             消费者组 warehouse 就先发了货。请按顺序消费，并把每个步骤以相同的 key 和消息体报告到 Topic done。",
        ],
        hints: [
            [
                "Check the order in which the events were processed:\nrmq-lite tail done --key A --name exercise",
                "看看处理的先后：\nrmq-lite tail done --key A --name exercise",
            ],
            [
                "A concurrent listener uses several threads. It sends a failed message back for a retry and continues \
                 with the next ones.",
                "并发监听器使用多个线程；失败的消息被发回重试时，后面的消息会继续消费。",
            ],
            [
                "Use a MessageListenerOrderly, and return SUSPEND_CURRENT_QUEUE_A_MOMENT on failure.",
                "使用 MessageListenerOrderly，\
                 失败时返回 SUSPEND_CURRENT_QUEUE_A_MOMENT。",
            ],
        ],
        lesson: [
            "An orderly consumer locks a queue and retries in place. The cost is that one failure blocks the queue.",
            "顺序消费者锁定队列并原地重试，代价是一次失败会阻塞整个队列。",
        ],
        starter: include_str!("starters/ordered-consumer.java"),
        seed: seeds::orders,
        check: checks::consumed_in_order,
    },
    Task {
        title: ["Make a consumer idempotent", "让消费者幂等"],
        text: [
            "Customers are being charged twice. Consume topic \"payments\" as group \"billing\", and book each payment \
             exactly once by reporting it to topic \"done\" with the same key.",
            "有顾客被重复扣款。请以消费者组 billing 消费 Topic payments，\
             每笔付款只记账一次：以相同的 key 报告到 Topic done。",
        ],
        hints: [
            [
                "Compare the message IDs and keys:\nrmq-lite message list --topic payments --name exercise",
                "比较消息的 ID 和 key：\
                 \nrmq-lite message list --topic payments --name exercise",
            ],
            [
                "A producer that gets no response resends the payment as a new message with a new ID.",
                "商店没有收到响应就会重发，这是一条带有新 id 的新消息。",
            ],
            ["Deduplicate by getKeys() instead of getMsgId().", "用 getKeys() 去重，而不是 getMsgId()。"],
        ],
        lesson: [
            "Detect duplicates by a business key. In production, store it under a unique index, in the same transaction \
             as the booking.",
            "要用业务 key 识别重复。生产环境中应给它建唯一索引，并与记账放在同一个事务里。",
        ],
        starter: include_str!("starters/idempotent.java"),
        seed: seeds::payments,
        check: checks::booked_once,
    },
    Task {
        title: ["Find out why a message never arrives", "查明消息为什么一直收不到"],
        text: [
            "order-2 is paid and is in topic \"orders\", but group \"shipping\" never receives it. Receive only the \
             paid orders, and report each to topic \"done\" with the same key.",
            "order-2 已付款，也在 Topic orders 中，但消费者组 shipping 一直收不到。请只接收已付款的订单，\
             并以相同的 key 报告到 Topic done。",
        ],
        hints: [
            [
                "While your consumer runs, compare its subscription with the tags:\nrmq-lite group show shipping --name \
                 exercise\nrmq-lite tail orders --name exercise",
                "在消费者运行时，对比它的订阅和消息的 Tag：\
                 \nrmq-lite group show shipping --name exercise\nrmq-lite tail orders --name exercise",
            ],
            [
                "The broker skips every message whose tag does not match the subscription exactly.",
                "Tag 与订阅不完全一致的消息都会被 Broker 跳过。",
            ],
            [
                "Subscribe to PAID, in upper case. Reset the exercise first: the group's offset is already past the \
                 message.",
                "订阅大写的 PAID。请先重置：消费位点已经越过了这条消息。",
            ],
        ],
        lesson: [
            "Filtered messages count as consumed, so there is no error and no lag.",
            "被过滤掉的消息也算已消费：既不报错，也没有堆积。",
        ],
        starter: include_str!("starters/missing-message.java"),
        seed: seeds::tagged_orders,
        check: checks::paid_order_shipped,
    },
    Task {
        title: ["Recover a poison message", "找回一条毒消息"],
        text: [
            "invoice-7 failed 17 times in group \"printers\", and has since expired from topic \"invoices\". Find it, \
             fix the consumer and have the same message redelivered. Report it to topic \"done\" with the same key.",
            "invoice-7 在消费者组 printers 中失败了 17 次，此后已在 Topic invoices 中过期。\
             请找到它，修好消费者，让同一条消息重新投递，并以相同的 key 报告到 Topic done。",
        ],
        hints: [
            [
                "A message that fails too often moves to the dead-letter queue:\nrmq-lite dlq show printers --name \
                 exercise",
                "失败次数过多的消息会进入死信队列：\
                 \nrmq-lite dlq show printers --name exercise",
            ],
            [
                "The amount has a decimal comma, which the consumer cannot parse.",
                "它的金额用逗号作小数点，消费者无法解析。",
            ],
            [
                "Replace the comma before parsing, start the consumer, then run:\nrmq-lite dlq resend printers --name \
                 exercise",
                "解析前先替换逗号，启动消费者，然后执行：\
                 \nrmq-lite dlq resend printers --name exercise",
            ],
        ],
        lesson: [
            "A dead letter is never redelivered automatically. Fix the cause, then resend it.",
            "死信不会自己回来。先修复，再重发。",
        ],
        starter: include_str!("starters/poison-message.java"),
        seed: seeds::dead_letter,
        check: checks::invoice_printed,
    },
    Task {
        title: ["Deliver a reminder after 30 minutes", "让提醒在半小时后到达"],
        text: [
            "An unpaid order is cancelled after 30 minutes. Send one message with the key order-1 to topic \
             \"reminders\" now, so that consumers receive it in 30 minutes.",
            "未付款的订单在 30 分钟后取消。请现在向 Topic reminders 发送一条 key 为 order-1 的消息，\
             让消费者在 30 分钟后收到。",
        ],
        hints: [
            [
                "The console lists delayed messages with their delivery times.",
                "控制台会列出延时消息及其投递时间。",
            ],
            [
                "A delay level is a position in this list, counted from 1: 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m \
                 20m 30m 1h 2h.",
                "延时等级是这个列表中的序号：1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h。",
            ],
            [
                "Use setDelayTimeLevel(16), or setDelayTimeSec(1800) since 5.0. With gRPC, set the delivery timestamp.",
                "使用 setDelayTimeLevel(16)；5.0 起也可以用 setDelayTimeSec(1800)。\
                 gRPC 客户端请设置 delivery timestamp。",
            ],
        ],
        lesson: [
            "A delay level is not a duration, and a level above 18 is silently treated as 18.",
            "等级不是时长；过大的等级会被直接当作最后一级。",
        ],
        starter: include_str!("starters/delay.java"),
        seed: seeds::no_reminders,
        check: checks::reminder_waits,
    },
    Task {
        title: ["Resolve the transactions of a crashed producer", "处理宕机生产者留下的事务"],
        text: [
            "A producer crashed and left half messages t1 to t4 for topic \"transfers\". The database shows that only \
             t1 and t3 were paid. Start a producer in group \"transfers\" that answers each transaction check \
             correctly.",
            "一个柜员程序宕机，留下了发往 Topic transfers 的半消息 t1 到 t4。\
             账本显示只有 t1 和 t3 已扣款。请启动生产者组 transfers 的一个生产者，正确响应 Broker 对每条消息的回查。",
        ],
        hints: [
            [
                "The broker sends a check to any producer in the group, which calls checkLocalTransaction. With gRPC, \
                 it calls the transaction checker of any producer of the topic.",
                "Broker 会回查组内任意一个生产者，即调用 checkLocalTransaction。\
                 对 gRPC 客户端，则回查该 Topic 任意一个生产者的 TransactionChecker。",
            ],
            [
                "A half message is sent before the payment, so it does not prove that the payment happened.",
                "半消息在扣款之前发送，所以它不能证明已经扣款。",
            ],
            [
                "Return COMMIT_MESSAGE if the set `books` contains the message's key, and ROLLBACK_MESSAGE otherwise.",
                "账本中有该消息的 key 就返回 COMMIT_MESSAGE，否则返回 ROLLBACK_MESSAGE。",
            ],
        ],
        lesson: [
            "Answer transaction checks from the database, because the producer that receives a check may not be the one \
             that sent the message.",
            "回查的答案要从数据库得出，因为被问到的未必是发送者。",
        ],
        starter: include_str!("starters/transaction-check.java"),
        seed: seeds::half_messages,
        check: checks::transfers_decided,
    },
    Task {
        title: ["Deliver every message to two services", "让两个服务都收到每条消息"],
        text: [
            "The services stock and mail both need every message of topic \"sales\", including those sent while they \
             are down, but each misses some. Each reports a sale to topic \"done\" with the same key and its own name \
             as the body.",
            "stock 和 mail 两个服务都需要 Topic sales 的每条消息，包括自己停机期间的消息，但现在会漏掉一部分。\
             每个服务以相同的 key 把销售报告到 Topic done，消息体为服务名。",
        ],
        hints: [
            [
                "While both run, check their consumer groups:\nrmq-lite client list --name exercise",
                "在两者运行时，看看它们属于哪个消费者组：\nrmq-lite client list --name exercise",
            ],
            ["Consumers in the same group share the topic's queues.", "同一消费者组的成员会分摊队列。"],
            [
                "Give each service its own consumer group: stock and mail.",
                "让每个服务使用自己的消费者组：stock 和 mail。",
            ],
        ],
        lesson: [
            "Use one consumer group per service, and one consumer per instance.",
            "每个服务一个消费者组，每个实例是组内的一个成员。",
        ],
        starter: include_str!("starters/two-services.java"),
        seed: seeds::sales,
        check: checks::both_services_served,
    },
];
