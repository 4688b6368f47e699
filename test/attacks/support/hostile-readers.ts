/** Connections to a daemon of the test that ask for much and read little. Each one that is closed or answered with an error is replaced. */

import { connect, type Socket } from 'node:net'

const RECONNECT_MS = 200
const TRICKLE_MS = 500

export interface Reader {
  readonly port: number
  readonly text: string
  /** `stalled` reads the beginning of the answer, `slow` a little from time to time, and `trickle` sends its text byte by byte. */
  readonly manner: 'stalled' | 'slow' | 'fast' | 'trickle'
}

const discarded = Buffer.alloc(64 * 1024)

export class HostileReaders implements Disposable {
  /** How often each status was the first answer of a connection. */
  readonly statuses = new Map<string, number>()
  /** What each connection does from time to time. */
  readonly #open = new Map<Socket, () => void>()
  readonly #timer = setInterval(() => {
    for (const step of this.#open.values()) step()
  }, TRICKLE_MS)
  #hasEnded = false

  /** @param readers - are used in turn */
  constructor(readers: readonly Reader[], count: number) {
    for (let at = 0; at < count; at++) this.#connect(readers[at % readers.length]!)
  }

  #connect(reader: Reader): void {
    if (this.#hasEnded) return
    const { port, text, manner } = reader
    let status: string | undefined
    const callback = (): boolean => {
      if (status === undefined) {
        status = discarded.toString('latin1', 9, 12)
        this.statuses.set(status, (this.statuses.get(status) ?? 0) + 1)
        if (status >= '400' && manner !== 'slow') socket.destroy()
      }
      return manner === 'fast' || manner === 'trickle'
    }
    const socket = connect({ host: '127.0.0.1', port, onread: { buffer: discarded, callback } })
    let sentCount = 0
    this.#open.set(socket, () => {
      if (manner === 'trickle') socket.write(text.charAt(sentCount++))
      else if (manner === 'slow') socket.resume()
      // Only a write shows that the connection was reset.
      else if (manner === 'stalled') socket.write('\r\n')
    })
    if (manner !== 'trickle') socket.write(text)
    socket.on('error', () => undefined)
    socket.on('close', () => {
      this.#open.delete(socket)
      setTimeout(() => this.#connect(reader), RECONNECT_MS).unref()
    })
  }

  [Symbol.dispose](): void {
    this.#hasEnded = true
    clearInterval(this.#timer)
    for (const socket of this.#open.keys()) socket.destroy()
  }
}
