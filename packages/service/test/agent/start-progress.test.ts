/** Requests while the role behind the listeners starts, ends and starts again. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { describe, it } from 'node:test'
import type { PeerInfo } from '@quorate/client/api'
import type { HttpAgent } from '@quorate/ports'
import { currentParts } from '../../src/agent/listeners/current-parts.ts'
import { type ServedRole, StartProgress } from '../../src/agent/listeners/start-progress.ts'
import { CurrentList } from '../../src/features/takedown/deny/current-list.ts'

function setUp(waitingFor = '') {
  const closing = new AbortController()
  const progress = new StartProgress(closing.signal)
  const agent = { info: () => ({ waitingFor }) } as HttpAgent
  progress.setNode({ agent, info: () => ({ peername: 'waiting' }) as PeerInfo })
  const request = { socket: { destroyed: false } }
  return { progress, closing, socket: request.socket, request: request as IncomingMessage }
}

const role = (peername: string, isKnown = () => true): ServedRole =>
  ({
    refusal: () => undefined,
    peer: { denials: { isKnown }, peers: { info: async () => ({ peername }) } }
  }) as unknown as ServedRole

describe('a request during the start', () => {
  it('waits for the list of denied content, unless it asks about health', async () => {
    const { progress, request } = setUp()
    let isKnown = false
    progress.setRole(role('a', () => isKnown))
    assert.equal(progress.admit('role', request), undefined)
    const waiting = (['content', 'pinset'] as const).map((need) => progress.admit(need, request))
    assert.ok(!waiting.includes(undefined))
    isKnown = true
    await Promise.all(waiting)
  })

  it('waits until the role runs', async () => {
    const { progress, request } = setUp()
    const waiting = progress.admit('pinset', request)
    assert.notEqual(waiting, undefined)
    progress.setRole(role('a'))
    await waiting
    assert.equal(progress.admit('pinset', request), undefined)
  })

  it('is refused with the step of the start, if that takes long', async (context) => {
    const { progress, request } = setUp()
    progress.setStep('it is joining a cluster')
    const waiting = progress.admit('role', request)!
    const laterMs = performance.now() + 5_000
    context.mock.method(performance, 'now', () => laterMs)
    await assert.rejects(waiting, {
      code: 'not-ready',
      reason: 'starting',
      message: 'this peer is not ready yet: it is joining a cluster'
    })
  })

  it('is refused with what the node waits for, unless it is about the node', async () => {
    const { progress, request } = setUp('waiting for 2 more servers')
    await assert.rejects(progress.admit('pinset', request)!, {
      code: 'not-ready',
      message: /2 more servers$/,
      retryAfterMs: 5_000
    })
    for (const need of ['network', 'identity', 'catalog'] as const) await progress.admit(need, request)
  })

  it('is not carried out after its client has gone', async () => {
    const { progress, request, socket } = setUp()
    const waiting = progress.admit('pinset', request)!
    socket.destroyed = true
    progress.setRole(role('a'))
    await assert.rejects(waiting, { message: 'the client went away' })
  })

  it('ends when the listeners close', async () => {
    const { progress, request, closing } = setUp()
    const waiting = progress.admit('pinset', request)!
    closing.abort(new Error('closed'))
    await assert.rejects(waiting, { message: 'closed' })
  })
})

describe('a role that ends while the listeners stay open', () => {
  it('ends its requests without promising that nothing was changed, and the next role gets the new ones', async () => {
    const { progress } = setUp()
    const { peer } = currentParts(progress, { id: 'a', version: '1' }, new CurrentList())
    assert.equal((await peer.peers.info()).peername, 'waiting')
    progress.setRole(role('first'))
    assert.equal((await peer.peers.info()).peername, 'first')
    const signal = progress.interrupted()
    const ended = once(signal, 'abort')
    progress.setRole(undefined)
    await ended
    assert.deepEqual([signal.reason.code, signal.reason.status], ['consensus-unavailable', 503])
    assert.throws(() => peer.pins.statusAll, { code: 'not-ready', message: /it is starting again/ })
    progress.setRole(role('second'))
    assert.equal((await peer.peers.info()).peername, 'second')
    assert.equal(progress.interrupted().aborted, false)
  })
})
