/**
 * Sends expensive requests to a node in this process, and prints a line for each that costs more than its size allows.
 * Arguments: the first seed, the number of cases, and the minutes after which to stop early.
 */
import * as apis from '../../../src/broker/apis/index.ts';
import type { AnyApi } from '../../../src/protocol/api.ts';
import { ApiVersions } from '../../../src/protocol/messages/api-versions.ts';
import { RecordBatchBuilder } from '../../../src/protocol/record-batch-builder.ts';
import { RAFT_APIS } from '../../../src/raft/wire.ts';
import { caseOf, randomOf } from './cases.ts';
import { type Caller, type Cost, Target } from './target.ts';

const APIS = [ApiVersions, ...Object.values(apis).map(({ api }) => api), ...RAFT_APIS] as AnyApi[];
const MB = 1_000_000;

/**
 * Each cost is bounded by a constant plus an amount per list entry, per request byte and per created object.
 * An entry is at least one byte. Work that is quadratic in 20,000 entries far exceeds these bounds.
 */
const BOUNDS = {
  cpuMs: { constant: 750, entry: 0.04, byte: 0.0002, created: 1.5 },
  allocatedBytes: { constant: 40 * MB, entry: 8000, byte: 40, created: 200_000 },
  responseBytes: { constant: 0.2 * MB, entry: 300, byte: 8, created: 3000 },
  loggedBytes: { constant: 0.1 * MB, entry: 0, byte: 1, created: 1500 },
};

function excessesOf(cost: Cost, entries: number, bytes: number): string[] {
  return Object.entries(BOUNDS).flatMap(([name, { constant, entry, byte, created }]) => {
    const bound = constant + entry * entries + byte * bytes + created * cost.created;
    const value = cost[name as keyof typeof BOUNDS];
    return value > bound ? [`${name} ${Math.round(value)} > ${Math.round(bound)}`] : [];
  });
}

const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
builder.tryAppend({ timestamp: Date.now(), key: null, value: new Uint8Array(10) });
const batch = builder.build();

const [firstSeed = 1, count = 1, minutes = Number.POSITIVE_INFINITY] = process.argv.slice(2).map(Number);
const endMs = performance.now() + minutes * 60_000;
const targets = new Map<Caller, Target>();

async function run(seed: number): Promise<string[]> {
  const { pick } = randomOf(-seed);
  const caller = pick<Caller>(['allowed', 'allowed', 'allowed', 'allowed', 'denied', 'unauthenticated']);
  const size = pick([2000, 20_000, 20_000, Number.isFinite(minutes) || count === 1 ? 100_000 : 20_000]);
  const target = targets.get(caller) ?? (await Target.start(caller));
  targets.set(caller, target);
  const drawn = caseOf(APIS[seed % APIS.length] as AnyApi, seed, size, { topicId: target.topicId, batch });
  // If the process dies, its last line names the case.
  console.log(`case ${seed}, ${caller}: ${drawn.description}`);
  const cost = await target.measure(drawn);
  const bytes = drawn.parts.reduce((sum, part) => sum + part.length, 0);
  if (target.isSpent) {
    targets.delete(caller);
    await target.stop();
  }
  console.log(`  ${bytes} bytes, ${drawn.entries} entries: ${JSON.stringify({ ...cost, bugs: undefined })}`);
  const problems = [...excessesOf(cost, drawn.entries, bytes), ...cost.bugs.slice(0, 1)];
  return problems.map((problem) => `case ${seed}, ${caller}: ${drawn.description}: ${problem}`);
}

let seed = firstSeed;
for (; seed < firstSeed + count && performance.now() < endMs; seed++) {
  let findings = await run(seed);
  // JIT compilation or garbage from earlier cases can inflate CPU time, so confirm with a second run.
  if (findings.length > 0 && findings.every((finding) => finding.includes(': cpuMs ')))
    findings = await run(seed);
  for (const finding of findings) console.log(`FINDING ${JSON.stringify(finding)}`);
}
for (const target of targets.values()) await target.stop();
console.log(`${seed - firstSeed} cases of ${APIS.length} APIs`);
