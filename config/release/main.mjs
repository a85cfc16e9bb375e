/** Writes the SBOM, the license notices and the checksums beside a tarball of the current build: `main.mjs TARBALL`. */
import { createHash } from 'node:crypto';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { sbomText } from './sbom.mjs';

const sha256Of = (file) => createHash('sha256').update(readFileSync(file)).digest('hex');

const [tarball] = process.argv.slice(2);
const beside = (suffix) => join(dirname(tarball), basename(tarball, '.tgz') + suffix);
const [sbom, notices, sums] = ['.cdx.json', '.licenses.txt', '.sha256'].map(beside);
writeFileSync(sbom, await sbomText(sha256Of(tarball)));
copyFileSync('dist/licenses.txt', notices);
writeFileSync(
  sums,
  [tarball, sbom, notices].map((file) => `${sha256Of(file)}  ${basename(file)}\n`).join(''),
);
console.log([tarball, sbom, notices, sums].join('\n'));
