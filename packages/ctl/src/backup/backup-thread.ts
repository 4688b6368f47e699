/**
 * The entry point of the worker thread that `in-thread.ts` starts. It runs the command line and forwards all output to
 * the main thread.
 */

import { parentPort, workerData } from 'node:worker_threads'
import { BrokenPipeError } from '../io.ts'
import type { FromThread, ThreadData, ToThread } from './in-thread.ts'

const { enableCompileCache, flushCompileCache } = process.getBuiltinModule('node:module')

if (parentPort === null) throw new Error('this file is the entry of a worker thread')
const port = parentPort
const { words, ...terminal } = workerData as ThreadData
const cancelled = new AbortController()
const writes = new Map<number, PromiseWithResolvers<void>>()
let lastId = 0

function write(type: 'writeOut' | 'writeErr', text: string): Promise<void> {
  const written = Promise.withResolvers<void>()
  writes.set(++lastId, written)
  port.postMessage({ type, id: lastId, text } satisfies FromThread)
  return written.promise
}

port.on('message', (message: ToThread) => {
  if (message.type === 'cancel') return cancelled.abort(new Error(message.reason))
  const written = writes.get(message.id)
  writes.delete(message.id)
  if (message.failure === undefined) written?.resolve()
  else written?.reject(new (message.isBrokenPipe ? BrokenPipeError : Error)(message.failure))
})

// The compile cache must be enabled separately in each thread.
enableCompileCache()
const { main } = await import('../main.ts')
const code = await main(words, {
  ...terminal,
  writeOut: (text) => write('writeOut', text),
  writeErr: (text) => write('writeErr', text),
  stderr: process.stderr,
  env: process.env,
  signal: cancelled.signal
})
flushCompileCache()
port.postMessage({ type: 'exit', code } satisfies FromThread)
