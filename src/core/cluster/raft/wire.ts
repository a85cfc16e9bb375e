import { assert } from '../../platform/assert.ts';
import type { AnyApi, RequestOf, ResponseOf } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { AppendEntries } from '../../protocol/messages/append-entries.ts';
import { EndQuorumEpoch } from '../../protocol/messages/end-quorum-epoch.ts';
import { InstallSnapshot } from '../../protocol/messages/install-snapshot.ts';
import { QuorumHello } from '../../protocol/messages/quorum-hello.ts';
import { Vote } from '../../protocol/messages/vote.ts';
import type { ReplicaKey, Request, Response, Voter, VoterSet } from './types.ts';
import { decodeVoterSet, encodeVoterSet } from './voter-set.ts';

const NONE = new Uint8Array(0);

/** The APIs of the quorum, for the node to register. */
export const RAFT_APIS: readonly AnyApi[] = [
  Vote,
  AppendEntries,
  InstallSnapshot,
  EndQuorumEpoch,
  QuorumHello,
];

export interface WireRequest {
  readonly api: AnyApi;
  readonly body: unknown;
}

/** The sender's details that are added to each request. */
export interface Sender {
  readonly clusterId: string;
  readonly self: Voter;
  readonly incarnationId: string;
  /** The highest protocol version that this node supports. `featureLevel` is the cluster's feature level. */
  readonly catalogueVersion: number;
  readonly featureLevel: number;
}

/** Converts a core request to a protocol message. A snapshot request must already contain its chunk. */
export function toWire(request: Request, to: ReplicaKey, sender: Sender): WireRequest {
  const { clusterId, self, incarnationId, catalogueVersion, featureLevel } = sender;
  const target = { clusterId, voterId: to.id, voterDirectoryId: to.directoryId };
  switch (request.type) {
    case 'vote': {
      const body: RequestOf<typeof Vote> = {
        ...target,
        candidateId: self.id,
        candidateDirectoryId: self.directoryId,
        candidateEpoch: request.epoch,
        lastEpoch: request.lastEpoch,
        lastIndex: request.lastIndex,
        preVote: request.preVote,
        transfer: request.transfer,
        epochs: [...(request.epochs ?? [])],
        incarnationId,
      };
      return { api: Vote, body };
    }
    case 'append': {
      const body: RequestOf<typeof AppendEntries> = {
        clusterId,
        voterId: to.id,
        voterDirectoryId: to.directoryId,
        leaderId: self.id,
        leaderEpoch: request.epoch,
        prevIndex: request.prevIndex,
        prevEpoch: request.prevEpoch,
        commitIndex: request.commitIndex,
        epochs: [...(request.epochs ?? [])],
        entries: request.entries.map(({ epoch, payload, voterSet }) => ({
          epoch,
          payload,
          voterSet: voterSet ? encodeVoterSet(voterSet) : NONE,
        })),
      };
      return { api: AppendEntries, body };
    }
    case 'snapshot': {
      const { snapshot, position, chunk = new Uint8Array(0) } = request;
      const body: RequestOf<typeof InstallSnapshot> = {
        ...target,
        leaderId: self.id,
        leaderEpoch: request.epoch,
        lastIndex: snapshot.index,
        lastEpoch: snapshot.epoch,
        position,
        totalBytes: snapshot.sizeBytes,
        crc: snapshot.crc,
        chunk,
        voterSet: featureLevel >= FEATURE_LEVEL.voterSets ? encodeVoterSet(snapshot.voterSet) : NONE,
      };
      return { api: InstallSnapshot, body };
    }
    case 'endEpoch': {
      const body: RequestOf<typeof EndQuorumEpoch> = {
        ...target,
        leaderId: self.id,
        leaderEpoch: request.epoch,
      };
      return { api: EndQuorumEpoch, body };
    }
    case 'hello': {
      const body: RequestOf<typeof QuorumHello> = {
        clusterId,
        nodeId: self.id,
        directoryId: self.directoryId,
        observe: true,
        lastIndex: request.lastIndex,
        ...self.endpoint,
        incarnationId,
        catalogueVersion,
      };
      return { api: QuorumHello, body };
    }
  }
}

/** The fields that identify the target replica of a request. */
export interface TargetedBody {
  readonly clusterId: string;
  readonly voterId: number;
  readonly voterDirectoryId: string;
}

/**
 * Converts a protocol message to a core request. A leader sends only its node id, so its directory id is
 * looked up in the voter set.
 */
export function requestFromWire(
  api: AnyApi,
  body: unknown,
  voterSet: VoterSet,
): { readonly from: ReplicaKey; readonly request: Request } {
  if (api.key === Vote.key) return voteFromWire(body as RequestOf<typeof Vote>);
  const { leaderId, leaderEpoch } = body as RequestOf<typeof EndQuorumEpoch>;
  const from = voterSet.voters.find((voter) => voter.id === leaderId) ?? { id: leaderId, directoryId: '' };
  switch (api.key) {
    case AppendEntries.key:
      return { from, request: appendFromWire(body as RequestOf<typeof AppendEntries>) };
    case InstallSnapshot.key:
      return { from, request: snapshotFromWire(body as RequestOf<typeof InstallSnapshot>, voterSet) };
    default:
      assert(api.key === EndQuorumEpoch.key, 'only the APIs of the quorum are routed to Raft', {
        api: api.name,
      });
      return { from, request: { type: 'endEpoch', epoch: leaderEpoch } };
  }
}

