/**
 * Runs a program against simulated nodes, in these phases:
 *
 * 1. The members work, with their acts and faults, while an observer checks every committed offset that it sees.
 * 2. Acts and faults end, and a well-behaved member joins. Together with the others, it must handle every input.
 * 3. The others close, and the well-behaved member must commit the end of every partition.
 * 4. The oracle checks the output and the dead letters.
 */

import { string } from '../../src/core/client/serde.ts';
import { SimCluster } from '../cluster/sim-cluster.ts';
import { SimWorld } from '../sim/world.ts';
import { type Stage, TOPICS } from './handler.ts';
import { GROUP, Member } from './member.ts';
import { type Input, Oracle, Violation } from './oracle.ts';
import { AppProcess, ignore } from './process.ts';
import type { Act, Fault, MemberPlan, Program } from './program.ts';

const TROUBLE_MS = 20_000;
const LIVENESS_MS = 180_000;
const OBSERVE_MS = 100;
const KEYS = 5;

export interface ProgramOptions {
  /** Resolves once pending dynamic imports have completed. Virtual time stands still meanwhile. */
  readonly importsSettled: () => Promise<unknown>;
  /** Called with each step of the members. */
  readonly onNote?: ((line: string) => void) | undefined;
}

/**
 * Returns the trace hash, which is the same for each run of a program.
 *
 * @throws Violation if the oracle rejects the run
 */
export function runProgram(program: Program, options: ProgramOptions): Promise<string> {
  return new ProgramRun(program, options).run();
}

class ProgramRun implements Stage {
  readonly oracle: Oracle;
  readonly isTransactional: boolean;
  isCalm = false;
  readonly #program: Program;
  readonly #options: ProgramOptions;
  readonly #world: SimWorld;
  readonly #cluster: SimCluster;
  readonly #plans = new Map<string, MemberPlan>();
  /** The running members by the names of their machines. */
  readonly #members = new Map<string, Member>();
  readonly #deliveries = new Map<Input, number>();
  /** The number of joins and faults that have not ended. */
  #pending = 0;
  #isLoading = false;
  #committed: number[] = [];
  #deadLetters: number[] = [];

  constructor(program: Program, options: ProgramOptions) {
    const { seed, nodes } = program;
    this.#program = program;
    this.#options = options;
    this.oracle = new Oracle(program);
    this.isTransactional = program.isTransactional;
    this.#world = new SimWorld({ seed });
    this.#cluster = new SimCluster(this.#world, nodes, { topicDefaults: { replicationFactor: nodes } });
  }

