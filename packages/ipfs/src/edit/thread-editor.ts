/**
 * A `TreeEditor` that works in another thread (`edit-thread.ts`), so that no shape of a DAG can delay consensus
 * (decision 0088). Only editors of the same *lane* share a thread, so one owner's edits do not delay another's either.
 * The caller limits how many lanes are open at a time.
 */

import { Worker } from 'node:worker_threads'
import { errorCode, FairSlots, Lock, untilAborted } from '@quorate/base'
import type { Allowance } from '../dag/allowance.ts'
import { IpfsRequestError, type IpfsRequestErrorCode } from '../errors.ts'
import type { CidString } from '../types.ts'
import { EMPTY_FOLDER, TreeEditError, type TreeEditErrorCode } from './edits.ts'
import { type Recoding, recode } from './recode.ts'
import type { TreeEditor, TreeEditorInit } from './tree-editor.ts'

/** A thread without editors ends after this time, which frees its memory. */
const IDLE_MS = 60_000

type Method = 'apply' | 'linkAt' | 'namesAt' | 'replaced' | 'writeFormat' | 'finish'
type Limits = Pick<TreeEditorInit, 'maxPathBytes'>

/** Has the methods of `TreeEditor`. Disposing of an editor also ends all editors that are connected to it by `fork`. */
export interface ThreadEditor extends Pick<TreeEditor, Exclude<Method, 'finish'> | 'isFull'>, Disposable {
  fork(root: CidString, limits?: Limits): ThreadEditor
  finish(): Promise<ReturnType<TreeEditor['finish']>>
}

export interface EditorCall {
  readonly type: 'call'
  readonly session: number
  readonly fork: Limits & { readonly id: number; readonly root: CidString }
  readonly method: Method | 'recode'
  readonly argument: unknown
  readonly nowMs: number
}

export type ToEditor = { readonly session: number } & (
  | EditorCall
  | { readonly type: 'block'; readonly bytes: Uint8Array }
  | { readonly type: 'unread'; readonly failure: number; readonly isDenied: boolean }
  | { readonly type: 'end' }
)

type Answer = { readonly isFull: boolean } & (
  | { readonly type: 'result'; readonly value: unknown }
  | {
      readonly type: 'error'
      readonly message: string
      readonly code: string | undefined
      readonly failure: number | undefined
    }
)

export type FromEditor = { readonly session: number } & (Answer | { readonly type: 'read'; readonly cid: CidString })

const threads = new Set<EditThread>()
let lastId = 0

class EditThread {
  readonly sessions = new Map<number, Session>()
  readonly worker: Worker
  readonly idle = setTimeout(() => this.sessions.size === 0 && this.#end(), IDLE_MS).unref()
  lane = ''
  failure: Error | undefined

  constructor() {
    const file = `./edit-thread.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`
    this.worker = new Worker(new URL(file, import.meta.url), { name: 'quorate-edit' })
      .on('message', (message: FromEditor) => this.sessions.get(message.session)?.receive(message))
      .on('error', (error: Error) => this.#end(error))
    this.worker.unref()
    threads.add(this)
  }

  #end(cause?: Error): void {
    this.failure = new Error(`the thread that edits trees has ended: ${cause?.message}`, { cause })
    threads.delete(this)
    clearTimeout(this.idle)
    for (const { answer } of this.sessions.values()) answer?.reject(this.failure)
    void this.worker.terminate()
  }
}

class Session {
  isFull = false
  /** Set while a call runs. */
  answer: PromiseWithResolvers<Answer> | undefined
  readonly #id = ++lastId
  readonly #init: TreeEditorInit
  readonly #thread: EditThread
  readonly #lock = new Lock()
  readonly #failures: unknown[] = []
  #hasEnded = false

  constructor(init: TreeEditorInit, lane: string) {
    const all = [...threads]
    this.#init = init
    this.#thread =
      all.find((one) => one.lane === lane) ?? all.find((one) => one.sessions.size === 0) ?? new EditThread()
    this.#thread.lane = lane
    this.#thread.sessions.set(this.#id, this)
    init.signal.addEventListener('abort', this.end)
  }

