/**
 * The core of the simulated platform: virtual time, and a queue of tasks that run one at a time. After each task, the
 * scheduler waits until its promise jobs have finished. So `kernel.current` always names the thread whose code runs.
 */

import { createCipheriv, createHash } from 'node:crypto'
import { Random } from '../nemesis/random.ts'
import { Machine } from './machine.ts'

/** What the wall clocks show when a simulation begins. */
export const EPOCH_MS = Date.UTC(2030, 0, 1)
/** Each task and each reading of a clock takes a little time. Otherwise a loop that waits for the clock would never end. */
const TASK_MS = 0.01
const READING_MS = 0.002
const realSetImmediate = setImmediate

export interface Task {
  dueMs: number
  readonly order: number
  /** Undefined for work of the operating system, which also runs while a process is frozen. */
  readonly thread: Thread | undefined
  readonly kind: string
  /** Undefined once it is cancelled. If it returns a promise, nothing else runs until that has settled. */
  run: (() => unknown) | undefined
}

/** A simulated thread. The main thread of a process also stands for the process. */
export class Thread {
  readonly id: number
  readonly machine: Machine
  readonly main: Thread
  readonly startMs = kernel.nowMs
  /** The tasks and handles that keep it from exiting. */
  readonly refs = new Set<object>()
  /** What the operating system does when it ends, such as closing its files. */
  readonly cleanups = new Set<() => unknown>()
  /** Only on a main thread: the tasks that have become due while the process is frozen. */
  frozen: Task[] | undefined
  /** Only on a main thread: how far its clock is ahead of its machine's clock. */
  skewMs = 0
  /** While it waits for a slow disk, its clock is ahead of the simulation, and its further tasks wait until this time. */
  blockedUntilMs = 0
  isAlive = true
  onIdle = (): void => undefined
  onError = (_error: unknown): void => undefined
  /** Receives what it writes to the file descriptors 1 and 2. */
  print: ((fd: number, bytes: Uint8Array) => void) | undefined
  readonly #cipher

  constructor(machine: Machine, main?: Thread) {
    this.id = kernel.nextId++
    this.machine = machine
    this.main = main ?? this
    const key = createHash('md5').update(`${kernel.seed} ${this.id}`).digest()
    this.#cipher = createCipheriv('aes-128-ctr', key, key)
    kernel.threads.add(this)
  }

  randomBytes(length: number): Buffer {
    return this.#cipher.update(Buffer.alloc(length))
  }

  /** Ends it at once, together with its workers if it is a main thread. */
  end(): void {
    if (!kernel.threads.delete(this)) return
    this.isAlive = false
    for (const other of kernel.threads) if (other.main === this) other.end()
    const cleanUp = async (): Promise<void> => {
      for (const cleanup of this.cleanups) await cleanup()
    }
    kernel.after(0, 'cleanup', cleanUp, null)
  }
}

/** Keeps tasks in the order in which they were added, although each has a delay of its own. */
export class Lane {
  #lastMs = 0

  after(delayMs: number, kind: string, run: () => unknown, thread?: Thread | null): Task {
    this.#lastMs = Math.max(this.#lastMs, kernel.nowMs + delayMs)
    return kernel.at(this.#lastMs, kind, run, thread)
  }
}

const isBefore = (a: Task, b: Task): boolean => a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.order < b.order)

export class Kernel {
  readonly seed: number
  /** The real folder that has all files of the simulation. */
  readonly folder: string
  /** Chooses the delays, and what survives a power failure. The programs have random numbers of their own. */
  readonly random: Random
  readonly threads = new Set<Thread>()
  readonly machines = new Map<string, Machine>()
  /** The running thread. The test itself is a thread too. */
  current!: Thread
  nowMs = 0
  nextId = 1000
  /** Below the ports of outgoing connections. */
  nextPort = 12_000
  taskCount = 0
  /** Receives a line for each task. Comparing the lines of two runs shows where they begin to differ. */
  onTask: ((line: string) => void) | undefined
  readonly #trace = createHash('sha256')
  readonly #heap: Task[] = []
  #order = 0

  constructor(seed: number, folder: string) {
    this.seed = seed
    this.folder = folder
    this.random = new Random(seed)
  }

