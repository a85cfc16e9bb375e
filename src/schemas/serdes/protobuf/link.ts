import { create, createFileRegistry, type FileRegistry } from '@bufbuild/protobuf';
import { type FileDescriptorProto, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';

/**
 * Builds a type registry from .proto file descriptors and their transitive imports. The files are sorted into
 * dependency order here, because `@bufbuild/protobuf` gets the order wrong if a file is imported along two
 * paths.
 */
export function linked(
  roots: Iterable<FileDescriptorProto>,
  resolve: (path: string) => FileDescriptorProto | undefined,
): FileRegistry {
  const visited = new Set<string>();
  const file: FileDescriptorProto[] = [];
  const visit = (proto: FileDescriptorProto): void => {
    if (visited.has(proto.name)) return;
    visited.add(proto.name);
    // Skip imports that cannot be resolved, which is harmless if they only define options. If a needed type
    // is missing, linking fails with an error that names the type.
    const imports = proto.dependency.flatMap((path) => resolve(path) ?? []);
    imports.forEach(visit);
    const isComplete = imports.length === proto.dependency.length;
    file.push(isComplete ? proto : Object.assign(proto, { dependency: imports.map(({ name }) => name) }));
  };
  for (const root of roots) visit(root);
  return createFileRegistry(create(FileDescriptorSetSchema, { file }));
}
