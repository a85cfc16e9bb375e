/** Executes a plan in an order that is safe to interrupt anywhere. */

import { asError } from '../../core/platform/as-error.ts';
import type { Mark } from './mark.ts';
import { stepLines } from './plan-text.ts';
import { ApplyError, type Plan, type Step } from './types.ts';

const CONCURRENCY = 32;

/** The steps of one type are independent. The slot goes before any topic, because that fails while its source runs. */
const AFTER_CREATION = [
  'alter',
  'grow',
  'configure',
  'grant',
  'unschedule',
  'schedule',
  'dropSlot',
  'revoke',
  'delete',
] as const;

export interface Target {
  /** Returns the id of the topic that a `create` step has made. */
  perform(step: Step): Promise<string | undefined>;
  /** Replaces or deletes the application's mark. */
  store(mark: Mark | undefined): Promise<void>;
}

/** Runs some items at a time. After a failure it starts no more, and rejects once the running ones have ended. */
export async function inParallel<T>(items: readonly T[], work: (item: T) => Promise<void>): Promise<void> {
  const pending = items.values();
  const errors: unknown[] = [];
  const lane = async () => {
    for (const item of pending)
      if (errors.length === 0) await work(item).catch((error) => errors.push(error));
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, lane));
  if (errors.length > 0) throw errors[0];
}

/** The mark names a resource before it is created and until it is deleted, so the next run finds what this one left. */
export async function execute({ steps, claim, mark }: Plan, target: Target): Promise<void> {
  const ids = new Map<string | undefined, string>();
  const withIds = (of: Mark): Mark => ({
    ...of,
    parts: of.parts.map((part) =>
      ids.has(part.topic) && !part.retired ? { ...part, topicId: ids.get(part.topic) } : part,
    ),
  });
  const perform = async (step: Step) => {
    try {
      const id = await target.perform(step);
      if (step.type === 'create' && id !== undefined) ids.set(step.topic.name, id);
    } catch (cause) {
      if (cause instanceof ApplyError) throw cause;
      const message = `could not ${stepLines(step)[0].slice(2)}: ${asError(cause).message}. The earlier steps are done; apply again to continue`;
      throw new ApplyError('STEP_FAILED', message, { cause });
    }
  };
  const run = (type: Step['type']) =>
    inParallel(
      steps.filter((step) => step.type === type),
      perform,
    );

  await target.store(claim);
  try {
    await run('create');
  } finally {
    if (ids.size > 0) await target.store(withIds(claim));
  }
  for (const type of AFTER_CREATION) await run(type);
  await target.store(mark && withIds(mark));
}
