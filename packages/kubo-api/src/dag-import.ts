/**
 * Implements Kubo's `dag/import` as an upload of CAR files to the cluster. The upload may contain only part of a DAG.
 * Used by `dag-commands.ts` and `kubo-commands.ts`.
 */

import { defaultAddOptions } from '@quorate/client/api'
import { readUpload } from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'
import { FOR_PINNERS, type ProxyCall } from './commands.ts'
import { flag, noEffect, type Values } from './options.ts'

export const DAG_IMPORT = {
  ...FOR_PINNERS,
  file: 'path',
  options: {
    'pin-roots': flag(true),
    stats: flag(false),
    'allow-big-block': flag(false),
    silent: noEffect,
    'fast-provide-root': noEffect,
    'fast-provide-wait': noEffect
  }
} as const

export async function* importDag(
  peer: ClusterPeer,
  { options: given, request, signal }: ProxyCall<Values<typeof DAG_IMPORT.options>>
): AsyncGenerator<object> {
  const noPin = !given['pin-roots']
  const options = { ...defaultAddOptions, format: 'car' as const, noPin, needsNoRoot: true }
  const stats = { BlockCount: 0, BlockBytesCount: 0 }
  const onBlock = (bytes: number): void => {
    stats.BlockCount++
    stats.BlockBytesCount += bytes
  }
  // As in Kubo, the CAR files in one request may be parts of the same DAG. Each root is therefore reported only once,
  // after it has been pinned.
  const roots = new Set<string | undefined>()
  for await (const { cid } of peer.content.add(readUpload(request, signal), options, { signal, onBlock }))
    roots.add(cid)
  if (!noPin) for (const cid of roots) yield { Root: { Cid: { '/': cid }, PinErrorMsg: '' } }
  if (given.stats) yield { Stats: stats }
}
