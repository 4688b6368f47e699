/** What servers tell each other by gossip about their cluster, so that new ones can form or join it. */

import type { Member } from '@quorate/gossip'

/** A server that is alive, as it describes itself. */
export interface KnownServer {
  readonly id: string
  readonly name: string
  /** `--bootstrap-expect`; 0 if it has no such number. */
  readonly expect: number
  /** The cluster it is in; undefined if it has none. */
  readonly clusterId: string | undefined
  /** It was in a cluster, and has left it or lost its data, so it forms no new one. */
  readonly isFormer: boolean
}

/** What a server tells the others of this by gossip. */
export const serverTags = ({
  clusterId,
  expect,
  isFormer
}: Pick<KnownServer, 'clusterId' | 'expect' | 'isFormer'>): Record<string, string> => ({
  ...(clusterId === undefined ? {} : { cluster: clusterId }),
  ...(clusterId === undefined && expect > 0 ? { expect: String(expect) } : {}),
  ...(isFormer ? { former: '1' } : {})
})

/** The reverse of `serverTags`. */
export const knownServer = ({ peerId, name, tags }: Pick<Member, 'peerId' | 'name' | 'tags'>): KnownServer => ({
  id: peerId,
  name,
  expect: Number.parseInt(tags.expect ?? '0', 10) || 0,
  clusterId: tags.cluster,
  isFormer: tags.former !== undefined
})
