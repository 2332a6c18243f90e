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
        title: ["Send the steps of an order so that they stay in order", "按顺序发送订单的各个步骤"],
        text: [
            "Send the steps create, pay, ship and finish of the orders A, B and C to the topic orders, \
             with the order as the key and the step as the body. No consumer may be able to get a step \
             before the one that precedes it.",
            "把订单 A、B、C 的 create、pay、ship、finish 四个步骤发送到 Topic orders，\
             key 为订单，消息体为步骤。要保证消费者能按顺序收到同一订单的步骤。",
        ],
        hints: [
            [
                "See where the steps are: rmq-lite tail orders --key A",
                "看看这些步骤在哪里：rmq-lite tail orders --key A",
            ],
            [
                "Only a queue has an order, and a producer uses all queues in turn.",
                "只有队列内部有序，而生产者默认轮流使用所有队列。",
            ],
            [
                "Let the order pick the queue: send(message, new SelectMessageQueueByHash(), order). By gRPC, \
                 set the message group.",
                "让订单决定队列：send(message, new SelectMessageQueueByHash(), order)。\
                 gRPC 客户端请设置 message group。",
            ],
        ],
        lesson: [
            "What belongs together goes to one queue. Different orders can still be consumed side by \
             side.",
            "相关的消息进入同一个队列，不同的订单仍可并行消费。",
        ],
        starter: include_str!("starters/ordered-producer.java"),
        seed: seeds::no_orders,
        check: checks::sent_in_order,
    },
    Task {
        title: ["Make an out-of-order consumer ordered", "让乱序的消费者按顺序消费"],
        text: [
            "The topic orders has the steps of three orders, each order in one queue. Yet the group \
             warehouse ships before it is paid, because a payment fails at its first try. Consume in \
             order, and report each step to the topic done with the same key and body.",
            "Topic orders 中有三个订单的步骤，每个订单在一个队列里。但付款第一次总会失败，\
             消费组 warehouse 就先发了货。请按顺序消费，并把每个步骤以相同的 key 和消息体报告到 Topic done。",
        ],
        hints: [
            [
                "See what was done when: rmq-lite tail done --key A",
                "看看处理的先后：rmq-lite tail done --key A",
            ],
            [
                "A concurrent listener uses many threads, and sends a failed message back while the next ones \
                 go on.",
                "并发监听器使用多个线程；失败的消息被发回重试时，后面的消息会继续消费。",
            ],
            [
                "Use a MessageListenerOrderly, and answer a failure with SUSPEND_CURRENT_QUEUE_A_MOMENT.",
                "使用 MessageListenerOrderly，\
                 失败时返回 SUSPEND_CURRENT_QUEUE_A_MOMENT。",
            ],
        ],
        lesson: [
            "An orderly consumer locks a queue and retries in place. The price is that one failure holds \
             up its queue.",
            "顺序消费者锁定队列并原地重试，代价是一次失败会阻塞整个队列。",
        ],
        starter: include_str!("starters/ordered-consumer.java"),
        seed: seeds::orders,
        check: checks::consumed_in_order,
    },
    Task {
        title: ["Make a consumer idempotent", "让消费者幂等"],
        text: [
            "Customers are charged twice. Consume the topic payments as the group billing, and book each \
             payment exactly once: report it to the topic done with the same key.",
            "有顾客被重复扣款。请以消费组 billing 消费 Topic payments，\
             每笔付款只记账一次：以相同的 key 报告到 Topic done。",
        ],
        hints: [
            [
                "Compare ids and keys: rmq-lite message list --topic payments",
                "比较消息的 id 和 key：rmq-lite message list --topic payments",
            ],
            [
                "A shop that hears no answer sends the payment again, as a new message with a new id.",
                "商店没有收到应答就会重发，这是一条带有新 id 的新消息。",
            ],
            ["Remember getKeys() instead of getMsgId().", "记住 getKeys()，而不是 getMsgId()。"],
        ],
        lesson: [
            "Duplicates are known by a business key. In production, store it under a unique index in the \
             same transaction as the booking.",
            "要用业务 key 识别重复。生产环境中应给它建唯一索引，并与记账放在同一个事务里。",
        ],
        starter: include_str!("starters/idempotent.java"),
        seed: seeds::payments,
        check: checks::booked_once,
    },
    Task {
        title: ["Find out why a message never comes", "查明消息为什么一直收不到"],
        text: [
            "order-2 is paid and in the topic orders, but the group shipping never gets it. Receive the \
             paid orders and no others, and report each to the topic done with the same key.",
            "order-2 已付款，也在 Topic orders 中，但消费组 shipping 一直收不到。请只接收已付款的订单，\
             并以相同的 key 报告到 Topic done。",
        ],
        hints: [
            [
                "While your consumer runs, compare rmq-lite group show shipping with rmq-lite tail orders.",
                "在消费者运行时，\
                 对比 rmq-lite group show shipping 和 rmq-lite tail orders。",
            ],
            [
                "The server passes over every message whose tag is not exactly what was subscribed to.",
                "Tag 与订阅不完全一致的消息都会被服务器跳过。",
            ],
            [
                "Subscribe to PAID, in capitals. Reset first: the group is past the message already.",
                "订阅大写的 PAID。请先重置：消费位点已经越过了这条消息。",
            ],
        ],
        lesson: [
            "What a filter passes over counts as consumed: there is no error and no lag.",
            "被过滤掉的消息也算已消费：既不报错，也没有堆积。",
        ],
        starter: include_str!("starters/missing-message.java"),
        seed: seeds::tagged_orders,
        check: checks::paid_order_shipped,
    },
    Task {
        title: ["Bring a poison message home", "找回一条毒消息"],
        text: [
            "invoice-7 of the topic invoices failed 17 times in the group printers, and has not been seen \
             since. Find it, mend the consumer, and have that same message delivered again. Report it to \
             the topic done with the same key.",
            "Topic invoices 的 invoice-7 在消费组 printers 中失败了 17 次，此后再没出现。\
             请找到它，修好消费者，让同一条消息重新投递，并以相同的 key 报告到 Topic done。",
        ],
        hints: [
            [
                "What fails too often is a dead letter: rmq-lite dlq show printers",
                "失败次数过多的消息会成为死信：rmq-lite dlq show printers",
            ],
            [
                "Its amount has a decimal comma, which the consumer cannot read.",
                "它的金额用逗号作小数点，消费者无法解析。",
            ],
            [
                "Replace the comma before parsing, start the consumer, then: rmq-lite dlq resend printers",
                "解析前先替换逗号，启动消费者，然后执行：rmq-lite dlq resend printers",
            ],
        ],
        lesson: [
            "A dead letter never comes back by itself. Mend first, then send it again.",
            "死信不会自己回来。先修复，再重发。",
        ],
        starter: include_str!("starters/poison-message.java"),
        seed: seeds::dead_letter,
        check: checks::invoice_printed,
    },
    Task {
        title: ["Have a reminder come after half an hour", "让提醒在半小时后到达"],
        text: [
            "An unpaid order is cancelled after 30 minutes. Send one message with the key order-1 to the \
             topic reminders now, so that consumers get it in 30 minutes.",
            "未付款的订单在 30 分钟后取消。请现在向 Topic reminders 发送一条 key 为 order-1 的消息，\
             让消费者在 30 分钟后收到。",
        ],
        hints: [
            ["The console shows what waits, and until when.", "控制台会显示哪些消息在等待，以及等到何时。"],
            [
                "A delay level is a place in this list: 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m \
                 1h 2h.",
                "延时等级是这个列表中的序号：1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h。",
            ],
            [
                "Use setDelayTimeLevel(16), or since 5.0 setDelayTimeSec(1800). By gRPC, set the delivery \
                 timestamp.",
                "使用 setDelayTimeLevel(16)；5.0 起也可以用 setDelayTimeSec(1800)。\
                 gRPC 客户端请设置 delivery timestamp。",
            ],
        ],
        lesson: [
            "A level is not a duration, and one that is too high silently becomes the last.",
            "等级不是时长；过大的等级会被直接当作最后一级。",
        ],
        starter: include_str!("starters/delay.java"),
        seed: seeds::no_reminders,
        check: checks::reminder_waits,
    },
    Task {
        title: ["Finish the transactions of a producer that died", "了结宕机生产者留下的事务"],
        text: [
            "A teller died and left the half messages t1 to t4 for the topic transfers. The books show \
             that only t1 and t3 were paid. Start a producer of the group transfers that gives the server \
             the right answer about each.",
            "一个柜员程序宕机，留下了发往 Topic transfers 的半消息 t1 到 t4。\
             账本显示只有 t1 和 t3 已扣款。请启动生产者组 transfers 的一个生产者，正确应答服务器对每条消息的回查。",
        ],
        hints: [
            [
                "The server asks any producer of the group, by calling checkLocalTransaction. By gRPC, it asks \
                 the transaction checker of any producer of the topic.",
                "服务器会回查组内任意一个生产者，即调用 checkLocalTransaction。\
                 对 gRPC 客户端，则回查该 Topic 任意一个生产者的 TransactionChecker。",
            ],
            [
                "A half message is sent before the payment, so it does not prove that there was one.",
                "半消息在扣款之前发送，所以它不能证明已经扣款。",
            ],
            [
                "Answer COMMIT_MESSAGE if the books have the message's key, else ROLLBACK_MESSAGE.",
                "账本中有该消息的 key 就返回 COMMIT_MESSAGE，否则返回 ROLLBACK_MESSAGE。",
            ],
        ],
        lesson: [
            "The answer to a check comes from the database, because whoever is asked may not be who sent.",
            "回查的答案要从数据库得出，因为被问到的未必是发送者。",
        ],
        starter: include_str!("starters/transaction-check.java"),
        seed: seeds::half_messages,
        check: checks::transfers_decided,
    },
    Task {
        title: ["Let two services get every message", "让两个服务都收到每条消息"],
        text: [
            "The services stock and mail both need every message of the topic sales, also what comes \
             while one of them is down, but they miss some. Each reports a sale to the topic done with \
             the same key, and its own name as the body.",
            "stock 和 mail 两个服务都需要 Topic sales 的每条消息，包括自己停机期间的消息，但现在会漏掉一部分。\
             每个服务以相同的 key 把销售报告到 Topic done，消息体为服务名。",
        ],
        hints: [
            [
                "While both run, see who they are to the server: rmq-lite client list",
                "在两者运行时，看看它们在服务器上的身份：rmq-lite client list",
            ],
            ["The members of a group divide its queues among them.", "同一消费组的成员会分摊队列。"],
            [
                "Give each service a group of its own: stock and mail.",
                "让每个服务使用自己的消费组：stock 和 mail。",
            ],
        ],
        lesson: [
            "One group for each service, one member for each of its instances.",
            "每个服务一个消费组，每个实例是组内的一个成员。",
        ],
        starter: include_str!("starters/two-services.java"),
        seed: seeds::sales,
        check: checks::both_services_served,
    },
];
