/**
 * Generates docs/reference/client/ with TypeDoc, from the declarations in dist/declarations: an index for each module, and a
 * page for each export. TypeDoc requires the compiler API of TypeScript 6, so package.json installs that as
 * `typescript`, and `tsc` 7 as `@typescript/native`.
 */
import {
  Application,
  type Context,
  Converter,
  DeclarationReflection,
  type Reflection,
  ReflectionKind,
  TSConfigReader,
  type TypeDocOptions,
} from 'typedoc';
import type { PluginOptions } from 'typedoc-plugin-markdown';
import ts from 'typescript';

export const CLIENT_REFERENCE = 'docs/reference/client';

const OPTIONS: TypeDocOptions & PluginOptions = {
  name: 'Client API reference',
  entryPoints: [
    'client/node',
    'client/live/node',
    'integrations/react/index',
    'integrations/nest/index',
    'integrations/bullmq/index',
    'schemas/serdes/index',
    'connectors/sinks/index',
    'connectors/sources/index',
    'connectors/outbox/index',
    'streams/index',
    'app/index',
    'integrations/otel/index',
    'testing/index',
  ].map((name) => `dist/declarations/${name}.d.ts`),
  tsconfig: 'docs/generate/tsconfig.reference.json',
  plugin: ['typedoc-plugin-markdown'],
  router: 'member',
  indexFormat: 'table',
  readme: 'none',
  logLevel: 'Warn',
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  excludeProtected: true,
  hidePageHeader: true,
  useCodeBlocks: true,
  expandParameters: true,
  expandObjects: true,
  parametersFormat: 'table',
  propertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true, hideSources: true },
};

/** Writes the reference to a directory, and returns the names of the public declarations without a docstring. */
export async function writeClientReference(out: string): Promise<string[]> {
  const app = await Application.bootstrapWithPlugins({ ...OPTIONS, out }, [new TSConfigReader()]);
  // Classes such as `Admin` are exported only as types, so TypeDoc would list them among the option interfaces.
  app.converter.on(Converter.EVENT_CREATE_DECLARATION, (context, reflection) => {
    const isClass = context.getSymbolFromReflection(reflection)?.declarations?.some(ts.isClassDeclaration);
    if (isClass && reflection.kindOf(ReflectionKind.Interface)) reflection.kind = ReflectionKind.Class;
  });
  // Users see the members of an internal base class, such as `CoreAdmin`, as members of the subclass.
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, (context) => {
    for (const each of Object.values(context.project.reflections)) {
      if (!(each instanceof DeclarationReflection) || !extendsInternalClass(context, each)) continue;
      delete each.extendedTypes;
      for (const member of (each.children ?? []).flatMap((child) => [child, ...child.getAllSignatures()])) {
        delete member.inheritedFrom;
        delete member.overwrites;
      }
    }
  });
  app.converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => {
    for (const module of project.children ?? [])
      module.name = `odradek/${module.name}`
        .replace(/\/(client|node|connectors|integrations)/g, '')
        .replace('schemas/serdes', 'schema');
  });
  const project = await app.convert();
  if (project) await app.generateOutputs(project);
  if (!project || app.logger.hasErrors()) throw new Error('TypeDoc failed; run "make build" first');
  return Object.values(project.reflections)
    .filter(lacksDocstring)
    .map((each) => each.getFriendlyFullName());
}

function extendsInternalClass(context: Context, reflection: Reflection): boolean {
  const symbol = context.getSymbolFromReflection(reflection);
  if (!symbol || !reflection.kindOf(ReflectionKind.Class)) return false;
  const bases = context.programs[0]?.getTypeChecker().getDeclaredTypeOfSymbol(symbol).getBaseTypes() ?? [];
  return bases.some((base) =>
    base
      .getSymbol()
      ?.getJsDocTags()
      .some(({ name }) => name === 'internal'),
  );
}

function lacksDocstring(reflection: Reflection): boolean {
  if (!(reflection instanceof DeclarationReflection)) return false;
  if (reflection.kindOf([ReflectionKind.Constructor, ReflectionKind.Reference, ReflectionKind.TypeLiteral]))
    return false;
  // Inline fields need docstrings in a type alias such as `ProducerOptions`, but not in a method's signature or in
  // the patterns of a conditional type.
  const { parent } = reflection;
  const owner = parent?.kindOf(ReflectionKind.TypeLiteral) ? parent.parent : parent;
  if (!(owner instanceof DeclarationReflection) || owner.type?.type === 'conditional') return false;
  if (!owner.kindOf([ReflectionKind.Module, ReflectionKind.ClassOrInterface, ReflectionKind.TypeAlias]))
    return false;
  const signatures =
    reflection.type?.type === 'reflection'
      ? reflection.type.declaration.getAllSignatures()
      : reflection.getAllSignatures();
  return ![reflection, ...signatures].some((each) => each.hasComment());
}
