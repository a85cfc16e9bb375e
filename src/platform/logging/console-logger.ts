/** The default logger. It prints warnings and errors to the console, in Node.js or in a browser. */

import type { Logger } from '../ports.ts';

export const consoleLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: (fields, message) => console.warn(...lineOf(fields, message)),
  error: (fields, message) => console.error(...lineOf(fields, message)),
  child: () => consoleLogger,
};

const lineOf = (fields: object, message: string): unknown[] =>
  Object.keys(fields).length === 0 ? [`odradek: ${message}`] : [`odradek: ${message}`, fields];
