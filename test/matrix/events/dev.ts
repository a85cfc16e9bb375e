/** A developer runs `odradek dev`, creates nothing, and starts the readers before the writer. */
import { setTimeout as sleep } from 'node:timers/promises';
import { vi } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { PATIENCE } from '../../patience.ts';
import type { Event } from '../feature.ts';
import { start } from './commands.ts';

/** Readers have no common signal that they have asked for their topics. A slower one only weakens the cell. */
const HEAD_START_MS = 1_500;

export const dev: Event = async (cell) => {
  const settings = [
    `dataDir=${cell.dir}`,
    `port=${(await freeBasePort(1)) + 1}`,
    'kafka.port=',
    'registry.port=',
  ];
  const { output } = start([
    'dev',
    '--edition',
    '2027',
    '--json',
    ...settings.flatMap((setting) => ['--set', setting]),
  ]);
  const { bootstrap } = await vi.waitFor(() => JSON.parse(output.stdout), PATIENCE);
  await cell.connect({ bootstrap });
  await cell.startReaders();
  await sleep(HEAD_START_MS);
  await cell.write();
};
