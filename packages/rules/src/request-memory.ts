/**
 * Lets an operation charge its memory to the HTTP request that it serves. The operation finds the request through its
 * abort signal. The accounting is implemented in `http/src/request-budget.ts`.
 */

import { longTurns } from '@quorate/base'

/**
 * A fixed amount of memory that a request can reserve once:
 *
 * - `upload`: for the block that an upload is currently filling.
 * - `fastUpload`: for the blocks of a fast upload that are waiting to be stored.
 * - `smallBlocks`: for the blocks of an upload with many small blocks that are waiting to be stored.
 * - `list`: for a long list.
 */
export type Reservation = 'upload' | 'fastUpload' | 'smallBlocks' | 'list'

/**
 * The memory account of one request. `hold`, `reserve` and `giveWay` return a promise if the request must wait, and
 * undefined if it may continue immediately.
 */
export interface RequestMemory {
  /** Whose request it is. The name is empty for the operators. */
  readonly account: { readonly name: string }
  /**
   * Charges for memory that stays in use until the request ends. If not enough memory is free, a request of the
   * operators waits. A request of an owner is refused instead, because several growing requests could otherwise wait
   * for each other forever.
   *
   * @throws {ApiError} `too-large` if the request would not fit even on its own, and otherwise `rate-limited`
   */
  hold(bytes: number, signal: AbortSignal): Promise<unknown> | undefined
  /**
   * Reserves a fixed amount of memory for an owner's request, waiting until it is free. Does nothing if the request
   * already has this kind of reservation, or is a request of the operators.
   */
  reserve(kind: Reservation, signal: AbortSignal): Promise<void> | undefined
  /** Whether any running request of the same owner has this kind of reservation. */
  isReservedBeside(kind: Reservation): boolean
  /** Pauses the heavy work of an owner while a small request of another caller runs. `giveWay` includes this. */
  letOthersPass(): Promise<unknown> | undefined
  /** Pauses a large request of an owner while the peer is overloaded. Call this before each piece of work. */
  giveWay(signal: AbortSignal): Promise<unknown> | undefined
}

const MEMORY = Symbol('memory')

interface RequestSignal extends AbortSignal {
  [MEMORY]?: RequestMemory
}

/**
 * Maps the abort signal of a request to its memory account. Background work has no entry. The account is a property of
 * the signal, because V8's young collections do not free the entries of a `WeakMap` cheaply, and an account refers to
 * the whole request.
 */
export const memoryBySignal = {
  get: (signal: RequestSignal): RequestMemory | undefined => signal[MEMORY],
  set(signal: RequestSignal, memory: RequestMemory): void {
    signal[MEMORY] = memory
  }
}

/** Calls `hold` for the request that `signal` belongs to. Does nothing if there is no such request. */
export const holdMemory = (bytes: number, signal: AbortSignal | undefined): Promise<unknown> | undefined =>
  signal && memoryBySignal.get(signal)?.hold(bytes, signal)

/** Calls `reserve` for the request that `signal` belongs to. Does nothing if there is no such request. */
export const reserveMemory = (kind: Reservation, signal: AbortSignal | undefined): Promise<void> | undefined =>
  signal && memoryBySignal.get(signal)?.reserve(kind, signal)

/** Waits until the request that `signal` belongs to may do its next piece of bulk work. */
export async function nextTurnOf(signal: AbortSignal | undefined): Promise<void> {
  await longTurns.next()
  await (signal && memoryBySignal.get(signal)?.letOthersPass())
}
