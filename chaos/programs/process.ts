/** One process of a member, with its client. A member that is killed or closed returns as a new process. */

import { OdradekClient } from '../../src/client/index.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { LoopClock, RunningTime } from '../../src/core/client/running-time.ts';
import { sleep } from '../../src/core/platform/time/retry.ts';
import type { SimNode } from '../sim/node.ts';

export const NEVER = new Promise<never>(() => {});
export const ignore = (): void => {};

export class AppProcess {
  readonly machine: SimNode;
  readonly client: OdradekClient;
  readonly sleep: (delayMs: number) => Promise<void>;
  /** Adds a line to the story of the run. */
  readonly note: (text: string) => void;
  readonly #warnings = new Set<string>();

  constructor(machine: SimNode, bootstrap: string[], hasEdition: boolean, note: (text: string) => void) {
    const { network, clock, timers, random } = machine.running ? machine.platform : machine.restart();
    const warn = (_fields: object, message: string) => {
      this.#warnings.add(message);
      this.note(`warns: ${message}`);
    };
    this.machine = machine;
    this.note = (text) => note(`${machine.name} ${text}`);
    this.sleep = async (delayMs) => (delayMs > 0 ? sleep(timers, delayMs) : undefined);
    this.client = new OdradekClient(
      { bootstrap, edition: hasEdition ? 2027 : undefined },
      {
        dialer: network,
        clock,
        timers,
        random,
        // Virtual time does not wait for real files.
        stateDirectory: () => undefined,
        logger: { ...silentLogger, warn },
        runningTime: new RunningTime(new LoopClock({ clock, timers })),
      },
    );
  }

  /** Returns a function that tells whether this process has logged a warning with this text by then. */
  warned(text: string): () => boolean {
    return () => [...this.#warnings].some((message) => message.includes(text));
  }
}
