/** Runs the misbehaving users in their own process, so that their work does not delay the ordinary users' event loop. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import {
  COMPRESSION,
  loadCompressor,
  setCodecLoader,
} from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import type { Deployment } from './deployment.ts';
import { MisbehavingUser, type Outcomes } from './misbehaving-user.ts';
import { MISBEHAVIOURS } from './misbehaviours.ts';

/** The argument with which the benchmark starts itself as this process. */
export const MISBEHAVING = '--misbehaving';
/** A user whom a node throttles moves on to the next node and the next size after this long. */
const ROUND_MS_MAX = 45_000;
const SESSION_GROUP = '/proc/self/autogroup';

export interface Duration {
  readonly durationMs: number;
  /** On a slow machine, the users continue for up to this long until they have their expected outcomes. */
  readonly overtimeMs: number;
}

export interface MisbehaviourResult {
  readonly name: string;
  readonly users: number;
  readonly outcomes: readonly (readonly [outcome: string, count: number])[];
  readonly problem: string | undefined;
}

export class MisbehavingProcess {
  readonly #child: ChildProcess = fork(process.argv[1] ?? '', [MISBEHAVING], { detached: true });
  readonly #exited = once(this.#child, 'exit');

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Resolves once the users have encoded their requests. */
  async prepare(deployment: Deployment): Promise<void> {
    await this.#call(deployment);
  }

  async run(duration: Duration): Promise<MisbehaviourResult[]> {
    return (await this.#call(duration)) as MisbehaviourResult[];
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  async #call(message: Deployment | Duration): Promise<unknown> {
    this.#child.send(message);
    const [response] = await Promise.race([once(this.#child, 'message'), this.#exited.then(() => [])]);
    if (response === undefined) throw new Error('the process of the misbehaving users exited');
    return response;
  }
}

/**
 * Real users have their own machines, so the CPU time that generates their requests must not delay the nodes. The
 * counts of their outcomes show what they achieved.
 */
function yieldToOtherProcesses(): void {
  const lowered = (nice: number) => Math.min(19, nice + 10);
  setPriority(lowered(getPriority()));
  // Linux may schedule each session as a group, with a priority of its own. This process is alone in its session.
  try {
    const nice = Number(readFileSync(SESSION_GROUP, 'utf8').split(' ').at(-1));
    writeFileSync(SESSION_GROUP, `${lowered(nice)}`);
  } catch {
    // The system has no such groups, or does not let processes change them.
  }
}

/** The main function of the process. It exits with its parent. */
export async function misbehave(): Promise<void> {
  process.on('disconnect', () => process.exit());
  const [deployment] = (await once(process, 'message')) as [Deployment];
  setCodecLoader(nodeCodecs(silentLogger));
  await loadCompressor(COMPRESSION.gzip);
  let userCount = 0;
  const running = MISBEHAVIOURS.map((misbehaviour) => {
    const outcomes: Outcomes = new Map();
    const loops = Array.from({ length: misbehaviour.users ?? 1 }, () => {
      const user = new MisbehavingUser(deployment, userCount++, outcomes);
      const round = misbehaviour.prepare(user);
      return async () => {
        for (;;) {
          await Promise.race([round().catch(user.countError), sleep(ROUND_MS_MAX)]);
          await sleep(misbehaviour.pauseMs ?? 1000);
          user.endRound();
        }
      };
    });
    const got = (pattern?: RegExp) => [...outcomes.keys()].find((outcome) => pattern?.test(outcome));
    return { ...misbehaviour, outcomes, loops, got };
  });
  process.send?.('prepared');

  const [{ durationMs, overtimeMs }] = (await once(process, 'message')) as [Duration];
  yieldToOtherProcesses();
  for (const { loops } of running) for (const loop of loops) void loop();
  await sleep(durationMs);
  const deadlineMs = performance.now() + overtimeMs;
  while (running.some(({ got, expected }) => !got(expected)) && performance.now() < deadlineMs)
    await sleep(100);
  const results = running.map(({ name, loops, outcomes, got, expected, forbidden }): MisbehaviourResult => {
    const unmet = got(expected) ? undefined : `never got ${expected}`;
    return {
      name,
      users: loops.length,
      outcomes: [...outcomes].sort(([, left], [, right]) => right - left),
      problem: got(forbidden) ? `got "${got(forbidden)}"` : unmet,
    };
  });
  process.send?.(results);
}
