/**
 * Handles the calls about membership. A peer can ask whether it is a member, ask whether another process uses its
 * identity, or request to join. A server can request that a peer be added or removed. Most of these calls are also open
 * to peers that are not members. Registered by `agent/server/replicated-state.ts`.
 */

import { ApiError, type PeerIdString } from '@quorate/client/api'
import { type PeersSeen, peerOf, type Raft } from '@quorate/raft'
import type { OpResult } from '../../state/log/ops.ts'
import type { ClusterRules } from '../../state/policy/stored-policy.ts'
import { notInvited, type Trust } from '../access/trust.ts'
import { namesOf } from '../consensus/member-names.ts'
import type { JoinAnswer, Membership } from '../consensus/membership.ts'
import type { RaftConsensus } from '../consensus/raft-consensus.ts'
import type { Sessions } from '../network/sessions.ts'
import { nameOfPeer } from '../peer-names.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { MAX_DUPLICATES } from '../rpc/schemas.ts'

/** Time limit for the leader to confirm an answer about membership. */
const CONFIRM_TIMEOUT_MS = 2_000

/** The rules that decide which peers may join, whether as a server or as a client. */
export interface Admission {
  /** Returns whether this peer's `cluster.trusted_peers` allows a peer to join. */
  readonly isTrusted: (peer: PeerIdString) => boolean
  /** Tells which peers lack an invitation. If it is missing, the secret is enough to join. */
  readonly trust?: Pick<Trust, 'limitOf'>
  /** The name of this peer's datacenter. */
  readonly datacenter: string
  readonly rules?: () => ClusterRules | undefined
}

/** Returns why the policy forbids a peer to be a member with Kubo, or undefined if it allows that. */
export const kuboRefusal = (rules: ClusterRules | undefined, peer: PeerIdString): string | undefined =>
  rules?.isPrivate === true && !rules.kuboPeers.includes(peer)
    ? `the cluster is private, and the Kubo of ${peer} could give its content to strangers. Use the embedded IPFS node, or have an admin run: quorate-ctl policy set --admit-kubo ${peer}`
    : undefined

/**
 * Checks that a peer may join the cluster.
 *
 * @throws {ApiError} if the peer is not invited, is not trusted, is in another datacenter, or must not use Kubo
 */
export function checkApplicant(
  { isTrusted, trust, datacenter, rules }: Admission,
  self: PeerIdString,
  peer: PeerIdString,
  applicant: { readonly peername: string; readonly datacenter: string; readonly hasKubo?: boolean | undefined }
): void {
  if (trust?.limitOf(peer) === 'uninvited') throw new ApiError('bad-request', notInvited(peer))
  if (!isTrusted(peer)) {
    const reason = 'its cluster.trusted_peers does not name it'
    throw new ApiError('bad-request', `Peer ${nameOfPeer(self)} does not let ${peer} join: ${reason}`)
  }
  const { peername, datacenter: theirs } = applicant
  if (theirs !== datacenter) throw new ApiError('bad-request', wrongDatacenter(peername, theirs, datacenter))
  const refusal = applicant.hasKubo === true ? kuboRefusal(rules?.(), peer) : undefined
  if (refusal !== undefined) throw new ApiError('bad-request', refusal)
}

export const wrongDatacenter = (name: string, theirs: string, ours: string): string =>
  `member '${name}' part of wrong datacenter '${theirs}': this one is '${ours}'`

export interface IntroductionsComponents {
  readonly rpc: PeerRpc
  readonly raft: Raft<OpResult>
  readonly consensus: RaftConsensus
  readonly membership: Membership
  readonly sessions: Sessions
  readonly seen: PeersSeen
  readonly admission: Admission
  readonly isClient: (peer: PeerIdString) => boolean
}

/** Registers the handlers of the membership calls on a server. */
export function answerNonMembers(components: IntroductionsComponents, self: PeerIdString, clusterId: string): void {
  const { rpc, raft, consensus, membership, sessions, seen } = components

  rpc.handle(rpcMethods.peer.duplicates, async ({ session }, { peer }) => ({
    duplicates: (await sessions.duplicatesOf(peer, session)).slice(0, MAX_DUPLICATES)
  }))

  rpc.handle(rpcMethods.cluster.membership, async (request, { peer, signal }) => {
    const objection =
      request?.life === undefined || peerOf(request.name) !== peer
        ? undefined
        : seen.objection(request.name, { ...request.life, lastIndex: request.life.lastIndex })
    const confirmMs = CONFIRM_TIMEOUT_MS + consensus.slackMs()
    const confirmed =
      consensus.leader() !== undefined &&
      (await raft.readBarrier({ signal: AbortSignal.any([signal, AbortSignal.timeout(confirmMs)]) }).then(
        () => true,
        () => false
      ))
    const names = namesOf(raft.status().config, peer)
    const peers = membership.members()
    // A member publishes its addresses when it first takes part, so a record with addresses shows that it has been
    // active.
    const tookPart = seen.knowsPeer(peer) || peers.some(({ id, addresses }) => id === peer && addresses.length > 0)
    const client = components.isClient(peer)
    const founding = membership.founding()
    const answer = {
      clusterId,
      ...(founding && { founding }),
      confirmed,
      member: names.length > 0,
      names,
      client,
      tookPart,
      peers
    }
    return objection === undefined ? answer : { ...answer, objection }
  })

  rpc.handle(rpcMethods.cluster.join, async (request, { peer, signal }) => {
    checkApplicant(components.admission, self, peer, request)
    // The leader checks for a duplicate too, but only a peer that is connected to both processes can see one.
    await membership.refuseDuplicateIdentity({ peer, session: request.session })
    return await consensus.withLeader(
      'join',
      { signal },
      async (leader, signal): Promise<JoinAnswer> =>
        leader === self
          ? await membership.join({ ...request, peer }, { signal })
          : await rpc.call(leader, rpcMethods.consensus.join, { ...request, peer }, { signal })
    )
  })
  rpc.handle(rpcMethods.consensus.join, async (request, { signal }) => {
    checkApplicant(components.admission, self, request.peer, request)
    return await membership.join(request, { signal })
  })
  rpc.handle(rpcMethods.consensus.addPeer, ({ peer }, { signal }) => membership.addPeer(peer, { signal }))
  rpc.handle(rpcMethods.consensus.removePeer, ({ peer }, { signal }) => membership.removePeer(peer, { signal }))
}
