/**
 * An operator moves the shop to the standby and back, by forced and planned promotions, and reverses the link after
 * each. The nodes of both clusters, the mirror processes and the operator's commands fail meanwhile.
 */

import { isRetriable } from '../../../src/core/client/errors.ts';
import { promote } from '../../../src/mirrors/runner/promote.ts';
import { MirrorError } from '../../../src/mirrors/runner/remote-cluster.ts';
import { reverse } from '../../../src/mirrors/runner/reverse.ts';
import { STANDBY_DEFAULTS } from '../../../src/mirrors/runner/standby/follower.ts';
import { describeHeldCut } from '../../../src/mirrors/runner/standby/held-cut.ts';
import { type Finding, StandbyHistory } from '../../checker/standbys.ts';
import { SimCluster } from '../../cluster/sim-cluster.ts';
import { InvariantViolation } from '../../invariants/violation.ts';
import { ActionLoop } from '../action-loop.ts';
import { ClientMachine } from '../client-machine.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';
import { MirrorMachine } from './machine.ts';
import { Shop, TOOL_ID } from './shop.ts';
import { strikeNode, strikeProcess } from './strikes.ts';

const MIRROR_HOSTS = ['mirror-a', 'mirror-b'];
const OPERATOR_HOST = 'mirror-operator';
const COMMAND_TIMEOUT_MS = 40_000;
const CATCH_UP_MS_MAX = 40_000;
/** For each promotion, whether it is forced. */
const JOURNEYS = [
  [true, false],
  [false, true],
  [true, false],
  [false, true],
  [true, true],
  [false, false],
];

type Clusters = ReturnType<MirrorMachine['connect']>;

export const standbys: WorkloadKind = {
  name: 'standbys',
  pausesMs: [],
  start: (context) => new Standbys(context),
};

class Standbys implements Workload {
  readonly #context: WorkloadContext;
  readonly #other: SimCluster;
  readonly #sites: readonly SimCluster[];
  readonly #history = new StandbyHistory();
  readonly #shop: Shop;
  /** A machine that never fails. */
  readonly #clock: ClientMachine;
  readonly #strikes: ActionLoop[] = [];
  #primary: SimCluster;
  #standby: SimCluster;
  #mirrors: MirrorMachine[] = [];
  /** What the operator is doing, until the journey is over. */
  #step: string | undefined = 'setting up';
  #complaint = '';
  /** The most by which a clock has been ahead. A recovery point is a time on the clock of a node of the standby. */
  #clockLeadMs = 0;
  #isStopped = false;

