/** The load of an application: 100 callers that each await one small keyed record at a time. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { pythonWith } from '../../compat/client-packages.ts';
import { type Contender, cpuSeconds } from './contender.ts';
import { withTopic } from './topics.ts';

export function calling({ partitions, seconds }: { readonly partitions: number; readonly seconds: number }) {
  return (contender: Contender): Promise<{ recordsPerSecond: number; cpuMicroseconds: number }> =>
    withTopic(contender, partitions, async (topic) => {
      const python = pythonWith('confluent-kafka', '2.16.2', 'confluent_kafka');
      if (!python) throw new Error('confluent-kafka cannot be installed');
      const args = ['test/bench/compare/callers.py', contender.bootstrap, topic, `${seconds}`];
      const child = spawn(python, args, { stdio: ['ignore', 'pipe', 'ignore'] });
      const exited = once(child, 'exit');
      const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
      await lines.next();
      const cpuBefore = cpuSeconds(contender);
      const records = Number((await lines.next()).value);
      const cpuMicroseconds = ((cpuSeconds(contender) - cpuBefore) * 1e6) / records;
      const [code] = await exited;
      if (code !== 0) throw new Error(`callers.py exited with ${code}`);
      return { recordsPerSecond: records / seconds, cpuMicroseconds };
    });
}
