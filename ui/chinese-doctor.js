// The codes of the doctor's findings, in Chinese. `sentences.js` describes the entries.

/** @type {Record<string, string>} */
export const doctor = {
  // Parts of several findings
  'pending-messages': '{messages}{in_flight}{retrying}{delayed}',
  'pending-in-flight': '，{count} 条已投递给消费者',
  'pending-retrying': '，{count} 条曾消费失败',
  'pending-delayed': '，{count} 条等待重试',
  'count-one-message': '1 条消息',
  'count-messages': '{count} 条消息',
  'list-of-one': '{first}',
  'list-of-two': '{first} 和 {second}',
  'list-of-three': '{first}、{second} 和 {third}',
  'list-of-more': '{first}、{second}、{third}，另有 {more} 个',
  'subject-group': '消费者组 {group}',
  'subject-topic': '主题 {topic}',
  'subject-group-and-topic': '消费者组 {group}，主题 {topic}',

  // Differences from Apache
  'sql-filter-needs-key': '{group} 用 SQL92 过滤 {topic}，而 Apache Broker 在默认配置下会拒绝',
  'remedy-enable-sql-filter': '请在生产环境的 broker.conf 中设置 {key}=true；在这里也设置后，此提示即消失',
  'topic-needs-type': '有 gRPC 客户端向 {topic} 发送 {kind} 类型的消息，而 Apache Broker 只在主题为该类型时才接收',
  'remedy-set-topic-type':
    '请在生产环境和这里创建主题时都指定类型：`mqadmin updateTopic -c {cluster} -t {topic} -a +message.type={kind}`',

  // Limits of the doctor
  'subject-subscriptions': '订阅',
  'subject-topics': '主题',
  'check-incomplete': '诊断已达到上限，未检查完全部{skipped}',
  'remedy-run-test-alone': '请在主题和订阅更少的服务上单独运行失败的测试',

  // Connections
  'wanted-name-server': '像是在寻找 NameServer 的 Remoting 客户端',
  'remedy-use-name-server-port': '请把它的 NameServer 地址（namesrvAddr、NAMESRV_ADDR）设为 {name_servers}',
  'wanted-broker': '把它当成了 Broker',
  'remedy-use-broker-port': '请使用 `rmq-lite status` 显示的 Broker 地址，或让它通过 NameServer 查找 Broker',
  'wanted-grpc': '使用 HTTP/2，像是 5.x 的 gRPC 客户端',
  'remedy-use-grpc-port': '请把它的 endpoints 设为 `rmq-lite status` 显示的 gRPC 端口（默认 8081）',
  'wanted-console': '使用 HTTP/1，像是浏览器或探针',
  'remedy-use-console-port': '请使用 `rmq-lite status` 显示的控制台端口（默认 8082）',
  'port-of-name-server': 'NameServer 端口',
  'port-of-broker': 'Broker 端口',
  'port-of-grpc': 'gRPC 端口',
  'port-of-console': '控制台端口',
  'count-times': '{count} 次',
  'broker-out-of-reach': '另一台机器 {client} 得到的 Broker 地址是 {address}，而该地址只会指向它自己',
  'remedy-fix-advertised-address': '请去掉 --advertise 和 brokerIP1，或设为所有客户端都能访问的地址',
  'count-once': '1 次',
  'subject-port': '端口 {port}',
  'subject-address': '地址 {address}',
  'wrong-port': '有客户端访问了端口 {port}（{serves}），{wanted}：共 {times}，最近一次来自 {client}',

  // Filters
  'all-messages-of-topic': '{topic} 的 {messages}',
  'latest-messages-of-topic': '{topic} 最新的 {messages}',
  'misspelt-filter': '{group} 收不到 {messages}：它订阅的是 {name}，而消息带的是 {similar}',
  'remedy-match-spelling': '请让生产者和订阅使用相同的拼写；区分大小写',
  'messages-without-tags': '它们没有 Tag',
  'messages-without-properties': '它们没有属性',
  'messages-with-tags': '它们的 Tag 是 {tags}',
  'messages-with-properties': '它们的属性是 {names}',
  'filter-without-match': '目前 {messages}都不满足 {group} 的过滤条件 {expression}；{found}',
  'remedy-compare-filter': '请对照生产者设置的内容检查过滤条件',

  // Members of a group
  'client-subscriptions': '{client} 订阅 {subscriptions}',
  'subscriptions-differ': '{group} 各成员的订阅不一致：{members}',
  'remedy-align-subscriptions': '请让同组成员订阅相同的主题和 Tag，其他应用使用单独的消费者组',
  'message-models-differ': '在 {group} 中，{clustering} 是集群消费（CLUSTERING），而 {broadcasting} 是广播消费（BROADCASTING）',
  'remedy-separate-broadcasting': '请让广播消费者使用单独的消费者组',
  'client-id-shared': '{group} 的两个消费者（{first} 和 {second}）使用同一个客户端 ID {client_id}：它们会消费相同的队列',
  'remedy-set-instance-name': '请为每个进程设置不同的 instanceName；容器的地址和进程号可能相同',
  'idle-consumers': '{group} 有 {consumers} 个消费者，而 {topic} 只有 {queues}：{idle}',
  'one-consumer-idle': '1 个消费者收不到消息',
  'several-consumers-idle': '{count} 个消费者收不到消息',
  'count-one-queue': '1 个队列',
  'count-queues': '{count} 个队列',
  'remedy-add-queues': '请让 {topic} 的队列数不少于消费者数：`rmq-lite topic set --queues {queues} {topic_argument}`',

  // Transactions
  'subject-producer-group-and-topic': '生产者组 {group}，主题 {topic}',
  'subject-producer-group': '生产者组 {group}',
  'subject-transactions': '事务',
  'transaction-without-producer': '发往 {topic} 的 {messages}尚未提交或回滚，而 {group} 没有可供回查的生产者',
  'remedy-start-producer': '请启动 {group} 的生产者并设置 TransactionListener；`rmq-lite clock advance 1m` 可立即触发回查',
  'sender-itself': '它自己',
  'sender-address': '{sender}',
  'transaction-check-unanswered': '{seconds} 秒前向 {group} 的 {client} 回查了 {sender} 发往 {topic} 的半消息，至今没有响应',
  'remedy-answer-transaction-checks':
    '组内任何生产者都可能被回查：没有 TransactionListener 的应使用单独的组，有的则可能卡在 checkLocalTransaction 中',
  'transaction-given-up': '{messages}的事务因始终未提交或回滚而被放弃，现存于 {topic}',
  'remedy-decide-transactions': '请让 checkLocalTransaction 最终提交或回滚',

  // Consumption
  'unfinished-messages': '{group} 当前没有消费者，尚未处理完 {pending}',
  'remedy-start-consumer': '请启动 {group} 的消费者，或查明它为何提前退出',
  'committed-offset-beyond-queue': '{group} 在 {queue} 中的位点是 {committed}，而队列止于 {end}：它会跳过接下来的 {messages}',
  'committed-offset-before-queue': '{queue} 中有 {messages}在 {group} 读取之前已被删除',
  'remedy-reset-offsets': '请用 `mqadmin resetOffsetByTime -g {group} -t {topic} -s now` 重置位点；用 -s 0 则从头消费',
  'last-failed-clients': '，最近失败的客户端是 {clients}',
  'retries-fail': '{group} 消费 {topic} 的消息 {id} 已失败 {times} 次{clients}；共有 {messages}至少失败了 {threshold} 次',
  'remedy-read-consumer-log': '请在消费者日志中查找原因；不可能成功的消息应记录后确认，而不是重试',
  'dead-letters': '{group} 有 {messages}进入了死信队列 {dlq}',
  'remedy-resend-dead-letters': '用 `rmq-lite dlq show {group_argument}` 查看，用 `rmq-lite dlq resend {group_argument}` 重新发送',
  'messages-before-group': '{group} 从 {topic} 的末尾开始消费：此前的 {messages}不会投递给它',
  'remedy-consume-from-first': '若需要全部消息，请在消费者组首次启动前设置 CONSUME_FROM_FIRST_OFFSET',
  'queue-of-topic': '{topic} 的队列 {queue_id}',
  'queues-of-topic': '{topic} 的队列 {queue_ids}',

  // Stalled queues
  'queue-without-consumer': '{group} 有 {members} 个消费者在线，但已有 {seconds} 秒无人读取 {queues}',
  'remedy-check-members': '请检查所有成员是否都订阅了该主题且未被挂起；重启它们会重新分配队列',
  'ordered-queue-blocked': '{group} 的顺序消费者 {client} 在 {queues} 的位点 {offset} 处已停滞 {seconds} 秒；有 {waiting}',
  'remedy-unblock-ordered-queue':
    '顺序消费者会一直重试失败的消息：请让监听器处理成功或放弃，或设置 maxReconsumeTimes，超过后消息即成为死信',
  'client-named': '{client}',
  'client-unknown': '某个客户端',
  'consumer-stands-still': '{client}（{group}）持有 {queues} 中位点 {offset} 的消息已 {seconds} 秒；有 {waiting}',
  'remedy-check-thread-stacks': '请用 `mqadmin consumerStatus -g {group} -s` 查看它的线程栈；未及时消费的消息会重新投递',
  'one-message-waiting': '1 条消息在等待',
  'messages-waiting': '{count} 条消息在等待',

  // Topics
  'misspelt-topic': '{group} 订阅的 {topic} 从未收到消息，而 {similar} 无人订阅：两个名称中有一个拼错了',
  'remedy-match-topic-names': '请让生产者和消费者使用相同的名称；--strict-topics 会立即拒绝 {topic}',
  'empty-topic': '{group} 订阅的 {topic} 至今没有收到消息',
  'remedy-check-producer': '请检查生产者是否在运行，以及它发送到哪个主题',
  'unread-topic': '{topic} 的 {messages}至今没有消费者组读取',
  'remedy-check-consumer': '请检查消费者是否在运行，以及它订阅了哪个主题',
  'message-near-limit': '{topic} 中有一条消息达 {bytes} 字节，上限为 {limit}（maxMessageSize）',
  'remedy-shrink-messages': '请把大对象存放在别处，只发送其位置；若提高上限，Broker 和每个生产者都要修改',
  'subject-client': '客户端 {client}',
  'client-clock-ahead': '{client} 发往 {topic} 的消息，其生成时间超前了 {ahead}：它的时钟比服务快',
  'remedy-set-client-clock': '请校准那台机器的时钟（NTP）：否则定时消息会晚到同样长的时间',
};
