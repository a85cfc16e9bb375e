/** Decides the revision of a view, and whether its stored state fits. `apply` and `run` share this. It performs no I/O. */

import { asError } from '../core/platform/as-error.ts';
import { partialFingerprintOf, portableFingerprintOf } from '../core/platform/process/fingerprint.ts';
import { graphOf, StreamsBuilder, topologyOf, useClient } from '../streams/dsl/builder.ts';
import { checkLineages } from '../streams/runtime/changes.ts';
import { checkSignature, decodeMetadata } from '../streams/runtime/commit-metadata.ts';
import { StreamsError } from '../streams/runtime/failures.ts';
import { settingsOf } from '../streams/runtime/options.ts';
import { checkCopartitioning } from '../streams/runtime/startup.ts';
import { digestOf } from '../streams/state/digest.ts';
import type { Revision } from '../streams/topology/types.ts';
import { type Declaration, picked, STREAMS, type Step } from './declaration.ts';
import { applicationIdOf, buildView, type Position } from './view-topology.ts';

type Commits = readonly (Position & { readonly metadata: string | null })[];

/** The class without its private fields, which differ between the copies of the library in the CLI and the application. */
export type RevisionCheck = Pick<ViewRevision, keyof ViewRevision>;

export class ViewRevision {
  readonly view: string;
  /** True if the declaration has the option `revision`. */
  readonly isStated: boolean;
  /** Why the digest misses some of what the query uses, if it does. */
  readonly unreadable: string | undefined;
  readonly #declaration: Declaration;
  readonly #step: Step<'view'>;
  readonly #text: string;

  constructor(declaration: Declaration, step: Step<'view'>) {
    const { revision, query } = step.options;
    this.view = step.name;
    this.isStated = revision !== undefined;
    this.#declaration = declaration;
    this.#step = step;
    try {
      this.#text = revision ?? portableFingerprintOf(query);
    } catch (error) {
      this.unreadable = asError(error).message;
      this.#text = partialFingerprintOf(query) ?? digestOf(String(query));
    }
  }

  /**
   * Returns the revision under which the view runs. Release 1.0.0 named an unreadable query by its text alone. State of
   * that name is kept even if the digest changes, because the digest can include a host name or a start time.
   */
  given(commits: Commits): Revision {
    const digest = this.#text;
    if (this.unreadable === undefined || commits.length === 0) return { text: digest };
    const text = digestOf(String(this.#step.options.query));
    return this.fits(text, commits) ? { text, digest } : { text: digest };
  }

  /** True if the view keeps its state although its digest differs from the one that the commits have recorded. */
  ignoresChange(commits: Commits): boolean {
    const { digest } = this.given(commits);
    return digest !== undefined && recordedIn(commits).some((each) => (each.digest ?? digest) !== digest);
  }

  /** Returns the revision that has built the state. The commits of release 1.0.0 do not name it. */
  storedIn(commits: Commits): string | undefined {
    return recordedIn(commits).at(0)?.text;
  }

  /** False if the query cannot continue from the state under this revision, so that the view must be rebuilt. */
  fits(revision: string, commits: Commits): boolean {
    const { topology, settings } = this.#build(revision);
    const all = commits.map((each) => ({
      ...each,
      metadata: decodeMetadata(each.metadata),
      text: each.metadata,
    }));
    const decoded = all.map(({ metadata }) => metadata);
    try {
      for (const store of topology.subtopologies.flatMap(({ stores }) => stores))
        checkSignature(topology.applicationId, store, decoded);
      checkLineages({ topology, settings, telemetry: { warn() {} } }, all);
      return true;
    } catch (error) {
      if (error instanceof StreamsError) return false;
      throw error;
    }
  }

  /** True if the view has state, and continues from it. */
  continues(commits: Commits): boolean {
    return commits.length > 0 && this.fits(this.given(commits).text, commits);
  }

  /** Returns the changelogs in which the view remembers what it has written to its topic. */
  outputChangelogs(): string[] {
    return this.#build(this.#text)
      .topology.subtopologies.flatMap(({ stores }) => stores)
      .flatMap(({ isOutput, changelog }) => (isOutput ? changelog.name : []));
  }

  /** @throws Error if the options, the operators or the partition counts of the inputs prevent a start */
  check(partitions: ReadonlyMap<string, number>): void {
    for (const each of this.#build(this.#text).topology.subtopologies) checkCopartitioning(each, partitions);
  }

  #build(text: string) {
    const { edition } = this.#declaration.options;
    const applicationId = applicationIdOf(this.#declaration, this.#step);
    const settings = settingsOf({ applicationId, ...picked(this.#step.options, STREAMS) }, edition);
    const builder = new StreamsBuilder(applicationId, settings);
    useClient(builder, { edition });
    graphOf(builder).revision = { text };
    buildView(this.#declaration, this.#step, builder);
    return { topology: topologyOf(builder), settings };
  }
}

const recordedIn = (commits: Commits): Revision[] =>
  commits.flatMap(({ metadata }) => decodeMetadata(metadata)?.revision ?? []);
