/**
 * TCP in memory. All machines share the loopback addresses, as the daemons of an end-to-end test do, so a port names
 * its listener. Node's real HTTP and TLS run on top of these sockets.
 */

import { channel } from 'node:diagnostics_channel'
import type { Server } from 'node:net'
import { Duplex } from 'node:stream'
import { formatEnd } from '../../packages/http/src/local/socket-owner.ts'
import type { Machine } from './machine.ts'
import { type Loose, perSimulation, systemError } from './patch.ts'
import { kernel, Lane, type Thread } from './scheduler.ts'
import { Timer } from './time.ts'

/** A write does not complete while the other end has this many unread bytes. */
const WINDOW_BYTES = 512 * 1024
/** How often a packet that cannot pass is sent again. */
const RETRANSMIT_MS = 200
/** Only whole multiples take time on a limited uplink, because the size of a TLS handshake differs between runs. */
const BILLED_BYTES = 4096
/** The largest write that fits into a packet of 1,400 bytes, after the headers of IP and TCP. */
const SMALL_WRITE_BYTES = 1400 - 52
export const LOOPBACK = '127.0.0.1'

export interface Listener {
  readonly server: Server
  readonly thread: Thread
  readonly host: string
  readonly port: number
}

export const ports = perSimulation(() => ({ listeners: new Map<number, Listener>(), next: 32_768 }))

const sockets = perSimulation(() => new Map<TcpSocket, Thread>())

/** The content of Linux's `/proc/net/tcp`. All simulated processes belong to the user of the test. */
export function socketTable(): string {
  const end = (port: number): string => formatEnd(LOOPBACK, port, false)
  const row = ({ localPort, remotePort }: TcpSocket): string =>
    `0: ${end(localPort)} ${end(remotePort)} 01 0:0 0:0 0 ${process.geteuid!()} 0 1\n`
  const callers = [...sockets().keys()].filter((socket) => !('server' in socket))
  return callers.map(row).join('')
}

/** Destroys the sockets of the running thread. An HTTP agent then forgets them. */
export function dropSockets(): void {
  for (const [socket, thread] of sockets()) if (thread === kernel.current) socket.destroy()
}

/** Resets the connections from the running thread's machine to other machines, as a keep-alive would after a while. */
export function resetConnections(to: readonly Machine[]): void {
  for (const [socket, { machine }] of sockets())
    if (machine === kernel.current.machine && to.includes(socket.remoteMachine!)) socket.receiveReset()
}

interface Packet {
  readonly bytes: number
  /** A reset or a window update is no part of the stream, so it does not wait for a lost segment. */
  readonly isControl: boolean
  readonly arrive: () => void
}

/** One direction of a connection. Its packets arrive in order, or wait. */
class Wire {
  readonly #from: Machine
  readonly #to: Machine
  readonly #lane = new Lane()
  #waiting: Packet[] = []
  readonly #bootCount: number

  constructor(from: Machine, to: Machine) {
    this.#from = from
    this.#to = to
    this.#bootCount = from.bootCount
  }

