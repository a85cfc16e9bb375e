/** Runs the cases of one fuzzer, compares the cost of each step with its bounds, and prints what it finds. */
import { lastFailedAssertion } from '../../../src/core/platform/assert.ts';
import { cpuMs, MEASURES, measured, slowness } from './cost.ts';
import { Draw } from './draw.ts';
import type { Case, Fuzzer } from './fuzzer.ts';
import { type Setup, Target } from './target.ts';

/** JIT compilation, garbage and the work of earlier cases inflate a cost, so a suspect must fail this many more times. */
const CONFIRMATIONS = 2;
/** Rate-limited log lines grow with the duration of a step, and so with the machine's load. They do not count. */
const LOGGED_BYTES_PER_MS = 20;

/** The running nodes, which the fuzzers share because starting one costs more than most cases. */
export class Targets {
  readonly #bySetup = new Map<string, Target>();

  async get(setup: Setup): Promise<Target> {
    const target = this.#bySetup.get(JSON.stringify(setup)) ?? (await Target.start(setup));
    this.#bySetup.set(JSON.stringify(setup), target);
    return target;
  }

  async discard(setup: Setup): Promise<void> {
    await this.#bySetup.get(JSON.stringify(setup))?.stop();
    this.#bySetup.delete(JSON.stringify(setup));
  }

  async stop(): Promise<void> {
    for (const target of this.#bySetup.values()) await target.stop();
  }
}

interface Verdict {
  readonly faults: string[];
  /** The problems that require confirmation, by step and measure. */
  readonly suspicions: Map<string, string>;
}

let slownessNow: number | undefined;
let reportedAssertion: Error | undefined;

/** Returns an assertion that has failed since the last call, even if the node caught it without a log line. */
function newAssertion(): string | undefined {
  const [before, failed] = [reportedAssertion, lastFailedAssertion()];
  reportedAssertion = failed;
  return failed === before ? undefined : failed?.stack?.slice(0, 500);
}

export class Runner {
  cases = 0;
  wallMs = 0;
  readonly name: string;
  readonly fuzzer: Fuzzer;
  readonly #targets: Targets;
  readonly #results: Record<string, number> = {};
  #largestCases = 0;
  #cpuMs = 0;

  constructor(name: string, fuzzer: Fuzzer, targets: Targets) {
    this.name = name;
    this.fuzzer = fuzzer;
    this.#targets = targets;
  }

  get summary(): string {
    const kinds = this.fuzzer.kinds.length;
    return `${this.name}: ${this.cases} cases (${kinds} kinds, ${this.#largestCases} at full size), ${Math.round(this.#cpuMs / 1000)} s of CPU time, steps ${JSON.stringify(this.#results)}`;
  }

  /** Every other case has the full size, and each round through the kinds swaps which ones. */
  isFullSize(seed: number): boolean {
    const { length } = this.fuzzer.kinds;
    return ((seed % length) + Math.floor(seed / length)) % 2 === 0;
  }

  /** @param isOver ends the case early, since a case can have hundreds of steps */
  async run(seed: number, scale: keyof Fuzzer['sizes'], isOver: () => boolean): Promise<void> {
    const [startMs, startCpuMs] = [performance.now(), cpuMs()];
    const { kinds, sizes } = this.fuzzer;
    const size = sizes[scale][this.isFullSize(seed) ? 0 : 1];
    const draw = () => kinds[seed % kinds.length]?.(new Draw(seed), size, seed) as Case;
    const drawn = draw();
    // If the process dies, the last such line names the case.
    const title = `${drawn.name}\trepeat with: make fuzz CASE=${this.name}:${scale}:${seed}`;
    console.log(`CASE ${title}`);
    slownessNow ??= slowness();
    const { faults, suspicions } = await this.#attempt(drawn, isOver, this.#results);
    for (let attempt = 0; attempt < CONFIRMATIONS && suspicions.size > 0; attempt++) {
      await this.#targets.discard(drawn.setup);
      slownessNow = slowness();
      const again = await this.#attempt(draw(), () => false, {});
      for (const key of suspicions.keys()) if (!again.suspicions.has(key)) suspicions.delete(key);
    }
    for (const problem of [...faults, ...suspicions.values()])
      console.log(`FINDING ${problem.replaceAll('\n', ' ')}, in ${title}`);
    this.cases++;
    if (this.isFullSize(seed)) this.#largestCases++;
    this.wallMs += performance.now() - startMs;
    this.#cpuMs += cpuMs() - startCpuMs;
  }

  async #attempt(drawn: Case, isOver: () => boolean, results: Record<string, number>): Promise<Verdict> {
    const target = await this.#targets.get(drawn.setup);
    const verdict: Verdict = { faults: [], suspicions: new Map() };
    let number = 0;
    for await (const step of drawn.steps(target)) {
      const [objects, logged] = [target.objects, target.log.bytes];
      const startMs = performance.now();
      const { value: outcome, ...used } = await measured(step.run);
      const cost = {
        cpuMs: used.cpuMs / (slownessNow as number),
        allocatedBytes: used.allocatedBytes,
        responseBytes: outcome.responseBytes,
        loggedBytes: Math.max(
          0,
          target.log.bytes - logged - LOGGED_BYTES_PER_MS * (performance.now() - startMs),
        ),
      };
      const bounds = step.bounds(Math.max(0, target.objects - objects));
      const where = `step ${++number} (${step.name}; ${step.requestBytes} bytes; ${outcome.result})`;
      const shares = MEASURES.map(
        (each) => `${each} ${Math.round(cost[each])} (${Math.round((100 * cost[each]) / bounds[each])}%)`,
      );
      console.log(`  ${where}: ${shares.join(', ')} ${outcome.rejection?.trim() ?? ''}`);
      for (const [index, each] of MEASURES.entries())
        if (cost[each] > bounds[each])
          verdict.suspicions.set(`${number} ${each}`, `${where} exceeds its bound: ${shares[index]}`);
      if (outcome.suspicion) verdict.suspicions.set(`${number}`, `${where}: ${outcome.suspicion}`);
      const [logFault] = target.log.faults.splice(0);
      const fault = newAssertion() ?? logFault ?? outcome.fault;
      if (fault) verdict.faults.push(`${where}: ${fault}`);
      results[outcome.result] = (results[outcome.result] ?? 0) + 1;
      target.receivedBytes += step.requestBytes;
      if (isOver()) break;
    }
    if (target.isSpent) await this.#targets.discard(drawn.setup);
    return verdict;
  }
}
