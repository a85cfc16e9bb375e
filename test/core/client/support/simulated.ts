/** Real nodes and Node.js-like clients in virtual time. */

import { expect } from 'vitest';
import { SimCluster } from '../../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { OdradekClient } from '../../../../src/client/index.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { LoopClock, RunningTime } from '../../../../src/core/client/running-time.ts';
import type { PageState } from '../../../../src/core/platform/ports.ts';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';

/** The page of a client in a browser. */
function simulatedPage(machine: { pause(): void; resume(): void }) {
  const listeners = new Set<(state: PageState) => void>();
  /** As in a browser, the microtasks of a listener belong to the event. */
  const dispatch = (state: PageState) => {
    for (const listener of listeners) listener(state);
    return new Promise((resolve) => setImmediate(resolve));
  };
  return {
    listeners,
    onState(listener: (state: PageState) => void) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    hide: () => dispatch('hidden'),
    /** Freezes the page with open connections, as the back/forward cache does. */
    leave: () => dispatch('left').then(() => machine.pause()),
    show() {
      void dispatch('returned');
      machine.resume();
    },
  };
}

export async function simulated(nodes: 1 | 3, seed = 1, config: Partial<NodeConfigInput> = {}) {
  const world = new SimWorld({ seed });
  const cluster = new SimCluster(world, nodes, config);
  const start = async (): Promise<void> => {
    cluster.startAll();
    expect(await world.runUntil(() => cluster.isReady, 60_000)).toBe(true);
  };
  await start();

  /** Creates a client process on its own simulated machine. */
  const program = (name: string, bootstrap = cluster.bootstrap, edition?: number) => {
    const machine = world.node(name);
    const { network, clock, timers, random } = machine.platform;
    const warnings: { readonly message: string; readonly fields: object }[] = [];
    const logger = {
      ...silentLogger,
      warn: (fields: object, message: string) => warnings.push({ message, fields }),
    };
    const page = simulatedPage(machine);
    const client = new OdradekClient(
      { bootstrap, edition },
      {
        dialer: network,
        clock,
        timers,
        random,
        // Virtual time does not wait for real files.
        stateDirectory: () => undefined,
        logger,
        onPageState: page.onState,
        runningTime: new RunningTime(new LoopClock({ clock, timers })),
      },
    );
    /** Blocks the event loop. The caller continues before the timers and messages that were held meanwhile. */
    const block = async (durationMs: number): Promise<void> => {
      machine.pause();
      await new Promise<void>((resolve) => world.node('outside').platform.timers.set(durationMs, resolve));
      machine.resume();
    };
    return { machine, client, warnings, block, page };
  };

  const run = <T>(promise: Promise<T>): Promise<T> => world.settle(promise, 600_000);
  const wait = (durationMs: number) => world.run(world.nowMs + durationMs);
  /** Reads in the background until the consumer is closed, and returns the list that the values are added to. */
  const follow = <V>(consumer: AsyncIterable<{ readonly value: V | null }>): (V | null | Error)[] => {
    const values: (V | null | Error)[] = [];
    const read = async () => {
      for await (const { value } of consumer) values.push(value);
    };
    read().catch((error: Error) => values.push(error));
    return values;
  };
  return { world, cluster, start, program, run, wait, follow };
}
