/**
 * The worker thread of the embedded node. It creates the node from `workerData` and runs the calls of `embedded-connector.ts`, which starts and
 * stops the thread. An uncaught error ends the thread, and the connector then starts a new one.
 */

import { addAbortListener } from 'node:events'
import { flushCompileCache } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import type { Logger } from '@quorate/base'
import { returnMemoryWhenIdle } from '@quorate/base'
import type { AnnounceStatus, BlockCopies, DiskInit, IpfsBlock, LargestQuery, SwarmRoles } from '../../connector.ts'
import type { CidString, MultiaddrString, PinRoot } from '../../types.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { EmbeddedNode, type NodePinOptions } from '../node.ts'
import { Answerer, type Handler, type Message, toWireError, type WireError } from './channel.ts'
import { GatheringPort } from './gathering-port.ts'

export interface WorkerData {
  readonly init: EmbeddedNodeInit
  /** For `pack-reader.ts`. */
  readonly removals: Int32Array
}

export type WorkerEvent =
  | { readonly type: 'ready' }
  | { readonly type: 'failed'; readonly error: WireError }
  | { readonly type: 'stopped' }
  | { readonly type: 'pins-lost' }
  /** The connector answers with a call of `compared`. */
  | { readonly type: 'compare'; readonly id: number }
  | { readonly type: 'announced'; readonly status: AnnounceStatus }
  | { readonly type: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }

if (parentPort === null) throw new Error('this file is the entry of a worker thread')
const port = parentPort

