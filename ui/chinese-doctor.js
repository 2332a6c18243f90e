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
  'list-item-name': '“{name}”',
  'subject-group': '消费者组 {group}',
  'subject-topic': '主题 {topic}',
  'subject-group-and-topic': '消费者组 {group}，主题 {topic}',

  // Differences from Apache
  'sql-filter-needs-key': '消费者组“{group}”用 SQL92 过滤主题“{topic}”，而 Apache Broker 在默认配置下会拒绝',
  'remedy-enable-sql-filter': '请在生产环境的 broker.conf 中设置 {key}=true；在这里也设置后，此提示即消失',
  'topic-needs-type': '有 gRPC 客户端向主题“{topic}”发送 {kind} 类型的消息，而 Apache RocketMQ 只在主题为该类型时才接收',
  'remedy-set-topic-type':
    '请在生产环境和这里创建主题时都指定类型：`mqadmin updateTopic -c {cluster} -t {topic} -a +message.type={kind}`',

  // Limits of the doctor
  'subject-subscriptions': '订阅',
  'subject-topics': '主题',
  'check-incomplete': '诊断已达到上限，未检查完全部{skipped}',
  'remedy-run-test-alone': '请在主题和订阅更少的服务上单独运行失败的测试',

  // Connections
  'wanted-name-server': '寻找 NameServer 的 Remoting 客户端',
  'remedy-use-name-server-port': '请把客户端的 NameServer 地址（namesrvAddr 或 NAMESRV_ADDR）设为 {name_servers}',
  'wanted-broker': '寻找 Broker 的 Remoting 客户端',
  'remedy-use-broker-port': '请使用 `rmq-lite status` 显示的 Broker 地址，或让它通过 NameServer 查找 Broker',
  'wanted-grpc': 'gRPC 客户端（HTTP/2）',
  'remedy-use-grpc-port': '请把客户端的 endpoints 设为 `rmq-lite status` 显示的 gRPC 端口（默认 8081）',
  'wanted-console': '浏览器或其他 HTTP/1 客户端',
  'remedy-use-console-port': '请使用 `rmq-lite status` 显示的控制台端口（默认 8082）',
  'port-of-name-server': 'NameServer 端口',
  'port-of-broker': 'Broker 端口',
  'port-of-grpc': 'gRPC 端口',
  'port-of-console': '控制台端口',
  'count-times': '{count} 次',
  'broker-out-of-reach': '客户端 {client} 在另一台机器上，无法访问 Broker 公布的地址 {address}',
  'remedy-fix-advertised-address': '请去掉 `--advertise` 和 brokerIP1，或设为所有客户端都能访问的地址',
  'count-once': '1 次',
  'subject-port': '端口 {port}',
  'subject-address': '地址 {address}',
  'wrong-port': '{wanted}连接到了 {serves} {port}（共 {times}，最近一次来自 {client}）',

  // Filters
  'all-messages-of-topic': '主题“{topic}”的 {messages}',
  'latest-messages-of-topic': '主题“{topic}”最新的 {messages}',
  'misspelt-filter': '消费者组“{group}”按“{name}”过滤，而生产者设置的是“{similar}”，因此收不到{messages}',
  'remedy-match-spelling': '请让生产者和订阅使用相同的拼写；区分大小写',
  'messages-without-tags': '消息没有 Tag',
  'messages-without-properties': '消息没有属性',
  'messages-with-tags': '消息的 Tag 是{tags}',
  'messages-with-properties': '消息的属性是{names}',
  'filter-without-match': '{messages}都不满足消费者组“{group}”的过滤条件“{expression}”；{found}',
  'remedy-compare-filter': '请对照生产者设置的 Tag 和属性检查过滤条件',

  // Members of a group
  'client-subscriptions': '“{client}”订阅 {subscriptions}',
  'subscriptions-differ': '消费者组“{group}”的订阅关系不一致：{members}',
  'remedy-align-subscriptions': '请让同组消费者订阅相同的主题和 Tag，每个应用使用单独的消费者组',
  'message-models-differ': '消费者组“{group}”的消费模式不一致：“{clustering}”是集群消费（CLUSTERING），而“{broadcasting}”是广播消费（BROADCASTING）',
  'remedy-separate-broadcasting': '请让广播消费者使用单独的消费者组',
  'client-id-shared': '消费者组“{group}”的两个消费者（{first} 和 {second}）使用同一个客户端 ID“{client_id}”，因此会消费相同的队列',
  'remedy-set-instance-name': '请为每个进程设置不同的 instanceName；容器的地址和进程号可能相同',
  'idle-consumers': '消费者组“{group}”有 {consumers} 个消费者，而主题“{topic}”只有 {queues}：{idle}',
  'one-consumer-idle': '1 个消费者收不到消息',
  'several-consumers-idle': '{count} 个消费者收不到消息',
  'count-one-queue': '1 个队列',
  'count-queues': '{count} 个队列',
  'remedy-add-queues': '请让主题“{topic}”的队列数不少于消费者数：`rmq-lite topic set --queues {queues} {topic_argument}`',

  // Transactions
  'subject-producer-group-and-topic': '生产者组 {group}，主题 {topic}',
  'subject-producer-group': '生产者组 {group}',
  'subject-transactions': '事务',
  'transaction-without-producer': '发往主题“{topic}”的 {messages}尚未提交或回滚，而生产者组“{group}”没有可供回查的生产者',
  'remedy-start-producer': '请启动生产者组“{group}”的生产者并设置 TransactionListener；`rmq-lite clock advance 1m` 可立即触发回查',
  'sender-itself': '该生产者',
  'sender-address': '{sender}',
  'transaction-check-unanswered': '生产者组“{group}”的“{client}”已有 {seconds} 秒未响应事务回查；该半消息由 {sender} 发往主题“{topic}”',
  'remedy-answer-transaction-checks':
    '组内任何生产者都可能被回查：没有 TransactionListener 的应使用单独的组，有的则可能卡在 checkLocalTransaction 中',
  'transaction-given-up': '{messages}经多次事务回查仍未提交或回滚，已移入主题“{topic}”',
  'remedy-decide-transactions': '请让 checkLocalTransaction 最终提交或回滚',

  // Consumption
  'unfinished-messages': '消费者组“{group}”没有在线的消费者；待处理：{pending}',
  'remedy-start-consumer': '请启动消费者组“{group}”的消费者，或查明它为何提前退出',
  'committed-offset-beyond-queue': '消费者组“{group}”在{queue} 中的位点是 {committed}，而最大位点是 {end}：它会跳过接下来的 {messages}',
  'committed-offset-before-queue': '{queue} 中有 {messages}在消费者组“{group}”消费之前已被删除',
  'remedy-reset-offsets': '请用 `mqadmin resetOffsetByTime -g {group} -t {topic} -s now` 重置位点；用 -s 0 则从头消费',
  'last-failed-clients': '（最近失败的客户端：{clients}）',
  'retries-fail': '消费者组“{group}”消费主题“{topic}”的消息 {id} 已失败 {times} 次{clients}；共有 {messages}至少失败了 {threshold} 次',
  'remedy-read-consumer-log': '请在消费者日志中查找原因；不可能成功的消息应记录后确认，而不是重试',
  'dead-letters': '消费者组“{group}”有 {messages}进入了死信队列“{dlq}”',
  'remedy-resend-dead-letters': '用 `rmq-lite dlq show {group_argument}` 查看，修复消费者后用 `rmq-lite dlq resend {group_argument}` 重新发送',
  'messages-before-group': '消费者组“{group}”从主题“{topic}”的最新位点开始消费，跳过了此前的 {messages}',
  'remedy-consume-from-first': '若需要全部消息，请在消费者组首次启动前设置 CONSUME_FROM_FIRST_OFFSET，或重置位点',
  'queue-of-topic': '主题“{topic}”的队列 {queue_id}',
  'queues-of-topic': '主题“{topic}”的队列 {queue_ids}',

  // Stalled queues
  'queue-without-consumer': '消费者组“{group}”有 {members} 个消费者在线，但已有 {seconds} 秒无人读取{queues}',
  'remedy-check-members': '请检查所有消费者是否都订阅了该主题且未被挂起；重启它们会触发重平衡',
  'ordered-queue-blocked': '消费者组“{group}”的顺序消费者“{client}”在{queues} 的位点 {offset} 处已阻塞 {seconds} 秒；{waiting}',
  'remedy-unblock-ordered-queue':
    '顺序消费者会一直重试失败的消息：请修复监听器，或设置 maxReconsumeTimes，让消息进入死信队列',
  'client-named': '消费者“{client}”',
  'client-unknown': '某个消费者',
  'consumer-stands-still': '消费者组“{group}”的{client}在{queues} 的位点 {offset} 处已停滞 {seconds} 秒；{waiting}',
  'remedy-check-thread-stacks': '请用 `mqadmin consumerStatus -g {group} -s` 查看它的线程栈；未及时消费的消息会重新投递',
  'one-message-waiting': '1 条消息待处理',
  'messages-waiting': '{count} 条消息待处理',

  // Topics
  'misspelt-topic': '消费者组“{group}”订阅的主题“{topic}”从未收到消息，而主题“{similar}”有消息却无人订阅：其中一个名称可能拼错了',
  'remedy-match-topic-names': '请让生产者和消费者使用相同的主题名称；使用 `--strict-topics` 时，服务会拒绝“{topic}”而不是自动创建',
  'empty-topic': '消费者组“{group}”订阅的主题“{topic}”至今没有收到消息',
  'remedy-check-producer': '请检查生产者是否在运行，以及是否发送到此主题',
  'unread-topic': '主题“{topic}”的 {messages}至今没有消费者组读取',
  'remedy-check-consumer': '请检查消费者是否在运行，以及是否订阅了此主题',
  'message-near-limit': '主题“{topic}”中有一条消息达 {bytes} 字节，接近上限 {limit}（maxMessageSize）',
  'remedy-shrink-messages': '请把大对象存放在别处，只发送其位置；若提高上限，Broker 和每个生产者都要修改',
  'subject-client': '客户端 {client}',
  'client-clock-ahead': '客户端 {client} 的时钟比服务快：它发往主题“{topic}”的消息，生成时间超前了 {ahead}',
  'remedy-set-client-clock': '请校准那台机器的时钟（NTP）：否则定时消息会晚到同样长的时间',
};
