import { readFileSync } from 'node:fs';
import { JsonStrictValidator } from '@cyclonedx/cyclonedx-library/Validation';
import { bundledPackages, purlOf } from './bundled.mjs';

const SPEC_VERSION = '1.6';

/**
 * Returns the CycloneDX document of the current build. `npm sbom` cannot write it, because npm sees the bundled
 * packages as development dependencies. It has no timestamp, so that a commit always gives the same file.
 * @throws if the document does not match the CycloneDX schema
 */
export async function sbomText(tarballSha256) {
  const { '': own, ...locked } = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages;
  const installed = Object.entries(locked)
    .filter(([, { dev }]) => !dev)
    .map(([path, entry]) => ({ name: path.split('node_modules/').at(-1), ...entry }));

  // A package can be both bundled and installed.
  const components = new Map();
  for (const [delivery, packages] of Object.entries({ bundled: bundledPackages(), installed }))
    for (const component of packages.map(componentOf)) {
      const { properties = [] } = components.get(component.purl) ?? {};
      properties.push({ name: 'odradek:delivery', value: delivery });
      components.set(component.purl, { ...component, properties });
    }

  const root = {
    ...componentOf(own),
    type: 'application',
    hashes: [{ alg: 'SHA-256', content: tarballSha256 }],
  };
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: SPEC_VERSION,
    version: 1,
    // A package URL would claim that a registry has the package.
    metadata: { component: { ...root, 'bom-ref': own.name, purl: undefined } },
    components: [...components.values()],
    dependencies: [{ ref: own.name, dependsOn: [...components.keys()] }],
  };
  const text = `${JSON.stringify(document, null, 2)}\n`;
  const errors = await new JsonStrictValidator(SPEC_VERSION).validate(text);
  if (errors) throw new Error(`the SBOM is not valid CycloneDX: ${JSON.stringify(errors, null, 2)}`);
  return text;
}

function componentOf({ name, version, license, optional, purl = purlOf(name, version) }) {
  return {
    type: 'library',
    'bom-ref': purl,
    name,
    version,
    scope: optional ? 'optional' : 'required',
    licenses: [/ (AND|OR|WITH) /.test(license) ? { expression: license } : { license: { id: license } }],
    purl,
  };
}
