import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { FAULTS } from '../../../chaos/real/faults/index.ts';
import { type ChaosResult, runChaos } from '../../../chaos/real/nemesis/run.ts';

const SEED = Number(process.env.SEED ?? 1);
const TIMEOUT_MS = 900_000;

/** Stops the cluster if the test times out. */
let end: (() => Promise<void>) | undefined;
afterAll(() => end?.());

test(
  'real processes keep their guarantees under every supported fault',
  async ({ skip }) => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-chaos-'));
    const said: string[] = [];
    let result: ChaosResult;
    try {
      result = await runChaos({
        dir,
        seed: SEED,
        forMs: 0,
        coversAllFaults: true,
        say: (line) => said.push(line),
        onStarted: (endCluster) => {
          end = endCluster;
        },
      });
    } catch (cause) {
      throw new Error([...said.slice(-10), String(cause), `logs and data: ${dir}`].join('\n'), { cause });
    } finally {
      end = undefined;
    }
    const { acknowledged, steps, missing } = result;
    const injected = new Set(steps.flatMap(({ faults }) => faults));
    const omitted = FAULTS.filter((fault) => !injected.has(fault) && !missing.has(fault));
    expect(omitted.map(({ name }) => name)).toEqual([]);
    expect(acknowledged).toBeGreaterThan(0);
    rmSync(dir, { recursive: true, force: true });
    skip(
      missing.size > 0,
      [...missing].map(([{ name }, reason]) => `not injected: ${name}: ${reason}`).join('; '),
    );
  },
  TIMEOUT_MS,
);
