/** Apache Flink copies a topic exactly once. The job is killed and resumes from its last checkpoint. */
import { describe, expect, test } from 'vitest';
import { flinkClassPath, hasJava } from './kafka-jars.ts';
import { jobBesideCluster } from './stream-job.ts';

const LINES = 500;
/** The JDK packages for which Flink needs `--add-opens`. */
const OPENED = ['lang', 'util', 'util.concurrent', 'net', 'io', 'nio', 'time', 'text'];

describe.skipIf(!hasJava)('Flink (needs java and maven)', () => {
  const started = jobBesideCluster(() => ({
    program: 'flink/Copy.java',
    classPath: flinkClassPath(),
    opens: OPENED.map((name) => `java.${name}`),
    inputs: ['lines'],
    output: 'copies',
  }));
  const written: string[] = [];

  async function write(): Promise<void> {
    const lines = Array.from({ length: LINES }, (_, index) => `line ${written.length + index}`);
    await started.job.write('lines', lines);
    written.push(...lines);
  }

  test('each record is copied exactly once, although the job and a broker are killed', async () => {
    await write();
    await started.job.untilWritten(1);
    await write();
    await started.job.restart();
    await started.job.untilWritten(written.length);
    await write();
    await started.job.restartLeader('copies');
    await write();
    await started.job.untilWritten(written.length);
    expect(started.job.output.map(({ value }) => value).toSorted()).toEqual(written.toSorted());
  }, 600_000);
});
