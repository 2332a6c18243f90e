// How to connect: shown on the Overview of an unused server, and in a dialog later.

import {Copy, html, Nothing, Tabs} from './parts.js';
import {say} from './words.js';

/** @import {Overview} from './api-types.js' */

/** Returns one of the server's addresses as the browser's machine must dial it. @param {Overview} overview @param {string | null | undefined} address */
function reachable({server}, address) {
  const port = address?.match(/:(\d+)$/)?.[1];
  if (!address || !port) return null;
  // A remote cluster is not on the machine that serves this page.
  const isAsGiven = server.cluster || ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname);
  return isAsGiven ? address : `${location.hostname}:${port}`;
}

/** @param {Overview} overview @returns {string | null} the NameServer's address for clients on the browser's machine */
export const clientAddress = (overview) => reachable(overview, overview.server.namesrv);

/** @param {Overview} overview @returns {string | null} the gRPC endpoint for clients on the browser's machine */
export const grpcAddress = (overview) => reachable(overview, overview.server.grpc);

/** Quotes an address for a shell if it needs that, as a list of NameServers does. @param {string} address */
const forShell = (address) => (/^[\w.:-]+$/.test(address) ? address : `'${address.replaceAll('\'', '\'\\\'\'')}'`);

/** @param {string} address @returns {[string, string][]} */
const remotingClients = (address) => [
  ['Java', `// org.apache.rocketmq:rocketmq-client:5.3.3
DefaultMQProducer producer = new DefaultMQProducer("my-group");
producer.setNamesrvAddr("${address}");
producer.start();
producer.send(new Message("my-topic", "hello".getBytes()));
producer.shutdown();`],
  ['Spring', `# org.apache.rocketmq:rocketmq-spring-boot-starter:2.3.6
# application.properties
rocketmq.name-server=${address}
rocketmq.producer.group=my-group`],
  ['Go', `// go get github.com/apache/rocketmq-client-go/v2
p, _ := rocketmq.NewProducer(producer.WithNameServer([]string{"${address.replaceAll(';', '", "')}"}), producer.WithGroupName("my-group"))
p.Start()
p.SendSync(context.Background(), primitive.NewMessage("my-topic", []byte("hello")))
p.Shutdown()`],
];

/** @param {string} address @returns {[string, string][]} */
const grpcClients = (address) => [
  ['Python', `# pip install rocketmq-python-client
from rocketmq import ClientConfiguration, Credentials, Message, Producer

producer = Producer(ClientConfiguration("${address}", Credentials()), ("my-topic",))
producer.startup()
message = Message()
message.topic = "my-topic"
message.body = b"hello"
producer.send(message)
producer.shutdown()`],
  ['Node.js', `// npm install rocketmq-client-nodejs
const { Producer } = require('rocketmq-client-nodejs');

async function main() {
  const producer = new Producer({ endpoints: '${address}', namespace: '' });
  await producer.startup();
  await producer.send({ topic: 'my-topic', body: Buffer.from('hello') });
  process.exit();
}

main();`],
];

/** Both addresses, and a snippet for each client with the address that it needs. @param {{overview: Overview}} props */
export function Connect({overview}) {
  const [namesrv, grpc] = [clientAddress(overview), grpcAddress(overview)];
  const noGrpc = overview.server.cluster ? say`This client uses gRPC. Point it at your cluster's proxy, usually on port 8081.`
    : say`This client uses gRPC, and this server has no gRPC endpoint.`;
  const texts = [
    ...namesrv ? remotingClients(namesrv) : [],
    ...grpcClients(grpc ?? '').map(([name, snippet]) => [name, grpc ? snippet : noGrpc]),
    ...namesrv ? [['mqadmin', `mqadmin sendMessage -n ${forShell(namesrv)} -t my-topic -p hello\nmqadmin topicList -n ${forShell(namesrv)}`]] : [],
  ];
  return html`<dl class="addresses">
      ${namesrv && html`<div><dt><b>NameServer</b> ${say`Java, Spring, Go and mqadmin (remoting protocol)`}</dt><dd><${Copy} text=${`NAMESRV_ADDR=${forShell(namesrv)}`} /></dd></div>`}
      ${grpc && html`<div><dt><b>gRPC</b> ${say`Python, Node.js and other 5.x gRPC clients`}</dt><dd><${Copy} text=${`ROCKETMQ_ENDPOINTS=${forShell(grpc)}`} /></dd></div>`}
    </dl>${overview.access?.protection === 'on' && html`<p class="below">${say`Access control is on: also give the client a user's name as its access key, and the password as its secret key.`}</p>`}<${Tabs} label=${say`Client`} id="client" texts=${texts} />`;
}

/** The first thing that a new user sees. @param {{overview: Overview}} props */
export const Welcome = ({overview}) => html`<section class="connect" aria-labelledby="connect">
  <h2 id="connect">${say`Ready. No messages have been sent yet.`}</h2>
  <p>${overview.server.cluster ? say`Connect a RocketMQ client to get started.` : say`Connect a RocketMQ client. By default, a topic is created when its first message arrives.`}</p>
  <${Connect} overview=${overview} />
</section>`;

/** An empty state with a command to try; without a command, the NameServer's address.
 * @param {{overview: Overview | null, command?: string, children?: any}} props */
export function NothingYet({overview, command, children}) {
  if (overview?.access?.restricted) return html`<${Nothing}>${say`There is nothing here that user "${overview.access.user}" may see.`}<//>`;
  const address = overview && clientAddress(overview);
  return html`<${Nothing}><span>${children}</span>${address && html`<span class="next">${say`Try:`}
    <${Copy} text=${command ? `rmq-lite ${command} -n ${forShell(address)}` : `NAMESRV_ADDR=${forShell(address)}`} /></span>`}<//>`;
}
