/** Bounds on the number of immediates queued at once. Batches start small because most waits are short. */
const ROUND_MIN = 4;
const ROUND_MAX = 256;

/**
 * Calls `turn` until it returns false or throws. Between calls, all microtasks run and unhandled rejections
 * are reported.
 *
 * Awaiting one `setImmediate` per call costs a full event loop iteration (1.5 µs). Node.js also drains
 * microtasks between the immediates of one iteration, so queueing them in batches costs a tenth of that.
 */
export function takeTurns(turn: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let isOver = false;
    const take = () => {
      if (isOver) return;
      try {
        if (turn()) return;
        resolve();
      } catch (error) {
        reject(error);
      }
      isOver = true;
    };
    const round = (turns: number) => {
      if (isOver) return;
      for (let count = 0; count < turns; count += 1) setImmediate(take);
      setImmediate(round, Math.min(2 * turns, ROUND_MAX));
    };
    round(ROUND_MIN);
  });
}
