/** A logger for those who configured none: warnings and errors go to the console, of Node.js or of a page. */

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
