/**
 * Limits the response data that waits in the kernel's send buffers. Used by `connections.ts`.
 *
 * Linux buffers up to 4 MB for each caller that does not read. That memory counts towards a container's memory limit.
 * If the machine runs out of buffer memory, all TCP connections stall, including those used for consensus. Node can
 * neither limit nor inspect these buffers, so this module reads `/proc`. It does nothing on other operating systems.
 */

import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { breakOff } from './read-budget.ts'

/** A caller is slow if, at its current speed, it would need longer than this to read the data that is queued for it. */
const SLOW_MS = 5000
/**
 * Matches an established connection in `/proc/net/tcp`. The groups are the local port, the remote port and the number
 * of unacknowledged bytes.
 */
const LINE = /^ *\d+: \w+:(\w{4}) \w+:(\w{4}) 01 (\w{8}):/gm

export class SendQueues {
  /**
   * For each socket, the number of bytes that the caller had acknowledged at the previous check, and the time of that
   * check.
   */
  readonly #taken = new WeakMap<Socket, { readonly bytes: number; readonly atMs: number }>()
  #isLooking = false

  /**
   * Resets the connections of the slowest callers, until at most `maxBytes` remain queued for slow callers. Never
   * rejects.
   */
  async limit(sockets: readonly Socket[], maxBytes: number): Promise<void> {
    if (this.#isLooking) return
    this.#isLooking = true
    const files = ['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'latin1').catch(() => ''))
    const queued = new Map<string, number>()
    for (const [, local, remote, bytes] of (await Promise.all(files)).join('').matchAll(LINE)) {
      // Two callers can have the same port number. Use the smaller queue then, so that no caller is disconnected
      // because of another caller's queue.
      const key = `${Number.parseInt(local!, 16)} ${Number.parseInt(remote!, 16)}`
      queued.set(key, Math.min(queued.get(key) ?? Number.POSITIVE_INFINITY, Number.parseInt(bytes!, 16)))
    }
    this.#isLooking = false
    const atMs = performance.now()
    const slow = sockets.flatMap((socket) => {
      const queuedBytes = queued.get(`${socket.localPort} ${socket.remotePort}`) ?? 0
      const bytes = socket.bytesWritten - socket.writableLength - queuedBytes
      const last = this.#taken.get(socket)
      this.#taken.set(socket, { bytes, atMs })
      if (last === undefined) return []
      const neededMs = (queuedBytes * (atMs - last.atMs)) / Math.max(1, bytes - last.bytes)
      return neededMs > SLOW_MS ? [{ socket, queuedBytes, neededMs }] : []
    })
    let keptBytes = 0
    for (const { socket, queuedBytes } of slow.sort((a, b) => a.neededMs - b.neededMs)) {
      keptBytes += queuedBytes
      if (keptBytes > maxBytes) breakOff(socket)
    }
  }
}
