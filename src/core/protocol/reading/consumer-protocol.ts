/**
 * The embedded consumer protocol of classic groups: each member sends a subscription when it joins, and the
 * group leader sends each an assignment. Brokers treat both as opaque bytes, except in groups that mix
 * classic and KIP-848 members.
 *
 * Each message starts with a version. Newer versions only append fields, so an unknown version is read as the
 * newest known one.
 */

import { compileKafka, type KafkaCode } from '../encoding/kafka-compiler.ts';
import { KafkaReader } from '../encoding/kafka-reader.ts';
import { KafkaWriter } from '../encoding/kafka-writer.ts';
import { ProtocolError } from '../errors/protocol-error.ts';
import { array, bytes, type Infer, int32, type Schema, string, struct } from '../schema.ts';

/** The `protocolType` of classic consumer groups. */
export const CONSUMER_PROTOCOL_TYPE = 'consumer';
const VERSION_MAX = 3;

const partitionsOfTopics = () => array(struct({ topic: string(), partitions: array(int32()) }));

const subscription = struct({
  topics: array(string()),
  userData: bytes().nullable(),
  /** The member's previous partitions, for sticky and cooperative assignors (KIP-429). */
  ownedPartitions: partitionsOfTopics().since(1),
  /** The generation in which the member owned `ownedPartitions`. */
  generationId: int32().since(2).default(-1),
  rackId: string().since(3).nullable(),
});
const assignment = struct({ assignedPartitions: partitionsOfTopics(), userData: bytes().nullable() });

export type ConsumerSubscription = Infer<typeof subscription>;
export type ConsumerAssignment = Infer<typeof assignment>;

const codes = (schema: Schema<unknown>, name: string): readonly KafkaCode[] =>
  Array.from({ length: VERSION_MAX + 1 }, (_, version) =>
    compileKafka(schema, name, { version, flexible: false }),
  );
const subscriptionCodes = codes(subscription, 'consumer subscription');
const assignmentCodes = codes(assignment, 'consumer assignment');

/**
 * Decodes the subscription that a member sent in JoinGroup. Like Kafka's coordinator, it requires only the fields of
 * version 0: kafka-go and NestJS send those, and label them as version 1.
 * @throws ProtocolError
 */
export function readSubscription(metadata: Uint8Array): ConsumerSubscription {
  for (let version = versionOf(new KafkaReader(metadata)); ; version--) {
    try {
      return read(subscriptionCodes, metadata, version) as ConsumerSubscription;
    } catch (error) {
      if (version === 0 || !(error instanceof ProtocolError)) throw error;
    }
  }
}

/** Returns the topics of a subscription, or undefined if the metadata is not one. Kafka accepts any bytes. */
export function topicsInSubscription(metadata: Uint8Array): string[] | undefined {
  try {
    return (read(subscriptionCodes, metadata, 0) as ConsumerSubscription).topics;
  } catch (error) {
    if (error instanceof ProtocolError) return undefined;
    throw error;
  }
}

/**
 * Decodes a member's assignment. A member that the group leader omitted gets zero bytes, which decode to no
 * partitions.
 * @throws ProtocolError
 */
export function readAssignment(metadata: Uint8Array): ConsumerAssignment {
  if (metadata.length === 0) return { assignedPartitions: [], userData: null };
  return read(assignmentCodes, metadata) as ConsumerAssignment;
}

/** Encodes an assignment in the same version as the member's subscription. */
export function writeAssignment(value: ConsumerAssignment, subscribedBy: Uint8Array): Uint8Array {
  const version = versionOf(new KafkaReader(subscribedBy));
  return write(assignmentCodes, value, version);
}

export function writeSubscription(value: ConsumerSubscription, version = VERSION_MAX): Uint8Array {
  return write(subscriptionCodes, value, version);
}

function read(versions: readonly KafkaCode[], metadata: Uint8Array, versionMax = VERSION_MAX): unknown {
  const reader = new KafkaReader(metadata);
  return codeOf(versions, Math.min(versionOf(reader), versionMax)).read(reader);
}

function write(versions: readonly KafkaCode[], value: unknown, version: number): Uint8Array {
  const writer = new KafkaWriter();
  writer.int16(version);
  codeOf(versions, version).write(writer, value);
  return writer.whole();
}

const versionOf = (reader: KafkaReader): number => Math.max(0, Math.min(reader.int16(), VERSION_MAX));
const codeOf = (versions: readonly KafkaCode[], version: number): KafkaCode => versions[version] as KafkaCode;
