import { existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { DIRECTORY_MODE } from '../../platform/disk/file-modes.ts';

/**
 * Makes a folder and its parents. The recursive `mkdir` of Node.js never returns on a file system that takes
 * no folders, such as `/proc`.
 */
export function makeDirectory(path: string): void {
  if (existsSync(path)) return;
  makeDirectory(dirname(path));
  mkdirSync(path, DIRECTORY_MODE);
}
