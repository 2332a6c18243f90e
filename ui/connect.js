// How to connect: shown in full while nobody has, and on demand later.

import {Copy, html, Nothing, Tabs} from './parts.js';
import {say} from './words.js';

/** @import {Overview} from './api-types.js' */

/** @param {Overview} overview @returns {string | null} the NameServer's address as this browser's machine would dial it */
export function clientAddress({server}) {
  const port = server.namesrv?.match(/:(\d+)$/)?.[1];
  if (!server.namesrv || !port) return null;
  // Only a server on this page's machine is found under the page's name.
  if (server.cluster) return server.namesrv;
  const local = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname);
  return local ? server.namesrv : `${location.hostname}:${port}`;
}

/** @param {string} address @returns {[string, string][]} */
const clients = (address) => [
  ['Java', `DefaultMQProducer producer = new DefaultMQProducer("my-group");
producer.setNamesrvAddr("${address}");
producer.start();
producer.send(new Message("my-topic", "hello".getBytes()));`],
  ['Spring', `# application.properties
rocketmq.name-server=${address}
rocketmq.producer.group=my-group`],
  ['Go', `p, _ := rocketmq.NewProducer(producer.WithNameServer([]string{"${address}"}))
p.Start()
p.SendSync(context.Background(), primitive.NewMessage("my-topic", []byte("hello")))`],
  ['mqadmin', `mqadmin sendMessage -n ${address} -t my-topic -p hello
mqadmin topicList -n ${address}`],
];

/** @param {{address: string, first: boolean}} props */
export const Connect = ({address, first}) => html`<section class="connect" aria-labelledby="connect">
  <h2 id="connect">${first ? say`Ready. Nothing has been sent yet.` : say`Connect`}</h2>
  <p>${first ? say`Point any RocketMQ client at this address; topics make themselves at the first message.`
    : say`Any RocketMQ client connects with this address.`}</p>
  <${Copy} text=${`NAMESRV_ADDR=${address}`} />
  <${Tabs} label=${say`Client`} id="client" texts=${clients(address)} />
</section>`;

/** Says that there is nothing yet, and which command changes that; without one, how clients find the server.
 * @param {{overview: Overview | null, command?: string, children?: any}} props */
export function NothingYet({overview, command, children}) {
  const address = overview && clientAddress(overview);
  return html`<${Nothing}><span>${children}</span>${address && html`<span class="next">${say`Try:`}
    <${Copy} text=${!command ? `NAMESRV_ADDR=${address}` : `rmq-lite ${command} -n ${address.includes(';') ? `'${address}'` : address}`} /></span>`}<//>`;
}
