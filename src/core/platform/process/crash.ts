import { drainCalls, hangingCall, hasInFlightCalls } from '../disk/disk-calls.ts';
import { DiskError, type Logger, type Platform } from '../ports.ts';
import { printableStack } from '../text/printable.ts';

/** Shells report 128 plus the signal number as the exit status of a process killed by a signal. */
const SIGNALLED = 128;
/** The exit status of SIGABRT, which distinguishes a crash from a requested shutdown. */
const CRASH_EXIT_CODE = SIGNALLED + 6;

/**
 * Exits without a graceful shutdown, so no clean-shutdown marker is written and no leadership is transferred.
 * After a failed sync or an invariant violation, in-memory state cannot be trusted and must not reach the
 * disk or other nodes.
 */
export function nodeCrash(logger: Logger): Platform['crash'] {
  return (error) => {
    try {
      // The storage layer wraps a `DiskError` to add the log directory, so check the cause as well.
      const isDisk = [error, error.cause].some((each) => each instanceof DiskError);
      logger.error(
        { err: error },
        isDisk
          ? 'The node is exiting because of a disk error'
          : 'The node is exiting because of an invariant violation',
      );
    } finally {
      exitImmediately(CRASH_EXIT_CODE);
    }
  };
}

/**
 * Treats an uncaught exception as an invariant violation: the process exits immediately with the crash
 * status.
 */
export function crashOnUncaught(): void {
  // A closed stderr pipe must not crash the process.
  process.stderr.on('error', () => {});
  process.on('uncaughtException', (error) => {
    process.stderr.write(
      `odradek: uncaught exception: ${printableStack(String(error instanceof Error ? error.stack : error))}\n`,
    );
    exitImmediately(CRASH_EXIT_CODE);
  });
}

/**
 * Exits immediately with `status`, which must be 128 plus a signal number. `process.exit` waits for in-flight
 * disk calls and would block forever on a hung disk. If any call is in flight, the process therefore sends
 * itself the signal, which yields the same status in a shell. This is safe because durability is promised
 * only for synced data.
 */
export function exitImmediately(status: number): never {
  // Windows has no SIGABRT, and gives a process that is terminated by a signal the status 1.
  if (hasInFlightCalls() && process.platform !== 'win32') {
    for (const signal of ['SIGINT', 'SIGTERM']) process.removeAllListeners(signal);
    process.kill(process.pid, status - SIGNALLED);
  }
  // The process survives the signal above if it is PID 1 in a container. If a disk call is hung, abort,
  // because `process.exit` would wait for that call forever.
  if (hangingCall()) process.abort();
  process.exit(status);
}

/** Waits for in-flight disk calls and exits with `status`, or with the crash status if the disk is hung. */
export async function exitProcess(status: number): Promise<never> {
  await drainCalls();
  const call = hangingCall();
  if (!call) process.exit(status);
  process.stderr.write(`odradek: the disk has not responded for ${call.waitedMs} ms (${call.path})\n`);
  exitImmediately(CRASH_EXIT_CODE);
}