  send(bytes: number, arrive: () => void, isControl = false): void {
    const [from, to] = [this.#from, this.#to]
    let delayMs = kernel.jitter(from === to ? 0.05 : from.latencyMs + to.latencyMs)
    if (from !== to) {
      from.sentBytes += bytes
      from.busyUntilMs = Math.max(from.busyUntilMs, kernel.nowMs) + (bytes - (bytes % BILLED_BYTES)) / from.bytesPerMs
      delayMs += from.busyUntilMs - kernel.nowMs + from.delayMs + to.delayMs
    }
    const packet = { bytes, isControl, arrive }
    this.#lane.after(delayMs, 'packet', () => this.#waiting.push(packet) === 1 && this.#deliver(), null)
  }

  sendControl(arrive: () => void): void {
    this.send(0, arrive, true)
  }

  #deliver(): void {
    // After a power failure, the sender knows nothing of its earlier connections.
    if (this.#from.bootCount !== this.#bootCount) return
    if (!this.#from.unreachable.has(this.#to) && this.#to.isOn) {
      const packets = this.#waiting
      const losesLarge = this.#from.losesLargePacketsTo.has(this.#to)
      const lostAt = losesLarge ? packets.findIndex(({ bytes }) => bytes > SMALL_WRITE_BYTES) : -1
      const stalled = lostAt < 0 ? [] : packets.splice(lostAt)
      this.#waiting = stalled.filter(({ isControl }) => !isControl)
      for (const { arrive } of [...packets, ...stalled.filter(({ isControl }) => isControl)]) arrive()
    }
    if (this.#waiting.length > 0) kernel.after(RETRANSMIT_MS, 'retransmit', () => this.#deliver(), null)
  }
}

/** Emits `timeout` once a socket has transferred nothing for `ms`, or at the latest after twice that time. */
export function watchIdleness(this: Loose, ms: number, listener?: () => void): unknown {
  this.idleTimer?.close()
  this.timeout = ms
  if (listener) ms > 0 ? this.once('timeout', listener) : this.off('timeout', listener)
  let bytes = this.bytesRead + this.bytesWritten
  const check = (): void => {
    const before = bytes
    bytes = this.bytesRead + this.bytesWritten
    if (this.destroyed) this.idleTimer.close()
    else if (bytes === before) this.emit('timeout')
  }
  if (ms > 0) this.idleTimer = new Timer('interval', ms, check).unref()
  return this
}

/** It is no `net.Socket`, because TLS would then look for a native handle. */
export class TcpSocket extends Duplex {
  readonly localAddress = LOOPBACK
  readonly remoteFamily = 'IPv4'
  remoteAddress = LOOPBACK
  localPort = 0
  remotePort = 0
  bytesRead = 0
  bytesWritten = 0
  connecting = false
  hasTls = false
  idleTimer: Timer | undefined
  readonly #thread: Thread
  readonly #events = new Lane()
  readonly #cleanup = (): void => {
    this.#close(false)
    // A native HTTP parser is never collected unless it is closed, and would keep the whole dead process in memory.
    const { parser } = this as Loose
    parser?.remove()
    parser?.close()
    // The same holds for a TLS write that never completes.
    if (this.hasTls) this.#onRoom?.()
  }
  #other: TcpSocket | undefined
  #wire: Wire | undefined
  #isClosed = false
  #hasSentEnd = false
  /** The bytes that it has sent, and that the other end has not read. */
  #unreadBytes = 0
  /** The bytes that it has received while its buffer was full. */
  #heldBytes = 0
  #onRoom: (() => void) | undefined
  #isDraining = false

  constructor(thread: Thread, { allowHalfOpen = false, signal }: Loose) {
    super({ allowHalfOpen, signal })
    this.#thread = thread
    thread.cleanups.add(this.#cleanup)
    sockets().set(this, thread)
    this.ref()
  }

  connect(port: number, host = LOOPBACK): this {
    Object.assign(this, { connecting: true, remotePort: port, localPort: ports().next++ })
    const fail = (code: string): void =>
      this.#event('refused', () => this.destroy(systemError(code, 'connect', { address: host, port })))
    const listener = ports().listeners.get(port)
    if (!/^(?:127\.|0\.0\.0\.0$|localhost$)/.test(host)) fail('ENETUNREACH')
    else if (listener === undefined) fail('ECONNREFUSED')
    else {
      const [here, there] = [this.#thread.machine, listener.thread.machine]
      const wire = new Wire(here, there)
      wire.send(0, () => {
        if (this.#isClosed) return
        if (ports().listeners.get(port) !== listener) return fail('ECONNREFUSED')
        this.#wire = wire
        this.#accept(listener, new Wire(there, here))
      })
    }
    return this
  }

  #accept({ server, thread }: Listener, back: Wire): void {
    const accepted = new TcpSocket(thread, { allowHalfOpen: (server as Loose).allowHalfOpen })
    Object.assign(accepted, { localPort: this.remotePort, remotePort: this.localPort, server })
    accepted.#wire = back
    accepted.#other = this
    this.#other = accepted
    back.send(0, () =>
      this.#event('connect', () => {
        this.connecting = false
        this.emit('connect')
        this.emit('ready')
      })
    )
    accepted.#event('accept', () => {
      if (!server.listening) return void accepted.destroy()
      if ((server as Loose).pauseOnConnect) accepted.pause()
      server.emit('simulated-connection', accepted)
      server.emit('connection', accepted)
      channel('net.server.socket').publish({ socket: accepted })
    })
  }

  #event(kind: string, run: () => unknown): void {
    this.#events.after(0, kind, () => void (this.destroyed || run()), this.#thread)
  }

  override _read(): void {
    const other = this.#other
    if (other === undefined || this.#heldBytes === 0) return
    other.#unreadBytes -= this.#heldBytes
    this.#heldBytes = 0
    const onRoom = other.#onRoom
    if (onRoom === undefined || other.#isDraining || other.#unreadBytes >= WINDOW_BYTES) return
    other.#isDraining = true
    this.#wire!.sendControl(() =>
      other.#event('drain', () => {
        other.#onRoom = undefined
        other.#isDraining = false
        onRoom()
      })
    )
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    if (this.connecting) return void this.once('connect', () => this._writev(chunks, done))
    // This makes a copy, because the product reuses and detaches the buffers that it has written.
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk))
    const other = this.#other!
    this.bytesWritten += bytes.length
    this.#unreadBytes += bytes.length
    if (this.#thread.isAlive) this.#wire!.send(bytes.length, () => other.#receive(bytes))
    if (this.#unreadBytes < WINDOW_BYTES || (this.hasTls && !this.#thread.isAlive)) done()
    else this.#onRoom = done
  }

  #receive(bytes: Buffer): void {
    const other = this.#other!
    if (this.#isClosed)
      return void new Wire(this.#thread.machine, other.#thread.machine).sendControl(() => other.receiveReset())
    this.#event('data', () => {
      this.bytesRead += bytes.length
      this.#heldBytes += bytes.length
      if (this.push(bytes)) this._read()
    })
  }

  get remoteMachine(): Machine | undefined {
    return this.#other === undefined ? undefined : this.#other.#thread.machine
  }

  receiveReset(): void {
    this.#event('reset', () => this.destroy(systemError('ECONNRESET', 'read')))
  }

  override _final(done: () => void): void {
    if (this.connecting) return void this.once('connect', () => this._final(done))
    this.#sendEnd()
    done()
  }

  #sendEnd(): void {
    const other = this.#other
    if (this.#hasSentEnd || other === undefined) return
    this.#hasSentEnd = true
    this.#wire!.send(0, () =>
      other.#event('end', () => {
        other.push(null)
        other.read(0)
      })
    )
  }

  /** As in Linux, closing a socket with unread data resets the connection. */
  #close(isReset: boolean): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#thread.cleanups.delete(this.#cleanup)
    sockets().delete(this)
    this.unref()
    const other = this.#other
    if (other !== undefined && (isReset || other.#unreadBytes > 0)) this.#wire!.sendControl(() => other.receiveReset())
    else this.#sendEnd()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.idleTimer?.close()
    this.connecting = false
    this.#close(false)
    kernel.after(0, 'close', () => done(error), this.#thread)
  }

  resetAndDestroy(): this {
    this.#close(true)
    return this.destroy()
  }

  destroySoon(): void {
    if (this.writable) this.end()
    if (this.writableFinished) this.destroy()
    else this.once('finish', () => this.destroy())
  }

  address(): object {
    return { address: this.localAddress, family: 'IPv4', port: this.localPort }
  }

  ref(): this {
    if (!this.#isClosed) this.#thread.refs.add(this)
    return this
  }

  unref(): this {
    this.#thread.refs.delete(this)
    return this
  }

  readonly setTimeout = watchIdleness
  readonly setNoDelay = (): this => this
  readonly setKeepAlive = (): this => this
}
