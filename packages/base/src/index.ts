/**
 * Small helpers that the other packages share. They know nothing about IPFS or the cluster.
 *
 * @packageDocumentation
 */

export { batchesOf, slicesOf } from './batches.ts'
export { everyBeat, nextBeat, untilBeat } from './beat.ts'
export { BoundedMap } from './bounded-map.ts'
export { ByteReader, ByteWriter, MalformedError, readWhole } from './byte-codec.ts'
export { CallGroups, type CallGroupsInit } from './call-groups.ts'
export { saveCompiledCode } from './compiled-code.ts'
export { Deadline } from './deadline.ts'
export { descriptorsFor } from './descriptors.ts'
export { each } from './each.ts'
export { endpointUrl } from './endpoint-url.ts'
export { FairSlots } from './fair-slots.ts'
export * from './forward-to.ts'
export { freeBytes, mappedBuffer, noteShortLived } from './free-bytes.ts'
export { limitGarbage, limitGarbageInSteps } from './garbage-limit.ts'
export { returnMemoryWhenIdle } from './idle-memory.ts'
export { InvariantWatch, invariant } from './invariants.ts'
export { joinSorted } from './join-sorted.ts'
export { Lock } from './lock.ts'
export {
  isContainerBridge,
  isLinkLocalIp,
  isLocalName,
  isLoopbackIp,
  isPrivateIpv4,
  type MachineAddress,
  machineAddresses
} from './machine.ts'
export { addToCount } from './maps.ts'
export { Backoff, backoffMs, pause, pauseOrThrow } from './pause.ts'
export { readUpTo } from './read-up-to.ts'
export { type RetryInit, retry } from './retry.ts'
export { Semaphore } from './semaphore.ts'
export { SendLimit, sendLimit } from './send-limit.ts'
export { LoopWorker, Tasks } from './tasks.ts'
export { asError, errorCode, errorMessage, fallbackOn, orUndefined } from './thrown.ts'
export { longTurns, noteConnection, Turns, threadTurns } from './turns.ts'
export type { AbortOptions, Logger, Startable, TextLogger } from './types.ts'
export { untilAborted, Wakeup } from './waits.ts'
export { Activity, type BackgroundWorker, type WorkerState, type WorkerStatus } from './workers.ts'
