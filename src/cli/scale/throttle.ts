import type { Admin } from '../../client/admin/admin.ts';
import type { Host } from '../../client/admin/rebalance/layout.ts';
import { COPY_RATE, MEBIBYTE, MEBIBYTES_PER_SEC } from '../execute-reassignments.ts';
import { note } from '../output.ts';

interface Limit {
  readonly broker: number;
  /** The node's own config before this run, in bytes per second. */
  readonly own: string | null;
  /** The limit during this run, in bytes per second. */
  readonly rate: number;
  readonly isChanged: boolean;
}

/** Limits the replication rate during one run of `cluster scale` or `cluster remove`. */
export class Throttle {
  readonly #admin: Admin;
  readonly #limits: readonly Limit[];
  #isApplied = false;

  /** Without `wanted` (MiB/s), a node keeps the limit that an operator or an interrupted run has set. */
  static async read(admin: Admin, hosts: readonly Host[], wanted: number | undefined): Promise<Throttle> {
    const limits = hosts
      .filter(({ acceptsReplicas }) => acceptsReplicas)
      .map(async ({ id: broker }) => {
        const configs = await admin.describeConfigs({ broker });
        const found = configs.find(({ name, source }) => name === COPY_RATE && source !== 'default');
        const isChanged = wanted !== undefined || !found;
        const rate = isChanged ? Math.round((wanted ?? MEBIBYTES_PER_SEC) * MEBIBYTE) : Number(found.value);
        return {
          broker,
          own: found?.source === 'dynamic-default' ? null : (found?.value ?? null),
          rate,
          isChanged,
        };
      });
    return new Throttle(admin, await Promise.all(limits));
  }

  private constructor(admin: Admin, limits: readonly Limit[]) {
    this.#admin = admin;
    this.#limits = limits;
  }

  /** The lowest limit of any node, in MiB/s. */
  get rate(): number {
    return Number((Math.min(...this.#limits.map(({ rate }) => rate)) / MEBIBYTE).toPrecision(4));
  }

  async apply(): Promise<void> {
    if (this.#isApplied) return;
    this.#isApplied = true;
    for (const { broker, rate, isChanged } of this.#limits)
      if (isChanged) await this.#admin.alterConfigs({ broker }, { [COPY_RATE]: rate });
  }

  /** Restores the limits that this run found. It names them, because an interrupted run may have left them. */
  async restore(): Promise<void> {
    for (const { broker, own, isChanged } of this.#limits) {
      if (this.#isApplied && isChanged) await this.#admin.alterConfigs({ broker }, { [COPY_RATE]: own });
      if (own !== null)
        note(
          `node ${broker} keeps its earlier ${COPY_RATE}=${own}; to delete it, run "odradek cluster configs --node ${broker} ${COPY_RATE}="`,
        );
    }
  }
}
