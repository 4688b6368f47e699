/**
 * Answers the calls that clients make to a server. The server lets clients join, reads and changes the pinset on their
 * behalf, and streams to each client the changes that concern it. Clients need this because they neither take part in
 * consensus nor store the pinset.
 *
 * The client's side is in `remote-pins.ts` and `follower.ts`.
 */

import { errorCode } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import type { ClusterPeer, Servers, Trash } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { spendOnServer } from '../cluster/access/cluster-tokens.ts'
import type { Trust } from '../cluster/access/trust.ts'
import { namesOf } from '../cluster/consensus/member-names.ts'
import type { Membership } from '../cluster/consensus/membership.ts'
import type { RaftConsensus } from '../cluster/consensus/raft-consensus.ts'
import { isInviteOnlyIn } from '../cluster/members/admissions.ts'
import { type Admission, checkApplicant } from '../cluster/members/introductions.ts'
import { nameOfPeer } from '../cluster/peer-names.ts'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { LocalPins } from '../pins/requests/local-pins.ts'
import type { PeerRecord } from '../state/access/peer-record.ts'
import type { OpResult } from '../state/log/ops.ts'
import { UPLOAD } from '../state/pins/claims.ts'
import { decodePin, encodePin, readPinHead } from '../state/pins/pin-codec.ts'
import type { PinsetState } from '../state/pinset-state.ts'
import { CATCH_UP_MS, type ClientChecks, collectWarnings } from './client-checks.ts'
import { ClientView } from './client-view.ts'
import { createFollow, type FollowComponents } from './follow-stream.ts'
import { answer } from './relay.ts'
import { StoringJoins } from './storing-joins.ts'

export interface AnswerClientsComponents extends FollowComponents {
  readonly rpc: PeerRpc
  readonly raft: Raft<OpResult>
  readonly consensus: RaftConsensus
  readonly membership: Pick<Membership, 'refuseDuplicateIdentity'>
  readonly servers: Servers
  readonly pins: LocalPins
  readonly trash: Trash
  readonly state: FollowComponents['state'] & Pick<PinsetState, 'pages'>
  /** The operations of this server, the same ones that its REST API calls. */
  readonly peer: Pick<ClusterPeer, 'health' | 'peers'>
  readonly admission: Admission
  readonly trust: Pick<Trust, 'rightsOf'>
}

/**
 * Registers the handlers for all calls of clients, except the calls that belong to a feature.
 *
 * @param self - the peer ID of this server
 */
export function answerClients(components: AnswerClientsComponents, self: PeerIdString, checks: ClientChecks): void {
  answerJoins(components, self, checks)
  answerFollows(components, checks)
  answerPins(components, checks)
  answerTokens(components)
  const { rpc, pins, trash, servers, peer } = components
  answer(rpcMethods.claims, pins, checks)
  answer(rpcMethods.fences, pins.fences!, checks)
  answer(rpcMethods.trash, trash, checks)
  answer(rpcMethods.servers, servers, rpc)
  answer(rpcMethods.placement, peer.peers, rpc)
  rpc.handle(rpcMethods.health.report, async ({ metric }, { signal }) => {
    const { alerts, names, metrics } = await peer.health.report(metric, { signal })
    return { alerts: [...alerts], names: [...names], metrics: [...metrics] }
  })
}

