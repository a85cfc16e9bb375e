/**
 * Runs the fuzzers in one process. By default it runs one quick case of each kind, from the seed `SEED` on.
 * `FUZZ_MINUTES=15` runs large cases for that long. `CASE=http:large:7` runs one case, and `CASE=http:large:7-20` several.
 */
import { http } from '../http/fuzzer.ts';
import { registry } from '../registry/fuzzer.ts';
import { requests } from '../requests/fuzzer.ts';
import { subscriptions } from '../subscriptions/fuzzer.ts';
import { Runner, Targets } from './runner.ts';

const { SEED = '1', FUZZ_MINUTES = '0', CASE = '' } = process.env;
const [firstSeed, minutes] = [Number(SEED), Number(FUZZ_MINUTES)];
if (!/^\d{1,15}$/.test(SEED) || !(minutes >= 0))
  throw new Error('SEED must be an integer of up to 15 digits, and FUZZ_MINUTES a number');

const targets = new Targets();
const runners = Object.entries({ requests, registry, http, subscriptions }).map(
  ([name, fuzzer]) => new Runner(name, fuzzer, targets),
);
const never = () => false;

async function runChosenCases(): Promise<void> {
  const [, name, scale, first, last = first] = /^(\w+):(quick|large):(\d+)(?:-(\d+))?$/.exec(CASE) ?? [];
  const runner = runners.find((each) => each.name === name);
  if (!runner) throw new Error(`CASE must look like http:large:7, not ${CASE}`);
  for (let seed = Number(first); seed <= Number(last); seed++)
    await runner.run(seed, scale === 'large' ? 'large' : 'quick', never);
}

async function runEachKind(): Promise<void> {
  for (const runner of runners)
    while (runner.cases < runner.fuzzer.kinds.length)
      await runner.run(firstSeed + runner.cases, 'quick', never);
}

/** The fuzzers get equal shares of the time. Each begins with a case of the full size, however slow the machine is. */
async function runForMinutes(): Promise<void> {
  const isOver = () => performance.now() >= minutes * 60_000;
  const runNext = (runner: Runner) => {
    let start = firstSeed;
    while (!runner.isFullSize(start)) start++;
    return runner.run(start + runner.cases, 'large', isOver);
  };
  for (const runner of runners) await runNext(runner);
  while (!isOver()) await runNext(runners.reduce((a, b) => (b.wallMs < a.wallMs ? b : a)));
}

await (CASE ? runChosenCases() : minutes > 0 ? runForMinutes() : runEachKind());
await targets.stop();
for (const { cases, summary } of runners) if (cases > 0) console.log(`DONE ${summary}`);
