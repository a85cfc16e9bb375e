/**
 * Stores idempotency keys in a topic that all nodes share.
 *
 * Before a request writes its records, it appends a claim with their layout, which includes a producer id and
 * epoch. The first claim of a key in the log wins. Every attempt, on any node, then sends the same batches with
 * the same sequence numbers, so partition leaders deduplicate them as for any idempotent producer (KIP-98).
 * Finally the offsets are added to the claim, which frees the producer id for other requests.
 *
 * A claim's record has the id as its key, and is found through the topic's key index. Keys therefore need no memory,
 * and no caller can crowd out the keys of another. Concurrent requests share their writes and lookups.
 *
 * A transaction would not do: `read_uncommitted` consumers would see the records of aborted attempts.
 */

import type { TopicImage } from '../core/cluster/metadata/image.ts';
import { nodeDigests } from '../core/platform/crypto/digests.ts';
import { expiryTimeMs, isTimeGuessed, TIME_NOT_AGREED } from '../core/platform/time/agreed-time.ts';
import { errorFor } from '../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../core/protocol/feature-levels.ts';
import { IncrementalAlterConfigs } from '../core/protocol/messages/incremental-alter-configs.ts';
import { splitBatches } from '../core/protocol/records/record-batch.ts';
import { decodeRecords } from '../core/protocol/records/record-decoder.ts';
import { principalText } from '../core/security/principal.ts';
import { IDEMPOTENCY_TOPIC } from '../core/server/apis/auth/http-access.ts';
import { batched } from './batched.ts';
import type { Layout, NewRecord } from './batches.ts';
import { type Claim, ownerOf, parseClaim } from './claim.ts';
import { badRequest, unavailable } from './errors.ts';
import type { Call, HttpApiHost } from './host.ts';
import { appendInternal, openInternalTopic } from './internal-topics.ts';
import type { Leaders } from './leaders.ts';
import { HTTP_API_METRICS } from './metrics.ts';
import { UnkeyedClaims } from './unkeyed-claims.ts';

const RETENTION_MS = 3_600_000;
const KEY_LENGTH_MAX = 255;
/** A lookup reads the whole batch of a claim. */
const BATCH_BYTES = 2 ** 17;
const LOOKUP_KEYS_MAX = 500;
const TOPIC_RESOURCE = 2;

const digest = (bytes: Uint8Array): string =>
  Buffer.from(nodeDigests.hash('sha256', bytes)).toString('base64url', 0, 18);

/** Returns the id of the request's Idempotency-Key, if it has one. The id begins with a hash of the principal. */
export function idempotencyIdOf({ request, from }: Call): string | undefined {
  const key = request.headers['idempotency-key'];
  if (key === undefined) return undefined;
  if (key === '' || key.length > KEY_LENGTH_MAX)
    throw badRequest(`an Idempotency-Key must have 1 to ${KEY_LENGTH_MAX} characters`);
  const owner = principalText(from.caller.principal);
  return ownerOf(digest(Buffer.from(owner))) + digest(Buffer.from(JSON.stringify([owner, key])));
}

/** The first byte is not UTF-8, so no key pattern of an ACL matches a claim. */
const keyOf = (id: string): Uint8Array => Buffer.from(`\xff${id}`, 'latin1');

export function fingerprintOf(records: readonly NewRecord[]): string {
  const parts: Uint8Array[] = [];
  const add = (bytes: Uint8Array | null) => {
    if (bytes) parts.push(bytes);
    return bytes?.length;
  };
  const outline = records.map(({ topic, partition, timestamp, key, value, headers = [] }) => [
    topic,
    partition,
    timestamp,
    add(key),
    add(value),
    headers.map((header) => [header.key, add(header.value)]),
  ]);
  return digest(Buffer.concat([Buffer.from(JSON.stringify(outline)), ...parts]));
}

