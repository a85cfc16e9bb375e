/** The names and prefixes that a part occupies, and their conflicts. They count without ACLs too, which may come later. */

import { progressTopicOf } from '../../core/protocol/reading/progress.ts';
import { INTERNAL_SUFFIX } from '../../core/protocol/topics/internal-topics.ts';
import { semanticsTopicOf } from '../../streams/admin/streams-semantics.ts';
import { MARKS_TOPIC, type Mark, type MarkedPart } from './mark.ts';

/** Returns the existing topics of a part. The main one comes last, so that an interrupted deletion still has its id. */
export function topicsOf(part: MarkedPart, existing: ReadonlyMap<string, unknown>): string[] {
  const { kind, group = '', topic = [], auxiliary = [] } = part;
  const isInternal = (name: string) =>
    name.startsWith(`${group}-`) && (INTERNAL_SUFFIX.test(name) || name === semanticsTopicOf(group));
  const internal = kind === 'view' ? [...existing.keys()].filter(isInternal) : [];
  return [internal, auxiliary, topic].flat().filter((name) => existing.has(name));
}

/** Returns texts such as `topic orders`. One that ends with `*` is a prefix that the part's role opens. */
function claimsOf({ kind, name, topic, auxiliary = [], group, deadLetterTopic }: MarkedPart): string[] {
  if (kind === 'external') return [];
  return [
    ...[topic ?? [], auxiliary].flat().map((each) => `topic ${each}`),
    ...(group === undefined ? [] : [`group ${group}`]),
    ...(kind === 'view' ? [`topic ${group}-*`, `transactional id ${group}-*`] : []),
    ...(kind === 'view' || kind === 'table' ? [`topic ${progressTopicOf(name)}`] : []),
    ...(kind === 'queue' ? [`transactional id ${name}.worker.*`] : []),
    ...(deadLetterTopic === undefined ? [] : [`transactional id ${deadLetterTopic}-*`]),
  ];
}

const groupsOf = (application: string): string => `group ${application}.*`;
const covers = (prefix: string, claim: string): boolean =>
  prefix.endsWith('*') && claim.startsWith(prefix.slice(0, -1));

/** Finds the claims of other applications that overlap with those of one. */
export class ClaimIndex {
  readonly #name: string;
  readonly #views: readonly MarkedPart[];
  readonly #owners = new Map([[`topic ${MARKS_TOPIC}`, 'odradek apply']]);
  readonly #all: readonly string[];
  readonly #prefixes: readonly string[];

  constructor(name: string, own: readonly MarkedPart[], others: readonly Mark[]) {
    this.#name = name;
    this.#views = own.filter(({ kind }) => kind === 'view');
    for (const other of others)
      for (const claim of [groupsOf(other.name), ...other.parts.flatMap(claimsOf)])
        this.#owners.set(claim, `the application ${other.name}`);
    this.#all = [...this.#owners.keys()];
    this.#prefixes = this.#all.filter((claim) => claim.endsWith('*'));
  }

  /** Checks the consumer groups that the application as a whole may use. */
  applicationConflicts(): string[] {
    return this.#conflicts(`The application ${this.#name}`, [groupsOf(this.#name)]);
  }

  /** Describes the first conflict of a part, if it has one. */
  conflictOf(part: MarkedPart): string | undefined {
    const subject = `The ${part.kind} ${part.name}`;
    // Deleting the view with the shorter id would delete the state of both.
    const sibling =
      part.kind === 'view' && this.#views.find(({ group }) => part.group?.startsWith(`${group}-`));
    if (sibling)
      return `${subject} would have its state under the prefix of the view ${sibling.name}. Rename it.`;
    return this.#conflicts(subject, claimsOf(part))[0];
  }

  #conflicts(subject: string, claims: readonly string[]): string[] {
    return claims.flatMap((claim) => {
      if (this.#owners.has(claim))
        return `${subject} needs the ${claim}, which belongs to ${this.#owners.get(claim)}. Choose another name, or give this environment a prefix in defineApp.`;
      const other =
        this.#prefixes.find((prefix) => covers(prefix, claim)) ??
        (claim.endsWith('*') ? this.#all.find((each) => covers(claim, each)) : undefined);
      if (other === undefined) return [];
      return `${subject} needs the ${claim}, which overlaps the ${other} of ${this.#owners.get(other)}. Choose another name.`;
    });
  }
}
