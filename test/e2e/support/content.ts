/** Helpers for tests that add or request content and check its status. */

import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type TrackerStatus, trackerStatuses } from '@quorate/client'
import type { Consistency } from '@quorate/client/api'
import { type Daemon, until } from './daemon.ts'

/** The beginning of a CID: version 1, codec raw, sha2-256 with 32 bytes. */
const RAW_CID_PREFIX = [0x01, 0x55, 0x12, 0x20]
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567'

/** The same for content of 8 bytes that is part of the CID. */
const INLINE_CID_PREFIX = [0x01, 0x55, 0x00, 8]

/** The CID of a block that no node has. Its content is unknown. */
export const absentCid = (): string => formatCid([...RAW_CID_PREFIX, ...randomBytes(32)])

/** The CID of a raw block. */
export const rawCid = (block: Uint8Array): string =>
  formatCid([...RAW_CID_PREFIX, ...createHash('sha256').update(block).digest()])

/** The CID of a block that every node has, because the number is its content. */
export function inlineCid(number: number): string {
  const content = Buffer.alloc(8)
  content.writeUInt32BE(number, 4)
  return formatCid([...INLINE_CID_PREFIX, ...content])
}

function formatCid(bytes: readonly number[]): string {
  const bits = bytes.map((byte) => byte.toString(2).padStart(8, '0')).join('')
  const letters = bits.match(/.{1,5}/g) ?? []
  return `b${letters.map((group) => BASE32[Number.parseInt(group.padEnd(5, '0'), 2)]).join('')}`
}

/** The CIDs in the pinset of a peer, by default according to its local data. */
export async function allocationsOf(daemon: Daemon, consistency: Consistency = 'local'): Promise<Set<string>> {
  const cids = new Set<string>()
  for await (const { cid } of daemon.client.allocations({ consistency })) cids.add(cid)
  return cids
}

/** The status of a CID on a peer, according to its local data. */
export async function localStatus(
  daemon: Daemon,
  cid: string
): Promise<{ status: TrackerStatus; error: string; next: string }> {
  const { peerMap } = await daemon.client.status(cid, { local: true })
  const copy = peerMap[daemon.id]
  assert.ok(copy !== undefined && trackerStatuses.includes(copy.status), `${daemon.name} says nothing of ${cid}`)
  return copy
}

/** Waits until each peer reports this status for its own copy. */
export async function untilStatus(
  daemons: readonly Daemon[],
  cid: string,
  wanted: TrackerStatus,
  timeoutMs?: number
): Promise<void> {
  for (const daemon of daemons) {
    await until(
      `${daemon.name} has ${cid} ${wanted}`,
      async () => {
        const { status, error } = await localStatus(daemon, cid)
        if (status === wanted) return true
        throw new Error(`it is ${status}${error === '' ? '' : `: ${error}`}`)
      },
      timeoutMs
    )
  }
}

/** The total size of all files in a folder. Ignores files that are deleted in the meantime. */
export async function folderBytes(folder: string): Promise<number> {
  let bytes = 0
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue
    bytes += await stat(join(entry.parentPath, entry.name)).then(
      ({ size }) => size,
      () => 0
    )
  }
  return bytes
}

/** The content of a file, from the IPFS node of one peer. */
export async function readContent(daemon: Daemon, path: string): Promise<Buffer> {
  const response = await fetch(`${daemon.api}/ipfs/${path}`, { signal: AbortSignal.timeout(60_000) })
  const body = Buffer.from(await response.arrayBuffer())
  if (response.status !== 200) throw new Error(`${daemon.name} answers ${response.status} for ${path}: ${body}`)
  return body
}

/** Runs `work` while the processes of other peers are paused, so that they cannot send anything. `work` may end them. */
export async function whileFrozen<T>(daemons: readonly Daemon[], work: () => Promise<T>): Promise<T> {
  const signalAll = (signal: NodeJS.Signals): void => {
    for (const { pid } of daemons) if (pid !== undefined) process.kill(pid, signal)
  }
  try {
    signalAll('SIGSTOP')
    return await work()
  } finally {
    signalAll('SIGCONT')
  }
}
