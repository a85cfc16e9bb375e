/**
 * Detects that a copy of the data directories shares this cluster's store, and then suspends deletion on both
 * sides. A copy has the same ids and may have the same addresses, so only the store can tell the two apart.
 *
 * Each process keeps a claim for its data directory in the store, and removes the claims that this directory
 * remembers having written. A directory that was copied thus ends up with the claims of two processes.
 */

import { ALL_BROKERS, brokerConfigIn, STORE_CONFIRMED } from '../../cluster/metadata/broker-configs.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Disk } from '../../platform/ports.ts';
import { isTimeAgreed, isTimeGuessed } from '../../platform/time/agreed-time.ts';
import { StoredDates } from '../../platform/time/stored-dates.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { readIfExists, writeAtomically } from '../log/files/file-helpers.ts';
import type { TieringContext } from './context.ts';
import { newObjectId, prefixOf } from './object-names.ts';

const FILE = 'tier-claims.json';
/** A late request, or a move to another store, can bring back the claim of an earlier process. */
const RUNS_MAX = 64;
const CLAIM = /\/owners\/([\w-]+)\.([\w-]+)\.(\d+)\.(\d+)\.store$/;
const AGREEMENT_POLL_MS = 100;
const NOTE = new TextEncoder().encode('A node of this Odradek cluster uses the store.\n');

/** Why no object may be deleted: a copy was found, or this directory may be a copy whose original is stopped. */
export type Suspension = 'copy' | 'delay';

/** The data directory of this node. */
export interface OwnedDirectory {
  readonly disk: Disk;
  readonly path: string;
  readonly directoryId: string;
  readonly delayMs: number;
  /** True once the metadata shows this process, and so is up to date. */
  isRegistered(): boolean;
}

/** The content of `FILE`. */
interface Memory {
  /** Identifies the boot of the machine and the physical directory. It is unchanged only if no copy was made. */
  readonly fingerprint: string;
  /** The time at which the fingerprint changed, or 0 if the directory inherited no objects. */
  readonly inheritedMs: number;
  /** The processes that ran on this directory, each with the number of its last claim. Oldest first. */
  readonly runs: readonly (readonly [run: string, number: number])[];
}

interface Claim {
  readonly name: string;
  readonly directoryId: string;
  readonly run: string;
  readonly number: number;
  readonly timeMs: number;
}

