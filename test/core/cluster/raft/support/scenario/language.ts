/**
 * The interpreter for `test/core/cluster/raft/scenarios/*.txt`. An unindented line is a step, the indented lines below it
 * are its expected trace, and `#` starts a comment. The first comment is the title of the test.
 */

import type { RaftLimits, ReplicaKey } from '../../../../../../src/core/cluster/raft/types.ts';
import { DEFAULT_RAFT_LIMITS } from '../../../../../../src/core/cluster/raft/types.ts';
import type { Links } from './network.ts';
import { ScenarioWorld } from './world.ts';

/** The state of a running scenario. Each `nodes` step replaces its simulated cluster. */
class Run {
  limits: Partial<RaftLimits> = {};
  #world: ScenarioWorld | undefined;

  begin(voters: number): void {
    this.#world = new ScenarioWorld(voters, this.limits);
  }

  get world(): ScenarioWorld {
    if (!this.#world) throw new Error("a scenario begins with 'nodes COUNT'");
    return this.#world;
  }

  /** Returns the events since the last call, one per line. */
  takeTrace(): string {
    const lines = this.#world?.takeTrace() ?? [];
    return lines.map((line) => `  ${line}`).join('\n');
  }
}

type Step = (run: Run, ...words: string[]) => void;

/**
 * The available steps. Uppercase words are parameters: NODES is `2` or `2,3`; LINKS is `1->2,3`, or `3` for
 * all links of node 3; VOTER is `3`, or `3'` for node 3 with its second disk.
 */
const STEPS: Record<string, Step> = {
  /** Sets one of the `RaftLimits` for the next `nodes` step. */
  'limit NAME VALUE': (run, name = '', value) => {
    if (!(name in DEFAULT_RAFT_LIMITS)) throw new Error(`there is no limit ${name}`);
    run.limits = { ...run.limits, [name]: numberOf(value) };
  },
  /** Creates voters 1 to COUNT with empty logs. */
  'nodes COUNT': (run, count) => run.begin(numberOf(count)),
  /** Creates the voters, elects NODE in epoch 1 and commits its no-op. */
  'nodes COUNT led by NODE': (run, count, id) => {
    run.begin(numberOf(count));
    run.world.elect(numberOf(id));
    run.takeTrace();
  },
  'observer NODE': ({ world }, id) => world.addObserver(numberOf(id)),

  'tick NODES': ({ world }, ids) => {
    for (const id of numbersOf(ids)) world.tick(id);
  },
  'tick NODE until ROLE': ({ world }, id, role = '') => world.tickUntil(numberOf(id), role),
  'campaign NODE': ({ world }, id) => world.campaign(numberOf(id)),
  'wait MILLISECONDS ms': ({ world }, forMs) => world.wait(numberOf(forMs)),

  'deliver LINKS': ({ world }, links) => world.network.deliver(linksOf(links)),
  'drop LINKS': ({ world }, links) => world.network.drop(linksOf(links)),
  stabilize: ({ world }) => world.stabilize(),
  'stabilize until NODE ROLE': ({ world }, id, role = '') => world.stabilizeUntil(numberOf(id), role),
  'cut LINKS': ({ world }, links) => world.network.cut(linksOf(links)),
  heal: ({ world }) => world.network.heal(),

  /** Suspends the node's writes. Each `sync` step then completes the oldest one. */
  'hold disk NODE': ({ world }, id) => world.holdDisk(numberOf(id)),
  'sync NODE': ({ world }, id) => world.sync(numberOf(id)),
  'snapshot NODE': ({ world }, id) => world.snapshot(numberOf(id)),
  'crash NODE': ({ world }, id) => world.crash(numberOf(id)),
  'restart NODE': ({ world }, id) => world.restart(numberOf(id)),
  /** Copies the disk of a node. `roll back` later starts the node from that copy. */
  'copy disk NODE': ({ world }, id) => world.copyDisk(numberOf(id)),
  'roll back NODE': ({ world }, id) => world.rollBack(numberOf(id)),
  /** Unlike `restart`, this starts a node with an unconfirmed log, as a real node does. */
  'start NODE': ({ world }, id) => world.restart(numberOf(id), 'unconfirmed'),
  'wipe NODE': ({ world }, id) => world.wipe(numberOf(id)),

  'propose NODE PAYLOAD': ({ world }, id, payload = '') => world.propose(numberOf(id), payload),
  'read NODE': ({ world }, id) => world.submit(numberOf(id), { kind: 'confirm', token: 0 }),
  'resign NODE': ({ world }, id) => world.submit(numberOf(id), { kind: 'resign' }),
  'add VOTER at NODE': ({ world }, voter, id) =>
    world.changeVoters(numberOf(id), { kind: 'add', voter: voterOf(voter) }),
  'remove VOTER at NODE': ({ world }, voter, id) =>
    world.changeVoters(numberOf(id), { kind: 'remove', voter: voterOf(voter) }),
  show: ({ world }) => world.show(),
};

const PATTERNS = Object.entries(STEPS).map(([usage, run]) => ({
  pattern: new RegExp(`^${usage.replace(/[A-Z]+/g, '(\\S+)')}$`),
  run,
}));

function numberOf(word = ''): number {
  if (!/^\d+$/.test(word)) throw new Error(`'${word}' is no number`);
  return Number(word);
}

const voterOf = (word = ''): ReplicaKey => ({ id: numberOf(word.replace(/'+$/, '')), directoryId: word });

const numbersOf = (words = ''): number[] => words.split(',').map(numberOf);

function linksOf(words = ''): Links {
  const [from, to, ...rest] = words.split('->').map(numbersOf);
  if (!from || rest.length > 0) throw new Error(`'${words}' names no links`);
  if (!to) return (a, b) => from.includes(a) || from.includes(b);
  return (a, b) => from.includes(a) && to.includes(b);
}

export interface TracedStep {
  /** The step's line number, starting at 1. */
  readonly line: number;
  readonly step: string;
  readonly expected: string;
  readonly actual: string;
}

/** Runs a scenario step by step. An invalid step throws an error with its line number. */
export function* runScenario(text: string): Generator<TracedStep> {
  const run = new Run();
  const lines = text.split('\n');
  for (const [at, step] of lines.entries()) {
    const previous = lines[at - 1] ?? '';
    if (isTrace(step) && !isTrace(previous) && !isStep(previous))
      throw new Error(`line ${at + 1} is a trace without a step`);
    if (!isStep(step)) continue;
    const end = lines.findIndex((line, other) => other > at && !isTrace(line));
    const expected = lines.slice(at + 1, end < 0 ? lines.length : end).join('\n');
    try {
      execute(run, step);
    } catch (error) {
      const { message } = error as Error;
      throw new Error(`line ${at + 1}, '${step}': ${message}\n${run.takeTrace()}`, { cause: error });
    }
    yield { line: at + 1, step, expected, actual: run.takeTrace() };
  }
}

function execute(run: Run, step: string): void {
  for (const { pattern, run: apply } of PATTERNS) {
    const [found, ...words] = pattern.exec(step) ?? [];
    if (found !== undefined) {
      apply(run, ...words);
      return;
    }
  }
  throw new Error(`no such step. There are:\n  ${Object.keys(STEPS).join('\n  ')}`);
}

/** Returns the scenario's text with the expected traces replaced by the actual ones. */
export function retrace(text: string): string {
  const traces = new Map([...runScenario(text)].map(({ line, actual }) => [line, actual]));
  return text
    .split('\n')
    .flatMap((line, at) => (isTrace(line) ? [] : [line, ...(traces.get(at + 1) ? [traces.get(at + 1)] : [])]))
    .join('\n');
}

const isTrace = (line: string) => line.startsWith('  ');
const isStep = (line: string) => line !== '' && !line.startsWith('#') && !isTrace(line);
