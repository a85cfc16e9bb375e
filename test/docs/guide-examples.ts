/** Runs the code blocks of the guides as written, against a cluster whose topic `orders` has some records. */

import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { format, promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import * as odradek from '../../src/client/node.ts';
import { type ClusterOptions, startCluster } from '../../src/testing/index.ts';

const root = resolve(import.meta.dirname, '../..');
const { json, string } = odradek;
const AsyncFunction = (async () => {}).constructor as FunctionConstructor;

export interface Order {
  readonly amount: number;
}

export const range = (end: number, start = 1) => Array.from({ length: end - start + 1 }, (_, i) => start + i);
export const sorted = (values: readonly number[]) => values.toSorted((a, b) => a - b);

const pageOf = (guide: string) => readFileSync(join(root, `docs/guides/${guide}.md`), 'utf8');

/** Returns the code blocks of a guide, each with the heading above it. */
export function blocksOf(guide: string): { heading: string; language: string; code: string }[] {
  const page = pageOf(guide);
  let heading = '';
  return [...page.matchAll(/^#+ ([^\n]*)|^```(\w+)\n(.*?)^```$/gms)].flatMap(([, title, language, code]) => {
    heading = title ?? heading;
    return title ? [] : { heading, language, code };
  });
}

/** Returns the code of a guide's block. `heading` is the start of the heading above it. */
export function block(guide: string, heading: string, index = 0): string {
  const found = blocksOf(guide).filter((each) => each.heading.startsWith(heading))[index];
  if (!found) throw new Error(`${guide}.md has no such block under "${heading}"`);
  return found.code;
}

/** Returns the cells of the first table below a heading, including its header, without their backticks. */
export function table(guide: string, heading: string): string[][] {
  const section = pageOf(guide)
    .split(/^#+ /m)
    .find((text) => text.startsWith(heading));
  const rows = /^(\|.*\n)+/m
    .exec(section ?? '')?.[0]
    .trim()
    .split('\n');
  if (!rows) throw new Error(`${guide}.md has no table under "${heading}"`);
  return rows.toSpliced(1, 1).map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim().replaceAll('`', '')),
  );
}

/** Returns the output that the comments of an example promise, as in `console.log(1 + 1); // 2`. */
export const promisedOutput = (code: string) =>
  Array.from(code.matchAll(/^console\.log\(.*\); \/\/ (.*)/gm), ([, output]) => output);

/** Creates a directory that is removed after the test. */
export function scratchDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-guide-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

/** Runs the commands of a `console` block, and expects the output below each. A line `...` matches any lines. */
export async function expectTranscript(transcript: string, bootstrap: string): Promise<void> {
  const env = { PATH: `${join(root, 'bin')}:${process.env.PATH}`, ODRADEK_BOOTSTRAP: bootstrap };
  const cwd = scratchDirectory();
  const steps = transcript.split(/^\$ /m).slice(1);
  expect(steps).not.toEqual([]);
  for (const step of steps) {
    const [command, ...lines] = step.trimEnd().split('\n');
    // A transcript can show a command that fails, so only the output counts.
    const script = `exec 2>&1; ${command.replaceAll('npx ', '')}; true`;
    const { stdout } = await promisify(execFile)('sh', ['-c', script], { env, cwd });
    const patterns = lines.map((line) =>
      line === '...' ? '(.*\n)*' : `${line.replace(/[^\w ]/g, '\\$&')}\n`,
    );
    expect(stdout, command).toMatch(new RegExp(`^${patterns.join('')}$`));
  }
}

/** Starts a cluster. The order at offset `i` has the amount `i + 1`, and the key `odd` or `even`. */
export async function shop(count: number, options: Pick<ClusterOptions, 'config'> = {}) {
  const topics = ['orders', 'returns', 'invoices'].map((name) => ({ name, partitions: 1 }));
  const cluster = await startCluster({ edition: 2027, topics, ...options });
  onTestFinished(() => cluster.stop());
  const own = cluster.client();
  const producer = own.producer();
  /** A number becomes an order, and anything else is the raw value. */
  const write = (values: readonly (number | string | null)[], topic = 'orders') =>
    producer.sendMany(
      values.map((value) =>
        typeof value === 'number'
          ? { topic, key: value % 2 ? 'odd' : 'even', value: JSON.stringify({ amount: value }) }
          : { topic, value },
      ),
    );
  await write(range(count));

  const read = async (topic: string) => {
    await using reader = own.consumer({ from: 'earliest', key: string, value: string });
    await reader.assign(topic);
    const records = [];
    for await (const record of reader.untilEnd()) records.push(record);
    return records;
  };
  const numbersIn = async (topic: string) =>
    (await read(topic)).map(({ value }) => Number(/\d+/.exec(value ?? '')));
  const committed = async (group = 'billing') =>
    (await own.admin().fetchOffsets(group)).find(({ topic }) => topic === 'orders')?.offset;

  /** Starts a fragment with its own client. It gets the consumer of the guide's first program, unless it has one. */
  const fragment = (code: string, variables: Record<string, unknown> = {}) => {
    const client = cluster.client();
    const consumer = client.consumer({ group: 'billing', key: string, value: json() });
    if (!code.includes('subscribe(')) consumer.subscribe('orders');
    const printed: string[] = [];
    const print = (...values: unknown[]) => printed.push(format(...values));
    const scope = { ...odradek, client, consumer, console: { log: print, error: print }, ...variables };
    const done: Promise<unknown> = new AsyncFunction(...Object.keys(scope), `{${code}}`)(
      ...Object.values(scope),
    );
    // The test awaits the result later.
    done.catch(() => {});
    return { client, consumer, printed, done, stop: () => client.close().then(() => done) };
  };

  /** Starts a whole program with the built client. `options` are added to those of its client. */
  const program = (code: string, options = '') => {
    const source = code
      .replace("'odradek'", JSON.stringify(pathToFileURL(join(root, 'dist/client/node.js'))))
      .replace("'ws://127.0.0.1:7001'", `'${cluster.bootstrap}', ${options}`);
    const done = promisify(execFile)(process.execPath, ['--input-type=module', '--eval', source]);
    done.catch(() => {});
    onTestFinished(() => void done.child.kill('SIGKILL'));
    let output = '';
    done.child.stdout?.on('data', (chunk) => {
      output += chunk;
    });
    const stop = (signal: NodeJS.Signals = 'SIGTERM') => {
      done.child.kill(signal);
      return done;
    };
    return { lines: () => output.split('\n').slice(0, -1), done, stop };
  };

  const shell = (commands: string) =>
    promisify(execFile)('sh', ['-ec', commands], {
      env: { PATH: `${join(root, 'bin')}:${process.env.PATH}`, ODRADEK_BOOTSTRAP: cluster.bootstrap },
    });

  return { cluster, own, write, read, numbersIn, committed, fragment, program, shell };
}

/** Stands in for the application's database. `failures` has the number of times that each amount fails. */
export function failing(failures: Readonly<Record<number, number>> = {}) {
  const left = new Map(Object.entries(failures));
  const stored: number[] = [];
  const insertRows = async (orders: readonly Order[]) => {
    const bad = orders.find(({ amount }) => (left.get(`${amount}`) ?? 0) > 0)?.amount;
    if (bad !== undefined) {
      left.set(`${bad}`, Number(left.get(`${bad}`)) - 1);
      throw new Error(`cannot store ${bad}`);
    }
    stored.push(...orders.map(({ amount }) => amount));
  };
  return { stored, insertRows, charge: (order: Order) => insertRows([order]) };
}
