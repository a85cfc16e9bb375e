import { existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { DIRECTORY_MODE } from '../../core/platform/disk/file-modes.ts';

/**
 * Creates a directory and its parents. The recursive `mkdir` of Node.js hangs on file systems that do not
 * allow new directories, such as `/proc`.
 */
export function makeDirectory(path: string): void {
  if (existsSync(path)) return;
  makeDirectory(dirname(path));
  mkdirSync(path, DIRECTORY_MODE);
}
