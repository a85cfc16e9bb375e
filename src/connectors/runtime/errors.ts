import { asError } from '../../core/platform/as-error.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { registerTwin } from '../../core/platform/process/twin-classes.ts';
import { withoutPasswords } from '../../core/platform/text/passwords.ts';

/** The errors that stop a connector. */

/** A fatal error that stops a connector. `cause` holds the underlying error, if there is one. */
export class ConnectorError<Code extends string = string> extends Error {
  /** The name of the class. */
  override readonly name: string = 'ConnectorError';
  /** A stable identifier of the failure. Match on this, not on the message. */
  readonly code: Code;
  /** The suggested remedy, suitable for showing to an operator. */
  readonly advice: string;

  /** Creates an error with a code and its remedy. */
  constructor(code: Code, message: string, advice: string, options: ErrorOptions = {}) {
    super(withoutPasswords(message), options);
    this.code = code;
    this.advice = advice;
  }
}
registerTwin('ConnectorError', ConnectorError);

export const SETUP_ADVICE = {
  INVALID_CONFIG: 'Correct the configuration keys that the message names.',
  MISSING_PACKAGE: 'Install the package that the message names in the same project as odradek.',
};

/** An error of the code that connectors share. Sinks and sources rethrow it as a `SinkError` or `SourceError`. */
export class SetupError extends ConnectorError<keyof typeof SETUP_ADVICE> {
  constructor(code: keyof typeof SETUP_ADVICE, message: string, options?: ErrorOptions) {
    super(code, message, SETUP_ADVICE[code], options);
  }
}
registerTwin('SetupError', SetupError);

/**
 * Returns the error to throw if the import of a client library fails: `MISSING_PACKAGE`, or else the cause. Each import
 * of such an optional peer has its own `try` block, because a bundler otherwise fails if the package is not installed.
 */
export function peerImportError(name: string, cause: unknown): unknown {
  const remedy = remedyFor(name, asError(cause));
  if (!remedy) return cause;
  return new SetupError('MISSING_PACKAGE', `this connector needs the package ${name}: ${remedy}`, { cause });
}

function remedyFor(name: string, { code, message }: Error & { readonly code?: unknown }): string | undefined {
  // The code differs between `import` and `require`, and the error of a Vite bundle has none.
  if (/^(ERR_)?MODULE_NOT_FOUND$/.test(`${code}`) || message.startsWith('Could not resolve "'))
    return `npm install ${name}`;
  // esbuild cannot convert a CommonJS package's `require` of a built-in module into an import.
  if (message.startsWith('Dynamic require of "'))
    return 'it fails in this ES module bundle, so mark it as external or bundle as CommonJS';
  return undefined;
}

/** Reports the failure of a running connector, because an application need not await `done`. */
export function logFailure(done: Promise<void>, logger: Logger, fields: object, message: string): void {
  done.catch((error: unknown) => {
    const { code, advice, message: reason } = Object(error);
    // The application has closed the client itself.
    if (code !== 'CLOSED') logger.error({ ...fields, code, reason, advice }, message);
  });
}
