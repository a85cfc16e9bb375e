/** Decides which steps bring a cluster to its declaration. Pure: no I/O. */

import { progressTopicOf } from '../../core/protocol/reading/progress.ts';
import { changesOf } from './changes.ts';
import { ClaimIndex, topicsOf } from './claims.ts';
import { checkExposure } from './exposure.ts';
import { planGrants } from './grants.ts';
import { idOf, MARKS_TOPIC, type Mark, type MarkedPart } from './mark.ts';
import { withRaisedLimits } from './rollback.ts';
import type { Consent, Declared, DeclaredPart, Findings, Observed, Plan, Step } from './types.ts';

/** A part that moves to another group, queue or table leaves the former one behind, as if it had been removed. */
const identityOf = ({ kind, name, group, queue, table }: MarkedPart): string =>
  JSON.stringify([kind, name, group, queue, table]);

/** Returns the plan. It must not be executed if it has problems. */
export function planOf(declared: Declared, observed: Observed, consent: Consent): Plan {
  return new Planner(declared, observed, consent).plan();
}

class Planner {
  readonly #declared: Declared;
  readonly #observed: Observed;
  readonly #consent: Consent;
  readonly #before: Mark | undefined;
  readonly #others: readonly Mark[];
  readonly #live: readonly MarkedPart[];
  readonly #found: Findings = { steps: [], problems: [], notes: [] };

  constructor(declared: Declared, observed: Observed, consent: Consent) {
    this.#declared = declared;
    this.#observed = observed;
    this.#consent = consent;
    this.#before = observed.marks.find(({ name }) => name === declared.name);
    this.#others = observed.marks.filter(({ name }) => name !== declared.name);
    this.#live = declared.parts.map(({ part }) => part);
  }