/** Registers the handler that admits a client and opens its write session. */
function answerJoins(components: AnswerClientsComponents, self: PeerIdString, { caughtUp }: ClientChecks): void {
  const { rpc, raft, consensus, records, trust } = components
  const storingJoins = new StoringJoins()
  rpc.handle(rpcMethods.cluster.joinClient, async (request, { peer, signal }) => {
    const { peername, addresses, process, returns } = request
    await caughtUp(0, signal)
    checkApplicant(components.admission, self, peer, request)
    await components.membership.refuseDuplicateIdentity({ peer, session: process })
    // If there is no majority, this fails before the client times out, with an error that names the missing peers.
    await consensus.withLeader('open a session', { signal }, (_leader, signal) => raft.readBarrier({ signal }))
    if (namesOf(raft.status().config, peer).length > 0) {
      const advice = 'Remove it first: quorate-ctl peers rm'
      throw new ApiError(
        'bad-request',
        `${nameOfPeer(peer)} is a server of this cluster, and cannot be a client too. ${advice}`
      )
    }
    if (returns && records.get(peer)?.session === undefined) {
      const message = `${nameOfPeer(peer)} was removed from the cluster: start it with --bootstrap to join again`
      throw new ApiError('bad-request', message)
    }
    // For 0.26.0: its clients do not say whether they use Kubo, and do not obey the policy.
    const isNewAndOld = request.hasKubo === undefined && records.get(peer)?.session === undefined
    if (isNewAndOld && components.admission.rules?.()?.isPrivate === true)
      throw new ApiError('bad-request', `the cluster is private, so ${peername} must be upgraded before it can join`)
    const holdsPins = request.holdsPins ? {} : { holdsPins: false as const }
    // Check a second time, because before the read barrier this server may not have known that the peer was removed.
    checkApplicant(components.admission, self, peer, request)
    const admitted = isInviteOnlyIn(records) && records.get(peer) !== undefined ? { admitted: true as const } : {}
    const record: PeerRecord = { peerId: peer, peername, addresses, ...holdsPins, ...admitted }
    const rights = trust.rightsOf(peer)
    if (rights === undefined || rights === 'full') {
      if (request.onlyStores !== true) return { session: await consensus.joinClient(record, { signal }) }
      const advice = `On a member, run: quorate-ctl peers invite --store-only --peer ${peer}`
      throw new ApiError(
        'bad-request',
        `cluster.role of ${peer} is "storing", but it was not admitted as that. ${advice}`
      )
    }
    const next = storingJoins.next({ ...record, storing: rights }, records.list())
    return { session: typeof next === 'number' ? next : await consensus.joinClient(next, { signal }) }
  })
}

/** Registers the two streams of changes: one for the pins that a client holds, and one for all pins. */
function answerFollows(components: AnswerClientsComponents, { caughtUp }: ClientChecks): void {
  const { rpc, raft, consensus } = components
  const followOwn = createFollow(components, 'own')
  rpc.handleStream(
    rpcMethods.cluster.follow,
    async function* ({ after }, context) {
      await caughtUp(after ?? 0, context.signal)
      yield* followOwn(after, context)
    },
    0
  )
  const followAll = createFollow(components, 'all')
  rpc.handleStream(
    rpcMethods.pins.changes,
    async function* ({ after }, context) {
      await caughtUp(0, context.signal)
      // The index was supplied by a caller that reads events. If it is still ahead of the log after a read barrier, it
      // belongs to another cluster, and the caller has to read all pins again.
      const isAhead = (): boolean => after !== undefined && after > raft.status().appliedIndex
      if (isAhead())
        await consensus.readBarrier({ signal: AbortSignal.any([context.signal, AbortSignal.timeout(CATCH_UP_MS)]) })
      yield* followAll(isAhead() ? undefined : after, context)
    },
    0
  )
}

