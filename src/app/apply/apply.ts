/** Brings a cluster to the declaration of an application: observes, plans and executes. */

import type { Odradek } from '../../client/node.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { isUnknownTopic } from '../../core/client/admin/retry.ts';
import type { AppModel } from '../model.ts';
import type { RevisionCheck } from '../view-revision.ts';
import { type Connectors, connectorProblems } from './connectors.ts';
import { withCounts } from './counts.ts';
import { slotConfigOf, slotNote } from './database.ts';
import { declaredOf } from './declared.ts';
import { execute } from './execute.ts';
import { MarkLock } from './mark-store.ts';
import { catchUp, observe } from './observe.ts';
import { perform } from './perform.ts';
import { planOf } from './plan.ts';
import { ApplyError, type Consent, type Observed, type Plan, type Step } from './types.ts';
import { rejectionsOf } from './validate.ts';
import { withViews } from './views.ts';

const STEPS_PER_REPORT = 100;
const PLAN_ATTEMPTS = 10;
/** The keys under which a source stores its position in a slot and in an outbox table. A failed start stores neither. */
const POSITION_KEYS = ['state', 'outbox'];

export interface ApplyOptions extends Consent {
  /** Stops the run after the steps that have started. */
  readonly signal?: AbortSignal | undefined;
  /** The principal that runs the application. Defaults to that of the last run, or else to `User:NAME`. */
  readonly principal?: string | undefined;
  /** The issuer of the end users' tokens. Defaults to that of the last run. */
  readonly issuer?: string | undefined;
  /** The connection to the database. It is used only to drop the slot of deleted tables. */
  readonly database?: Pick<SourceConfig, 'url'> | undefined;
  /** The result of `app.viewRevisions()`. Without it, the plan does not examine the state of the views. */
  readonly revisions?: readonly RevisionCheck[] | undefined;
  /** The application. Without it, the plan does not check the configs of the source and the sinks. */
  readonly connectors?: Connectors | undefined;
  /** Receives the plan once, before any change, and also if it has problems. */
  readonly onPlan?: (plan: Plan) => void;
  /** Receives a line when the run waits, and regularly during a long plan. */
  readonly onProgress?: (text: string) => void;
}

/** Returns what `applyApp` would do, and changes nothing. */
export async function planApp(client: Odradek, model: AppModel, options: ApplyOptions = {}): Promise<Plan> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await planOnce(client, model, options);
    } catch (error) {
      // A plan takes many requests, and another run may delete a listed topic between them.
      if (!isUnknownTopic(error) || attempt === PLAN_ATTEMPTS) throw error;
    }
  }
}

async function planOnce(client: Odradek, model: AppModel, options: ApplyOptions): Promise<Plan> {
  const observed = await observe(client, model, options.signal);
  const last = observed.marks.find(({ name }) => name === model.name);
  const { principal = last?.principal ?? `User:${model.name}`, issuer = last?.issuer } = options;
  const draft = planOf(declaredOf(model, principal, issuer), observed, options);
  const plan = { ...draft, steps: await withCounts(client, draft.steps, observed, options.signal) };
  plan.problems.push(...(await rejectionsOf(client, plan.steps, options.signal)));
  if (options.connectors) plan.problems.push(...(await connectorProblems(options.connectors, model)));
  plan.problems.push(...(await renameProblems(client, model, observed, options.signal)));
  const drop = plan.steps.find((step) => step.type === 'dropSlot');
  if (drop && options.database?.url)
    plan.notes.push(await slotNote(slotConfigOf(drop.part, options.database)));
  else if (drop)
    plan.problems.push('Dropping the replication slot requires the database. Set DATABASE_URL in the shell.');
  return withViews(plan, client.admin({ signal: options.signal }), model, observed, options);
}

/** Another source would miss the deletions that the old slot holds, repeat outbox messages, and leave that slot behind. */
async function renameProblems(
  client: Odradek,
  { name, source }: AppModel,
  { marks, topics }: Observed,
  signal: AbortSignal | undefined,
): Promise<string[]> {
  const former = marks.find((mark) => mark.name === name)?.parts.find(({ kind }) => kind === 'source')?.name;
  const topic = `${former}.source-state`;
  if (!source || !former || former === source || !topics.has(topic)) return [];
  for (const key of POSITION_KEYS)
    if (await client.get(topic, key, { signal }))
      return [
        `The source ${former} has already run, so it cannot be renamed to ${source}. Declare database: { sourceName: '${former}' }.`,
      ];
  return [];
}

/** @throws ApplyError `BLOCKED` if the plan has problems */
function checkPlan({ problems, claim }: Plan): void {
  if (problems.length > 0)
    throw new ApplyError(
      'BLOCKED',
      [`${claim.name} cannot be applied, and nothing was changed:`, ...problems].join('\n- '),
    );
}

/** Applies a declaration, and returns the executed plan. @throws ApplyError */
export async function applyApp(client: Odradek, model: AppModel, options: ApplyOptions = {}): Promise<Plan> {
  const { onPlan, onProgress, signal } = options;
  const preview = await planApp(client, model, options);
  if (preview.steps.length + preview.problems.length === 0) {
    onPlan?.(preview);
    return preview;
  }
  const lock = new MarkLock(client);
  await lock.acquire(onProgress, signal);
  try {
    // The preview may have seen the middle of another run, and is outdated if one has finished since.
    const plan = await planApp(client, model, options);
    onPlan?.(plan);
    checkPlan(plan);
    if (plan.steps.length === 0) return plan;
    let done = 0;
    await execute(plan, {
      store: (mark) => lock.write({ [model.name]: mark ? JSON.stringify(mark) : null }),
      async perform(step: Step) {
        await lock.check();
        signal?.throwIfAborted();
        // A step that has started ends before the lock is released, or it could undo the work of the next run.
        const id = await perform(client, step, options.database, lock.signal);
        if (++done % STEPS_PER_REPORT === 0) onProgress?.(`${done} of ${plan.steps.length} steps are done.`);
        return id;
      },
    });
    await catchUp(client, signal);
    return plan;
  } finally {
    await lock.release();
  }
}
