import type { Admin } from '../../client/admin/admin.ts';
import type { Host } from '../../core/protocol/scaling/layout.ts';
import {
  DEFAULT_BYTES_PER_SEC,
  type Goal,
  hasDefaultThrottle,
} from '../../core/protocol/scaling/operation.ts';
import { COPY_RATE } from '../execute-reassignments.ts';
import { note } from '../output.ts';

interface Limit {
  readonly broker: number;
  /** The node's own config, in bytes per second. */
  readonly own: string | null;
  /** The limit during the operation, in bytes per second. */
  readonly rate: number;
  readonly isChanged: boolean;
}

/** The rates at which the nodes copy during an operation. A cluster that does not run it needs them as configs. */
export class Throttle {
  readonly #admin: Admin;
  readonly #limits: readonly Limit[];
  #isApplied = false;

  static async read(admin: Admin, hosts: readonly Host[], goal: Goal): Promise<Throttle> {
    const wanted = goal.throttleBytesPerSec;
    const limits = hosts
      .filter(({ id, acceptsReplicas }) => acceptsReplicas && !goal.nodes.includes(id))
      .map(async ({ id: broker }) => {
        const configs = await admin.describeConfigs({ broker });
        const found = configs.find(({ name, source }) => name === COPY_RATE && source !== 'default');
        return {
          broker,
          own: found?.source === 'dynamic-default' ? null : (found?.value ?? null),
          rate: wanted ?? Number(found?.value ?? DEFAULT_BYTES_PER_SEC),
          isChanged: wanted !== null || (!found && hasDefaultThrottle(goal)),
        };
      });
    return new Throttle(admin, await Promise.all(limits));
  }

  private constructor(admin: Admin, limits: readonly Limit[]) {
    this.#admin = admin;
    this.#limits = limits;
  }

  /** The lowest limit of any node. */
  get bytesPerSec(): number {
    return this.#limits.length > 0
      ? Math.min(...this.#limits.map(({ rate }) => rate))
      : DEFAULT_BYTES_PER_SEC;
  }

  async apply(): Promise<void> {
    if (this.#isApplied) return;
    this.#isApplied = true;
    for (const { broker, rate, isChanged } of this.#limits)
      if (isChanged) await this.#admin.alterConfigs({ broker }, { [COPY_RATE]: rate });
  }

  /** Restores the configs that `apply` has replaced. It does not throw, because it also runs after a failure. */
  async restore(): Promise<void> {
    for (const { broker, own } of this.#limits.filter(({ isChanged }) => isChanged && this.#isApplied))
      await this.#admin.alterConfigs({ broker }, { [COPY_RATE]: own }).catch((error: Error) => {
        const command = `odradek cluster configs --node ${broker} ${COPY_RATE}=${own ?? ''}`;
        note(`node ${broker} keeps the throttle of this command (${error.message}): run "${command}"`);
      });
  }
}
