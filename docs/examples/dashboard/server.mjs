// Requires only Node.js: node docs/examples/dashboard/server.mjs
//
// Each user's page reads and writes its own orders directly in the cluster. Ada and Bob also share a chat room, which
// Cem cannot read. The web server only serves files and signs tokens. Type the id of a node to kill or restart it.
import { randomBytes, randomInt } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createInterface } from 'node:readline';
import { SignJWT } from 'jose';
import { json } from 'odradek';
import { startCluster } from 'odradek/testing';

const ROOMS_OF = new Map([['ada', ['workshop']], ['bob', ['workshop']], ['cem', []]]);
const USERS = [...ROOMS_OF.keys()];
const NEXT_STATE = new Map([['ordered', 'packed'], ['packed', 'shipped'], ['shipped', 'delivered']]);
const bundles = new URL('../browser/', import.meta.resolve('odradek'));
const [secret, clusterSecret] = [randomBytes(32).toString('hex'), randomBytes(32).toString('hex')];
const issuers = { customers: { secret, expectedAudience: ['odradek'], endUsersOnly: true } };
const tokenOf = (sub) =>
  new SignJWT({ sub, rooms: ROOMS_OF.get(sub), aud: 'odradek' }).setProtectedHeader({ alg: 'HS256' }).setIssuedAt().setExpirationTime('10m').sign(Buffer.from(secret));

const web = createServer().listen(0, '127.0.0.1');
await once(web, 'listening');
const origin = `http://127.0.0.1:${web.address().port}`;

const cluster = await startCluster({
  edition: 2027,
  nodes: 3,
  config: {
    allowedOrigins: [origin],
    security: { acls: true, superUsers: ['User:backend'], clusterSecret, issuers },
  },
});
const backend = cluster.client({ sasl: { username: 'backend', password: clusterSecret, mechanism: 'ODRADEK-CLUSTER-SECRET' } }); // In production, create a user.
const indexed = { 'key.index.enable': 'true' };
await backend.admin().createTopic({ name: 'orders', partitions: 3, configs: { ...indexed, 'cleanup.policy': 'compact' } });
await backend.admin().createTopic({ name: 'chat', partitions: 3, configs: indexed });
// These rules serve all users and all rooms.
const allow = (operation, name, keys) => ({ permission: 'allow', principal: 'User@customers:*', resource: 'topic', operation, name, keys });
await backend.admin().createAcls([
  allow('read', 'orders', '{sub}/*'),
  allow('write', 'orders', '{sub}/*'),
  allow('read', 'chat', '{rooms}/*'),
  // The key of a message names its author, so no member can write as another.
  allow('write', 'chat', '{rooms}/{sub}'),
]);

// The warehouse moves every order to its next state.
const producer = backend.producer({ value: json() });
const orders = backend.table('orders', { onDeserializationError: 'skip' });
orders.on('change', ({ key, value }) => {
  const state = NEXT_STATE.get(value?.state);
  const advance = () => producer.send({ topic: 'orders', key, value: { ...value, state } }).catch(console.error);
  if (state) setTimeout(advance, randomInt(300, 900));
});
await producer.sendMany([
  { topic: 'orders', key: 'ada/1', value: { item: 'Punched cards', state: 'ordered' } },
  { topic: 'orders', key: 'bob/1', value: { item: 'Spool of thread', state: 'ordered' } },
  { topic: 'orders', key: 'cem/1', value: { item: 'Brass cogs', state: 'ordered' } },
  { topic: 'chat', key: 'workshop/bob', value: { text: 'Has anyone seen my spool?' } },
]);

async function respond({ pathname, searchParams }) {
  // A real application takes the user from its own session, never from the URL.
  const user = searchParams.get('user');
  if (pathname === '/token' && USERS.includes(user)) return ['text/plain', await tokenOf(user)];
  if (pathname === '/nodes') return ['text/plain', cluster.bootstrap];
  if (pathname === '/') return ['text/html', await readFile(new URL('index.html', import.meta.url))];
  return ['text/javascript', await readFile(new URL(`.${pathname}`, bundles))];
}
web.on('request', async (request, response) => {
  try {
    const [type, body] = await respond(new URL(request.url, origin));
    response.setHeader('content-type', type).end(body);
  } catch {
    response.writeHead(404).end();
  }
});

console.log(`Open ${USERS.map((user) => `${origin}/?user=${user}`).join(', ')}`);
console.log('Type 1, 2 or 3 and press Enter to kill or restart that node.');
for await (const line of createInterface(process.stdin)) {
  const node = cluster.nodes.find(({ id }) => id === Number(line));
  if (node === undefined) continue;
  await (node.state === 'running' ? node.kill() : node.start());
  console.log(`Node ${node.id} is ${node.state}.`);
}
