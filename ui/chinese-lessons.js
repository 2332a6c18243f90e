// The Chinese texts of lessons, by their English texts.

/** @type {Record<string, string>} */
export const lessons = {
  'At this one: {0}': '本服务器上的课程：{0}',
  'Each lesson has a server of its own. Type {0} and open the address that it names.': '每一课都有自己的服务器。请输入 {0}，再打开它给出的地址。',
  'Lessons': '课程',
  'Queue {0}': '队列 {0}',
  'The same in code': '对应的代码',
  'the next one waits for {0}': '下一条已等待 {0}',
  '{0} and {1} others are in several queues, so their messages have no order.': '{0} 等另外 {1} 个键分布在多个队列中，因此它们的消息没有顺序。',
  '{0} is in {1} queues, so its messages have no order.': '{0} 分布在 {1} 个队列中，因此其消息没有顺序。',
  '{0}: queues {1}': '{0}：队列 {1}',
};
