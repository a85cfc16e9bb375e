/**
 * The defaults that have changed between releases. The state of a source names its revision, so that an upgrade does
 * not change what a config means. A released revision is frozen.
 */

export interface Defaults {
  readonly onMigration: 'snapshot' | 'stale';
  readonly onRejectedRow: 'stop' | 'dead-letter';
  /** Applies with an outbox. Without one, a lost slot stops the source. */
  readonly onSlotLost: 'stop' | 'recreate';
  /** Undefined creates the guard together with the first table, if the role may. */
  readonly guard: boolean | undefined;
  /** `isRequired` of each named table that has no `onMigration`. */
  readonly requiresTables: boolean;
}

export type Revision = 1 | 2;

export const DEFAULTS: Readonly<Record<Revision, Defaults>> = {
  1: { onMigration: 'stale', onRejectedRow: 'stop', onSlotLost: 'stop', guard: false, requiresTables: true },
  2: {
    onMigration: 'snapshot',
    onRejectedRow: 'dead-letter',
    onSlotLost: 'recreate',
    guard: undefined,
    requiresTables: false,
  },
};

/** The revision of a new source, and of a state of version 2 that names none. */
export const IMPLIED_REVISION: Revision = 2;
