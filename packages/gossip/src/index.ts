/**
 * Lists the members of a group of libp2p peers, and detects those that have failed or left.
 *
 * @packageDocumentation
 */

export type {
  Gossip,
  GossipInit,
  GossipLogger,
  JoinFailure,
  JoinResult,
  Member,
  MemberListener,
  MemberRole,
  MemberStatus,
  SelfDescription
} from './api.ts'
export { GossipInputError } from './errors.ts'
export { GOSSIP_PROTOCOL, openGossip } from './gossip.ts'
