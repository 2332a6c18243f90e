// The codes of the admin interface and of requests to a cluster, in Chinese. `sentences.js` describes the entries.

/** @type {Record<string, string>} */
export const admin = {
  // Parameters
  'compaction-fixed': '主题“{topic}”是否压缩只能在创建时设置；请删除后重新创建',
  'count-out-of-range': '{name} 为 {value}，必须在 1 到 {max} 之间',
  'group-not-bound': '消费者组“{group}”未绑定主题“{topic}”，在其 Lite Topic 中没有位点',
  'invalid-cursor': '`{name}` 必须是之前的响应给出的游标',
  'invalid-position': '`since` 必须是之前的响应给出的 `position`',
  'invalid-sort': '不能按“{sort}”排序；请使用 name, rate, {known} 之一',
  'unsupported-json-condition': 'JSON 条件只支持路径和 `=`，例如 order.lines[0].sku=A1，而不是 {condition}；看起来像运算符的值请加双引号',
  'invalid-sql': 'SQL92：{cause}',
  'invalid-time': '{name} 必须是 2027-01-01T00:00:00Z 这样的时间，而不是“{value}”',

  // Topics
  'lite-expiration-out-of-range': 'Lite Topic 的过期时间应在 0 到 {max} 分钟之间，而不是 {minutes}',
  'lite-group-not-cloned': '无法复制 Lite 组“{group}”的位点；请改为创建绑定同一父主题的组',
  'lite-model-without-parent': '消费者组“{group}”不是 Lite 组，不能设置 Lite 订阅模式；请先绑定父主题',
  'lite-topic-name-invalid': 'Lite Topic 名称“{name}”无效；请使用 1 到 {max} 个字母、数字、`_` 和 `-`',
  'lite-topic-not-found': '主题“{topic}”没有 Lite Topic“{name}”',
  'message-types-conflict': '一条消息不能同时有 `{first}` 和 `{second}`；请去掉一个',
  'priority-selects-queue': '消息的队列由 `priority` 决定；请去掉 `queue_id`',
  'reset-needs-lite-topic': 'Lite 组“{group}”在“{topic}”的每个 Lite Topic 中各有位点；请用 `--lite-topic` 或 `lite_topic` 选择一个',
  'topic-not-found': '主题“{topic}”不存在{suggestion}',

  // Groups and their offsets
  'group-not-found': '消费者组“{group}”不存在{suggestion}',
  'group-exists': '消费者组“{group}”已存在',
  'group-online': '消费者组“{group}”还有 {members} 个消费者在线，无法删除；请先停止它们',
  'group-broadcasts': '消费者组“{group}”使用广播消费，每个消费者自行保存位点',
  'system-group': '“{group}”是系统消费者组，不能修改',
  'queue-not-found': '主题“{topic}”没有队列 {queue}',
  'no-queue-for-group': '没有 Broker 同时拥有消费者组“{group}”和主题“{topic}”的读队列',
  'reset-beyond-max-offset': '位点 {offset} 超过了主题“{topic}”队列 {queue_id} 的最大位点 {max_offset}',
  'reset-target-missing': '请指定 to（begin、end 或某个时间）或 offsets',
  'reset-needs-offline-group': '{version} 只能在消费者组离线时重置位点；请先停止其消费者',
  'reset-not-saved': '位点已重置但未能保存，重启后可能失效：{cause}',
  'cloned-offsets-not-saved': '重启后，复制出的消费者组可能从第一条消息开始：{cause}',

  // Clients
  'client-not-found': '消费者组“{group}”中未找到客户端“{client}”',
  'client-rejected': '客户端返回 {code}：{remark}',
  'client-response-empty': '客户端的响应为空',
  'client-response-invalid': '无法解析客户端的响应：{cause}',

  // Messages
  'message-not-found': '未找到消息“{id}”',
  'messages-missing': '请求体为空；请发送包含 `topic` 和 `body` 的消息',
  'too-many-messages': '一次请求含 {count} 条消息，最多接受 {max} 条',
  'no-writable-queue': '没有 Broker 拥有主题“{topic}”的可写队列',
  'page-does-not-wait': '分页查询不会等待；需要等待请用 /topics/…/messages 或 /events',

  // Dead letters
  'dead-letters-not-found': '消费者组“{group}”没有死信',
  'dead-letter-topic-unregistered': '消费者组“{group}”没有死信：NameServer 中没有主题“{topic}”{suggestion}',
  'dead-letter-filter-empty': 'like 未含任何条件；省略它即重新发送全部未处理的死信',
  'dead-letter-ids-with-filter': '`offset_ids` 不能与 `like` 或 `max` 同时使用',
  'too-many-dead-letters-match': '符合条件的死信太多；请增加条件，或用 `max` 分批重新发送',
  'dead-letter-offset-not-saved': '重启后这些死信可能仍算作未处理：{cause}',
  'dead-letter-not-sent': '死信 {queue_offset} 无法发送到“{topic}”：{cause}',
  'retry-topic-not-read': '消费者组“{group}”不读取“{topic}”（POP 和 gRPC 消费者从不读取），因此未重新发送；请发送到原主题，或使用 rmq-lite 服务自带的控制台',

  // A remote cluster
  'remote-events-changes-only': '`rmq-lite console` 只支持 /events?changes=true',
  'remote-newest-only': '`rmq-lite console` 只能从最新的消息列起：请指定 newest=true，且不带 since、from 或 wait',
  'remote-resend-filter': '`rmq-lite console` 不能过滤死信；请省略 `like`',
  'remote-transaction': '`rmq-lite console` 不能发送事务消息',
  'broker-gone': 'Broker“{broker}”已不可用',
  'broker-timeout': '{address} 没有响应',
  'consumers-not-reported': '{address} 尚未报告消费者组“{group}”的消费者',
  'consumers-unreadable': '无法读取消费者组“{group}”的消费者：{cause}',
  'change-needs-broker': '未作任何更改，因为可能需要此更改的 Broker 不可用：{cause}',
  'lookup-needs-broker': '“{name}”可能位于不可用的 Broker 上：{cause}',
  'slave-lacks-topic': 'Broker "{broker}" 没有主节点，其从节点尚未复制主题 "{topic}"',
  'brokers-unreachable': '没有 Broker 响应：{cause}',
  'two-causes': '{first}；{second}',
  'topic-without-broker': '没有已注册的 Broker 拥有主题“{topic}”',
  'cluster-connect-failed': '无法连接 {address}：{cause}',
  'cluster-no-response': '{address} 没有响应：{cause}',
  'send-not-confirmed': '{address} 已存储这条消息，但无法确认它已安全保存（{status}）；再次发送会产生重复消息',
  'cluster-rejected': '{address} 返回 {code}：{remark}',
  'cluster-response-invalid': '无法解析 {address} 对请求 {code} 的响应：{cause}',
  'name-server-not-named': '未指定 NameServer',
  'name-server-unreachable': '无法连接任何 NameServer：{cause}',
  'name-server-rejected': 'NameServer 返回 {code}：{remark}',
  'name-server-response-invalid': '无法解析 NameServer 的响应：{cause}',
  'master-not-running': '{name} 的主节点未运行，其他节点只读；请先启动主节点，或 Raft 组的多数成员',
  'no-master-running': '没有运行中的主节点；请先启动主节点',
};

