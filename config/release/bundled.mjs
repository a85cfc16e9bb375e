/** Finds the third-party code in a bundle, and the license notices that must be distributed with it. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Has one list for each target, because the targets can be built separately. */
const LISTS = 'dist/bundled';
const NOTICES = join(import.meta.dirname, 'notices');

/** Code that a package has compiled in without declaring it. Only Zstandard reports its version. */
const EMBEDDED = {
  '@hpcc-js/wasm-zstd': [
    { name: 'zstd', version: '1.5.7', license: 'BSD-3-Clause', purl: 'pkg:github/facebook/zstd@v1.5.7' },
    { name: 'fzstd', license: 'MIT', purl: 'pkg:npm/fzstd' },
    { name: 'emscripten', license: 'MIT', purl: 'pkg:github/emscripten-core/emscripten' },
  ],
};

/** Returns the package URL, by which vulnerability scanners identify a package. */
export const purlOf = (name, version) => `pkg:npm/${name.replace('@', '%40')}@${version}`;

/** Returns the directory of the package that contains a file, or undefined for a file of our own. */
export const packageRootOf = (path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0];

/**
 * Records the packages in a target's esbuild metafile, and updates dist/licenses.txt.
 * @throws if a package has no license notice
 */
export function recordBundle(target, metafile) {
  mkdirSync(LISTS, { recursive: true });
  writeFileSync(join(LISTS, `${target}.json`), JSON.stringify(packagesOf(metafile)));
  writeFileSync('dist/licenses.txt', noticesText(bundledPackages()));
}

/** Returns the packages of all recorded targets. */
export const bundledPackages = () =>
  distinct(readdirSync(LISTS).flatMap((file) => JSON.parse(readFileSync(join(LISTS, file), 'utf8'))));

/** Returns the name, version, license, package URL and notice of each package in an esbuild metafile. */
export function packagesOf({ inputs }) {
  const directoriesByRoot = new Map();
  for (const path of Object.keys(inputs).sort()) {
    const root = packageRootOf(path);
    if (!root) continue;
    const directories = directoriesByRoot.get(root) ?? new Set([root]);
    // A subdirectory can have a license of its own.
    for (let at = dirname(path); at.length > root.length; at = dirname(at)) directories.add(at);
    directoriesByRoot.set(root, directories);
  }
  const packages = [...directoriesByRoot].flatMap(([root, directories]) => {
    const { name, version, license } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    const shipped = [...directories].map((each) =>
      textOf(each, (file) => /^(licen[cs]e|notice)/i.test(file)),
    );
    const notice = shipped.filter(Boolean).join('\n\n') || suppliedNotice(name);
    return [
      { name, version, license, purl: purlOf(name, version), notice },
      ...(EMBEDDED[name] ?? []).map((part) => ({ ...part, notice: suppliedNotice(part.name) })),
    ];
  });
  return distinct(packages);
}

/** Returns the contents of a licenses.txt. */
export const noticesText = (packages) =>
  packages
    .map(
      ({ name, version, license, notice }) =>
        `${version ? `${name} ${version}` : name} (${license})\n\n${notice}\n`,
    )
    .join(`\n${'-'.repeat(80)}\n\n`);

function suppliedNotice(name) {
  const file = `${name.replace('@', '').replace('/', '-')}.txt`;
  const notice = textOf(NOTICES, (each) => each === file);
  if (!notice)
    throw new Error(
      `${name} is bundled without a license notice; add its text as config/release/notices/${file}`,
    );
  return notice;
}

const textOf = (directory, isWanted) =>
  readdirSync(directory)
    .filter(isWanted)
    .map((file) => readFileSync(join(directory, file), 'utf8'))
    .join('\n')
    .trim();

/** Returns each package once, sorted. Bundles can use different parts of one package, so its longest notice is kept. */
function distinct(packages) {
  const byLength = packages.toSorted((a, b) => a.notice.length - b.notice.length);
  const byPurl = new Map(byLength.map((each) => [each.purl, each]));
  return [...byPurl.keys()].sort().map((purl) => byPurl.get(purl));
}