/** Registers the handlers that let clients read and change the pinset. */
function answerPins(components: AnswerClientsComponents, checks: ClientChecks): void {
  const { pins } = components
  const { handle, handleStream, withIndex } = checks
  handle(rpcMethods.pins.get, async ({ cid, lineage }, context) => {
    const { peer } = context
    const view = new ClientView(components, context)
    // A storing member must not learn the roots of trees that it does not hold.
    const isStoring = components.records.get(peer)?.storing !== undefined
    const { pin, kept, latest, versionAtMs } = await components.trash.lookUp(cid, { lineage })
    const more = {
      kept,
      versionAtMs,
      ...(latest && (!isStoring || view.holds(latest)) && { latest: encodePin(view.shown(latest)) })
    }
    if (pin === undefined) return more
    const shown = await pins.listed(cid)
    const [record, listed] = [encodePin(view.shown(pin)), shown && encodePin(view.shown(shown))]
    if (listed === undefined) return { pin: record, ...more, isHidden: true }
    return { pin: record, ...more, ...(Buffer.compare(record, listed) !== 0 && { listed }) }
  })
  handleStream(rpcMethods.pins.replacements, async function* (_request, context) {
    const { peer, signal } = context
    const view = new ClientView(components, context)
    const isSeen = async (cid: string): Promise<boolean> => {
      const pin = await pins.get(cid)
      return pin !== undefined && view.sees(pin)
    }
    // A storing member must not learn the names of owners.
    const isStoring = components.records.get(peer)?.storing !== undefined
    for await (const page of pins.replacements({ signal }))
      for (const row of page.filter(({ owner }) => !isStoring || owner === ''))
        if (!view.hidesPrivate || ((await isSeen(row.cid)) && (await isSeen(row.successor)))) yield row
  })
  handleStream(rpcMethods.pins.list, async function* ({ own, last }, context) {
    const { peer, signal } = context
    const id = Buffer.from(peer)
    const view = new ClientView(components, context)
    const isFiltered = own ? view.skipsPrivate : view.hidesPrivate
    const isListed = (pin: Pin): boolean => (own ? view.holds(pin) : view.sees(pin))
    for await (const page of components.state.pages({ signal, after: last }))
      for (const { record } of page)
        if (isFiltered ? isListed(decodePin(record).pin) : !own || readPinHead(record, id).isHeld) yield record
  })
  handle(rpcMethods.pins.refresh, async ({ consistency, tokenId }, { signal }) => {
    const stale = await pins.refresh(consistency, { signal })
    const isRevoked = tokenId !== undefined && !stale && !components.state.tokens().has(tokenId)
    return withIndex({ stale, ...(isRevoked && { isRevoked }) })
  })
  handle(rpcMethods.pins.scan, async ({ query }, context) => {
    const view = new ClientView(components, context)
    for (let { after } = query; ; ) {
      const { pins: found, next } = await pins.scan(
        { ...query, after, statuses: undefined },
        { signal: context.signal }
      )
      const seen = found.filter((pin) => view.sees(pin))
      if (!view.hidesPrivate || next === undefined) return { pins: seen.map(encodePin), next }
      // The place at which the search continues must not be the CID of a hidden pin.
      if (seen.length > 0) return { pins: seen.map(encodePin), next: seen.at(-1)!.cid }
      after = next
    }
  })
  handle(rpcMethods.pins.plan, async ({ options }, { peer, signal }) => {
    const { replicationFactorMin, replicationFactorMax, allocations } = await pins.plan(options, { receiver: peer })
    return {
      replicationFactorMin,
      replicationFactorMax,
      allocations: [...allocations],
      fence: await pins.fences?.next({ signal })
    }
  })
  handle(rpcMethods.pins.pin, async ({ cid, options, stamp, again, by, ...request }, { peer, signal }) => {
    const { warnings, warn } = collectWarnings()
    const { replaces, stated, upload } = request
    const pin = await pins.pin(cid, options, {
      signal,
      stamp,
      replaces,
      stated,
      upload,
      warn,
      by: by ?? `peer ${nameOfPeer(peer)}`
    })
    const stored = again ? await pins.get(cid) : undefined
    return withIndex({ pin: encodePin(stored ?? pin), warnings })
  })
  handle(rpcMethods.pins.pinMany, async ({ requests, isUpload, upload, stamp }, { signal }) => {
    const { warnings, warn } = collectWarnings()
    const results = await pins.pinMany(requests, { signal, stamp, upload, warn, ...(isUpload && { claimant: UPLOAD }) })
    const refusals = results.flatMap((error, at) =>
      error === undefined ? [] : [{ at, code: String(errorCode(error) ?? ''), message: error.message }]
    )
    return withIndex({ refusals, warnings })
  })
  handle(rpcMethods.pins.attempt, async ({ cid, id, options, stamp }, { signal }) =>
    withIndex({ isMade: await pins.attempt({ cid, id, options }, { signal, stamp }) })
  )
  handle(rpcMethods.pins.unpin, async ({ cid, stamp, by, isUpload }, { peer, signal }) => {
    const call = { signal, stamp, by: by ?? `peer ${nameOfPeer(peer)}` }
    const pin = await pins.unpin(cid, isUpload ? { ...call, claimant: UPLOAD } : call)
    return withIndex({ pin: encodePin(pin) })
  })
}

/** Registers the handlers that let clients create, use and revoke access tokens. */
function answerTokens({ rpc, consensus, state }: AnswerClientsComponents): void {
  const [create, revoke] = [consensus.createToken.bind(consensus), consensus.revokeToken.bind(consensus)]
  const spend = spendOnServer.bind(undefined, { tokens: () => state.tokens(), consensus })
  answer(rpcMethods.tokens, { create, createLimited: create, revoke, spend }, rpc)
}
