/**
 * Decides which role each IPFS Cluster peer gets in Quorate. The functions are pure, so the same list of peers yields
 * the same servers on every machine.
 */

import type { PeerIdString, PeerInfo } from '@quorate/client/api'
import type { OldPeer } from '../../../node/data-folder/migration-file.ts'

export interface RolesInput {
  readonly self: PeerIdString
  readonly peername: string
  /** The `trusted_peers` of this peer, or `*` for all. */
  readonly trusted: readonly string[]
  /** The peers that the old peer lists. Undefined if the old peer was not asked. */
  readonly listed: readonly Pick<PeerInfo, 'id' | 'peername' | 'error'>[] | undefined
  /** The peers to which pins are allocated. */
  readonly holders: readonly PeerIdString[]
  /** The peers that the operator named in `--servers` and `--clients`. All of them are treated as trusted. */
  readonly servers: readonly PeerIdString[]
  readonly clients: readonly PeerIdString[]
  readonly isFollower: boolean
}

export interface Roles {
  readonly own: OldPeer['role']
  /**
   * All peers with their roles: first the servers, then the clients, then the followers. Empty if this peer is a
   * follower.
   */
  readonly peers: readonly OldPeer[]
  /** The peers whose pins are taken over, or `*` for all. */
  readonly trusted: readonly string[]
}

const ORDER: readonly OldPeer['role'][] = ['server', 'client', 'follower']

/** Chooses the roles. @throws {Error} if the operator has to choose the servers, or has made an impossible choice */
export function chooseRoles(input: RolesInput): Roles {
  const { self, listed, clients } = input
  const twice = input.servers.find((id) => clients.includes(id))
  if (twice !== undefined) throw new Error(`${twice} is in both --servers and --clients`)
  const named = [...new Set([...input.trusted.filter((id) => id !== '*'), ...input.servers, ...clients])].sort()
  if (input.isFollower) return followerRoles(input, named)
  const trustsAll = input.trusted.includes('*')
  if (!trustsAll && !named.includes(self) && named.length > 0) {
    throw new Error(
      `this peer, ${self}, is not in its own trusted_peers. If the others do not trust it either, add --follower. ` +
        'If they do, name it in --servers or --clients'
    )
  }
  const trusted = trustsAll ? ['*'] : [...new Set([...named, self])].sort()
  const isTrusted = (id: string): boolean => trustsAll || trusted.includes(id)
  const names = new Map([...(listed ?? []).map(({ id, peername }) => [id, peername] as const), [self, input.peername]])
  const ids = [...new Set([...names.keys(), ...named, ...input.holders])].sort()

  let { servers } = input
  if (servers.length === 0) {
    if (listed === undefined)
      throw new Error('without the running peer, the servers cannot be proposed: name them with --servers')
    const answers = (id: string): boolean => id === self || listed.some((peer) => peer.id === id && peer.error === '')
    const candidates = ids.filter((id) => isTrusted(id) && !clients.includes(id))
    const [up, down] = [candidates.filter(answers), candidates.filter((id) => !answers(id))]
    // If exactly two peers are up, a peer that is down becomes the third server, because two are a majority of three.
    servers = (up.length === 2 ? [...up, ...down] : up).slice(0, up.length >= 5 ? 5 : 3)
    // A peer that reaches no other must not propose itself. Otherwise several isolated peers would each start their own
    // cluster.
    if (servers.length === 0 || (up.length === 1 && down.length > 0))
      throw new Error(
        `too few peers answer to propose the servers. Name them with --servers. The peers are ${ids.join(', ')}`
      )
  }
  const roleOf = (id: string): OldPeer['role'] =>
    servers.includes(id) ? 'server' : isTrusted(id) ? 'client' : 'follower'
  const peers = ids
    .map((id) => ({ id, name: (names.get(id) ?? '').slice(0, 256), role: roleOf(id) }))
    .sort((a, b) => ORDER.indexOf(a.role) - ORDER.indexOf(b.role))
  return { own: roleOf(self), peers, trusted }
}

function followerRoles({ self, servers, clients }: RolesInput, named: readonly PeerIdString[]): Roles {
  if (servers.includes(self) || clients.includes(self))
    throw new Error(`this peer, ${self}, is a follower, so it cannot be in --servers or --clients`)
  const trusted = named.filter((id) => id !== self)
  if (trusted.length === 0)
    throw new Error('this follower has no trusted_peers to join: name the servers with --servers')
  return { own: 'follower', peers: [], trusted }
}

/** Returns the IDs of the peers that get the given role. */
export const idsOf = ({ peers }: Pick<Roles, 'peers'>, role: string): string[] =>
  peers.filter((peer) => peer.role === role).map(({ id }) => id)
