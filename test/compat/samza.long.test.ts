/** Apache Samza copies a topic at least once. The job is killed and resumes from its last checkpoint. */
import { describe, expect, test } from 'vitest';
import { string } from '../../src/client/node.ts';
import { hasJava, samzaClassPath } from './kafka-jars.ts';
import { jobBesideCluster } from './stream-job.ts';

const LINES = 500;

describe.skipIf(!hasJava)('Samza (needs java and maven)', () => {
  const started = jobBesideCluster(() => ({
    program: 'samza/Copy.java',
    classPath: samzaClassPath(),
    inputs: ['lines'],
    output: 'copies',
  }));
  const written: string[] = [];

  async function write(): Promise<void> {
    const lines = Array.from({ length: LINES }, (_, i) => `word-${i % 7} ${written.length + i}`);
    await started.job.write('lines', lines);
    written.push(...lines);
  }

  /** Resolves once the checkpoints cover `records` records of both "lines" and the job's intermediate topic. */
  async function untilCheckpointed(records: number): Promise<void> {
    const reader = started.cluster.client.consumer({ value: string, autoOffsetReset: 'earliest' });
    await reader.assign([{ topic: '__samza_checkpoint_ver_1_for_copy_1', partition: 0 }]);
    const read = new Map<string, number>();
    while ([...read.values()].reduce((sum, count) => sum + count, 0) < records)
      for (const { value } of await reader.poll(1000))
        for (const [, partition = '', offset] of value?.matchAll(/"(kafka\.[^"]+)":"(\d+)"/g) ?? [])
          read.set(partition, Number(offset) + 1);
    await reader.close();
  }

  const copies = () => new Set(started.job.output.map(({ value }) => value));

  test('each record is copied, although the job and a broker are killed', async () => {
    await write();
    await started.job.untilWritten(LINES);
    await untilCheckpointed(2 * LINES);
    await write();
    await started.job.untilWritten(LINES + 1);
    await started.job.restart();
    await started.job.until(() => copies().size === written.length);
    await started.job.restartLeader('copies');
    await write();
    await started.job.until(() => copies().size === written.length);
    expect(copies()).toEqual(new Set(written));
    // Records before the checkpoint must not be copied again.
    const checkpointed = new Set(written.slice(0, LINES));
    expect(started.job.output.filter(({ value }) => checkpointed.has(value))).toHaveLength(LINES);
  }, 600_000);
});
