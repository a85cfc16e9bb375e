import { execFile } from 'node:child_process';
import { accessSync, constants, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { z } from 'zod';

export const root = resolve(import.meta.dirname, '../..');
export const readConfigFile = (name: string): string => readFileSync(join(root, 'config', name), 'utf8');

/**
 * Returns true if a tool is on the PATH. Tests skip themselves without their tools, which `.ci/run` installs.
 */
export function hasTool(name: string): boolean {
  return (process.env.PATH ?? '').split(delimiter).some((directory) => {
    try {
      accessSync(join(directory, name), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

export interface Verdict {
  readonly status: number;
  readonly output: string;
}

/** Applies `change` to a file from `config/` and runs a linter on the result. */
export async function lint(
  [tool, ...args]: readonly [string, ...string[]],
  file: string,
  change: (text: string) => string = (text) => text,
): Promise<Verdict> {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-lint-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const copy = join(directory, basename(file));
  writeFileSync(copy, change(readConfigFile(file)));
  return new Promise((done) => {
    execFile(tool, [...args, copy], (error, stdout, stderr) => {
      done({ status: error ? Number(error.code ?? 1) : 0, output: (stdout + stderr).replaceAll(copy, file) });
    });
  });
}

/** Returns a function that introduces an error by replacing text. It throws if the text is missing. */
export const plant =
  (what: string, instead: string) =>
  (text: string): string => {
    if (!text.includes(what)) throw new Error(`nothing says ${what}`);
    return text.replace(what, instead);
  };

/** The `ODRADEK_*` variables that a text sets with NAME=value. */
export const environmentIn = (text: string): Record<string, string> =>
  Object.fromEntries(
    [...text.matchAll(/(ODRADEK_[A-Z_]+)=(\S+)/g)].map(([, name = '', value = '']) => [name, value]),
  );

/** Returns the `ODRADEK_*` variables that the Docker image sets. */
export const imageEnvironment = (): Record<string, string> =>
  environmentIn(readConfigFile('docker/Dockerfile').replace(/^#.*$/gm, ''));

/** The optional peers that the Docker image omits. */
export const FRAMEWORKS = ['@nestjs/common', '@nestjs/microservices', 'react', 'tsx'];

/** Runs the HEALTHCHECK of the Docker image against these ports. */
export function runHealthCheck(ports: { node: number; connector: number }): Promise<unknown> {
  const [, command = ''] = /^ +CMD (\[.*\])$/m.exec(readConfigFile('docker/Dockerfile')) ?? [];
  const [, ...args] = JSON.parse(command) as string[];
  const env = {
    ODRADEK_HEALTH_PORT: String(ports.node),
    ODRADEK_CONNECTOR_HEALTH_PORT: String(ports.connector),
  };
  return promisify(execFile)(process.execPath, args, { env });
}

const Compose = z.object({
  services: z.record(
    z.string(),
    z.object({
      environment: z.record(z.string(), z.string()),
      env_file: z.array(z.string()).default([]),
      ports: z.array(z.string()).default([]),
      volumes: z.array(z.string()),
      build: z.unknown().optional(),
      restart: z.string().optional(),
    }),
  ),
});

/** Returns the services of a Compose file in `config/docker/`, by name. */
export const composeServices = (file: string) =>
  Compose.parse(parse(readConfigFile(`docker/${file}`), { merge: true })).services;
