/** No request to the schema registry fails with 5xx, or costs more than its size and `registry.workMax` allow. */
import { linear } from '../harness/cost.ts';
import type { Fuzzer, Kind, Step } from '../harness/fuzzer.ts';
import type { HttpRequest, Target } from '../harness/target.ts';
import { KINDS } from './cases.ts';

/** The allowed cost of a request: a constant, plus an amount per request byte and per unit of `registry.workMax`. */
const RATES = {
  cpuMs: { constant: 1000, bytes: 0.002, workMax: 0.0006 },
  allocatedBytes: { constant: 40e6, bytes: 500, workMax: 300 },
  responseBytes: { constant: 4e6, bytes: 2, workMax: 32 },
  loggedBytes: { constant: 0.1e6, bytes: 0, workMax: 0 },
};

/** A small budget exposes work that is not charged to it. The largest cases have the default. */
const workMaxFor = (elements: number): number =>
  elements <= 1000 ? 200_000 : elements <= 10_000 ? 1_000_000 : 5_000_000;

function stepOf(target: Target, request: HttpRequest, workMax: number): Step {
  const bytes = request.path.length + (request.body?.length ?? 0);
  return {
    name: `${request.method} ${request.path.slice(0, 80)}`,
    requestBytes: bytes,
    bounds: () => linear(RATES, { bytes, workMax }),
    async run() {
      const exchange = target.http({ ...request, path: `/registry${request.path}` });
      await exchange.ended;
      const { status, start, bytes: responseBytes } = exchange;
      const isExpected = status === 200 || (status < 500 && start.startsWith('{"error_code":4'));
      const problem = isExpected ? undefined : `not an error of the registry: ${start}`;
      const mayBeTimeout = status === 0 || status === 408 || start.startsWith('{"error_code":50002');
      return { result: `${status}`, responseBytes, [mayBeTimeout ? 'suspicion' : 'fault']: problem };
    },
  };
}

/** The size is the largest number of elements in a schema. */
export const registry: Fuzzer = {
  kinds: KINDS.map(
    ([name, requestsOf]): Kind =>
      (draw, size, seed) => {
        const [n, workMax] = [Math.ceil(size / draw.pick([1, 2, 4, 10])), workMaxFor(size)];
        return {
          name: `${name}, n=${n}`,
          setup: { caller: 'allowed', workMax },
          steps: (target) => requestsOf(`s${seed}`, n, draw).map((each) => stepOf(target, each, workMax)),
        };
      },
  ),
  sizes: { quick: [700, 100], large: [30_000, 10_000] },
};
