/** Kubo's `dag/import` as an upload to the cluster, which may be a part of a DAG. Used by `block-commands.ts` and `kubo-commands.ts`. */

import { defaultAddOptions } from '@quorate/client/api'
import type { ClusterPeer } from '../../ports.ts'
import { readUpload } from '../rest/upload.ts'
import type { ProxyCall } from './commands.ts'

export async function* importDag(peer: ClusterPeer, { query, request, signal }: ProxyCall): AsyncGenerator<object> {
  const noPin = query.get('pin-roots') === 'false'
  const options = { ...defaultAddOptions, format: 'car' as const, noPin, needsNoRoot: true }
  const stats = { BlockCount: 0, BlockBytesCount: 0 }
  const onBlock = (bytes: number): void => {
    stats.BlockCount++
    stats.BlockBytesCount += bytes
  }
  // As in Kubo, the files of one request may be parts of the same DAG, and each root is reported once, when it is pinned.
  const roots = new Set<string | undefined>()
  for await (const { cid } of peer.content.add(readUpload(request, signal), options, { signal, onBlock }))
    roots.add(cid)
  if (!noPin) for (const cid of roots) yield { Root: { Cid: { '/': cid }, PinErrorMsg: '' } }
  if (query.get('stats') === 'true') yield { Stats: stats }
}
