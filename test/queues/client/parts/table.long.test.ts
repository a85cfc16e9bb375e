/** Every part of the client in every situation, with one bootstrap address and the defaults of the edition. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Deployment } from '../../../core/client/parts/deployment.ts';
import { PARTS, type Part, type RunningPart } from '../../../core/client/parts/parts.ts';

// Verifying a signature takes real time, in which the virtual clock would run away.
vi.mock('jose', async (original) => {
  const jose = await original<typeof import('jose')>();
  const jwtVerify = async (token: string) => {
    if (!token.endsWith('.valid')) throw new jose.errors.JWSSignatureVerificationFailed();
    return { payload: jose.decodeJwt(token) };
  };
  return { ...jose, jwtVerify };
});
await import('jose');

const CLAIMS = Buffer.from(JSON.stringify({ sub: 'app', exp: Date.UTC(2026, 0, 2) / 1000 }));
const tokenWith = (signature: string) => `e30.${CLAIMS.toString('base64url')}.${signature}`;
/** A fault lasts longer than the retries that a reader spends on a doubtful error. */
const FAULT_MS = 15_000;
/** The margin of a time limit, for the timers that follow it. */
const MARGIN_MS = 100;

type Situation = (site: Deployment, part: Part) => Promise<void>;

async function working(site: Deployment, part: Part): Promise<RunningPart> {
  const running = part.open(site);
  await running.works('first');
  return running;
}

const bootstrapDies: Situation = async (site, part) => {
  const running = await working(site, part);
  site.cluster.kill(site.cluster.member(1), 'process');
  await running.works('second');
};

/** Only the bootstrap address leads to the cluster. `elsewhere` returns where an advertised host leads. */
async function throughTunnel(site: Deployment, part: Part, elsewhere: (host: string) => string) {
  site.host = 'tunnel';
  site.route = (host) => (host === 'tunnel' ? 'n1' : elsewhere(host));
  const running = await working(site, part);
  site.disconnect();
  await running.works('second');
}

/** Freezes all nodes, and returns a function that returns the time since. */
function freeze({ cluster, world }: Deployment): () => number {
  for (const { machine } of cluster.nodes) machine.pause();
  const sinceMs = world.nowMs;
  return () => world.nowMs - sinceMs;
}

const SITUATIONS: Readonly<Record<string, Situation>> = {
  'the bootstrap node dies': bootstrapDies,

  async 'the bootstrap node dies before first use'(site, part) {
    await site.run(part.connect?.(site) ?? site.client.queue('other').add(1));
    site.cluster.kill(site.cluster.member(1), 'process');
    // The controller fences the node, and by default gives it no new replicas.
    await site.wait(6_000);
    await working(site, part);
  },

  'the bootstrap node dies with oneAddress'(site, part) {
    site.oneAddress = true;
    return bootstrapDies(site, part);
  },

  'a port forward': (site, part) => throughTunnel(site, part, () => 'nowhere'),

  async 'the advertised addresses lead to another cluster'(site, part) {
    const other = site.newCluster('local-n');
    await site.start(other);
    const client = site.clientOf(other, 'developer');
    await site.createTopics(client);
    const topics = () => site.run(client.admin().listTopics());
    const before = await topics();
    await throughTunnel(site, part, (host) => `local-${host}`);
    expect(await topics()).toEqual(before);
  },

  async 'the nodes move one by one while the application is idle'(site, part) {
    const running = await working(site, part);
    const { cluster, world } = site;
    const retired = new Set<string>();
    site.route = (host) => (retired.has(host) ? 'nowhere' : host.replace('moved-', ''));
    site.killPeer();
    for (const member of cluster.nodes) {
      const { name } = member.machine;
      cluster.stop(member);
      await site.until(`${name} has stopped`, () => !member.machine.running);
      retired.add(name);
      world.network.registerHost(`moved-${name}`, name);
      member.config = { advertisedHost: `moved-${name}` };
      cluster.start(member);
      await site.until(`${name} is ready`, () => cluster.isReady);
      await site.wait(5_000);
    }
    await running.works('second');
  },

  async 'a new cluster gets its topics late'(site, part) {
    const running = await working(site, part);
    site.killPeer();
    for (const member of site.cluster.nodes) site.cluster.wipe(member);
    site.warnings.length = 0;
    await site.start();
    await site.wait(FAULT_MS);
    if (part.isReader) expect(site.warnings).not.toEqual([]);
    await site.createTopics();
    await running.works('second');
  },

  async 'the credentials are rejected and then repaired'(site, part) {
    const credentials = { password: 'the right password', token: '' };
    const set = (password: string, signature: string) => {
      credentials.token = tokenWith(signature);
      return site.run(site.peer.admin().setPassword('app', password)).then(() => site.wait(500));
    };
    site.credentials = credentials;
    await set(credentials.password, 'valid');
    const running = await working(site, part);
    await set('another password', 'invalid');
    site.warnings.length = 0;
    site.disconnect();
    await site.wait(FAULT_MS);
    if (part.isReader) expect(site.warnings).not.toEqual([]);
    await set(credentials.password, 'valid');
    await running.works('second');
  },

  async 'calls end within 1 s while the nodes are frozen, and the part resumes'(site, part) {
    const running = await working(site, part);
    const elapsedMs = freeze(site);
    const results = await site.run(Promise.allSettled(running.calls({ timeoutMs: 1_000 })));
    expect(elapsedMs()).toBeLessThan(1_000 + MARGIN_MS);
    for (const result of results)
      expect(result).toMatchObject({ reason: { code: expect.stringMatching(/TIMED_OUT|TIMEOUT/) } });
    await site.wait(FAULT_MS);
    for (const { machine } of site.cluster.nodes) machine.resume();
    await running.works('second');
  },

  async 'close ends within 8 s while the nodes are frozen'(site, part) {
    const running = await working(site, part);
    const elapsedMs = freeze(site);
    const calls = Promise.allSettled(running.calls({}));
    await site.wait(500);
    const close = async () => {
      await running.close?.();
      await site.close();
    };
    await site.run(Promise.all([close(), calls]));
    expect(elapsedMs()).toBeLessThan(500 + 8_000 + MARGIN_MS);
  },
};

/** BullMQ and the serdes use the global timers and clock, so they must follow virtual time. */
function useVirtualTime({ world }: Deployment): void {
  vi.useFakeTimers({
    now: world.startWallMs,
    toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
  });
  onTestFinished(() => void vi.useRealTimers());
  const stepMs = 20;
  const step = () => {
    vi.advanceTimersByTime(stepMs);
    world.schedule(stepMs, 'global timers', step);
  };
  world.schedule(stepMs, 'global timers', step);
}

async function deployed(): Promise<Deployment> {
  const site = new Deployment();
  useVirtualTime(site);
  await site.start();
  await site.createTopics();
  return site;
}

describe.each(Object.entries(PARTS))('%s', (_, part) => {
  test.each(Object.entries(SITUATIONS))('%s', async (_name, situation) => situation(await deployed(), part));
});

test('a streams application starts after a registry outage that outlasts the retries of its serializer', async () => {
  const site = await deployed();
  site.isRegistryDown = true;
  const running = PARTS.streams.open(site);
  await site.wait(40_000);
  expect(site.warnings).not.toEqual([]);
  site.isRegistryDown = false;
  await running.works('first');
});
