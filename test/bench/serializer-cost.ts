import type { Odradek } from '../../src/client/node.ts';
import type { Serde } from '../../src/core/client/serde.ts';

const TOPIC = 'produced';
const TURNS = 100;
const RECORDS = 50_000;
const LISTS_AHEAD = 20;
const ROUNDS = 200;

/** The timings of one run. */
interface Turn {
  readonly wallUs: number;
  readonly cpuUs: number;
}

/**
 * Produces the same values alternately as raw bytes and through a serializer, which cancels out drift in
 * machine speed. Returns the serializer's median overhead per record, as a fraction and in microseconds of
 * CPU time.
 */
export async function serializerCost<V>(
  client: Odradek,
  serde: Serde<V>,
  values: readonly V[],
): Promise<{ share: number; cpuUs: number }> {
  await client.admin().createTopic({ name: TOPIC, partitions: 3 });
  await serde.prepare?.(TOPIC);
  const bytes = values.map((value) => new Uint8Array(serde.serialize(value, TOPIC)));
  const [plain, serializing] = [client.producer(), client.producer({ value: serde })];
  const costs: { share: number; cpuUs: number }[] = [];
  // The first ten runs warm up the JIT compiler.
  for (let turn = -10; turn < TURNS; turn++) {
    const withBytes = () =>
      timed(values.length, () => plain.sendMany(bytes.map((value) => ({ topic: TOPIC, value }))));
    const withValues = () =>
      timed(values.length, () => serializing.sendMany(values.map((value) => ({ topic: TOPIC, value }))));
    const isFirst = turn % 2 === 0;
    const before = isFirst ? await withBytes() : undefined;
    const serialized = await withValues();
    const given = before ?? (await withBytes());
    if (turn < 0) continue;
    costs.push({ share: 1 - given.wallUs / serialized.wallUs, cpuUs: serialized.cpuUs - given.cpuUs });
  }
  return { share: median(costs.map(({ share }) => share)), cpuUs: median(costs.map(({ cpuUs }) => cpuUs)) };
}

/** Returns the microseconds that a value takes to serialize and to deserialize, without a producer or a consumer. */
export async function serdeUs<V>(serde: Serde<V>, values: readonly V[]): Promise<[number, number]> {
  await serde.prepare?.(TOPIC);
  const bytes = values.map((value) => serde.serialize(value, TOPIC));
  await serde.prepareFor?.(bytes[0] as Uint8Array, TOPIC);
  const us = <T>(given: readonly T[], convert: (each: T) => unknown) => {
    const rounds = Array.from({ length: ROUNDS }, () => {
      const beganMs = performance.now();
      for (const each of given) convert(each);
      return (1000 * (performance.now() - beganMs)) / given.length;
    });
    return median(rounds);
  };
  return [
    us(values, (value) => serde.serialize(value, TOPIC)),
    us(bytes, (each) => serde.deserialize(each, TOPIC)),
  ];
}

async function timed(size: number, sendList: () => Promise<unknown>): Promise<Turn> {
  const [beganMs, cpuBefore] = [performance.now(), process.cpuUsage()];
  const lists: Promise<unknown>[] = [];
  for (let sent = 0; sent < RECORDS; sent += size) {
    lists.push(sendList());
    if (lists.length > LISTS_AHEAD) await lists.shift();
  }
  await Promise.all(lists);
  const { user, system } = process.cpuUsage(cpuBefore);
  return { wallUs: (1000 * (performance.now() - beganMs)) / RECORDS, cpuUs: (user + system) / RECORDS };
}

const median = (figures: readonly number[]): number =>
  figures.toSorted((a, b) => a - b)[figures.length >> 1] ?? Number.NaN;