  call<T>(fork: EditorCall['fork'], method: EditorCall['method'], argument?: unknown): Promise<T> {
    const { signal, now = Date.now } = this.#init
    const { worker, sessions } = this.#thread
    return this.#lock.run(async () => {
      signal.throwIfAborted()
      if (this.#hasEnded || this.#thread.failure) throw this.#thread.failure ?? new Error('the editor is closed')
      this.#send({ type: 'call', session: this.#id, fork, method, argument, nowMs: now() })
      this.answer = Promise.withResolvers()
      worker.ref()
      // An aborted call waits for its answer too, because the thread is busy until then.
      const answer = await this.answer.promise
      this.answer = undefined
      if (sessions.values().every((one) => one.answer === undefined)) worker.unref()
      signal.throwIfAborted()
      this.isFull = answer.isFull
      if (answer.type === 'result') return answer.value as T
      if (answer.failure !== undefined) throw this.#failures[answer.failure]
      const { code, message } = answer
      if (code === undefined) throw new Error(message)
      throw method === 'recode'
        ? new IpfsRequestError(message, code as IpfsRequestErrorCode)
        : new TreeEditError(code as TreeEditErrorCode, message)
    })
  }

  receive(message: FromEditor): void {
    if (message.type === 'read') void this.#read(message.cid)
    else this.answer?.resolve(message)
  }

  async #read(cid: CidString): Promise<void> {
    const session = this.#id
    try {
      const bytes = new Uint8Array(await this.#init.read(cid))
      this.#send({ type: 'block', session, bytes }, [bytes.buffer])
    } catch (error) {
      const failure = this.#failures.push(error) - 1
      this.#send({ type: 'unread', session, failure, isDenied: errorCode(error) === 'denied' })
    }
  }

  #send(message: ToEditor, transfer: ArrayBuffer[] = []): void {
    this.#thread.worker.postMessage(message, transfer)
  }

  readonly end = (): void => {
    this.#hasEnded = true
    this.#init.signal.removeEventListener('abort', this.end)
    this.#send({ type: 'end', session: this.#id })
    const leave = (): void => {
      this.#thread.sessions.delete(this.#id)
      this.#thread.idle.refresh()
    }
    if (this.answer === undefined) leave()
    else this.answer.promise.then(leave, leave)
  }
}

/** Opens an editor in the thread of `lane`. The caller must dispose of it. */
export function editInThread(root: CidString, init: TreeEditorInit, lane: string): ThreadEditor {
  const session = new Session(init, lane)
  const editorOf = (root: CidString, { maxPathBytes }: Limits): ThreadEditor => {
    const fork = { id: ++lastId, root, maxPathBytes }
    return {
      get isFull() {
        return session.isFull
      },
      fork: (other, limits = fork) => editorOf(other, limits),
      apply: async (edits) => (edits.length === 0 ? [] : await session.call(fork, 'apply', edits)),
      linkAt: (path) => session.call(fork, 'linkAt', path),
      namesAt: (path) => session.call(fork, 'namesAt', path),
      replaced: (versions) => session.call(fork, 'replaced', versions),
      writeFormat: (options) => session.call(fork, 'writeFormat', options),
      finish: () => session.call(fork, 'finish'),
      [Symbol.dispose]: session.end
    }
  }
  return editorOf(root, init)
}

/** A smaller document is converted in the calling thread. */
const LARGE_DOCUMENT_BYTES = 64 * 1024
const documentSlots = { operators: new FairSlots(1, 1), owners: new FairSlots(1, 1) }

/** Runs `recode` without delaying the calling thread. `owner` is empty for the operators. */
export async function recodeInThread(
  job: Recoding,
  allowance: Allowance,
  owner: string,
  signal: AbortSignal
): Promise<Uint8Array> {
  const { length } = job.bytes
  if (length < LARGE_DOCUMENT_BYTES) return await recode(job, allowance)
  const lane = owner === '' ? 'operators' : 'owners'
  // A request that is aborted while it waits must not keep its document in memory.
  let waiting: Recoding | undefined = job
  allowance.hold(length)
  try {
    return await untilAborted(
      documentSlots[lane].run(owner, async () => {
        signal.throwIfAborted()
        const session = new Session({ signal, read: () => Promise.reject(new Error('it reads no blocks')) }, `/${lane}`)
        return await session.call<Uint8Array>({ id: 0, root: EMPTY_FOLDER }, 'recode', waiting).finally(session.end)
      }),
      signal
    )
  } finally {
    waiting = undefined
    allowance.hold(-length)
  }
}
