/** What `run` requires of a worker, a source, a view or a sink. */

import type { Odradek } from '../../client/node.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import type { Declaration } from '../declaration.ts';
import type { PartHealth } from '../types.ts';

export interface PartContext {
  readonly declaration: Declaration;
  readonly client: Odradek<2027>;
  readonly handles: object;
  readonly logger: Logger;
  readonly meter: Meter | undefined;
  /** Starts the part's graceful shutdown. */
  readonly signal: AbortSignal;
  /** Resolves when `signal` fires. */
  readonly stopping: Promise<unknown>;
  /** Fires when the time for the shutdown has run out. */
  readonly overdue: AbortSignal;
  /** Sets the part's state, or without one records a failure that the part retries. */
  report(state: 'running' | 'standby' | 'retrying' | undefined, problem?: string): void;
}

export interface Part extends Pick<PartHealth, 'kind' | 'name'> {
  /** Resolves after the shutdown, and rejects if the part fails. After an outage, it is called again. */
  run(context: PartContext): Promise<void>;
}
