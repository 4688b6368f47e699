/** The worker thread that runs the editors of `thread-editor.ts`. It asks the main thread for each block. */

import { parentPort } from 'node:worker_threads'
import { errorMessage } from '@quorate/base'
import { unlimited } from '../dag/allowance.ts'
import { IpfsRequestError } from '../errors.ts'
import type { CidString } from '../types.ts'
import { EMPTY_FOLDER, TreeEditError } from './edits.ts'
import { type Recoding, recode } from './recode.ts'
import type { EditorCall, FromEditor, ToEditor } from './thread-editor.ts'
import { TreeEditor } from './tree-editor.ts'

/** Stands for an error of the reader, which the main thread has kept under this number. */
class ReadError extends IpfsRequestError {
  failure = 0
}

const send = (message: FromEditor, transfer: ArrayBuffer[] = []): void => parentPort!.postMessage(message, transfer)

/** An editor and its forks. It runs one call at a time, and so waits for at most one block. */
class Session {
  readonly ended = new AbortController()
  block: PromiseWithResolvers<Uint8Array> | undefined
  readonly #forks = new Map<number, TreeEditor>()
  readonly #base: TreeEditor
  #nowMs = 0

  constructor(session: number) {
    const { signal } = this.ended
    const read = (cid: CidString): Promise<Uint8Array> => {
      signal.throwIfAborted()
      this.block = Promise.withResolvers()
      send({ type: 'read', session, cid })
      return this.block.promise
    }
    this.#base = new TreeEditor(EMPTY_FOLDER, { read, signal, now: () => this.#nowMs })
  }

  async answer({ session, fork, method, argument, nowMs }: EditorCall): Promise<void> {
    this.#nowMs = nowMs
    try {
      const editor = this.#forks.get(fork.id) ?? this.#base.fork(fork.root, { maxPathBytes: fork.maxPathBytes })
      this.#forks.set(fork.id, editor)
      if (method === 'finish') {
        const { root, blocks: kept } = editor.finish()
        const blocks = kept.map((block) => ({ ...block, bytes: new Uint8Array(block.bytes) }))
        const buffers = blocks.map(({ bytes }) => bytes.buffer)
        send({ type: 'result', session, value: { root, blocks }, isFull: editor.isFull }, buffers)
      } else if (method === 'recode') {
        const value = new Uint8Array(await recode(argument as Recoding, unlimited))
        send({ type: 'result', session, value, isFull: false }, [value.buffer])
      } else send({ type: 'result', session, value: await editor[method](argument as never), isFull: editor.isFull })
    } catch (error) {
      const code = error instanceof TreeEditError || error instanceof IpfsRequestError ? error.code : undefined
      const failure = error instanceof ReadError ? error.failure : undefined
      send({ type: 'error', session, code, failure, message: errorMessage(error), isFull: this.#base.isFull })
    }
  }
}

const sessions = new Map<number, Session>()

parentPort!.on('message', (message: ToEditor) => {
  if (message.type === 'call') sessions.getOrInsertComputed(message.session, (id) => new Session(id))
  const session = sessions.get(message.session)
  if (session === undefined) return
  if (message.type === 'call') void session.answer(message)
  else if (message.type === 'block') session.block?.resolve(message.bytes)
  else if (message.type === 'unread') {
    const error = new ReadError('a block cannot be read', message.isDenied ? 'denied' : 'failed')
    session.block?.reject(Object.assign(error, { failure: message.failure }))
  } else {
    sessions.delete(message.session)
    session.ended.abort()
    session.block?.reject(session.ended.signal.reason)
  }
})
