/**
 * APIs that the controller handles and that need no logic in the broker. Any broker accepts the client APIs
 * and forwards them. The inter-broker APIs are served only by the controller.
 */

import { AddRaftVoter } from '../../../protocol/messages/add-raft-voter.ts';
import { AdmitBroker } from '../../../protocol/messages/admit-broker.ts';
import { AllocateProducerIds } from '../../../protocol/messages/allocate-producer-ids.ts';
import { AlterClientQuotas } from '../../../protocol/messages/alter-client-quotas.ts';
import { AlterConfigs } from '../../../protocol/messages/alter-configs.ts';
import { AlterPartition } from '../../../protocol/messages/alter-partition.ts';
import { AlterPartitionReassignments } from '../../../protocol/messages/alter-partition-reassignments.ts';
import { AlterRemoteLog } from '../../../protocol/messages/alter-remote-log.ts';
import { AlterUserScramCredentials } from '../../../protocol/messages/alter-user-scram-credentials.ts';
import { BrokerHeartbeat } from '../../../protocol/messages/broker-heartbeat.ts';
import { BrokerRegistration } from '../../../protocol/messages/broker-registration.ts';
import {
  CancelClusterOperation,
  DescribeClusterOperation,
  StartClusterOperation,
} from '../../../protocol/messages/cluster-operations.ts';
import { CreatePartitions } from '../../../protocol/messages/create-partitions.ts';
import { ElectLeaders } from '../../../protocol/messages/elect-leaders.ts';
import { ListPartitionReassignments } from '../../../protocol/messages/list-partition-reassignments.ts';
import { RemoveRaftVoter } from '../../../protocol/messages/remove-raft-voter.ts';
import { UnregisterBroker } from '../../../protocol/messages/unregister-broker.ts';
import { controllerOnly, forwardedToController } from '../forward.ts';
export const createPartitions = forwardedToController(CreatePartitions);
export const alterClientQuotas = forwardedToController(AlterClientQuotas);
export const alterUserScramCredentials = forwardedToController(AlterUserScramCredentials);
export const alterConfigs = forwardedToController(AlterConfigs);
export const electLeaders = forwardedToController(ElectLeaders);
export const alterPartitionReassignments = forwardedToController(AlterPartitionReassignments);
export const listPartitionReassignments = forwardedToController(ListPartitionReassignments);

export const unregisterBroker = forwardedToController(UnregisterBroker);
export const admitBroker = forwardedToController(AdmitBroker);
export const startClusterOperation = forwardedToController(StartClusterOperation);
export const describeClusterOperation = forwardedToController(DescribeClusterOperation);
export const cancelClusterOperation = forwardedToController(CancelClusterOperation);
export const addRaftVoter = forwardedToController(AddRaftVoter);
export const removeRaftVoter = forwardedToController(RemoveRaftVoter);

export const alterPartition = controllerOnly(AlterPartition);
export const brokerRegistration = controllerOnly(BrokerRegistration);
export const brokerHeartbeat = controllerOnly(BrokerHeartbeat);
export const allocateProducerIds = controllerOnly(AllocateProducerIds);
export const alterRemoteLog = controllerOnly(AlterRemoteLog);