  async run(): Promise<string> {
    const world = this.#world;
    const { partitions, members } = this.#program;
    this.#cluster.startAll();
    await this.#expect('the cluster starts', () => this.#cluster.isReady);
    const observer = this.#process('observer');
    const topics = Object.values(TOPICS).map((name) => ({
      name,
      partitions: name === TOPICS.input ? partitions : 1,
    }));
    await world.settle(observer.client.admin().createTopics(topics));
    void this.#write(observer);
    void this.#observe(observer);
    for (const [i, plan] of members.entries())
      this.#after(plan.joinAtMs, () => this.#join(`m${i + 1}`, plan));
    await this.#runUntil(() => this.#pending === 0 && this.#isHandled, TROUBLE_MS);

    this.isCalm = true;
    await this.#expect('the faults end', () => this.#pending === 0);
    const others = [...this.#members.values()];
    this.#join('last', wellBehaved(this.isTransactional));
    await this.#expect('the members handle every input', () => this.#isHandled);

    for (const member of others) void this.#close(member);
    await this.#expect('the members close', () => this.#members.size === 1);
    await this.#expect('the last member commits every input', () => this.#isCommitted);

    const results = Promise.all(
      [TOPICS.output, TOPICS.dead].map((topic) => this.#readStable(observer, topic)),
    );
    const [outputs = [], deadLetters = []] = await world.settle(results, LIVENESS_MS);
    this.#note(`outputs ${outputs}; dead letters ${deadLetters}`);
    this.oracle.checkEnd(outputs, deadLetters);
    const [crash] = this.#cluster.nodes.flatMap(({ machine }) => machine.crashes);
    if (crash) throw crash;
    return world.traceHash;
  }

  onDelivery(input: Input, process: AppProcess): Act | undefined {
    if (this.isCalm) return undefined;
    const { acts, faults, inputs } = this.#program;
    const isOwn = (first: number, span = 1) =>
      input.id >= first % inputs && input.id < (first % inputs) + span;
    let earlier = this.#deliveries.get(input) ?? 0;
    this.#deliveries.set(input, earlier + 1);
    if (earlier === 0)
      for (const fault of faults.filter((each) => isOwn(each.input)))
        this.#after(fault.afterMs, () => this.#inject(fault, process));
    // Several acts of one input follow each other.
    for (const act of acts.filter((each) => isOwn(each.input, each.span))) {
      if (earlier < act.times) return act;
      earlier -= act.times;
    }
    return undefined;
  }

  onLoading(): void {
    this.#isLoading = true;
  }

  get #isCommitted(): boolean {
    return this.oracle.inputs.every((input) => Oracle.isCommitted(input, this.#committed));
  }

  /** A member without `autoCommit` may never commit what it has processed. */
  get #isHandled(): boolean {
    if (this.isTransactional) return this.#isCommitted;
    return this.oracle.inputs.every(
      ({ id, isProcessed, mayBeMissing }) => isProcessed || mayBeMissing || this.#deadLetters.includes(id),
    );
  }

  async #runUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const world = this.#world;
    const deadlineMs = world.nowMs + timeoutMs;
    for (;;) {
      const isMet = await world.runUntil(() => this.#isLoading || condition(), deadlineMs - world.nowMs);
      if (!this.#isLoading) return isMet;
      this.#isLoading = false;
      await this.#options.importsSettled();
    }
  }

  async #expect(what: string, condition: () => boolean): Promise<void> {
    if (await this.#runUntil(condition, LIVENESS_MS)) return;
    throw new Violation(`stuck: waited until ${what}; the committed offsets are ${this.#committed}`);
  }

  #note(text: string): void {
    this.#options.onNote?.(`${this.#world.nowMs.toFixed(1)} ${text}`);
  }

  #after(delayMs: number, step: () => void): void {
    this.#pending++;
    this.#world.schedule(delayMs, 'program', () => {
      this.#pending--;
      step();
    });
  }

  #process(name: string, hasEdition = true): AppProcess {
    return new AppProcess(this.#world.node(name), this.#cluster.bootstrap, hasEdition, (text) =>
      this.#note(text),
    );
  }

  #join(name: string, plan: MemberPlan): void {
    this.#note(`${name} starts`);
    this.#plans.set(name, plan);
    this.#members.set(name, new Member(this, this.#process(name, plan.hasEdition), plan));
  }

  async #close(member: Member): Promise<void> {
    await member.close();
    this.#exit(member);
  }

  /** Returns false if the process has already exited. */
  #exit(member: Member): boolean {
    const { machine } = member.process;
    if (this.#members.get(machine.name) !== member) return false;
    this.#members.delete(machine.name);
    machine.processCrash();
    return true;
  }

  #inject({ kind, durationMs, node }: Fault, process: AppProcess): void {
    const { network } = this.#world;
    const { nodes } = this.#cluster;
    const { machine } = process;
    const { name } = machine;
    const member = this.#members.get(name);
    if (member?.process !== process || machine.paused) return;
    const hosts = (nodes[node] ? [nodes[node]] : nodes).map((each) => each.machine.name);
    const plan = this.#plans.get(name) as MemberPlan;
    const atEnd = (step: () => void) => this.#after(durationMs, step);
    const restart = () => {
      if (this.#exit(member)) atEnd(() => this.isCalm || this.#join(name, plan));
    };
    process.note(`fault: ${kind} for ${durationMs} ms`);
    if (kind === 'join') this.#join(`${name}-${this.#plans.size}`, plan);
    else if (kind === 'kill') restart();
    else if (kind === 'close') void member.close().then(restart);
    else if (kind === 'reset') for (const host of hosts) network.resetConnections(name, host);
    else if (kind === 'freeze') {
      machine.pause();
      atEnd(() => machine.resume());
    } else if (kind === 'killNode') {
      const target = this.#cluster.member((node % nodes.length) + 1);
      if (!target.machine.running) return;
      this.#cluster.kill(target, 'process');
      atEnd(() => this.#cluster.start(target));
    } else {
      if (kind === 'cut') network.cut(hosts, name);
      else network.cutOneWay(hosts, name);
      atEnd(() => network.heal(hosts, name));
    }
  }

  async #write({ client, sleep }: AppProcess): Promise<void> {
    const { burst, burstGapMs } = this.#program;
    const producer = client.producer({ deliveryTimeoutMs: 600_000, maxBlockMs: 600_000 });
    const records = this.oracle.inputs.map(({ id, partition }) => ({
      topic: TOPICS.input,
      partition,
      key: `k${id % KEYS}`,
      value: `${id}`,
    }));
    for (let start = 0; start < records.length; start += burst) {
      await producer.sendMany(records.slice(start, start + burst));
      await sleep(burstGapMs);
    }
  }

  /** A violation is an unhandled rejection, which ends the simulation. */
  async #observe(observer: AppProcess): Promise<void> {
    const admin = observer.client.admin();
    const { oracle } = this;
    for (;;) {
      await observer.sleep(OBSERVE_MS);
      const offsets = await admin.fetchOffsets(GROUP).catch(ignore);
      if (!offsets) continue;
      const committed: number[] = [];
      for (const { partition, offset } of offsets) committed[partition] = offset;
      if (`${committed}` !== `${this.#committed}`) this.#note(`committed offsets ${committed}`);
      const open = oracle.unprocessed.filter(({ id }) => !this.#deadLetters.includes(id));
      const passed = open.filter((input) => Oracle.isCommitted(input, committed));
      if (passed.length > 0 || (this.isCalm && open.some(({ hasFailed }) => hasFailed))) {
        // The markers of a transaction may follow its offsets. The final check reads only committed dead letters.
        const deadLetters = await this.#read(observer, TOPICS.dead, 'read_uncommitted').catch(ignore);
        if (!deadLetters) continue;
        oracle.checkPassed(passed, deadLetters);
        this.#deadLetters = deadLetters;
      }
      this.#committed = committed;
    }
  }

  /** Waits until the transactions that have written to the topic have ended, and returns the committed records. */
  async #readStable(observer: AppProcess, topic: string): Promise<number[]> {
    const all = await this.#scan(observer, topic, 'read_uncommitted');
    for (;;) {
      const { values, end } = await this.#scan(observer, topic, 'read_committed');
      if (end >= all.end) return values;
      await observer.sleep(OBSERVE_MS);
    }
  }

  async #read(observer: AppProcess, topic: string, isolationLevel: IsolationLevel): Promise<number[]> {
    return (await this.#scan(observer, topic, isolationLevel)).values;
  }

  async #scan({ client }: AppProcess, topic: string, isolationLevel: IsolationLevel) {
    const reader = client.consumer({ value: string, from: 'earliest', isolationLevel });
    const values: number[] = [];
    try {
      await reader.assign(topic);
      for await (const { value } of reader.untilEnd()) values.push(Number(value));
      return { values, end: await reader.position({ topic, partition: 0 }) };
    } finally {
      await reader.close();
    }
  }
}

type IsolationLevel = 'read_committed' | 'read_uncommitted';

const wellBehaved = (isTransactional: boolean): MemberPlan => ({
  style: isTransactional
    ? {
        kind: 'transaction',
        polls: 1,
        pollsBefore: false,
        startsLate: false,
        isParallel: false,
        recovery: 'seekToCommitted',
      }
    : { kind: 'forAwait' },
  joinAtMs: 0,
  workMs: 0,
  pollRecordsMax: 500,
  autoCommit: true,
  hasEdition: true,
  restart: 'reuse',
});
