import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { describe, it } from 'node:test'
import { createRpc, type RpcEndpoint, type RpcInit } from '../../src/index.ts'
import { createHost, introduce, type TestHost, until } from '../support/host.ts'

const PROTOCOL = '/test/rpc/1'

async function startRpc(host: TestHost, init: Partial<RpcInit> = {}): Promise<RpcEndpoint> {
  const rpc = createRpc({ libp2p: host.libp2p, protocol: PROTOCOL, authorize: () => true, ...init })
  await rpc.start()
  return rpc
}

interface Pair extends AsyncDisposable {
  readonly a: TestHost
  readonly b: TestHost
  /** On host a. */
  readonly caller: RpcEndpoint
  /** On host b. */
  readonly server: RpcEndpoint
}

async function pair(init: Partial<RpcInit> = {}): Promise<Pair> {
  const a = await createHost()
  const b = await createHost()
  await introduce(a, b)
  const caller = await startRpc(a, init)
  const server = await startRpc(b, init)
  return {
    a,
    b,
    caller,
    server,
    async [Symbol.asyncDispose]() {
      await Promise.all([caller.stop(), server.stop()])
      await Promise.all([a.libp2p.stop(), b.libp2p.stop()])
    }
  }
}

describe('RpcEndpoint', () => {
  it('answers many calls over one stream', async () => {
    await using p = await pair()
    p.server.handle('double', async (request, { peer }) => {
      assert.equal(peer, p.a.id)
      return Buffer.concat([request, request])
    })
    const answers = await Promise.all(
      Array.from({ length: 200 }, (_, i) => p.caller.call(p.b.id, 'double', Buffer.from(`${i},`)))
    )
    assert.deepEqual(
      answers.map((answer) => Buffer.from(answer).toString()),
      Array.from({ length: 200 }, (_, i) => `${i},${i},`)
    )
    const streams = p.a.libp2p.getConnections().flatMap((connection) => connection.streams)
    assert.equal(streams.filter((stream) => stream.protocol === PROTOCOL).length, 1)
  })

  it('names the peer that answers at the address of another one', async () => {
    await using p = await pair()
    await using gone = await createHost()
    const address = p.b.libp2p.getMultiaddrs()[0]!.toString().replace(p.b.id, gone.id)
    await assert.rejects(p.caller.call(address, 'who', new Uint8Array()), {
      code: 'dial-failed',
      message: `Cannot open a stream to peer ${gone.id}: another peer, ${p.b.id}, answers at its address`
    })
  })

  it('ends a ping that is never answered when its signal aborts', async () => {
    await using p = await pair()
    await p.server.stop()
    let bytes = 0
    await p.b.libp2p.handle(PROTOCOL, (stream) =>
      stream.addEventListener('message', ({ data }) => (bytes += data.length))
    )
    const waiting = new AbortController()
    const ping = p.caller.ping(p.b.id, waiting.signal)
    await until('the ping has arrived', () => bytes > 0)
    const before = bytes
    waiting.abort()
    await ping
    await until('the ping is cancelled', () => bytes > before)
  })

  it('says that a machine does not answer', async () => {
    await using p = await pair({ limits: { dialTimeoutMs: 100 } })
    const silent = createServer((socket) => socket.resume()).listen(0, '127.0.0.1')
    await once(silent, 'listening')
    const { port } = silent.address() as AddressInfo
    await assert.rejects(p.caller.call(`/ip4/127.0.0.1/tcp/${port}/p2p/${p.b.id}`, 'who', new Uint8Array()), {
      code: 'dial-failed',
      message: `Cannot open a stream to peer ${p.b.id}: no answer in time`
    })
    silent.close()
  })

  it('calls an unknown peer by its address', async () => {
    await using a = await createHost()
    await using b = await createHost()
    const caller = await startRpc(a)
    const server = await startRpc(b)
    server.handle('who', async (_request, { peer }) => Buffer.from(peer))
    const answer = await caller.call(b.libp2p.getMultiaddrs()[0]!.toString(), 'who', new Uint8Array())
    assert.equal(Buffer.from(answer).toString(), a.id)
    await Promise.all([caller.stop(), server.stop()])
  })

  it('streams no faster than the caller consumes', async () => {
    await using p = await pair({ limits: { windowBytes: 64 * 1024 } })
    let made = 0
    p.server.handle('count', async function* () {
      for (; made < 1000; made++) yield Buffer.alloc(8 * 1024, made & 0xff)
    })
    let consumed = 0
    for await (const item of p.caller.stream(p.b.id, 'count', new Uint8Array())) {
      assert.equal(item[0], consumed & 0xff)
      consumed++
      assert.ok(made - consumed <= 9, `${made} made, ${consumed} consumed`)
    }
    assert.equal(consumed, 1000)
  })

  it('joins a streamed answer for call, up to its limit', async () => {
    await using p = await pair({ limits: { maxAnswerBytes: 1000 } })
    p.server.handle('items', async function* (request) {
      for (let i = 0; i < request[0]!; i++) yield Buffer.alloc(100, i)
    })
    assert.equal((await p.caller.call(p.b.id, 'items', Uint8Array.of(10))).length, 1000)
    await assert.rejects(p.caller.call(p.b.id, 'items', Uint8Array.of(11)), { name: 'RangeError' })
  })

  it('cancels the handler when the loop is left', async () => {
    await using p = await pair()
    let cancelled = false
    p.server.handle('endless', async function* (_request, { signal }) {
      signal.addEventListener('abort', () => {
        cancelled = true
      })
      while (!signal.aborted) yield Buffer.alloc(1000)
    })
    for await (const _item of p.caller.stream(p.b.id, 'endless', new Uint8Array())) break
    await until('the handler is cancelled', () => cancelled)
  })

  it('carries name, code and message of an error', async () => {
    await using p = await pair()
    p.server.handle('fail', async () => {
      throw Object.assign(new Error('no such pin'), { name: 'PinNotFoundError', code: 'not-found' })
    })
    await assert.rejects(p.caller.call(p.b.id, 'fail', new Uint8Array()), {
      name: 'RpcRemoteError',
      remoteName: 'PinNotFoundError',
      code: 'not-found',
      message: 'no such pin',
      peer: p.b.id
    })
  })

  it('refuses forbidden and unknown methods, and requests that are too large', async () => {
    await using p = await pair({ authorize: (_peer, method) => method !== 'secret', limits: { maxMessageBytes: 1000 } })
    p.server.handle('secret', async () => new Uint8Array())
    p.server.handle('big', async () => new Uint8Array(1001))
    const refused = (method: string, code: string, bytes = 0) =>
      assert.rejects(p.caller.call(p.b.id, method, new Uint8Array(bytes)), { name: 'RpcRefusedError', code })
    await refused('secret', 'forbidden')
    await refused('nothing', 'unknown-method')
    await refused('big', 'too-large')
    await refused('big', 'too-large', 1001)
  })

  it('limits the number of calls in progress', async () => {
    await using p = await pair({ limits: { maxCalls: 4 } })
    const gate = Promise.withResolvers<void>()
    p.server.handle('wait', async () => {
      await gate.promise
      return new Uint8Array()
    })
    await p.caller.call(p.b.id, 'none', new Uint8Array()).catch(() => {})
    const calls = Array.from({ length: 5 }, () => p.caller.call(p.b.id, 'wait', new Uint8Array()))
    await assert.rejects(calls[4]!, { name: 'RpcRefusedError', code: 'busy' })
    gate.resolve()
    await Promise.all(calls.slice(0, 4))
  })

  it('ends a call because of its signal or time limit, and cancels the handler', async () => {
    await using p = await pair()
    let ended = 0
    p.server.handle('hang', (_request, { signal }) => {
      return new Promise((_resolve, reject) => {
        signal.addEventListener('abort', () => {
          ended++
          reject(signal.reason)
        })
      })
    })
    // Connects first, because this may take longer than the time limit of the calls below.
    await p.caller.call(p.b.id, 'none', new Uint8Array()).catch(() => {})
    const abort = new AbortController()
    const call = p.caller.call(p.b.id, 'hang', new Uint8Array(), { signal: abort.signal })
    abort.abort(new Error('enough'))
    await assert.rejects(call, { message: 'enough' })
    await assert.rejects(p.caller.call(p.b.id, 'hang', new Uint8Array(), { timeoutMs: 50 }), {
      name: 'RpcTimeoutError',
      timeoutMs: 50
    })
    await until('the handler that had begun is cancelled', () => ended >= 1)
  })

  it('reports whether a request may have arrived when the peer cannot be reached', async () => {
    await using p = await pair()
    const stranger = await createHost()
    await stranger.libp2p.stop()
    await assert.rejects(p.caller.call(stranger.id, 'x', new Uint8Array()), {
      name: 'RpcUnreachableError',
      code: 'dial-failed'
    })
    let begun = false
    p.server.handle('hang', (_request, { signal }) => {
      begun = true
      return new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
    })
    const call = p.caller.call(p.b.id, 'hang', new Uint8Array())
    await until('the call has arrived', () => begun)
    for (const connection of p.b.libp2p.getConnections()) connection.abort(new Error('gone'))
    await assert.rejects(call, { name: 'RpcUnreachableError', code: 'connection-lost' })
  })

  it('closes an idle stream, and opens another one when it is needed', async () => {
    await using p = await pair({ limits: { idleMs: 40 } })
    p.server.handle('echo', async (request) => request)
    const streams = () =>
      p.a.libp2p.getConnections().flatMap((c) => c.streams.filter((stream) => stream.protocol === PROTOCOL))
    await p.caller.call(p.b.id, 'echo', new Uint8Array(1))
    await until('the stream is closed', () => streams().length === 0)
    assert.equal((await p.caller.call(p.b.id, 'echo', new Uint8Array(2))).length, 2)
  })

  it('works again after the stream was lost between two calls', async () => {
    await using p = await pair()
    p.server.handle('echo', async (request) => request)
    for (let i = 1; i <= 5; i++) {
      assert.equal((await p.caller.call(p.b.id, 'echo', new Uint8Array(i))).length, i)
      for (const connection of p.a.libp2p.getConnections()) {
        for (const stream of connection.streams) if (stream.protocol === PROTOCOL) stream.abort(new Error('lost'))
      }
    }
  })

  it('ends the stream of a peer that violates the protocol', async () => {
    await using p = await pair()
    p.server.handle('echo', async (request) => request)
    for (const bytes of [
      Buffer.alloc(64, 0xff),
      Buffer.from([5, 0, 0, 0, 99, 1, 0, 0, 0]),
      Buffer.from([1, 0, 0, 0, 1])
    ]) {
      const stream = await p.a.libp2p.dialProtocol(p.b.libp2p.getMultiaddrs(), PROTOCOL)
      let closed = false
      stream.addEventListener('close', () => {
        closed = true
      })
      stream.send(bytes)
      await until('the stream is closed', () => closed)
    }
    assert.equal((await p.caller.call(p.b.id, 'echo', new Uint8Array(3))).length, 3)
  })

  it('sends no more empty items than the caller consumes', async () => {
    await using p = await pair({ limits: { windowBytes: 64 * 1024 } })
    let made = 0
    p.server.handle('nothing', async function* () {
      for (; made < 50_000; made++) {
        if (made % 100 === 0) await new Promise((resolve) => setImmediate(resolve))
        yield new Uint8Array(0)
      }
    })
    const items = p.caller.stream(p.b.id, 'nothing', new Uint8Array())
    await items.next()
    let last = -1
    let still = 0
    await until('the server waits', () => {
      still = made === last ? still + 1 : 0
      last = made
      return still === 10
    })
    assert.ok(made <= 1100, `${made} items were made, 1 was consumed`)
    let consumed = 1
    for await (const item of items) consumed += item.length + 1
    assert.equal(consumed, 50_000)
  })

  it('fails a call whose handler throws undefined', async () => {
    await using p = await pair()
    p.server.handle('throw', () => Promise.reject(undefined))
    await assert.rejects(p.caller.call(p.b.id, 'throw', new Uint8Array()), { name: 'RpcRemoteError' })
  })

  it('keeps answering others while a peer sends invalid frames', async () => {
    await using p = await pair()
    await using stranger = await createHost()
    p.server.handle('echo', async (request) => request)
    let seed = 1
    const random = (below: number): number => {
      seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0
      return (seed >>> 8) % below
    }
    for (let i = 0; i < 60; i++) {
      const stream = await stranger.libp2p.dialProtocol(p.b.libp2p.getMultiaddrs(), PROTOCOL)
      let closed = false
      stream.addEventListener('close', () => {
        closed = true
      })
      const body = Buffer.from(Array.from({ length: random(40) }, () => random(256)))
      if (body.length > 0) body[0] = random(9)
      const header = Buffer.alloc(4)
      header.writeUInt32LE(i % 10 === 0 ? 0xffff_ffff : body.length)
      stream.send(Buffer.concat([header, body]))
      if (i % 10 === 0) await until('a stream that announces too much is closed', () => closed)
      else stream.abort(new Error('enough'))
    }
    assert.deepEqual(Buffer.from(await p.caller.call(p.b.id, 'echo', Buffer.from('x'))), Buffer.from('x'))
  })
})
