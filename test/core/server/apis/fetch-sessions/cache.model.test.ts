import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ERROR_CODE } from '../../../../../src/core/protocol/errors/errors.ts';
import type { FetchSessionCache } from '../../../../../src/core/server/apis/fetch-sessions/cache.ts';
import { type Fetched, fetched, namesIn, newCache, request } from './support.ts';

const NAMES = ['a/0', 'a/1', 'a/2', 'b/0', 'b/1'];
/** The maximum number of batches in a response. */
const BATCHES_PER_RESPONSE = 2;

interface Partition {
  highWatermark: number;
  logStartOffset: number;
  errorCode: number;
}

/** Partitions that change at random, and two clients that fetch them in turn. */
class World {
  readonly cache: FetchSessionCache = newCache({ sessionsMax: 1, sessionPartitionsMax: 4 });
  readonly partitions = new Map<string, Partition>(
    NAMES.map((name) => [name, { highWatermark: 0, logStartOffset: 0, errorCode: 0 }]),
  );
  readonly clients = [new Client(this), new Client(this)];
  nowMs = 0;

  /** Reads at most one batch from each partition, until the response is full. */
  reader(positions: ReadonlyMap<string, number>): (name: string) => Partial<Fetched> {
    let batches = 0;
    return (name) => {
      const partition = this.partitions.get(name);
      if (partition?.errorCode !== 0) return { ...partition, highWatermark: -1 };
      const hasRecords =
        (positions.get(name) ?? 0) < partition.highWatermark && batches < BATCHES_PER_RESPONSE;
      if (hasRecords) batches++;
      return { ...partition, records: hasRecords ? [new Uint8Array(1)] : [] };
    };
  }
}

/** Follows the protocol as Kafka's consumers do. */
class Client {
  readonly wanted = new Set<string>(NAMES.slice(0, 3));
  readonly positions = new Map<string, number>();
  /** The last state that this client received for each partition. */
  readonly view = new Map<string, object>();
  readonly #world: World;
  #session = { id: 0, epoch: 0 };
  #named = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  fetch(): void {
    const { id, epoch } = this.#session;
    const isFull = epoch === 0;
    const added = [...this.wanted].filter((name) => isFull || !this.#named.has(name));
    const forgotten = isFull ? [] : [...this.#named].filter((name) => !this.wanted.has(name));
    const begun = this.#world.cache.begin(request(id, epoch, added, forgotten), false, this.#world.nowMs);
    if (typeof begun === 'string') {
      this.#session = { id: 0, epoch: 0 };
      this.fetch();
      return;
    }
    expect(new Set(namesIn(begun.topics))).toEqual(this.wanted);
    const { responses, sessionId = 0 } = begun.toResponse(
      fetched(begun.topics, this.#world.reader(this.positions)),
    );
    this.#named = new Set(this.wanted);
    this.#session = { id: sessionId, epoch: sessionId === 0 ? 0 : epoch + 1 };
    for (const { topic, partitions } of responses) {
      for (const { partitionIndex, records, ...fields } of partitions) {
        const name = `${topic}/${partitionIndex}`;
        this.view.set(name, fields);
        this.positions.set(name, (this.positions.get(name) ?? 0) + records.length);
      }
    }
  }

  /** Compares the client's view with the response to a full fetch. */
  check(): void {
    const full = fetched(request(0, -1, [...this.wanted]).topics, this.#world.reader(this.positions));
    for (const { topic, partitions } of full.responses) {
      for (const { partitionIndex, records: _, ...fields } of partitions)
        expect(this.view.get(`${topic}/${partitionIndex}`)).toEqual(fields);
    }
  }
}

type Step = (world: World, pick: number) => void;

const nameOf = (pick: number) => NAMES[pick % NAMES.length] ?? '';
const partitionOf = (world: World, pick: number) => world.partitions.get(nameOf(pick)) as Partition;

const STEPS: readonly Step[] = [
  (world, pick) => void partitionOf(world, pick).highWatermark++,
  (world, pick) => void partitionOf(world, pick).logStartOffset++,
  (world, pick) => {
    const partition = partitionOf(world, pick);
    partition.errorCode = partition.errorCode === 0 ? ERROR_CODE.NOT_LEADER_OR_FOLLOWER : 0;
  },
  (world, pick) => void world.clients[pick % 2]?.wanted.add(nameOf(pick >> 1)),
  (world, pick) => void world.clients[pick % 2]?.wanted.delete(nameOf(pick >> 1)),
  (world, pick) => {
    world.nowMs += pick * 100;
  },
  (world, pick) => {
    const client = world.clients[pick % 2];
    if (!client?.wanted.size) return;
    client.fetch();
    client.check();
  },
];

it('gives a client the same view as full fetches, despite changes and other clients', async () => {
  const steps = fc.array(fc.tuple(fc.nat(STEPS.length + 4), fc.nat(2_000)), { maxLength: 120 });
  await fc.assert(
    fc.property(steps, (chosen) => {
      const world = new World();
      for (const [kind, pick] of chosen) STEPS[Math.min(kind, STEPS.length - 1)]?.(world, pick);
      // No partition starves: one fetch per batch is enough to read them all.
      for (const partition of world.partitions.values()) partition.errorCode = 0;
      const [client] = world.clients as [Client];
      client.wanted.add('a/0');
      const ends = () => [...client.wanted].map((name) => world.partitions.get(name)?.highWatermark ?? 0);
      for (let fetches = ends().reduce((sum, end) => sum + end, 1); fetches > 0; fetches--) client.fetch();
      expect([...client.wanted].map((name) => client.positions.get(name))).toEqual(ends());
    }),
    { numRuns: 300 },
  );
});
