/**
 * Runs Kubo's `pin update`. Called by `kubo-connector.ts`.
 *
 * That command reports no progress, but the peer cancels a pin that makes no progress. All blocks that the daemon
 * receives during the update are therefore reported as its progress, even if they belong to other downloads. As a
 * result, an update without a provider is cancelled only when the daemon has no other downloads.
 */

import { pause } from '@quorate/base'
import type { IpfsPinOptions } from '../connector.ts'
import type { CidString } from '../types.ts'
import type { KuboRpc } from './rpc.ts'

const POLL_MS = 250

interface Received {
  readonly BlocksReceived?: number
  readonly DataReceived?: number
}

export async function updatePin(
  rpc: Pick<KuboRpc, 'run'>,
  from: CidString,
  to: CidString,
  { signal, onProgress }: IpfsPinOptions
): Promise<void> {
  const ended = new AbortController()
  const watching = onProgress && watch(rpc, onProgress, ended.signal)
  try {
    await rpc.run('pin/update', { args: [from, to], params: { unpin: 'false' }, signal })
  } finally {
    ended.abort()
    await watching
  }
}

/**
 * Polls Kubo's bitswap counters and reports their increase as progress. Errors are ignored, because a daemon in offline
 * mode has no such counters.
 */
async function watch(
  rpc: Pick<KuboRpc, 'run'>,
  onProgress: NonNullable<IpfsPinOptions['onProgress']>,
  signal: AbortSignal
): Promise<void> {
  let first: Received | undefined
  const onLine = (line: unknown): void => {
    const now = (line ?? {}) as Received
    first ??= now
    const blocks = (now.BlocksReceived ?? 0) - (first.BlocksReceived ?? 0)
    if (blocks > 0) onProgress({ blocks, bytes: (now.DataReceived ?? 0) - (first.DataReceived ?? 0) })
  }
  while (!signal.aborted) {
    await rpc.run('bitswap/stat', { signal }, onLine).catch(() => undefined)
    await pause(POLL_MS, signal)
  }
}
