/** Spark Structured Streaming counts words per minute. The job is killed and resumes from its checkpoint. */
import { describe, expect, test } from 'vitest';
import { hasJava, sparkClassPath } from './kafka-jars.ts';
import { jobBesideCluster, PARTITIONS } from './stream-job.ts';

const LINES = 500;
/** The JDK packages for which Spark needs `--add-opens`. */
const OPENED = ['java.lang', 'java.lang.invoke', 'java.net', 'java.nio', 'java.util', 'sun.nio.ch'];

describe.skipIf(!hasJava)('Spark (needs java and maven)', () => {
  const started = jobBesideCluster(() => ({
    program: 'spark/Count.java',
    classPath: sparkClassPath(),
    opens: OPENED,
    inputs: ['lines'],
    output: 'counts',
  }));
  let now = Date.now();
  const expected = new Map<string, number>();

  /** Writes lines with timestamps half a second apart, so that each call spans several windows. */
  async function write(): Promise<void> {
    const lines = Array.from({ length: LINES }, (_, i) => {
      now += 500;
      return { value: `every w${i % 7}`, timestamp: now };
    });
    for (const { value, timestamp } of lines)
      for (const word of value.split(' ')) {
        const key = `${word} ${timestamp - (timestamp % 60_000)}`;
        expected.set(key, (expected.get(key) ?? 0) + 1);
      }
    await started.job.write('lines', lines);
  }

  const newestCounts = () => new Map(started.job.output.map(({ key, value }) => [key, Number(value)]));

  async function untilCounted(): Promise<void> {
    const total = (counts: ReadonlyMap<string, number>) => [...counts.values()].reduce((a, b) => a + b, 0);
    await started.job.until(() => total(newestCounts()) >= total(expected));
    expect(newestCounts()).toEqual(expected);
  }

  test('each word is counted exactly once, although the job and a broker are killed', async () => {
    await write();
    await untilCounted();
    const lines = PARTITIONS.map((partition) => ({ topic: 'lines', partition }));
    const counted = await started.cluster.client.admin().listOffsets(lines, 'latest');
    await write();
    await started.job.untilWritten(started.job.output.length + 1);
    // Delete the counted lines, so that their counts can only come from the checkpoint.
    await started.cluster.client.admin().deleteRecords(counted);
    await started.job.restart();
    await untilCounted();
    await started.job.restartLeader('counts');
    await write();
    await untilCounted();
    // After a restart Spark may write its last counts again, but none that is older.
    for (const counts of started.job.valuesByKey().values())
      expect(counts.map(Number)).toEqual(counts.map(Number).toSorted((a, b) => a - b));
  }, 600_000);
});