function log(level: keyof Logger) {
  return (fields: object | string, message?: string): void => {
    const event: WorkerEvent =
      typeof fields === 'string'
        ? { type: 'log', level, fields: {}, message: fields }
        : { type: 'log', level, fields, message: message ?? '' }
    port.postMessage(event)
  }
}
const logger: Logger = { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') }

/** The answer of the connector to `compare` is a stream of these: the missing pins, and at the end perhaps why they are not known. */
export type ComparisonLine = PinRoot | { readonly error: string }

/** Collections run one at a time, so only the latest question counts. `answer` resolves when no more lines are wanted. */
let question:
  | { readonly id: number; readonly answer: (lines: AsyncIterable<ComparisonLine>) => Promise<void> }
  | undefined

async function* missingPins(signal: AbortSignal): AsyncGenerator<PinRoot> {
  signal.throwIfAborted()
  const answered = Promise.withResolvers<AsyncIterable<ComparisonLine>>()
  const ended = Promise.withResolvers<void>()
  // The end of the call also ends the stream.
  using _listener = addAbortListener(signal, () => {
    answered.reject(signal.reason)
    ended.resolve()
  })
  const answer = (lines: AsyncIterable<ComparisonLine>): Promise<void> => {
    answered.resolve(lines)
    return ended.promise
  }
  question = { id: (question?.id ?? 0) + 1, answer }
  port.postMessage({ type: 'compare', id: question.id } satisfies WorkerEvent)
  try {
    for await (const line of await answered.promise) {
      if ('error' in line) throw new Error(line.error)
      yield line
    }
  } finally {
    ended.resolve()
  }
}

const { init, removals } = workerData as WorkerData
const node = new EmbeddedNode(init, logger, {
  missingPins,
  onRemoval: () => Atomics.add(removals, 0, 1),
  onPinsLost: () => port.postMessage({ type: 'pins-lost' } satisfies WorkerEvent),
  // Ends the thread. The connector starts a new one, which opens the index again.
  onStuck: (error) =>
    void setImmediate(() => {
      throw error
    })
})

/** The functions that `embedded-connector.ts` calls. Only this file sends arguments, so they are not checked. */
const handlers = {
  id: async () => node.id(),
  pin: ([cid, options], call) => node.pin(cid as CidString, options as NodePinOptions, call.signal, call.progress),
  hasLostIndex: async () => node.hasLostIndex,
  unpin: ([cid]) => node.unpin(cid as CidString),
  pinLs: () => node.pinLs(),
  pinLsCid: ([cid]) => node.pinLsCid(cid as CidString),
  pinLsMany: async ([cids]) => {
    const modes = await node.pinLsMany((cids as string).split(' '))
    return modes.map((mode) => mode?.[0] ?? '-').join('')
  },
  verifyPin: ([pin], call) => node.verifyPin(pin as PinRoot, call.signal),
  sizes: ([pins]) => node.sizes.get(pins as readonly PinRoot[]),
  largest: ([query], call) => node.sizes.largest(query as LargestQuery, call.signal),
  lacks: ([pins]) => node.lacks(pins as readonly PinRoot[]),
  compared: async ([id], call) => {
    if (question !== undefined && question.id === id)
      await question.answer(call.upload as AsyncIterable<ComparisonLine>)
  },
  findNear: async ([cids]) => (await node.findNear((cids as string).split(' '))).join(' '),
  resolve: ([path], call) => node.resolve(path as string, call.signal),
  putBlocks: ([copyTo], call) =>
    node.putBlocks(call.upload as AsyncIterable<IpfsBlock>, call.id, call.signal, copyTo as BlockCopies | undefined),
  release: async ([id]) => node.release(id as number),
  getBlock: ([cid, isLocal], call) => node.getBlock(cid as CidString, isLocal === true, call.signal),
  locate: async ([cids]) => node.locate(cids as readonly string[]),
  readFrom: ([peer, cids], call) => node.readFrom(peer as string, cids as readonly string[], call.signal),
  cat: ([cid], call) => node.cat(cid as CidString, call.signal),
  repoGc: ([collectUnknown], call) => node.repoGc(call.signal, collectUnknown === true),
  repoStat: async () => node.repoStat(),
  disks: async () => node.disks(),
  setDisks: ([disks]) => node.setDisks(disks as readonly DiskInit[]),
  workers: async () => node.workers(),
  getNameRecords: ([name], call) => node.getNameRecords(name as string, call.signal),
  putNameRecord: ([name, record], call) => node.putNameRecord(name as string, record as Uint8Array, call.signal),
  publicStatus: async () => node.publicStatus(),
  swarmPeers: async () => node.swarmPeers(),
  connectSwarm: ([addresses, roles], call) =>
    node.connectSwarm(addresses as readonly MultiaddrString[], call.signal, roles as SwarmRoles | undefined)
} satisfies Readonly<Record<string, Handler>>

export type WorkerFunctions = typeof handlers

const answerer = new Answerer(new GatheringPort(port), handlers, (error) => node.noteFailure(error))

/** How often the announcement status is sent to the main thread, for its metrics. */
const STATUS_INTERVAL_MS = 5000
let lastStatus: AnnounceStatus | undefined
setInterval(() => {
  const status = node.announceStatus
  if (status !== undefined && status !== lastStatus) {
    port.postMessage({ type: 'announced', status } satisfies WorkerEvent)
  }
  lastStatus = status
}, STATUS_INTERVAL_MS).unref()

const stopReturning = returnMemoryWhenIdle()

let isStopping = false

async function stop(): Promise<void> {
  isStopping = true
  stopReturning()
  answerer.abortAll()
  await node.stop()
  port.postMessage({ type: 'stopped' } satisfies WorkerEvent)
  port.close()
}

port.on('message', (message: Message[] | { readonly type: 'stop' }) => {
  // Gathered calls can arrive after `stop`. The connector fails them when this thread has ended.
  if (isStopping) return
  if (Array.isArray(message)) for (const each of message) answerer.receive(each)
  else {
    stop().catch((error) => {
      port.postMessage({ type: 'failed', error: toWireError(error) } satisfies WorkerEvent)
      port.close()
    })
  }
})

try {
  await node.start()
  port.postMessage({ type: 'ready' } satisfies WorkerEvent)
  flushCompileCache()
} catch (error) {
  port.postMessage({ type: 'failed', error: toWireError(error) } satisfies WorkerEvent)
  port.close()
}
