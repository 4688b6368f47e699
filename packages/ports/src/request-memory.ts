/** Lets an operation count its memory for the request that it serves, which it knows only by its signal. `http/src/request-budget.ts` does the counting. */

/** `upload` is for the block that an upload is filling, and the next two for those on their way to the disks. `list` is for a long list. */
export type Reservation = 'upload' | 'fastUpload' | 'smallBlocks' | 'list'

/** The methods return undefined if the request may go on at once. */
export interface RequestMemory {
  /**
   * Counts memory that stays in use until the request ends. If the memory is not free, a request of the operators waits. A request of an owner is
   * refused, because several growing requests could otherwise wait for each other forever.
   *
   * @throws {ApiError} `too-large` if the request would not fit even alone, otherwise `rate-limited`
   */
  hold(bytes: number, signal: AbortSignal): Promise<unknown> | undefined
  /** Waits for memory that a request of an owner needs once. */
  reserve(kind: Reservation, signal: AbortSignal): Promise<void> | undefined
  /** Whether some request of the same owner has such a reservation. */
  isReservedBeside(kind: Reservation): boolean
  /** Call it before each piece of work. It pauses a large request of an owner while the peer is overloaded. */
  giveWay(signal: AbortSignal): Promise<unknown> | undefined
}

/** Has no entry for work that no request waits for. */
export const memoryBySignal: WeakMap<AbortSignal, RequestMemory> = new WeakMap()

export const holdMemory = (bytes: number, signal: AbortSignal | undefined): Promise<unknown> | undefined =>
  signal && memoryBySignal.get(signal)?.hold(bytes, signal)

export const reserveMemory = (kind: Reservation, signal: AbortSignal | undefined): Promise<void> | undefined =>
  signal && memoryBySignal.get(signal)?.reserve(kind, signal)
