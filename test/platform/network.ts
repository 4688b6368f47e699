/** Connects Node's network modules to `tcp.ts`. UDP and DNS fail, so a simulation never reaches a real network. */

import dgram from 'node:dgram'
import dns from 'node:dns'
import { EventEmitter } from 'node:events'
import http from 'node:http'
import net from 'node:net'
import os from 'node:os'
import { Readable } from 'node:stream'
import tls from 'node:tls'
import { type Loose, patch, perSimulation, systemError } from './patch.ts'
import { kernel } from './scheduler.ts'
import { type Listener, LOOPBACK, ports, TcpSocket, watchIdleness } from './tcp.ts'

/** The state of each server that listens, or that still has connections. */
const servers = new WeakMap<net.Server, Listener & { readonly sockets: Set<TcpSocket>; readonly free: () => void }>()

/** Reads the arguments of `listen` and `connect`. */
function targetOf(args: Loose[]): { options: Loose; callback: (() => void) | undefined } {
  const [first, second] = args
  const options =
    typeof first === 'object' ? first : { port: first, host: typeof second === 'string' ? second : undefined }
  if (options.path || Number.isNaN(Number(options.port ?? 0))) throw new Error('Unix sockets are not simulated')
  return { options, callback: args.find((arg) => typeof arg === 'function') }
}

function connect(...args: Loose[]): TcpSocket {
  const { options, callback } = targetOf(args)
  const socket = new TcpSocket(kernel.current, options).connect(Number(options.port), options.host ?? undefined)
  if (options.timeout) socket.setTimeout(options.timeout)
  return callback ? socket.once('connect', callback) : socket
}

function listen(this: Loose, ...args: Loose[]): unknown {
  const { options, callback } = targetOf(args)
  const { listeners } = ports()
  const thread = kernel.current
  const port = Number(options.port ?? 0) || ports().next++
  const host = options.host === 'localhost' ? LOOPBACK : (options.host ?? '0.0.0.0')
  if (callback) this.once('listening', callback)
  if (listeners.has(port)) {
    kernel.after(0, 'listen', () => this.emit('error', systemError('EADDRINUSE', 'listen', { address: host, port })))
    return this
  }
  const free = (): void => {
    listeners.delete(port)
    thread.refs.delete(this)
    thread.cleanups.delete(free)
    this._handle = null
  }
  const listener = { server: this, thread, host, port, free, sockets: new Set<TcpSocket>() }
  listeners.set(port, listener)
  servers.set(this, listener)
  thread.refs.add(this)
  thread.cleanups.add(free)
  this._handle = {
    getsockname: (out: object) => void Object.assign(out, { address: host, family: 'IPv4', port }),
    ref: () => thread.refs.add(this),
    unref: () => thread.refs.delete(this)
  }
  this.on('simulated-connection', (socket: TcpSocket) => {
    listener.sockets.add(socket.once('close', () => listener.sockets.delete(socket) && closeIfDone(this)))
  })
  kernel.after(0, 'listen', () => this.emit('listening'))
  return this
}

/** An HTTP server checks its timeouts for whole requests by the real clock, even if it has no port. That timer would outlive the simulation. */
function emit(this: Loose, name: string, ...args: unknown[]): boolean {
  const isHeard = EventEmitter.prototype.emit.call(this, name, ...args)
  if (name !== 'listening') return isHeard
  for (const key of Object.getOwnPropertySymbols(this))
    if (/connectionsCheckingInterval$/i.test(key.description!)) clearInterval(this[key])
  return isHeard
}

const parsers = perSimulation(() => new Set<Loose>())

/** Call it last. Node keeps the parser of each HTTP connection that was never closed, and with it the whole simulation. */
export function closeParsers(): void {
  for (const parser of parsers()) {
    if (parser.socket == null) continue
    parser.remove()
    parser.close()
  }
  parsers().clear()
}

function closeIfDone(server: net.Server): void {
  if (!server.listening && !servers.get(server)?.sockets.size) kernel.after(0, 'close', () => server.emit('close'))
}

