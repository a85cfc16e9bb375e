/** Adds to a plan what `run` will do with each view: continue it, rebuild it, or reject it. */

import type { Admin } from '../../client/node.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { AppModel, ViewModel } from '../model.ts';
import {
  countRecords,
  firstTruncated,
  formerStateOf,
  rebuildObstacle,
  rebuildRejection,
} from '../truncated.ts';
import type { RevisionCheck } from '../view-revision.ts';
import type { Mark, MarkedPart } from './mark.ts';
import type { Consent, Observed, Plan } from './types.ts';

interface Options extends Consent {
  readonly revisions?: readonly RevisionCheck[] | undefined;
}

/** Returns the plan with the revision of each view in its marks. */
export async function withViews(
  plan: Plan,
  admin: Admin,
  model: AppModel,
  observed: Observed,
  options: Options,
): Promise<Plan> {
  const planner = new ViewPlanner(plan, admin, model, observed, options);
  const texts = new Map<string, string | undefined>();
  for (const revision of options.revisions ?? []) texts.set(revision.view, await planner.plan(revision));
  const revised = (mark: Mark): Mark => ({
    ...mark,
    parts: mark.parts.map((part) =>
      part.kind === 'view' && !part.retired && texts.has(part.name)
        ? { ...part, revision: texts.get(part.name) }
        : part,
    ),
  });
  return { ...plan, claim: revised(plan.claim), mark: plan.mark && revised(plan.mark) };
}

class ViewPlanner {
  readonly #plan: Plan;
  readonly #admin: Admin;
  readonly #model: AppModel;
  readonly #observed: Observed;
  readonly #consent: Consent;
  /** The partition counts after the plan. That of a new topic may be unknown. */
  readonly #partitions = new Map<string, number>();
  readonly #keyed: ReadonlySet<string>;

  constructor(plan: Plan, admin: Admin, model: AppModel, observed: Observed, consent: Consent) {
    this.#plan = plan;
    this.#admin = admin;
    this.#model = model;
    this.#observed = observed;
    this.#consent = consent;
    const declared = [...model.topics, ...model.tables, ...model.views];
    for (const { name, partitions } of [
      ...[...observed.topics].map(([name, topic]) => ({ ...topic, name })),
      ...declared,
    ])
      if (partitions !== undefined) this.#partitions.set(name, partitions);
    const compacted = declared.filter(({ configs }) => configs['cleanup.policy'] === 'compact');
    this.#keyed = new Set([...compacted.map(({ name }) => name), ...(model.compactedExternals ?? [])]);
  }

  /** Returns the revision of the view, unless it is invalid. */
  async plan(revision: RevisionCheck): Promise<string | undefined> {
    const { steps, problems, notes, claim } = this.#plan;
    const view = this.#model.views.find(({ name }) => name === revision.view) as ViewModel;
    const { name, applicationId } = view;
    try {
      revision.check(this.#partitions);
    } catch (error) {
      problems.push(`The view ${name} could not start: ${asError(error).message}.`);
      return undefined;
    }
    const commits = this.#observed.groups.has(applicationId)
      ? await this.#admin.fetchOffsets(applicationId)
      : [];
    const { text } = revision.given(commits);
    const part = claim.parts.find((each) => each.kind === 'view' && each.name === name) as MarkedPart;
    const applied = part.revision;
    const isNew = steps.some((step) => step.type === 'create' && step.topic.name === name);
    if (applied !== text && !isNew) steps.push({ type: 'revise', part, from: applied, to: text });
    notes.push(
      `The view ${name} has { revision: ${JSON.stringify(text)} }${revision.isStated ? '' : ', a digest of its code'}.`,
    );
    if (revision.unreadable)
      notes.push(
        `Warning: that digest can miss a change, because ${revision.unreadable}. State the revision, and change it with the code.`,
      );
    if (revision.ignoresChange(commits))
      notes.push(
        `Warning: the view ${name} keeps its state, although a value or a function that its query uses has changed. If that changes its results, declare a new revision.`,
      );
    const inputs = view.inputs.filter((input) => this.#observed.topics.has(input));
    if (commits.length === 0) {
      const truncated = await firstTruncated(this.#admin, inputs, this.#keyed);
      if (truncated)
        notes.push(`Warning: the view ${name} will lack the records that ${truncated} has already deleted.`);
    }
    if (commits.length === 0 || revision.fits(text, commits)) return text;

    const stored = revision.storedIn(commits);
    const previous = [stored, applied].find((each) => each !== undefined && revision.fits(each, commits));
    const obstacle = await this.#obstacleOf(applicationId, inputs);
    if (!obstacle) {
      const records = (await countRecords(this.#admin, inputs)).toLocaleString('en');
      notes.push(
        `The view ${name} will be rebuilt from up to ${records} records, and shows its old result until then.` +
          (previous === undefined
            ? ''
            : ` To keep its state instead, declare { revision: ${JSON.stringify(previous)} }.`),
      );
      return text;
    }
    // Instances that run a bundle, or have other variables, compute other digests than this process. Their view may be unchanged.
    const hasChanged = applied !== undefined && applied !== text && (stored ?? applied) === applied;
    const hasOtherStores = stored !== undefined && previous === undefined;
    const rejection = rebuildRejection(applicationId, obstacle, { stored, previous });
    if (revision.isStated || hasChanged || hasOtherStores)
      problems.push(`The view ${name} could not start: ${rejection}.`);
    else
      notes.push(
        `Warning: unless its instances run another build of this declaration, the view ${name} will not start: ${rejection}.`,
      );
    return text;
  }

  async #obstacleOf(applicationId: string, inputs: readonly string[]): Promise<string | undefined> {
    const former = await formerStateOf(this.#admin, applicationId);
    const deleted = this.#plan.steps.flatMap((step) => (step.type === 'delete' ? step.topics : []));
    const revokes = this.#consent.prune && this.#observed.acls !== undefined;
    const pruned = former.inputs.find(
      (input) => !inputs.includes(input) && (revokes || deleted.some(({ name }) => name === input)),
    );
    return pruned
      ? `this run prunes its former input ${pruned}. Prune it after the new version has started`
      : rebuildObstacle(this.#admin, former, inputs, this.#keyed);
  }
}