/** Opens the key log, and opens it again if its topic was deleted. */
export class IdempotencyKeys {
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  #log: KeyLog | undefined;
  #indexing: Promise<void> | undefined;

  constructor(host: HttpApiHost, leaders: Leaders) {
    this.#host = host;
    this.#leaders = leaders;
    host.meter.onScrape((sample) => sample(HTTP_API_METRICS.idempotencyKeys, this.#log?.size ?? 0));
  }

  async open(target: TopicImage): Promise<KeyLog> {
    const host = this.#host;
    const { id, config } = await openInternalTopic(host, IDEMPOTENCY_TOPIC, RETENTION_MS, target);
    if (hasKeyedClaims(host) && !config.hasKeyIndex) {
      this.#indexing ??= this.#enableIndex().finally(() => {
        this.#indexing = undefined;
      });
      await this.#indexing;
    }
    if (this.#log?.topicId !== id) this.#log = new KeyLog(host, this.#leaders, id);
    return this.#log;
  }

  async #enableIndex(): Promise<void> {
    const configs = [{ name: 'key.index.enable', configOperation: 0, value: 'true' }];
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: IDEMPOTENCY_TOPIC, configs }];
    const request = { resources, validateOnly: false };
    const [result] = (await this.#host.handle(IncrementalAlterConfigs, request, this.#host.self)).responses;
    if (result?.errorCode) throw errorFor(result.errorCode, result.errorMessage);
  }
}

const hasKeyedClaims = ({ context }: HttpApiHost): boolean =>
  context.image().featureLevel >= FEATURE_LEVEL.indexedIdempotencyKeys;

interface Entry {
  readonly claim: Claim;
  readonly value: Uint8Array;
}

/** A claim with the timestamp of its record, by which every node decides whether an earlier claim had expired. */
interface Stored {
  readonly claim: Claim;
  readonly timestamp: number;
}

