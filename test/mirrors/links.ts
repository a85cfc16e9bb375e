/** Standby links in either direction between the two clusters of a scene. */

import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { MirrorMachine } from '../../chaos/workloads/mirrors/machine.ts';
import { type PromoteOptions, promote } from '../../src/mirrors/runner/promote.ts';
import type { RemoteCluster } from '../../src/mirrors/runner/remote-cluster.ts';
import { type ReverseOptions, reverse } from '../../src/mirrors/runner/reverse.ts';
import { STANDBY_DEFAULTS } from '../../src/mirrors/runner/standby/follower.ts';
import { verify } from '../../src/mirrors/runner/verify.ts';
import type { sceneOf } from './support.ts';

export type Scene = ReturnType<typeof sceneOf>;
export type Side = Omit<Scene['source'], 'toolOf'>;

const never = () => new Promise<never>(() => {});
let machines = 0;

/** Returns the commands for the link from `primary` to `standby`. */
export function linkOf({ world, sleep }: Scene, primary: Side, standby: Side) {
  const machineOf = () =>
    new MirrorMachine(
      new ClientMachine(world, `link${++machines}`, standby.cluster.bootstrap),
      primary.cluster,
      standby.cluster,
    );
  const operator = machineOf();
  return {
    connect: () => operator.connect(),
    /** Starts a mirror process, and waits for its first cuts. */
    async run(settings: Partial<typeof STANDBY_DEFAULTS> = {}) {
      const machine = machineOf();
      const { source } = machine.connect();
      const sendAny = source.sendAny.bind(source);
      let isStalled = false;
      source.sendAny = (api, request) =>
        isStalled && api.name === 'TakeStandbyCut' ? never() : sendAny(api, request);
      await Promise.race([
        machine.run({ source, standby: { ...STANDBY_DEFAULTS, ...settings } }),
        sleep(5_000),
      ]);
      return {
        /** From now on, the process copies records, but takes no further cut. */
        async stallCuts() {
          await sleep(2_000);
          isStalled = true;
          await sleep(2_000);
        },
        async kill() {
          await sleep(1_000);
          machine.host.machine.processCrash();
        },
      };
    },
    force: (options: Partial<PromoteOptions> = {}) =>
      promote({ ...operator.connect(), source: undefined, timeoutMs: 0, ...options }),
    switchOver: () => promote({ ...operator.connect(), timeoutMs: 10_000 }),
    /** Makes `standby`, which was the primary before, follow `primary`. */
    reverse: (options: Partial<ReverseOptions> = {}) => reverse({ ...operator.connect(), ...options }),
    differences: async () => (await verify(operator.connect())).flatMap(({ difference }) => difference ?? []),
  };
}

/**
 * Runs a command again and again. Each run dies after the first changing request of an API that no earlier
 * run has used. Returns the number of runs that died.
 */
export async function withInterruptions(
  connect: () => { source: RemoteCluster; target: RemoteCluster; name: string },
  command: (sides: ReturnType<typeof connect>) => Promise<unknown>,
): Promise<number> {
  const done = new Set<string>();
  for (let deaths = 0; ; deaths++) {
    const sides = connect();
    const hasFinished = await new Promise<boolean>((resolve, reject) => {
      const { target } = sides;
      const watched = async <T>(api: { name: string }, response: Promise<T>): Promise<T> => {
        if (/^(Describe|Metadata|Fetch|ListOffsets)/.test(api.name) || done.has(api.name)) return response;
        const result = await response;
        if (done.has(api.name)) return never();
        done.add(api.name);
        target.close();
        resolve(false);
        return result;
      };
      const [send, sendAny] = [target.send.bind(target), target.sendAny.bind(target)];
      target.send = (nodeId, api, ...rest) => watched(api, send(nodeId, api, ...rest));
      target.sendAny = (api, request) => watched(api, sendAny(api, request));
      command(sides).then(() => resolve(true), reject);
    });
    if (hasFinished) return deaths;
  }
}

/** Returns the records of a side topic as `topic@offset:value`, with a question mark if they were undecided. */
export async function savedIn(side: Side, topic: string | null | undefined): Promise<string[]> {
  return (await side.read(topic ?? '')).map(({ value, headers }) => {
    const header = (name: string) =>
      new TextDecoder().decode(headers.find(({ key }) => key === `__diverged.${name}`)?.value ?? undefined);
    return `${header('topic')}@${header('offset')}:${value}${header('undecided') ? '?' : ''}`;
  });
}

export const valuesIn = async (side: Side, topic: string): Promise<(string | null)[]> =>
  (await side.read(topic)).map(({ value }) => value);
