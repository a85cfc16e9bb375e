import { hangingCall, isAnyUnderWay, untilAnswered } from '../disk/disk-calls.ts';
import { DiskError, type Logger, type Platform } from '../ports.ts';
import { printableStack } from '../text/printable.ts';

/** A shell reports this plus the signal's number for a process that a signal ended. */
const SIGNALLED = 128;
/** The status of SIGABRT tells that the node ended itself, and not on request. */
const CRASH_EXIT_CODE = SIGNALLED + 6;

/**
 * Ends the process without a graceful stop: it writes no clean marker and hands no leadership over. That is
 * on purpose: after a failed sync or a broken invariant, nothing that this process believes may reach its
 * disk or its peers.
 */
export function nodeCrash(logger: Logger): Platform['crash'] {
  return (error) => {
    try {
      // A log wraps the error of its disk to say which folder it was, so the cause counts too.
      const isDisk = [error, error.cause].some((each) => each instanceof DiskError);
      logger.error(
        { err: error },
        isDisk ? 'The node ends on an error of its disk' : 'The node crashes on a broken invariant',
      );
    } finally {
      endAtOnce(CRASH_EXIT_CODE);
    }
  };
}

/**
 * Ends the process on an error that nobody caught, in the same way and with the same status, since that is a
 * broken invariant too.
 */
export function crashOnUncaught(): void {
  // The process must not end because the reader of its standard error went away.
  process.stderr.on('error', () => {});
  process.on('uncaughtException', (error) => {
    process.stderr.write(
      `odradek: nobody caught this: ${printableStack(String(error instanceof Error ? error.stack : error))}\n`,
    );
    endAtOnce(CRASH_EXIT_CODE);
  });
}

/**
 * Ends the process, whatever is under way, with the status of a signal. `process.exit` waits until the disk
 * has answered every call, which a disk that hangs never does. So while a call is under way, the process
 * sends itself that signal, and a shell reports the same status. Nothing is lost by that, since only what was
 * synced has been promised to anybody.
 */
export function endAtOnce(status: number): never {
  if (isAnyUnderWay()) {
    for (const signal of ['SIGINT', 'SIGTERM']) process.removeAllListeners(signal);
    process.kill(process.pid, status - SIGNALLED);
  }
  // Process 1 of a container gets no signal from itself, so it has to abort.
  if (hangingCall()) process.abort();
  process.exit(status);
}

/** Ends the process in good order. If the disk hangs, it ends with the status of a crash instead. */
export async function exitProcess(status: number): Promise<never> {
  await untilAnswered();
  const call = hangingCall();
  if (!call) process.exit(status);
  process.stderr.write(`odradek: the disk has not answered for ${call.waitedMs} ms (${call.path})\n`);
  endAtOnce(CRASH_EXIT_CODE);
}