/** Node's own `fetch` has one pool of connections, which the simulated processes would share. */
async function fetch(input: Loose, init: Loose = {}): Promise<Response> {
  const request = new Request(input, { ...init, signal: null, duplex: 'half' })
  const { signal } = init
  signal?.throwIfAborted()
  const isStreamed = init.body?.[Symbol.asyncIterator] !== undefined
  const whole = request.body && !isStreamed ? await kernel.native('body', () => request.bytes()) : undefined
  return await new Promise((resolve, reject) => {
    const sent = http.request(request.url, { method: request.method, headers: Object.fromEntries(request.headers) })
    let answer: http.IncomingMessage | undefined
    const onAbort = (): unknown => (answer ?? sent).destroy(signal.reason)
    signal?.addEventListener('abort', onAbort)
    sent.on('close', () => signal?.removeEventListener('abort', onAbort))
    sent.on('error', (cause) => reject(signal?.aborted ? signal.reason : new TypeError('fetch failed', { cause })))
    sent.on('response', (message) => {
      answer = message
      const { statusCode: status = 0, statusMessage: statusText = '', headersDistinct } = message
      const headers = Object.entries(headersDistinct).flatMap(([name, values = []]) =>
        values.map((it): [string, string] => [name, it])
      )
      const isEmpty = request.method === 'HEAD' || [204, 205, 304].includes(status)
      if (isEmpty) message.resume()
      resolve(new Response(isEmpty ? null : ReadableStream.from(message), { status, statusText, headers }))
    })
    if (!isStreamed) sent.end(whole)
    else
      Readable.from(request.body!)
        .on('error', (error) => sent.destroy(error))
        .pipe(sent)
  })
}

export function replaceNetwork(): void {
  const { connect: connectTls } = tls
  const { getName } = http.Agent.prototype
  patch(net, { connect, createConnection: connect })
  const { _writeGeneric: write } = net.Socket.prototype as Loose
  patch(net.Socket.prototype, {
    setTimeout: watchIdleness,
    // A TLS write completes even if its process has ended, but that process must not hear of it.
    _writeGeneric(isVector, data, encoding, done) {
      const [below, thread] = [this._handle?._parentWrap?.stream, kernel.current]
      if (!(below instanceof TcpSocket)) return write.call(this, isVector, data, encoding, done)
      below.hasTls = true
      return write.call(this, isVector, data, encoding, (error: unknown) => thread.isAlive && done(error))
    }
  })
  patch(net.Server.prototype, {
    listen,
    emit,
    close(callback) {
      if (callback) this.once('close', callback)
      if (this.listening) servers.get(this)?.free()
      closeIfDone(this)
      return this
    }
  })
  patch(tls, {
    connect({ onread, ...options }, callback) {
      const socket = options.socket ?? connect({ port: options.port, host: options.host })
      const secure = connectTls({ ...options, socket }, callback)
      // Node ignores `onread` on top of an existing socket.
      if (onread !== undefined)
        secure.on('data', (chunk: Buffer) => {
          for (let at = 0; at < chunk.length; at += onread.buffer.length)
            if (onread.callback(chunk.copy(onread.buffer, 0, at), onread.buffer) === false) secure.pause()
        })
      return secure
    }
  })
  patch(http.Agent.prototype, {
    createConnection: connect,
    // The global agent must not hand the connection of one thread to another.
    getName(options) {
      return `${getName.call(this, options)} ${kernel.current.id}`
    }
  })
  const { prototype: parser } = (process.getBuiltinModule('_http_common') as Loose).HTTPParser
  const { initialize } = parser
  patch(parser, {
    initialize(...args) {
      parsers().add(this)
      return initialize.apply(this, args)
    }
  })
  patch(globalThis, { fetch })
  const lo = { address: LOOPBACK, netmask: '255.0.0.0', family: 'IPv4', internal: true, cidr: `${LOOPBACK}/8` }
  patch(os, { networkInterfaces: () => ({ lo: [{ ...lo, mac: '00:00:00:00:00:00' }] }) })

  const lookup = async (name: string, options: Loose) => {
    if (name !== 'localhost') throw systemError('ENOTFOUND', 'getaddrinfo')
    return options?.all ? [{ address: LOOPBACK, family: 4 }] : { address: LOOPBACK, family: 4 }
  }
  patch(dns.promises, { lookup })
  patch(dns, {
    lookup: (name, ...rest) =>
      void lookup(name, rest[0]).then((found: Loose) => rest.at(-1)(null, found.address ?? found, 4), rest.at(-1))
  })
  for (const name of Object.getOwnPropertyNames(dns.promises.Resolver.prototype).filter((it) => /^re/.test(it)))
    patch(dns.promises.Resolver.prototype, { [name]: () => Promise.reject(systemError('ECONNREFUSED', name)) })
  patch(dgram, {
    createSocket() {
      throw systemError('EAFNOSUPPORT', 'socket')
    }
  })
}
