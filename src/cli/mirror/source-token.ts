/** Obtains the OAUTHBEARER token of a mirror's source from a file or a command. */

import { exec } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { asError } from '../../core/platform/as-error.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { expandHome } from '../options.ts';
import { UsageError } from '../run.ts';

export interface TokenOptions {
  readonly sourceTokenFile?: string | undefined;
  readonly sourceTokenCommand?: string | undefined;
}

const COMMAND_TIMEOUT_MS = 10_000;
/** A mirror opens several connections to each broker at once, and they share one token. */
const REUSE_MS = 2_000;
const CAUSE_CHARS_MAX = 300;

/** Returns the function that reads the current token, or undefined if no option asks for one. */
export function tokenSourceOf({
  sourceTokenFile: file,
  sourceTokenCommand: command,
}: TokenOptions): (() => Promise<string>) | undefined {
  if (file !== undefined && command !== undefined)
    throw new UsageError('give either --source-token-file or --source-token-command');
  if (file !== undefined)
    return shared('--source-token-file', async () => textOf(await readFile(expandHome(file))));
  return command === undefined ? undefined : shared('--source-token-command', () => outputOf(command));
}

async function outputOf(command: string): Promise<string> {
  try {
    return (await promisify(exec)(command, { timeout: COMMAND_TIMEOUT_MS, killSignal: 'SIGKILL' })).stdout;
  } catch (error) {
    // The error's own message quotes the command, which can contain a secret.
    const { killed, code, stderr = '' } = error as { killed?: boolean; code?: unknown; stderr?: string };
    throw new Error(
      killed
        ? `it did not exit within ${COMMAND_TIMEOUT_MS / 1000} seconds`
        : `it exited with status ${code}: ${stderr.trim().slice(0, CAUSE_CHARS_MAX)}`,
    );
  }
}

function shared(option: string, read: () => Promise<string>): () => Promise<string> {
  let token: Promise<string> | undefined;
  let staleAtMs = 0;
  const obtain = async () => {
    try {
      const text = (await read()).trim();
      if (!/^[!-~]+$/.test(text)) throw new Error('it must give only the token, on one line');
      return text;
    } catch (error) {
      throw new KafkaError(
        'SASL_AUTHENTICATION_FAILED',
        `no token from ${option}: ${asError(error).message}`,
      );
    } finally {
      staleAtMs = performance.now() + REUSE_MS;
    }
  };
  return () => {
    if (!token || performance.now() > staleAtMs) [token, staleAtMs] = [obtain(), Number.POSITIVE_INFINITY];
    return token;
  };
}
