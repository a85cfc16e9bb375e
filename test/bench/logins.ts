/**
 * `make bench ONLY=logins`: measures how long 1,000 clients take to authenticate with SCRAM, each on its own
 * connection. The node runs in this process, so clients and server share one core.
 */
import { Odradek } from '../../src/client/node.ts';
import { startCluster } from '../../src/testing/index.ts';

const CLIENTS = Number(process.argv[2] ?? 1000);
const GOAL_S = 10;
const TIMEOUT_MS = 60_000;
const SECRET = 'known to the nodes alone';
const USER = { username: 'alice', password: 'wonderland' };

const security = { loginRequired: true, clusterSecret: SECRET };
await using cluster = await startCluster({ config: { security } });
const { url } = cluster.node(1);
const owner = { username: 'bench', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' } as const;
await cluster.client({ sasl: owner }).admin().setPassword(USER.username, USER.password);
const clients = Array.from(
  { length: CLIENTS },
  () => new Odradek({ bootstrap: url, connectTimeoutMs: TIMEOUT_MS, sasl: USER }),
);

const beganMs = performance.now();
const before = process.cpuUsage();
await Promise.all(clients.map((client) => client.admin({ timeoutMs: TIMEOUT_MS }).listTopics()));
const seconds = (performance.now() - beganMs) / 1000;
const { user, system } = process.cpuUsage(before);
console.log(`${CLIENTS} clients logged in by SCRAM-SHA-256 in ${seconds.toFixed(1)} s; goal: ${GOAL_S} s`);
console.log(`CPU of the clients and the node together: ${((user + system) / 1e6).toFixed(1)} s`);
await Promise.all(clients.map((client) => client.close()));
process.exitCode = seconds <= GOAL_S ? 0 : 1;
