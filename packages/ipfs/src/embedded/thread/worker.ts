/**
 * The entry point of the embedded node's worker thread. It creates the node from the first message, and runs the calls
 * in `calls.ts`. `node-thread.ts` starts and stops this thread. An uncaught error ends the thread, and the connector
 * then starts a new one.
 */

import { once } from 'node:events'
import { parentPort } from 'node:worker_threads'
import { type Logger, returnMemoryWhenIdle, saveCompiledCode } from '@quorate/base'
import type { AnnounceStatus } from '../../connector.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { EmbeddedNode } from '../node.ts'
import { calls, type EmbedderCalls, type NodeCall, type Row } from './calls.ts'
import { Answerer, Caller, type Handler, type Message, toWireError, type WireError } from './channel.ts'
import { GatheringPort } from './gathering-port.ts'

export interface WorkerData {
  readonly init: EmbeddedNodeInit
  /**
   * A shared counter that the node increments whenever it removes or moves a block. `pack-reader.ts` uses it to
   * invalidate its cache.
   */
  readonly removals: Int32Array
}

export type WorkerEvent =
  | { readonly type: 'ready' }
  | { readonly type: 'failed'; readonly error: WireError }
  | { readonly type: 'stopped' }
  | { readonly type: 'pins-lost' }
  | { readonly type: 'announced'; readonly status: AnnounceStatus }
  | { readonly type: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }

if (parentPort === null) throw new Error('this file is the entry of a worker thread')
const port = parentPort
const post = (event: WorkerEvent): void => port.postMessage(event)

function log(level: keyof Logger) {
  return (fields: object | string, message?: string): void => {
    if (typeof fields === 'string') post({ type: 'log', level, fields: {}, message: fields })
    else post({ type: 'log', level, fields, message: message ?? '' })
  }
}
const logger: Logger = { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') }

const gathering = new GatheringPort(port)
const embedder = new Caller<EmbedderCalls>(gathering, 'worker')

const [{ init, removals }] = (await once(port, 'message')) as [WorkerData]
const node = new EmbeddedNode(init, logger, {
  missingPins: (signal) => embedder.stream('missingPins', [], { signal }),
  onLease: () => embedder.call('onLease', []).result,
  makeRoom: (signal, isRepeat) => embedder.call('makeRoom', [isRepeat], { signal }).result,
  mayReveal: (cid, signal) => embedder.call('mayReveal', [cid], { signal }).result,
  onRemoval: () => Atomics.add(removals, 0, 1),
  onPinsLost: () => post({ type: 'pins-lost' }),
  // Throw an uncaught error to end the thread. The connector then starts a new thread, which reopens the index.
  onStuck: (error) =>
    void setImmediate(() => {
      throw error
    })
})

const handlers: Record<string, Handler> = {}
for (const [name, row] of Object.entries<Row>(calls))
  handlers[name] = (args, call) => row({ node, ...call } as NodeCall, ...(args as never[]))

const answerer = new Answerer(gathering, handlers, (error) => node.noteFailure(error))

/** How often the announcement status is sent to the main thread, for its metrics. */
const STATUS_INTERVAL_MS = 5000
let lastStatus: AnnounceStatus | undefined
setInterval(() => {
  const status = node.routing.announcer?.counts
  if (status !== undefined && status !== lastStatus) post({ type: 'announced', status })
  lastStatus = status
}, STATUS_INTERVAL_MS).unref()

const stopReturning = returnMemoryWhenIdle()

let isStopping = false

async function stop(): Promise<void> {
  isStopping = true
  stopReturning()
  answerer.abortAll()
  await node.stop()
  post({ type: 'stopped' })
  port.close()
}

function fail(error: unknown): void {
  post({ type: 'failed', error: toWireError(error) })
  port.close()
}

port.on('message', (message: Message[] | { readonly type: 'stop' }) => {
  // Batched calls can arrive after `stop`. They are ignored here, and the connector rejects them when this thread
  // exits.
  if (isStopping) return
  if (!Array.isArray(message)) return void stop().catch(fail)
  for (const each of message) {
    answerer.receive(each)
    embedder.receive(each)
  }
})

try {
  await node.start()
  post({ type: 'ready' })
  saveCompiledCode()
} catch (error) {
  fail(error)
}
