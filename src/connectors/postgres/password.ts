/** Reads a password that can change while a connector runs. No error of this file contains a password. */

import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import * as z from 'zod';
import { asError } from '../../core/platform/as-error.ts';
import { SetupError } from '../runtime/errors.ts';

/** PostgreSQL accepts no longer password or token. */
const FILE_BYTES_MAX = 65_535;

/** Returns the current password of a user on a host. It is called for each connection. */
export type PasswordFunction = (server: {
  host: string;
  port: number;
  user: string;
}) => string | Promise<string>;

export const passwordKeys = {
  passwordFile: z
    .string()
    .min(1)
    .optional()
    .describe('A file with the password, which is read for each connection and replaces that of `url`'),
  password: z
    .custom<PasswordFunction>(
      (given) => typeof given === 'function',
      'expected a function; put a fixed password in url, or set passwordFile',
    )
    .optional()
    .describe('In the library only: returns the password, or a promise of it, for each connection'),
};

export type PasswordSettings = z.output<z.ZodObject<typeof passwordKeys>>;

/**
 * Returns the reader of a rotating password, or undefined if the password is fixed.
 * @throws SetupError `INVALID_CONFIG`
 */
export function passwordReaderOf({ password, passwordFile }: PasswordSettings): PasswordFunction | undefined {
  if (password && passwordFile)
    throw new SetupError('INVALID_CONFIG', 'set password or passwordFile, not both');
  if (passwordFile) return () => readPasswordFile(passwordFile);
  return password && ((server) => callPasswordFunction(() => password(server)));
}

async function readPasswordFile(file: string): Promise<string> {
  const bytes = await buffer(createReadStream(file, { end: FILE_BYTES_MAX })).catch((error: unknown) => {
    throw new Error(`passwordFile: ${asError(error).message}`);
  });
  if (bytes.length > FILE_BYTES_MAX)
    throw new Error(`passwordFile: ${file} is larger than ${FILE_BYTES_MAX} bytes`);
  // Windows PowerShell writes UTF-16. The decoder removes the byte order mark.
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)] ?? 'utf-8';
  const [password, ...rest] = new TextDecoder(encoding).decode(bytes).split(/[\r\n]+/);
  if (rest.some(Boolean)) throw new Error(`passwordFile: ${file} has several lines`);
  if (!password) throw new Error(`passwordFile: ${file} is empty`);
  return password;
}

async function callPasswordFunction(call: () => unknown): Promise<string> {
  let password: unknown;
  try {
    password = await call();
  } catch (thrown) {
    // The message and the fields of the application's error can quote a secret, as those of HTTP clients do.
    const { name, code } = asError(thrown) as NodeJS.ErrnoException;
    throw new Error(
      `the password function failed with ${name}${typeof code === 'string' ? ` (${code})` : ''}`,
    );
  }
  if (typeof password === 'string' && password !== '') return password;
  throw new Error('the password function must return a string that is not empty');
}