export class Ownership {
  /** The result of the last check. */
  suspension: Suspension | undefined;
  readonly #context: TieringContext;
  readonly #directory: OwnedDirectory;
  readonly #dates: StoredDates;
  #memory: Memory | undefined;
  #run: string | undefined;
  /** This process's claim, and the uploads that preceded it. */
  #claimed: { readonly name: string; readonly remoteLogs: MetadataImage['remoteLogs'] } | undefined;
  /** Checks run one at a time. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(context: TieringContext, directory: OwnedDirectory) {
    this.#context = context;
    this.#directory = directory;
    this.#dates = new StoredDates(context.host.clock);
  }

  /** Keeps this node's claim in the store until the node stops. */
  async run(): Promise<void> {
    const { host, signal } = this.#context;
    while (!signal.aborted) {
      // Claims and the start of the delay are dated.
      if (isTimeGuessed(host.clock)) {
        await this.#context.wait(AGREEMENT_POLL_MS);
        continue;
      }
      const isReady = this.#isEnabled && this.#directory.isRegistered();
      const isUsed = host.image().remoteStoreId !== '';
      try {
        if (isReady) await (isUsed ? this.check() : this.#serially(() => this.#load()));
      } catch (error) {
        this.#context.failed('claim', {}, error);
      }
      // A copy must show itself at once, so until then every change of the metadata ends the wait.
      const isWaiting = !isReady || (!isUsed && this.#memory !== undefined);
      await this.#context.wait(host.limits.retentionCheckMs, isWaiting ? host.image().index + 1 : undefined);
    }
  }

  /** Renews this node's claim if necessary, and returns why objects must not be deleted now. */
  check(): Promise<Suspension | undefined> {
    if (!this.#isEnabled) return Promise.resolve(undefined);
    return this.#serially(async () => (isTimeGuessed(this.#context.host.clock) ? 'delay' : this.#check()));
  }

  get #isEnabled(): boolean {
    return this.#context.host.image().featureLevel >= FEATURE_LEVEL.tierOwnership;
  }

  #serially<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => {});
    return done;
  }

  async #check(): Promise<Suspension | undefined> {
    const { host, remote, signal } = this.#context;
    const stored = await this.#load();
    const [nowMs, isAgreed] = [host.clock.wallMs(), isTimeAgreed(host.clock)];
    const inheritedMs =
      stored.inheritedMs > nowMs ? this.#dates.at(nowMs)(this, stored.inheritedMs) : stored.inheritedMs;
    const configuredMs = Number(brokerConfigIn(host.image(), ALL_BROKERS, STORE_CONFIRMED) ?? 0);
    // A time in the future would also cover copies that have yet to start.
    const confirmedMs = isAgreed && configuredMs <= nowMs ? configuredMs : 0;
    let claims = await this.#list();
    const current = claims.find(({ name }) => name === this.#claimed?.name);
    // A new claim after uploads shows an older copy that it is one, even if this node has stopped by then.
    if (!current || current.timeMs < confirmedMs || this.#claimed?.remoteLogs !== host.image().remoteLogs) {
      await this.#claim();
      claims = await this.#list();
    }
    const runs = new Map(this.#memory?.runs);
    const isVoid = ({ name, directoryId, run, number, timeMs }: Claim): boolean =>
      name !== this.#claimed?.name &&
      (timeMs < confirmedMs ||
        (directoryId === this.#directory.directoryId && number <= (runs.get(run) ?? 0)));
    for (const { name } of claims.filter(isVoid)) await remote.store.delete(name, { signal });
    const valid = claims.filter((claim) => !isVoid(claim));
    const hasCopy = valid.some((a) => valid.some((b) => a.directoryId === b.directoryId && a.run !== b.run));
    const isDelayed =
      inheritedMs > confirmedMs && (!isAgreed || nowMs < inheritedMs + this.#directory.delayMs);
    const suspension = hasCopy ? 'copy' : isDelayed ? 'delay' : undefined;
    if (suspension !== this.suspension) this.#report(suspension, inheritedMs + this.#directory.delayMs);
    this.suspension = suspension;
    return suspension;
  }

  #report(suspension: Suspension | undefined, untilMs: number): void {
    const { logger } = this.#context.host;
    const remedy = `once no other cluster needs the objects, set the broker config ${STORE_CONFIRMED} to the current time`;
    if (suspension === 'copy')
      logger.warn({ remedy }, 'A copy of this cluster uses the same tiered storage; deleting no objects');
    else if (suspension === 'delay')
      logger.info(
        { until: new Date(untilMs).toISOString(), remedy },
        'This data directory may be a copy; delaying the deletion of tiered objects',
      );
    else logger.info({}, 'The deletion of tiered objects resumes');
  }

  async #list(): Promise<Claim[]> {
    const { host, remote, signal } = this.#context;
    const claims: Claim[] = [];
    for await (const { name } of remote.store.list(`${prefixOf(host.clusterId())}owners/`, { signal })) {
      const [, directoryId, run = '', number, timeMs] = CLAIM.exec(name) ?? [];
      if (directoryId)
        claims.push({ name, directoryId, run, number: Number(number), timeMs: Number(timeMs) });
    }
    return claims;
  }

  async #claim(): Promise<void> {
    const { host, remote, signal } = this.#context;
    const { remoteLogs } = host.image();
    // Nothing is written to a wrong bucket or an empty mount point.
    await this.#context.readMarker();
    const memory = await this.#load();
    const run = this.#run ?? newObjectId(host.image().index, host.random);
    this.#run = run;
    const number = (new Map(memory.runs).get(run) ?? 0) + 1;
    // The claim is remembered first, or a crash would make it look like that of a copy.
    const runs = [...memory.runs.filter(([each]) => each !== run), [run, number] as const];
    await this.#save({ ...memory, runs: runs.slice(-RUNS_MAX) });
    const id = [this.#directory.directoryId, run, number, Math.floor(host.clock.wallMs())].join('.');
    const name = `${prefixOf(host.clusterId())}owners/${id}.store`;
    await remote.store.put(name, NOTE, { signal });
    this.#claimed = { name, remoteLogs };
  }

  async #load(): Promise<Memory> {
    if (this.#memory) return this.#memory;
    const { host } = this.#context;
    const { disk, path } = this.#directory;
    const isUnused = host.image().remoteStoreId === '';
    const fingerprint = `${await disk.bootId()} ${(await disk.directoryId?.(`${path}/log`)) ?? ''}`;
    const bytes = await readIfExists(disk, `${path}/${FILE}`);
    const stored = bytes && parse(bytes);
    if (stored?.fingerprint !== fingerprint) {
      const inheritedMs = !bytes && isUnused ? 0 : Math.floor(host.clock.wallMs());
      return this.#save({ fingerprint, inheritedMs, runs: stored?.runs ?? [] });
    }
    this.#memory = stored;
    return stored;
  }

  async #save(memory: Memory): Promise<Memory> {
    const { disk, path } = this.#directory;
    await writeAtomically(disk, path, FILE, new TextEncoder().encode(`${JSON.stringify(memory)}\n`));
    this.#memory = memory;
    return memory;
  }
}

/** Returns undefined for a corrupt file, which makes the directory count as a copy. */
function parse(bytes: Uint8Array): Memory | undefined {
  try {
    const memory: Memory = JSON.parse(new TextDecoder().decode(bytes));
    return typeof memory.inheritedMs === 'number' && memory.runs.every(Array.isArray) ? memory : undefined;
  } catch {
    return undefined;
  }
}
