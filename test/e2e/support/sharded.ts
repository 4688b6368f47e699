/** Sharded files for the tests of claims. */

import assert from 'node:assert/strict'
import type { AddOptions } from '@quorate/client'
import { type Daemon, until } from './daemon.ts'

export async function addSharded(peer: Daemon, content: Buffer, more: Partial<AddOptions> = {}): Promise<string> {
  const options = { shard: true, shardSizeBytes: 1 << 20, ...more }
  return (await Array.fromAsync(peer.client.add([{ path: 'file', content }], options))).at(-1)!.cid!
}

/** Runs a command that must succeed. */
export async function succeed(peer: Daemon, ...args: string[]): Promise<{ stdout: string; stderr: string }> {
  const finished = await peer.ctl(...args)
  assert.equal(finished.code, 0, finished.stderr)
  return finished
}

/**
 * Collects garbage on all peers, once they have made every change of the pinset.
 *
 * @param isOneDown - whether the cluster has a further member, which is down
 */
export async function collectAll(peers: readonly Daemon[], isOneDown = false): Promise<void> {
  for (const peer of peers) await Array.fromAsync(peer.client.allocations({ consistency: 'linearizable' }))
  await until('no copy is waiting', async () => {
    const { pinned: _pinned, ...others } = (await peers[0]!.client.statusCount()).copies
    return Object.values(others).every((count) => count === 0)
  })
  const { code, stderr } = await peers[0]!.ctl('ipfs', 'gc')
  assert.equal(code, isOneDown ? 4 : 0, stderr)
}
