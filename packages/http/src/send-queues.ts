/**
 * Limits the bytes of answers that wait in the buffers of the system. Linux keeps up to 4 MB for each client that does not read. That counts for the
 * memory limit of a container, and if it is too much for the machine, all TCP connections stall, also those of consensus. Node cannot limit or see these
 * buffers, so this reads `/proc`, and does nothing on other systems. Called by `connections.ts`.
 */

import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { breakOff } from './read-budget.ts'

/** A client is slow if it would need longer than this for what waits. */
const SLOW_MS = 5000
/** Local port, remote port, and the bytes that are not acknowledged, of an established connection. */
const LINE = /^ *\d+: \w+:(\w{4}) \w+:(\w{4}) 01 (\w{8}):/gm

export class SendQueues {
  /** The bytes that each client had acknowledged at the last look. */
  readonly #taken = new WeakMap<Socket, { readonly bytes: number; readonly atMs: number }>()
  #isLooking = false

  /** Breaks the connections of the slowest clients, until no more than `maxBytes` wait for slow ones. Never rejects. */
  async limit(sockets: readonly Socket[], maxBytes: number): Promise<void> {
    if (this.#isLooking) return
    this.#isLooking = true
    const files = ['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'latin1').catch(() => ''))
    const queued = new Map<string, number>()
    for (const [, local, remote, bytes] of (await Promise.all(files)).join('').matchAll(LINE)) {
      // Of two clients with the same port, one could otherwise be broken for the other.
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