/** The claims in one topic. */
class KeyLog {
  readonly topicId: string;
  readonly #host: HttpApiHost;
  readonly #leaders: Leaders;
  readonly #unkeyed: UnkeyedClaims;
  readonly #appendKeyed = batched(
    (entries: Entry[]) => this.#write(entries),
    ({ value }) => value.length / BATCH_BYTES,
  );
  readonly #claimsOf = batched(
    async (ids: string[]) => {
      const found = await this.#lookUp(ids, -1);
      return ids.map((id) => found.get(id) ?? []);
    },
    () => 1 / LOOKUP_KEYS_MAX,
  );

  constructor(host: HttpApiHost, leaders: Leaders, topicId: string) {
    this.#host = host;
    this.#leaders = leaders;
    this.topicId = topicId;
    this.#unkeyed = new UnkeyedClaims(host, leaders, topicId);
  }

  /** The number of keys in memory. */
  get size(): number {
    return this.#unkeyed.size;
  }

  /** Returns the claim that holds the id, which is the new one unless another came first. */
  async claim(id: string, fingerprint: string, layout: Layout, isEndUser: boolean): Promise<Claim> {
    const known = await this.find(id);
    if (known) return known;
    const { image, clock } = this.#host.context;
    // The dates of claims decide which request holds the key, and for how long a retry is recognized.
    if (isTimeGuessed(clock)) throw unavailable(TIME_NOT_AGREED);
    const retentionMs = image().topics.get(this.topicId)?.config.retentionMs ?? RETENTION_MS;
    const expiresAtMs = retentionMs < 0 ? Number.MAX_SAFE_INTEGER : clock.wallMs() + retentionMs;
    const claim = { id, fingerprint, layout, expiresAtMs };
    if (!this.#isKeyed) {
      this.#unkeyed.checkRoom(id, isEndUser);
      await this.#unkeyed.readPast(await this.#appendUnkeyed(claim));
    }
    // If the feature level has just risen, the claim above may be void.
    const readBack = this.#isKeyed ? await this.#appendKeyed(entryOf(claim)) : undefined;
    const keyed = (await readBack?.()) ?? [];
    const winner = this.#winnerOf(await this.#unkeyed.find(id), keyed);
    if (!winner) throw unavailable(`the key could not be read back from ${IDEMPOTENCY_TOPIC}`);
    return winner;
  }

  async find(id: string): Promise<Claim | undefined> {
    const unkeyed = await this.#unkeyed.find(id);
    return this.#unkeyed.endOffset === undefined
      ? unkeyed
      : this.#winnerOf(unkeyed, await this.#claimsOf(id));
  }

  /** Stores the results of a claim's batches. */
  async complete(claim: Claim): Promise<void> {
    await (this.#isKeyed ? this.#appendKeyed(entryOf(claim)) : this.#appendUnkeyed(claim));
  }

  #winnerOf(unkeyed: Claim | undefined, keyed: readonly Stored[]): Claim | undefined {
    let winner = unkeyed;
    for (const { claim, timestamp } of keyed) {
      if (claim.expiresAtMs <= timestamp) continue;
      const isResult = claim.appended && claim.expiresAtMs === winner?.expiresAtMs;
      if (!winner || winner.expiresAtMs <= timestamp || isResult) winner = claim;
    }
    return winner && winner.expiresAtMs > expiryTimeMs(this.#host.context.clock) ? winner : undefined;
  }

  async #appendUnkeyed(claim: Claim): Promise<number> {
    const records = [{ key: null, value: entryOf(claim).value }];
    return (await appendInternal(this.#host, this.#leaders, this.topicId, records)).baseOffset;
  }

  /**
   * Returns for each entry a function that lists the claims of its id up to the end of the batch. Only the log before
   * the batch is searched, so a new key costs no read from disk.
   */
  async #write(entries: readonly Entry[]): Promise<(() => Promise<Stored[]>)[]> {
    const records = entries.map(({ claim, value }) => ({ key: keyOf(claim.id), value }));
    const { baseOffset, timestamp } = await appendInternal(this.#host, this.#leaders, this.topicId, records);
    const readBack = async () => {
      await this.#unkeyed.readPast(baseOffset);
      const ids = entries.flatMap(({ claim }) => (claim.appended ? [] : claim.id));
      const found = await this.#lookUp(ids, baseOffset);
      for (const { claim } of entries) found.get(claim.id)?.push({ claim, timestamp });
      return found;
    };
    let reading: ReturnType<typeof readBack> | undefined;
    return entries.map(({ claim }) => async () => {
      reading ??= readBack();
      return (await reading).get(claim.id) ?? [];
    });
  }

  /** Another node may learn of the feature level before this one. */
  get #isKeyed(): boolean {
    return this.#unkeyed.endOffset !== undefined || hasKeyedClaims(this.#host);
  }

  /** Returns the claims of each id in offset order. */
  async #lookUp(ids: readonly string[], before: number): Promise<Map<string, Stored[]>> {
    const { endOffset } = this.#unkeyed;
    if (endOffset === undefined) throw unavailable(`${IDEMPOTENCY_TOPIC} is changing its leader`);
    const found = new Map(ids.map((id) => [id, [] as Stored[]]));
    const keys = Array.from(found.keys(), keyOf);
    for await (const page of this.#leaders.lookUp(this.topicId, keys, endOffset, before))
      for (const { value, timestamp, headers } of page
        .flatMap(splitBatches)
        .flatMap((batch) => decodeRecords(batch))) {
        // Nodes also write delayed records and dead letters, whose content clients control. Those have headers.
        const claim = headers.length === 0 ? parseClaim(value) : undefined;
        if (claim) found.get(claim.id)?.push({ claim, timestamp });
      }
    for (const claims of found.values()) claims.reverse();
    return found;
  }
}

const entryOf = (claim: Claim): Entry => ({ claim, value: Buffer.from(JSON.stringify(claim)) });
