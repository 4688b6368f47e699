/** Formats the plan that `quorate-service migrate` prints before it changes anything. */

import type { PeerIdString, PeerInfo } from '@quorate/client/api'
import { labelOf } from '../../../node/data-folder/migration-file.ts'
import type { NewFolder } from './new-folder.ts'
import type { OldFolder } from './old-folder.ts'
import type { Difference, PinSurvey, Sample } from './old-peer.ts'
import { idsOf, type Roles } from './roles.ts'

export interface Plan {
  readonly old: OldFolder
  readonly target: NewFolder
  readonly roles: Roles
  /** The peers that the old peer lists. Undefined if the old peer was not asked. */
  readonly listed: readonly PeerInfo[] | undefined
  readonly survey: PinSurvey
  /** How the pinset of each other peer differs. A string gives the reason why the pinsets were not compared. */
  readonly differences: ReadonlyMap<PeerIdString, Difference> | string
}

const ROLE_WORDS = { server: 'a server', client: 'a client', follower: 'a member that only stores' } as const

const some = ({ count, examples }: Sample): string =>
  `${count} (${examples.join(', ')}${count > examples.length ? ', …' : ''})`

/** Shortens an error message and removes control characters, because the text comes from another peer. */
const oneLine = (text: string): string => text.replace(/\p{Cc}+/gu, ' ').slice(0, 200)

export function describePlan(plan: Plan): string {
  const { old, target, roles, survey } = plan
  const { ipfsConnector } = old.config
  const lines = [
    `Peer ${labelOf({ id: old.identity.peerId.toString(), name: old.config.cluster.peername })} becomes ${ROLE_WORDS[roles.own]}.`,
    `  From:  ${old.path} (${old.consensus}), whose files stay as they are`,
    `  To:    ${target.path}, with the same ID, secret and ports`,
    ...(ipfsConnector.kind === 'ipfshttp'
      ? [`  Kubo:  ${ipfsConnector.nodeMultiaddress}, which keeps its content`]
      : []),
    roles.own === 'follower'
      ? `  Joins: ${roles.trusted.join(', ')}. The pins of a follower are not taken`
      : `  Pins:  ${survey.count}, with their options and allocations`,
    ...(roles.own === 'follower' ? [] : ['', ...describePeers(plan), '', ...describeDifferences(plan)])
  ]
  const notes = [...target.notes]
  // IPFS Cluster reuses one object when it decodes the pins of its log, so a pin can inherit the expiry of an earlier
  // one (see `state/pins/pin-codec.ts`).
  if (old.consensus === 'raft' && survey.expiring.count > 0)
    notes.push(
      `pins that expire: ${some(survey.expiring)}. In raft mode, IPFS Cluster can give a pin the expiry of another one. Check them`
    )
  return [...lines, ...(notes.length > 0 ? [''] : []), ...notes.map((note) => `Note: ${note}`), ''].join('\n')
}

function describePeers({ roles, listed, survey }: Plan): string[] {
  const lines = roles.peers.map((peer) => {
    const isDown = listed !== undefined && !listed.some(({ id, error }) => id === peer.id && error === '')
    const allocated = survey.holders.get(peer.id) ?? 0
    return `  ${peer.role.padEnd(8)}  ${labelOf(peer)}${allocated > 0 ? `, allocated ${allocated} pins` : ''}${isDown ? ', DOES NOT ANSWER' : ''}`
  })
  return [
    'Peers (--servers chooses other servers):',
    ...lines,
    'No copy is moved or removed until all of them have joined, or you run `quorate-service migrate finish`.',
    ...(roles.trusted.includes('*') ? [] : ['Followers will only store, and further peers need an invitation.'])
  ]
}

function describeDifferences({ roles, differences }: Plan): string[] {
  const rule =
    'Each trusted peer adds its pins when it joins. A pin that any of them has is kept, and of two pins of one CID the newer one.'
  if (typeof differences === 'string') return [`The pinsets were not compared: ${oneLine(differences)}.`, rule]
  const lines = roles.peers.flatMap((peer) => {
    const difference = differences.get(peer.id)
    if (difference === undefined) return []
    const { lacks, extra, error } = difference
    const fate = peer.role === 'follower' ? 'which are not taken from a follower' : 'which are kept'
    const parts = [
      ...(lacks.count > 0 ? [`lacks ${some(lacks)}`] : []),
      ...(extra.count > 0 ? [`also has ${some(extra)}, ${fate}`] : [])
    ]
    return [
      `  ${labelOf(peer)}: ${error === undefined ? parts.join('; ') || 'the same CIDs' : `unknown: ${oneLine(error)}`}`
    ]
  })
  return [...(lines.length > 0 ? ['Pinsets, compared with that of this peer:', ...lines] : []), rule]
}

/**
 * Describes what the operator must do after the folder is written.
 *
 * @param start - the command that starts the new peer
 */
export function describeNextSteps({ peers, trusted, own }: Roles, start: string): string {
  const option = (role: string): string => {
    const ids = idsOf({ peers }, role)
    return ids.length === 0 ? '' : ` --${role}s ${ids.join()}`
  }
  const switchOver = `Stop IPFS Cluster, leave Kubo running, and start this, without --bootstrap: ${start}`
  if (own === 'follower') return `${switchOver}\n`
  const steps = [
    ...(peers.some(({ role }, at) => at > 0 && role !== 'follower')
      ? [
          `On each other trusted peer: quorate-service migrate${option('server')}${trusted.includes('*') ? '' : option('client')}`
        ]
      : []),
    ...(peers.some(({ role }) => role === 'follower') ? ['On each follower: quorate-service migrate --follower'] : []),
    switchOver,
    'See who has joined: quorate-service migrate status'
  ]
  return `${steps.map((step, at) => `${at + 1}. ${step}\n`).join('')}`
}
