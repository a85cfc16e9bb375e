const QUICK_SHARE = 5;

/** Returns the number of cases for a slow property test: a fifth in `make test`, all in a `properties.long.test.ts`. */
export function runs(all: number): number {
  return process.env.ALL_RUNS ? all : Math.ceil(all / QUICK_SHARE);
}