  plan(): Plan {
    const { name, principal, issuer } = this.#declared;
    const { steps, problems } = this.#found;
    const former = new Map(this.#before?.parts.map((part) => [identityOf(part), part]));
    const claims = new ClaimIndex(name, this.#live, this.#others);
    // A node that creates topics on use may have created this one for a reader.
    const policy = this.#observed.topics.get(MARKS_TOPIC)?.configs?.get('cleanup.policy')?.value ?? 'compact';
    if (policy !== 'compact')
      problems.push(
        `The topic ${MARKS_TOPIC} must be compacted. Run "odradek topics alter ${MARKS_TOPIC} --config cleanup.policy=compact".`,
      );
    problems.push(...claims.applicationConflicts());
    const parts = this.#declared.parts.map((each) => {
      const earlier = former.get(identityOf(each.part));
      former.delete(identityOf(each.part));
      const conflict = claims.conflictOf(each.part);
      if (conflict) problems.push(conflict);
      if (conflict) return each.part;
      const viewed = this.#withRetention(each, earlier);
      return this.#declare(
        withRaisedLimits(viewed, earlier, this.#observed, this.#consent, this.#found.notes),
        earlier,
      );
    });
    const retired = [...former.values()].map((part): MarkedPart => ({ ...part, retired: true }));
    const kept = retired.filter((part) => this.#retire(part));
    this.#planSlot(retired);
    const access = planGrants(this.#declared, this.#observed, this.#consent, this.#found);

    const header = { version: 1, name, principal, issuer } as const;
    const rescheduled = new Set(
      steps.flatMap((step) => (step.type === 'schedule' || step.type === 'unschedule' ? step.part.name : [])),
    );
    const claimed = [...parts, ...retired].map((part) =>
      rescheduled.has(part.name) ? { ...part, timing: undefined } : part,
    );
    const claim: Mark = { ...header, parts: claimed, ...access.during };
    const after: Mark = { ...header, parts: [...parts, ...kept], ...access.after };
    const mark = after.parts.length + after.grants.length > 0 ? after : undefined;
    if (steps.length === 0 && JSON.stringify(mark) !== JSON.stringify(this.#before))
      steps.push({ type: 'record' });
    return { ...this.#found, claim, mark };
  }

  /** A rollback to a version with a view of the topic may have to compute that view again, from all records. */
  #withRetention(declared: DeclaredPart, earlier: MarkedPart | undefined): DeclaredPart {
    const { part, topic } = declared;
    if (!topic || 'retention.ms' in topic.configs || (this.#consent.prune && this.#consent.deleteData))
      return declared;
    const { value, fallback = value } =
      this.#observed.topics.get(part.name)?.configs?.get('retention.ms') ?? {};
    const wasViewed =
      earlier?.wasViewed ??
      this.#before?.parts.some(({ kind, inputs }) => kind === 'view' && inputs.includes(idOf(part)));
    if (!wasViewed || value !== '-1' || fallback === '-1' || 'cleanup.policy' in topic.configs)
      return declared;
    this.#found.notes.push(
      `The topic ${part.name} keeps all records for its former views, until --prune --delete-data.`,
    );
    return {
      part: { ...part, wasViewed },
      topic: { ...topic, configs: { ...topic.configs, 'retention.ms': '-1' } },
    };
  }

  /** Plans a declared part, and returns its mark. */
  #declare(declared: DeclaredPart, earlier: MarkedPart | undefined): MarkedPart {
    const { part } = declared;
    const { steps, problems } = this.#found;
    const topic = part.topic === undefined ? undefined : this.#observed.topics.get(part.topic);
    if (part.kind === 'external') {
      if (!topic)
        problems.push(`The topic ${part.name} does not exist. Apply the application that owns it first.`);
      else if (
        (topic.configs?.get('cleanup.policy')?.value.includes('compact') ?? false) !== declared.isCompacted
      )
        problems.push(
          `The external topic ${part.name} has another cleanup policy. Declare it with compact: ${!declared.isCompacted}.`,
        );
      return part;
    }
    const unowned = this.#unownedOf(part, earlier);
    const inheritsRecords = unowned !== undefined && topic !== undefined && !topic.isUnused;
    const replacesRows = inheritsRecords && (part.kind === 'view' || part.kind === 'table');
    if (unowned && (this.#consent.adopt || this.#isUnserved(part)))
      steps.push({ type: 'adopt', part, affects: replacesRows ? [{ topic: part.name }] : [] });
    else if (unowned) problems.push(`${unowned}. Choose another name, or take it over with --adopt.`);
    if (replacesRows && !this.#consent.deleteData)
      problems.push(
        `The ${part.kind} ${part.name} would delete or overwrite the rows of the existing topic. Choose another name, or use --delete-data.`,
      );
    if (part.kind === 'sink') this.#planSink(part, earlier);
    // A table that was renamed in the database takes over the topic of its former name.
    const writer = inheritsRecords
      ? this.#before?.parts.find((each) => each.topicId === topic.topicId && !each.retired)
      : topic && earlier;
    const had = writer || inheritsRecords ? writer?.columns : [];
    const columns = had && part.columns && [...new Set([...had, ...part.columns])];
    if (part.endUsers) checkExposure({ part, writer, had }, this.#declared, this.#observed, this.#found);
    const readers = this.#readersOf(part);
    changesOf({ declared, earlier, readers }, this.#observed, this.#consent, this.#found);
    return { ...part, columns, topicId: topic?.topicId, revision: earlier?.revision };
  }

  #planSink(part: MarkedPart, earlier: MarkedPart | undefined): void {
    const inputOf = ({ inputs }: MarkedPart) => inputs[0]?.split(':')[1];
    const versions = this.#before?.parts.filter((each) => idOf(each) === idOf(part)) ?? [];
    if (versions.some((each) => inputOf(each) !== inputOf(part)))
      this.#found.problems.push(
        `The sink ${part.name} would mix two inputs in its destination. Rename the sink, and give it another destination.`,
      );
    else if (versions.length > 0 && !earlier)
      this.#found.steps.push({ type: 'copy', part, affects: [{ topic: inputOf(part) }] });
  }

  /**
   * True for a queue that has had neither a worker nor settings. A new version creates such a queue by
   * adding a job before `apply` has run, and no other program can be relying on it to run that job.
   */
  #isUnserved({ kind, name }: MarkedPart): boolean {
    const { topics, groups, settings } = this.#observed;
    const hasSettings = [...(settings.get(name)?.values() ?? [])].some(
      ({ fallback }) => fallback !== undefined,
    );
    return kind === 'queue' && topics.get(name)?.queue === name && !groups.has(name) && !hasSettings;
  }

  /** Describes an existing resource that a part would use, but that the mark does not cover. */
  #unownedOf(part: MarkedPart, earlier: MarkedPart | undefined): string | undefined {
    const { topics, groups, schedules } = this.#observed;
    const foreign = (what: string) =>
      `The ${what} exists, but was not created for the ${part.kind} ${part.name} of ${this.#declared.name}`;
    // The topic of a retired part may have been another part's since.
    const wasTaken =
      earlier?.retired &&
      this.#before?.parts.some(
        (each) => each !== earlier && each.topic !== undefined && each.topic === part.topic,
      );
    if (earlier && !wasTaken) {
      if (!this.#isReplaced(earlier)) return undefined;
      return earlier.topicId === undefined
        ? `The topic ${part.topic} has records, and an interrupted run may or may not have created it`
        : `The topic ${part.topic} was deleted and created again since it was applied`;
    }
    const [topic] = topicsOf(part, topics);
    if (topic !== undefined) return foreign(`topic ${topic}`);
    if (part.group !== undefined && groups.has(part.group)) return foreign(`group ${part.group}`);
    return schedules.get(part.queue ?? '')?.has(part.name) ? foreign(`schedule ${part.name}`) : undefined;
  }

  /**
   * True if the topic with a part's name is not the marked one. A run can stop between creating a topic and recording
   * its id. The name was reserved by then, so a topic that nothing has written to counts as the application's.
   */
  #isReplaced({ topic: name, topicId }: MarkedPart): boolean {
    const topic = this.#observed.topics.get(name ?? '');
    if (!topic) return false;
    return topicId === undefined ? !topic.isUnused : topic.topicId !== topicId;
  }

  #readersOf(part: MarkedPart): string[] {
    const id = idOf(part);
    const own = this.#live.filter(({ inputs }) => inputs.includes(id));
    return [...own.map(({ kind, name }) => `the ${kind} ${name}`), ...this.#foreignReadersOf(part)];
  }

  #foreignReadersOf({ topic }: MarkedPart): string[] {
    return this.#others
      .filter(({ parts }) => parts.some(({ kind, name }) => kind === 'external' && name === topic))
      .map(({ name }) => `the application ${name}`);
  }

  /** Plans a part that is no longer declared. Returns true if it stays in the mark. */
  #retire(part: MarkedPart): boolean {
    const { steps, problems, notes } = this.#found;
    const { prune, deleteData } = this.#consent;
    const subject = `The ${part.kind} ${part.name}`;
    if (part.kind === 'schedule') {
      const queue = this.#before?.parts.find(({ kind, name }) => kind === 'queue' && name === part.queue);
      if (queue && !this.#isReplaced(queue) && this.#observed.schedules.get(queue.name)?.has(part.name))
        steps.push({ type: 'unschedule', part });
      return false;
    }
    const isTaken = this.#live.some(({ kind, topic }) => kind !== 'external' && topic === part.name);
    if (part.kind === 'worker' || (part.kind === 'topic' && isTaken)) return false;
    if (part.kind === 'external') return !prune;
    // The name stays reserved for as long as the application has grants on it.
    if (this.#isReplaced(part)) {
      notes.push(
        `The topic ${part.topic} is not known to be the one that was applied, so it is never deleted.`,
      );
      return !prune;
    }
    const isMoved = part.kind === 'sink' && this.#live.some((each) => idOf(each) === idOf(part));
    const deletion = { ...this.#deletionOf(part), ...(isMoved && { isMoved }) };
    if (prune && this.#observed.groups.get(deletion.group ?? '')?.isActive)
      problems.push(
        `${subject} is still running${isMoved ? ' with its former destination' : ''}. Stop the old instances before you use --prune.`,
      );
    if (!prune || !deleteData) {
      notes.push(
        isMoved
          ? `${subject} no longer writes to its former destination, whose group ${part.group} stays until --prune --delete-data.`
          : `${subject} is no longer declared, and ${isTaken ? 'its state stays' : 'stays'} until --prune --delete-data.`,
      );
      return true;
    }
    for (const reader of deletion.topics.some(({ name }) => name === part.topic)
      ? this.#foreignReadersOf(part)
      : [])
      problems.push(
        `${subject} cannot be deleted, because ${reader} reads it. Remove and prune it there first.`,
      );
    if (part.kind === 'outbox')
      notes.push(
        `The database keeps the table ${part.table}, with any undelivered messages. Drop it in a migration.`,
      );
    if (part.kind === 'sink')
      notes.push(`The ${isMoved ? 'former ' : ''}destination of the sink ${part.name} keeps its data.`);
    steps.push(deletion);
    return false;
  }

  /** Leaves out whatever a declared part has taken over, or still reads. */
  #deletionOf(part: MarkedPart): Step & { type: 'delete' } {
    const { topics, groups } = this.#observed;
    const names = topicsOf(part, topics).filter(
      (name) => !this.#live.some(({ topic, auxiliary }) => topic === name || auxiliary?.includes(name)),
    );
    if ((part.kind === 'view' || part.kind === 'table') && names.includes(part.name)) {
      // All topics with the same first segment share a progress topic.
      const progress = progressTopicOf(part.name);
      const sharers = [...topics.keys()].filter(
        (name) => name !== progress && progressTopicOf(name) === progress,
      );
      const isLive = this.#live.some(
        ({ kind, name }) => (kind === 'view' || kind === 'table') && progressTopicOf(name) === progress,
      );
      const isOwn = (name: string) =>
        names.includes(name) || this.#before?.parts.some(({ topic }) => topic === name);
      if (!isLive && sharers.every(isOwn)) names.unshift(progress);
    }
    const hasGroup = groups.has(part.group ?? '') && !this.#live.some(({ group }) => group === part.group);
    return {
      type: 'delete',
      part,
      group: hasGroup ? part.group : undefined,
      // A queue is counted in jobs, and the other topics of a view only repeat its state.
      affects: names.flatMap((topic) =>
        part.kind !== 'queue' && (topic === part.topic || topic.endsWith('.dead-letters')) ? { topic } : [],
      ),
      topics: names.flatMap((name) => {
        const topic = topics.get(name);
        return topic ? { name, topicId: topic.topicId } : [];
      }),
    };
  }

  /** The slot serves all tables, so it goes with the last one. */
  #planSlot(retired: readonly MarkedPart[]): void {
    const part = retired.find(({ kind }) => kind === 'table');
    if (!part || this.#live.some(({ kind }) => kind === 'table')) return;
    const keepsSource = this.#live.some(({ kind }) => kind === 'source');
    if (this.#consent.prune && this.#consent.deleteData)
      this.#found.steps.push({ type: 'dropSlot', part, keepsSource });
    else
      this.#found.notes.push(
        `Warning: no table is declared, but the replication slot odradek_${part.source} retains WAL, and can fill the database's disk, until --prune --delete-data.`,
      );
  }
}
