import { setTimeout as sleep } from 'node:timers/promises';
import type { Admin } from '../../../src/client/node.ts';
import type { Prng } from '../../sim/prng.ts';
import type { Fault, FaultContext, Ongoing } from '../faults/fault.ts';
import type { Gaps } from './availability.ts';
import { untilConverged, type World } from './convergence.ts';
import type { RealNode } from './real-node.ts';

/** One step of a run, from fault injection until the cluster has recovered. */
export interface Step {
  readonly faults: readonly Fault[];
  readonly gaps: Gaps;
}

const CONVERGENCE_TIMEOUT_MS = 120_000;
const QUIET_MS = 700;
const REQUEST_TIMEOUT_MS = 2000;
const SINGLE_CHANCE = 0.3;
const FAULTS_AT_ONCE_MAX = 3;
/** The random combinations that follow the single faults in a run that covers all faults. */
const COMBINATIONS_MIN = 5;

/** Injects faults step by step: first each kind alone, then random combinations. */
export class Nemesis {
  readonly steps: Step[] = [];
  readonly #world: World;
  readonly #random: Prng;
  readonly #faults: readonly Fault[];
  readonly #say: (line: string) => void;
  readonly #context: FaultContext;
  #firstRound: Fault[];

  /** @param faults The faults that this machine supports. */
  constructor(world: World, random: Prng, faults: readonly Fault[], say: (line: string) => void) {
    this.#world = world;
    this.#random = random.fork('nemesis');
    this.#faults = faults;
    this.#say = say;
    this.#firstRound = this.#random.shuffle(faults);
    this.#context = contextOf(world, this.#random.fork('faults'));
  }

  /** @throws Stuck, NodeEnded */
  async run(untilMs: number, coversAllFaults: boolean): Promise<void> {
    await untilConverged(this.#world, CONVERGENCE_TIMEOUT_MS);
    const stepsMin = coversAllFaults ? this.#faults.length + COMBINATIONS_MIN : 0;
    while (performance.now() < untilMs || this.steps.length < stepsMin) await this.#step(this.#next());
  }

  #next(): Fault[] {
    const first = this.#firstRound.shift();
    if (first) return [first];
    const count = this.#random.chance(SINGLE_CHANCE) ? 1 : this.#random.between(2, FAULTS_AT_ONCE_MAX);
    const chosen: Fault[] = [];
    for (const fault of this.#random.shuffle(this.#faults)) {
      if (chosen.length < count && chosen.every((other) => areCompatible(fault, other))) chosen.push(fault);
    }
    return chosen;
  }

  async #step(faults: readonly Fault[]): Promise<void> {
    const { availability } = this.#world.clients.context;
    await sleep(QUIET_MS);
    availability.begin();
    const ongoing: Ongoing[] = [];
    for (const fault of faults) {
      const begun = await fault.begin(this.#context);
      this.#say(`${fault.name}: ${begun.what}`);
      ongoing.push(begun);
      await sleep(this.#random.between(...fault.lastsMs));
    }
    for (const each of this.#random.shuffle(ongoing)) await each.end();
    const healedMs = performance.now();
    await untilConverged(this.#world, CONVERGENCE_TIMEOUT_MS);
    const gaps = availability.end();
    const restMs = performance.now() - healedMs;
    this.#say(
      `  recovered ${restMs.toFixed(0)} ms after the fault ended; longest partition outage: ` +
        `${gaps.produceMs.toFixed(0)} ms (produce), ${gaps.consumeMs.toFixed(0)} ms (consume)`,
    );
    this.steps.push({ faults, gaps });
  }
}

/** Two network faults would heal each other's links, and data loss must not coincide with a node exiting. */
function areCompatible(one: Fault, other: Fault): boolean {
  if (one.kind === 'network' && other.kind === 'network') return false;
  if (one.destroys && other.endsNodes) return false;
  return !(other.destroys && one.endsNodes);
}

function contextOf({ cluster, clients, admin, topic }: World, random: Prng): FaultContext {
  const timedAdmin = (): Admin => admin.with({ timeoutMs: REQUEST_TIMEOUT_MS });
  const orAny = async (find: () => Promise<number | undefined>): Promise<RealNode> => {
    const any = random.pick(cluster.nodes);
    try {
      const id = await find();
      return id === undefined ? any : cluster.node(id);
    } catch {
      return any;
    }
  };
  return {
    cluster,
    random,
    clients: clients.names,
    leader: () => {
      const partition = random.between(0, clients.context.partitions - 1);
      return orAny(
        async () => (await timedAdmin().describeTopics([topic]))[0]?.partitions[partition]?.leader,
      );
    },
    controller: () => orAny(async () => (await timedAdmin().describeCluster()).controllerId),
  };
}
