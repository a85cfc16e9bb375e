/**
 * Java and Node.js workers share one queue of real flights while workers, partition leaders and the controller
 * are killed. `make jobs` runs this test with 200,000 jobs.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { type Flight, readFlights } from '../../docs/examples/flights/flights.ts';
import { json } from '../../src/client/node.ts';
import { COMPILED_JAVA, QUICK_JVM } from '../counterparts/java.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { type CompatCluster, leaderOf, startCluster } from './support.ts';

const JOBS = Number(process.env.QUEUE_JOBS ?? 12_000);
const QUEUE = 'flights';
const PARTITIONS = 3;
/** A flight that is this many minutes late fails its first attempt, or is rejected. */
const DELAY = { retried: 90, rejected: 240 };
/** Every 50th job is added with a delay. */
const DELAYED_EVERY = 50;
const VICTIMS = ['leader', 'Node.js', 'controller', 'Java'] as const;
const KILLS = VICTIMS.length * Math.ceil(JOBS / 40_000);
const WAIT = { timeout: 90_000, interval: 20 };

/** What the workers reported for each flight. */
class Ledger {
  readonly handled = new Map<number, string>();
  readonly confirmed = new Set<number>();
  /** A job that is redelivered after its confirmation, or held by two workers, gets confirmed again. */
  readonly confirmedAgain: number[] = [];
  runs = 0;

  add(line: string): void {
    const [event, number, value = ''] = line.split(' ');
    const n = Number(number);
    if (event === 'handled') {
      this.handled.set(n, value);
      this.runs++;
    } else if (this.confirmed.has(n)) this.confirmedAgain.push(n);
    else this.confirmed.add(n);
  }
}

class WorkerProcess {
  readonly language: 'Java' | 'Node.js';
  confirmations = 0;
  readonly #cluster: CompatCluster;
  readonly #ledger: Ledger;
  #child: ChildProcess;

