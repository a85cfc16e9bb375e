/** Reads the token that `ODRADEK_TOKEN` or `ODRADEK_TOKEN_FILE` gives to commands and declared applications. */

import { readFileSync } from 'node:fs';
import { textOf } from '../text/text-encoding.ts';
import { expandHome } from './environment.ts';

type ErrorOf = (problem: string) => Error;

/** The file is read for each authentication, so that another process can renew the token. */
export function environmentToken(env: NodeJS.ProcessEnv, errorOf: ErrorOf): (() => string) | undefined {
  const { ODRADEK_TOKEN: text = '', ODRADEK_TOKEN_FILE: file } = env;
  if (!text && !file) return undefined;
  if (text && file) throw errorOf('set either ODRADEK_TOKEN or ODRADEK_TOKEN_FILE');
  const read = () => {
    const token = (file ? contentOf(file, errorOf) : text).trim();
    if (!/^[!-~]+$/.test(token)) throw errorOf(`${tokenVariable(env)} must give only the token, on one line`);
    return token;
  };
  // The client would retry a mistake until its timeout.
  read();
  return read;
}

function contentOf(file: string, errorOf: ErrorOf): string {
  try {
    return textOf(readFileSync(expandHome(file)));
  } catch (error) {
    // The error's message quotes the path, which may be a token in the wrong variable.
    throw errorOf(`cannot read the file in ODRADEK_TOKEN_FILE (${(error as NodeJS.ErrnoException).code})`);
  }
}

export const tokenVariable = (env: NodeJS.ProcessEnv): string | undefined =>
  ['ODRADEK_TOKEN', 'ODRADEK_TOKEN_FILE'].find((name) => env[name]);