function voteFromWire(body: RequestOf<typeof Vote>): {
  readonly from: ReplicaKey;
  readonly request: Request;
} {
  return {
    from: { id: body.candidateId, directoryId: body.candidateDirectoryId },
    request: {
      type: 'vote',
      preVote: body.preVote,
      epoch: body.candidateEpoch,
      lastIndex: body.lastIndex,
      lastEpoch: body.lastEpoch,
      transfer: body.transfer,
      epochs: body.epochs,
    },
  };
}

function appendFromWire(body: RequestOf<typeof AppendEntries>): Request {
  if (body.entries.some(({ epoch }, at) => epoch < (body.entries[at - 1]?.epoch ?? body.prevEpoch)))
    throw new KafkaError('INVALID_REQUEST', 'the epochs of the entries must not decrease');
  return {
    type: 'append',
    epoch: body.leaderEpoch,
    prevIndex: body.prevIndex,
    prevEpoch: body.prevEpoch,
    // Copy each payload. A view into the request's buffer would keep that whole buffer in memory for as long
    // as the entry stays in the log.
    entries: body.entries.map(({ epoch, payload, voterSet }, at) => {
      const entry = { index: body.prevIndex + 1 + at, epoch, payload: payload.slice() };
      return voterSet.length > 0 ? { ...entry, voterSet: decodeVoterSet(voterSet) } : entry;
    }),
    commitIndex: body.commitIndex,
    epochs: body.epochs,
  };
}

function snapshotFromWire(body: RequestOf<typeof InstallSnapshot>, known: VoterSet): Request {
  return {
    type: 'snapshot',
    epoch: body.leaderEpoch,
    snapshot: {
      index: body.lastIndex,
      epoch: body.lastEpoch,
      sizeBytes: body.totalBytes,
      crc: body.crc,
      // Below `FEATURE_LEVEL.voterSets` the message has no voter set. Voters cannot change at those levels,
      // so the known set is used.
      voterSet: body.voterSet.length > 0 ? decodeVoterSet(body.voterSet) : known,
    },
    position: body.position,
    lengthBytes: body.chunk.length,
    chunk: body.chunk.slice(),
  };
}

/** Converts a core response to a protocol message. */
export function responseToWire(response: Response): unknown {
  assert(response.type !== 'hello', 'RaftNode builds a hello response, which includes cluster details');
  switch (response.type) {
    case 'vote': {
      const { epoch, granted, isUnconfirmed = false } = response;
      const body: ResponseOf<typeof Vote> = {
        errorCode: 0,
        epoch,
        leaderId: -1,
        voteGranted: granted,
        isUnconfirmed,
      };
      return body;
    }
    case 'append': {
      const { epoch, success, matchIndex, conflictIndex, conflictEpoch } = response;
      const body: ResponseOf<typeof AppendEntries> = {
        errorCode: 0,
        epoch,
        success,
        matchIndex,
        conflictIndex,
        conflictEpoch,
      };
      return body;
    }
    case 'snapshot': {
      const { epoch, nextPosition, installed } = response;
      const body: ResponseOf<typeof InstallSnapshot> = { errorCode: 0, epoch, nextPosition, installed };
      return body;
    }
    case 'endEpoch': {
      const body: ResponseOf<typeof EndQuorumEpoch> = { errorCode: 0, epoch: response.epoch };
      return body;
    }
  }
}

/** Converts a successful protocol response to a core response. */
export function responseFromWire(request: Request, wire: unknown): Response {
  switch (request.type) {
    case 'vote': {
      const body = wire as ResponseOf<typeof Vote>;
      return {
        type: 'vote',
        epoch: body.epoch,
        granted: body.voteGranted,
        isUnconfirmed: body.isUnconfirmed,
      };
    }
    case 'append': {
      const body = wire as ResponseOf<typeof AppendEntries>;
      const { epoch, success, matchIndex, conflictIndex, conflictEpoch } = body;
      return { type: 'append', epoch, success, matchIndex, conflictIndex, conflictEpoch };
    }
    case 'snapshot': {
      const body = wire as ResponseOf<typeof InstallSnapshot>;
      const { epoch, nextPosition, installed } = body;
      return { type: 'snapshot', epoch, nextPosition, installed };
    }
    case 'endEpoch':
      return { type: 'endEpoch', epoch: (wire as ResponseOf<typeof EndQuorumEpoch>).epoch };
    case 'hello': {
      const body = wire as ResponseOf<typeof QuorumHello>;
      return { type: 'hello', epoch: body.epoch, leaderId: body.leaderId < 0 ? undefined : body.leaderId };
    }
  }
}

type WireVoter = ResponseOf<typeof QuorumHello>['voters'][number];

export const voterToWire = ({ id, directoryId, endpoint }: Voter): WireVoter => ({
  id,
  directoryId,
  host: endpoint?.host ?? '',
  port: endpoint?.port ?? 0,
});

export const voterFromWire = ({ id, directoryId, host, port }: WireVoter): Voter =>
  host === '' ? { id, directoryId } : { id, directoryId, endpoint: { host, port } };

/** Returns the voters listed in a `QuorumHello` (leader discovery) response. */
export const reportedVoters = (wire: unknown): Voter[] =>
  (wire as ResponseOf<typeof QuorumHello>).voters.map(voterFromWire);