  constructor(language: 'Java' | 'Node.js', cluster: CompatCluster, ledger: Ledger) {
    this.language = language;
    this.#cluster = cluster;
    this.#ledger = ledger;
    this.#child = this.#spawn();
    onTestFinished(() => void this.#child.kill('SIGKILL'));
  }

  /** Kills the process and reads the rest of its output. */
  async kill(): Promise<void> {
    expect(this.#child.exitCode, `the exit status of a ${this.language} worker`).toBeNull();
    this.#child.kill('SIGKILL');
    await once(this.#child, 'close');
  }

  async restart(): Promise<void> {
    await this.kill();
    this.#child = this.#spawn();
  }

  #spawn(): ChildProcess {
    const { kafka, bootstrap } = this.#cluster;
    const [command = '', ...args] =
      this.language === 'Java'
        ? [COMPILED_JAVA, ...QUICK_JVM, '-cp', kafkaClassPath(), 'test/compat/share/FlightWorker.java', kafka]
        : [process.execPath, 'test/compat/share/flight-worker.mjs', bootstrap];
    const child = spawn(command, [...args, `${DELAY.retried}`, `${DELAY.rejected}`], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    // A kill can truncate the last line, so only complete lines count.
    let partial = '';
    child.stdout.on('data', (chunk) => {
      const lines = `${partial}${chunk}`.split('\n');
      partial = lines.pop() ?? '';
      for (const line of lines) this.#ledger.add(line);
      this.confirmations += lines.filter((line) => line.startsWith('confirmed')).length;
    });
    return child;
  }
}

async function nodeToKill(cluster: CompatCluster, victim: 'leader' | 'controller') {
  const { controllerId } = await cluster.client.admin().describeCluster();
  for (let partition = 0; victim === 'leader' && partition < PARTITIONS; partition++) {
    const leader = await leaderOf(cluster, QUEUE, partition);
    if (leader.id !== controllerId) return leader;
  }
  return cluster.local.node(controllerId ?? -1);
}

async function deadFlights({ client }: CompatCluster, count: number): Promise<(Flight | null)[]> {
  await using consumer = client.consumer({
    value: json<Flight>(),
    from: 'earliest',
    isolationLevel: 'read_committed',
  });
  await consumer.assign([{ topic: `dlq.${QUEUE}`, partition: 0 }]);
  const flights: (Flight | null)[] = [];
  while (flights.length < count) flights.push(...(await consumer.poll(1_000)).map(({ value }) => value));
  return flights.sort((a, b) => (a?.n ?? 0) - (b?.n ?? 0));
}

test.runIf(hasJava)(
  `${JOBS} jobs end acknowledged or dead despite ${KILLS} kills`,
  { timeout: 900_000 },
  async () => {
    const flights: Flight[] = [];
    for await (const chunk of readFlights(JOBS)) flights.push(...chunk);
    const rejected = flights.filter(({ delay }) => delay >= DELAY.rejected);
    const cluster = await startCluster();
    onTestFinished(() => cluster.stop());
    const admin = cluster.client.admin();
    const queue = cluster.client.queue<Flight>(QUEUE, { partitions: PARTITIONS });
    await queue.configure({ attempts: 10, backoff: { type: 'fixed', delayMs: 200 } });
    const ledger = new Ledger();
    const languages = ['Java', 'Node.js', 'Java', 'Node.js'] as const;
    const workers = languages.map((language) => new WorkerProcess(language, cluster, ledger));
    const add = (some: readonly Flight[]) =>
      queue.addMany(
        some.map((value) => ({
          value,
          key: value.origin,
          ...(value.n % DELAYED_EVERY === 0 && { delayMs: 500 }),
        })),
      );
    const members = async () => (await admin.describeGroups([QUEUE]))[0]?.members.length;
    const inSync = async () =>
      (await admin.describeTopics([QUEUE]))[0]?.partitions.every(({ isr }) => isr.length === 3);
    const untilHandled = (count: number) =>
      expect.poll(() => ledger.handled.size, WAIT).toBeGreaterThan(count);
    await expect.poll(members, WAIT).toBe(workers.length);

    // Each kill gets its own share of the jobs, so that it hits busy workers regardless of the machine's speed.
    const share = Math.ceil(JOBS / KILLS);
    for (let kill = 0; kill < KILLS; kill++) {
      const victim = VICTIMS[kill % VICTIMS.length];
      const node =
        victim === 'leader' || victim === 'controller' ? await nodeToKill(cluster, victim) : undefined;
      const first = kill * share;
      await add(flights.slice(first, first + share * 0.75));
      await untilHandled(first + share * 0.1);
      await Promise.all([
        add(flights.slice(first + share * 0.75, first + share)),
        node ? node.end('kill') : workers.find(({ language }) => language === victim)?.restart(),
      ]);
      // The queue must make progress while the node is down.
      await untilHandled(first + share * 0.8);
      if (node) await cluster.local.start(node.id);
      await expect.poll(inSync, WAIT).toBe(true);
    }

    const finished = { waiting: 0, running: 0, retrying: 0, delayed: 0, dead: rejected.length };
    await untilHandled(JOBS - rejected.length - 1);
    await expect.poll(() => queue.describe(), WAIT).toMatchObject(finished);
    await Promise.all(workers.map((worker) => worker.kill()));
    const expected = (flight: Flight) => (flight.delay < DELAY.rejected ? JSON.stringify(flight) : undefined);
    expect(flights.filter((flight) => ledger.handled.get(flight.n) !== expected(flight))).toEqual([]);
    expect(ledger.confirmedAgain).toEqual([]);
    for (const { confirmations } of workers) expect(confirmations).toBeGreaterThan(0);

    // The outcome must be on disk, not only in the leaders' memory.
    await Promise.all(cluster.local.nodes.map((node) => node.end('kill')));
    await cluster.local.up();
    await expect.poll(() => queue.describe(), WAIT).toMatchObject(finished);
    expect(await deadFlights(cluster, rejected.length)).toEqual(rejected);
    const shares = workers.map(({ language, confirmations }) => `${language} ${confirmations}`).join(', ');
    const { runs, handled } = ledger;
    console.log(
      `${handled.size} jobs done, ${runs - handled.size} repeated runs, ${rejected.length} dead; confirmed: ${shares}`,
    );
  },
);
