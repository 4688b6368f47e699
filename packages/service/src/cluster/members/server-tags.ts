/** Defines the gossip tags in which servers describe their cluster, so that new servers can form or join one. */

import type { Member } from '@quorate/gossip'

/** A live server, as described by its own gossip tags. */
export interface KnownServer {
  readonly id: string
  readonly name: string
  /** The server's value of `--bootstrap-expect`, or 0 if it has none. */
  readonly expect: number
  /** The ID of the server's cluster, or undefined if it has no cluster. */
  readonly clusterId: string | undefined
  /**
   * True if the server used to be in a cluster, but has left it or lost its data. Such a server never forms a new
   * cluster.
   */
  readonly isFormer: boolean
}

/** Encodes a server's cluster state as gossip tags. */
export const serverTags = ({
  clusterId,
  expect,
  isFormer
}: Pick<KnownServer, 'clusterId' | 'expect' | 'isFormer'>): Record<string, string> => ({
  ...(clusterId === undefined ? {} : { cluster: clusterId }),
  ...(clusterId === undefined && expect > 0 ? { expect: String(expect) } : {}),
  ...(isFormer ? { former: '1' } : {})
})

/** Decodes the tags that `serverTags` has produced. */
export const knownServer = ({ peerId, name, tags }: Pick<Member, 'peerId' | 'name' | 'tags'>): KnownServer => ({
  id: peerId,
  name,
  expect: Number.parseInt(tags.expect ?? '0', 10) || 0,
  clusterId: tags.cluster,
  isFormer: tags.former !== undefined
})
