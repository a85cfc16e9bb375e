/** What the commands `source`, `sink` and `mirror` share: the config file, the endpoint and the error output. */

import { readFileSync } from 'node:fs';
import { ConnectorError } from '../connectors/runtime/errors.ts';
import { asError } from '../core/platform/as-error.ts';
import type { Logger } from '../core/platform/ports.ts';
import { printable } from '../core/platform/text/printable.ts';
import { textOf } from '../core/platform/text/text-encoding.ts';
import { commandEdition, expandHome, int, integer, oneText, text } from './options.ts';
import { MultilineError, UsageError } from './run.ts';

export interface EndpointOptions {
  readonly metricsPort?: number | undefined;
  readonly metricsHost?: string | undefined;
}

const PORT_MAX = 65_535;
/** The Docker image sets this variable for its health check, which cannot know the `metricsPort` of a config file. */
const HEALTH_PORT_ENV = 'ODRADEK_CONNECTOR_HEALTH_PORT';
const REFERENCE = {
  source: 'docs/reference/sources.md',
  sink: 'docs/reference/sinks.md',
  mirror: 'docs/operations/mirroring.md',
};

export const configOption = (describe: string) =>
  ({
    type: 'string',
    nargs: 1,
    coerce: (value: unknown) => oneText('--config')(value) ?? '',
    describe,
  }) as const;

export const endpointOptions = {
  'metrics-port': int('Serve /metrics, /healthz and /readyz on this port', 0, PORT_MAX),
  'metrics-host': text('Listen address of --metrics-port (default: 127.0.0.1)'),
};

/** Returns the given keys of the options that the command line has set. They override the config file. */
export const overridesOf = (options: object, keys = ['metricsPort', 'metricsHost']): object =>
  Object.fromEntries(
    Object.entries(options).filter(([key, value]) => keys.includes(key) && value !== undefined),
  );

/** Runs `work` with the contents of a config file, and adds the remedy to its errors. */
export async function withConfigFile(
  kind: keyof typeof REFERENCE,
  file: string | undefined,
  work: (config: object) => Promise<void>,
): Promise<void> {
  const advice = `${REFERENCE[kind]} lists every key.`;
  const config = file === undefined ? {} : await readConfig(file, advice);
  try {
    await work({ edition: commandEdition(), ...config });
  } catch (error) {
    if (!(error instanceof ConnectorError)) throw error;
    if (error.code === 'INVALID_CONFIG')
      throw new UsageError(file === undefined ? error.message : `${file}: ${error.message}`, advice);
    // A source lists its problems on several lines. Other messages can quote a record, which must not fake a line.
    const message = kind === 'source' ? error.message : printable(error.message);
    throw new MultilineError(`${error.code}: ${message}\n${error.advice}`, { cause: error });
  }
}

async function readConfig(file: string, advice: string): Promise<object> {
  const { parseConfig } = await import('../connectors/runtime/config-file.ts');
  try {
    return parseConfig(textOf(readFileSync(expandHome(file))), process.env);
  } catch (error) {
    throw new UsageError(`cannot read the config file ${file}: ${asError(error).message}`, advice);
  }
}

/** Runs a connector, and meanwhile responds to the health check of the Docker image. */
export async function withHealthCheck(logger: Logger, work: () => Promise<void>): Promise<void> {
  const port = integer(HEALTH_PORT_ENV, 0, PORT_MAX)(process.env[HEALTH_PORT_ENV] || undefined);
  if (port === undefined) return work();
  const { serveLiveness } = await import('../connectors/runtime/endpoint.ts');
  // Connectors that share a network, or a container, all inherit the same port from the image.
  const close = await serveLiveness(port).catch((error: unknown) =>
    logger.warn({ error }, `Cannot serve the health check; give each connector its own ${HEALTH_PORT_ENV}`),
  );
  try {
    await work();
  } finally {
    close?.();
  }
}