  /** A hash of the time, the thread and the kind of every task so far. */
  get trace(): string {
    return this.#trace.copy().digest('hex').slice(0, 16)
  }

  machine(name: string): Machine {
    if (!this.machines.has(name)) this.machines.set(name, new Machine())
    return this.machines.get(name)!
  }

  readClock(): number {
    this.nowMs += READING_MS
    return Math.max(this.nowMs, this.current.blockedUntilMs)
  }

  /** Lets a synchronous call of the running thread take time, in which the other threads go on. */
  block(ms: number): void {
    if (ms > 0) this.current.blockedUntilMs = Math.max(this.nowMs, this.current.blockedUntilMs) + ms
  }

  /** Returns a delay between a half and one and a half of `meanMs`. One in a hundred is ten times as long. */
  jitter(meanMs: number): number {
    return meanMs * (0.5 + this.random.next()) * (this.random.next() < 0.01 ? 10 : 1)
  }

  /** @param thread - null for the operating system */
  after(delayMs: number, kind: string, run: () => unknown, thread?: Thread | null): Task {
    return this.at(this.nowMs + delayMs, kind, run, thread)
  }

  at(dueMs: number, kind: string, run: () => unknown, thread: Thread | null = this.current): Task {
    const task = { dueMs, order: this.#order++, thread: thread ?? undefined, kind, run }
    thread?.refs.add(task)
    this.push(task)
    return task
  }

  cancel(task: Task | undefined): void {
    if (task === undefined) return
    task.run = undefined
    task.thread?.refs.delete(task)
  }

  /** Runs work that really is asynchronous, such as a call of LevelDB, as a single task. */
  native<T>(kind: string, work: () => Promise<T>, delayMs = 0, lane = new Lane()): Promise<T> {
    return new Promise((resolve, reject) => lane.after(delayMs, kind, () => Promise.try(work).then(resolve, reject)))
  }

  /** Runs tasks until `isDone` is true. @returns false if there is no task left before that */
  async runUntil(isDone: () => boolean): Promise<boolean> {
    while (!isDone()) {
      const task = this.#pop()
      if (task === undefined) return false
      const { thread, run } = task
      if (run === undefined || thread?.isAlive === false) continue
      if (thread?.main.frozen !== undefined) {
        thread.main.frozen.push(task)
        continue
      }
      if (thread !== undefined && thread.blockedUntilMs > Math.max(this.nowMs, task.dueMs)) {
        task.dueMs = thread.blockedUntilMs
        this.push(task)
        continue
      }
      this.nowMs = Math.max(this.nowMs, task.dueMs) + TASK_MS
      const line = `${this.nowMs} ${thread?.id ?? 0} ${task.kind}\n`
      this.#trace.update(line)
      this.onTask?.(line)
      this.taskCount++
      this.cancel(task)
      if (thread !== undefined) this.current = thread
      await this.#perform(run, thread)
      if (thread?.isAlive && thread.refs.size === 0) thread.onIdle()
    }
    return true
  }

  async #perform(run: () => unknown, thread: Thread | undefined): Promise<void> {
    try {
      const result = run()
      if (result instanceof Promise) await result
    } catch (error) {
      if (thread === undefined) throw error
      thread.onError(error)
    }
    // Node's TLS sockets use its own `setImmediate`, which cannot be replaced. Those callbacks count as part of the task.
    do await new Promise((resolve) => realSetImmediate(resolve))
    while (process.getActiveResourcesInfo().filter((name) => name === 'Immediate').length > 1)
  }

  push(task: Task): void {
    const heap = this.#heap
    let at = heap.length
    for (; at > 0 && isBefore(task, heap[(at - 1) >> 1]!); at = (at - 1) >> 1) heap[at] = heap[(at - 1) >> 1]!
    heap[at] = task
  }

  #pop(): Task | undefined {
    const heap = this.#heap
    const [first] = heap
    const last = heap.pop()
    if (last === undefined || heap.length === 0) return first
    let at = 0
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
      if (!isBefore(heap[child]!, last)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = last
    return first
  }
}

/** The running simulation. Valid only while `isSimulating` is true. */
export let kernel: Kernel
export let isSimulating = false

export function setKernel(next: Kernel | undefined): void {
  isSimulating = next !== undefined
  kernel = next!
}