  constructor(context: WorkloadContext) {
    const { world, cluster, random } = context;
    this.#context = context;
    const config = { limits: { compactionCheckMs: 500, retentionCheckMs: 2_000, raftSnapshotEntries: 200 } };
    this.#other = new SimCluster(world, 3, config, 'site');
    this.#other.startAll();
    [this.#primary, this.#standby] = random.chance(0.5) ? [cluster, this.#other] : [this.#other, cluster];
    this.#sites = [this.#primary, this.#standby];
    this.#shop = new Shop(context, this.#sites, this.#history);
    this.#clock = context.machine('standby-clock');
    world.onAfterEvent.push((process) => {
      const wallMs = process?.alive ? world.node(process.node.name).platform.clock.wallMs() : 0;
      this.#clockLeadMs = Math.max(this.#clockLeadMs, wallMs - this.#shop.nowMs);
    });
    this.#travel().catch(this.#fail);
  }

  /** The shop keeps writing until the journey is over. */
  stop(): void {
    this.#isStopped = true;
    for (const loop of this.#strikes) loop.stop();
  }

  waitingFor(): string[] {
    const [violation] = this.#context.recorder.unexpected;
    if (violation) throw violation;
    if (this.#step) return [`the operator is ${this.#step}${this.#complaint}`];
    const isBusy = this.#shop.isBusy || this.#strikes.some((loop) => loop.isBusy) || !this.#other.isReady;
    return isBusy ? ['a client of the shop or a fault is still running'] : [];
  }

  async finalCheck(): Promise<void> {
    const { world } = this.#context;
    const [primary, standby] = [this.#primary, this.#standby].map(({ bootstrap }) =>
      new ClientMachine(world, 'standby-checker', bootstrap).client(null, TOOL_ID),
    );
    const difference = async (): Promise<Finding | undefined> => {
      const state = await this.#shop.finalState(primary);
      const [original, copy] = [state.payouts, await this.#shop.payoutsIn(standby)].map((records) =>
        records.map(({ offset, value }) => `${offset}:${value}`),
      );
      const strays = [...original, ...copy].filter((each) => original.includes(each) !== copy.includes(each));
      report(this.#history.misconduct());
      return (
        this.#history.difference(state) ??
        (strays.length > 0 ? ['the standby differs from the primary', strays.join(', ')] : undefined)
      );
    };
    const deadlineMs = world.nowMs + CATCH_UP_MS_MAX;
    // The pause outlasts every delay and backoff, so that a repetition has shown by then.
    do await this.#clock.sleep(5_000);
    while ((await difference()) && world.nowMs < deadlineMs);
    report(await difference());
  }

  readonly #fail = (error: Error) => void this.#context.recorder.unexpected.push(error);

  async #travel(): Promise<void> {
    const context = this.#context;
    const { random } = context;
    await this.#shop.setUp(this.#primary);
    this.#shop.start(this.#primary);
    const repeat = (pauseMs: number, act: () => Promise<unknown>) =>
      this.#strikes.push(
        new ActionLoop({ ...context, pauseMs }, this.#clock, async () => void (await act())),
      );
    repeat(5_000, () => strikeNode(this.#other, random, this.#clock));
    repeat(15_000, () => strikeProcess(this.#mirrors, random, this.#clock, (mirror) => this.#run(mirror)));
    if (this.#isStopped) this.stop();
    for (const isForced of random.pick(JOURNEYS)) {
      const linkedMs = await this.#link();
      await this.#clock.sleep(random.between(500, 4_000));
      await (isForced ? this.#failOver(linkedMs) : this.#switchOver());
      context.coverage.note('situation', `a ${isForced ? 'forced' : 'planned'} promotion of a standby`);
      [this.#primary, this.#standby] = [this.#standby, this.#primary];
      await this.#clock.sleep(random.between(0, 2_000));
      await this.#command('reversing the link', (clusters) => reverse(clusters));
      this.#shop.probed.add(this.#standby);
      report(this.#history.misconduct());
    }
    await this.#link();
    this.#shop.stop();
    this.#step = undefined;
  }

  /** Replaces the mirror processes, and waits until the standby could take over. Returns the time of their start. */
  async #link(): Promise<number> {
    const sinceMs = this.#shop.nowMs;
    for (const { host } of this.#mirrors) host.machine.processCrash();
    this.#mirrors = MIRROR_HOSTS.map((name) => this.#machine(name));
    for (const mirror of this.#mirrors) this.#run(mirror);
    await this.#command('waiting for a cut', async ({ target, name }) => {
      for (; ; await this.#clock.sleep(300)) {
        const cut = await describeHeldCut(target, name);
        if (cut?.isWhole && cut.timeMs > sinceMs) return;
      }
    });
    return sinceMs;
  }

  #machine(name: string): MirrorMachine {
    return new MirrorMachine(this.#context.machine(name), this.#primary, this.#standby);
  }

  #run(mirror: MirrorMachine): void {
    mirror.run({ standby: STANDBY_DEFAULTS, replicationFactor: 3 }).catch(this.#fail);
  }

  /** The mirror loses one node, so that it lags unevenly, and then the primary's site, where the shop goes on. */
  async #failOver(linkedMs: number): Promise<void> {
    const { random } = this.#context;
    const shop = this.#shop;
    const reconnectNode = this.#cutOff([random.pick(random.pick(this.#sites).nodes)]);
    await this.#clock.sleep(random.between(0, 1_500));
    const reconnectSite = this.#cutOff(this.#primary.nodes);
    reconnectNode();
    await this.#clock.sleep(random.between(0, 1_500));
    shop.kill();
    shop.probed.delete(this.#primary);
    const loss = { beganMs: linkedMs, endedMs: shop.nowMs };
    const force = (isDryRun: boolean) =>
      this.#command('forcing a promotion', (clusters) =>
        promote({ ...clusters, source: undefined, timeoutMs: COMMAND_TIMEOUT_MS, isDryRun }),
      );
    // The repetition of a command that was killed at its very end reports nothing.
    for (const { topics } of [await force(true), await this.#promotion(() => force(false))])
      if (topics.length > 0)
        loss.beganMs = Math.max(
          loss.beganMs,
          Math.min(...topics.map(({ syncedMs }) => syncedMs)) - this.#clockLeadMs,
        );
    this.#history.losses.push(loss);
    shop.start(this.#standby);
    reconnectSite();
  }

  /** The shop keeps running, with the address that it has. */
  async #switchOver(): Promise<void> {
    await this.#promotion(() =>
      this.#command('switching', (clusters) => promote({ ...clusters, timeoutMs: COMMAND_TIMEOUT_MS })),
    );
  }

  async #promotion<T>(act: () => Promise<T>): Promise<T> {
    const site = this.#sites.indexOf(this.#standby);
    const span = { site, beganMs: this.#shop.nowMs, endedMs: Number.POSITIVE_INFINITY };
    this.#history.promotions.push(span);
    const result = await act();
    span.endedMs = this.#shop.nowMs;
    return result;
  }

  /** Separates nodes from the mirror processes and the operator, until the returned function is called. */
  #cutOff(nodes: SimCluster['nodes']): () => void {
    const [ours, theirs] = [[...MIRROR_HOSTS, OPERATOR_HOST], nodes.map(({ machine }) => machine.name)];
    return this.#context.world.network.firewall.add(
      ({ from, to }) =>
        (ours.includes(from) && theirs.includes(to)) || (theirs.includes(from) && ours.includes(to)),
    );
  }

  /** Repeats a command, each time in a new process, until it neither fails nor is killed. */
  async #command<T>(step: string, act: (clusters: Clusters) => Promise<T>): Promise<T> {
    const { random, world } = this.#context;
    const operator = this.#machine(OPERATOR_HOST);
    const { machine } = operator.host;
    [this.#step, this.#complaint] = [step, ''];
    for (; ; await this.#clock.sleep(random.between(0, 500))) {
      world.trace.add(`operator ${step}`);
      const platform = machine.running ? machine.platform : machine.restart();
      platform.logger.info({ step, primary: this.#primary.bootstrap[0] }, 'The operator runs a command');
      const endings: Promise<{ result: T } | undefined>[] = [
        act(operator.connect()).then((result) => ({ result })),
      ];
      if (random.chance(0.4))
        endings.push(this.#clock.sleep(random.exponential(random.pick([40, 800]))).then(() => undefined));
      const outcome = await Promise.race(endings).catch((error: Error) => {
        if (!(error instanceof MirrorError) && !isRetriable(error)) throw error;
        platform.logger.warn({ step, reason: error.message }, 'The command failed');
        this.#complaint = `: ${error.message}`;
      });
      machine.processCrash();
      if (outcome) return outcome.result;
    }
  }
}

function report(finding: Finding | undefined): void {
  if (finding) throw new InvariantViolation(...finding);
}
