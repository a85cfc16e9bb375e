import type { Rejection } from '../api.ts';
import { array, int8, int16, int32, string, struct } from '../schema.ts';

/** The response schema shared by AlterConfigs and IncrementalAlterConfigs, with one result per resource. */
export const alteredResources = () =>
  struct({
    throttleTimeMs: int32(),
    responses: array(
      struct({
        errorCode: int16(),
        errorMessage: string().nullable(),
        resourceType: int8(),
        resourceName: string(),
      }),
    ),
  });

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

export const rejectResources = (
  { resources }: { readonly resources: readonly Resource[] },
  { code, message }: Rejection,
) => ({
  throttleTimeMs: 0,
  responses: resources.map(({ resourceType, resourceName }) => ({
    errorCode: code,
    errorMessage: message,
    resourceType,
    resourceName,
  })),
});
