/**
 * The feature level in the log, as bytes and as a condition: a node cannot continue from a log whose level it does not know. The payload of a
 * `level` entry is the level from that entry on, 16 bits, little endian. Pure functions; `levels.ts` decides when the level rises.
 */

import { payloadOf } from './record.ts'
import { type Entry, EntryKind, type LogBase } from './types.ts'

/** The level at which every group begins. */
export const FIRST_LEVEL = 1

/** The highest feature level that this version knows. Raise it with every change that all members must understand before it is used. */
export const SUPPORTED_LEVEL = 1

/** The highest level that fits into the hello. */
const MAX_LEVEL = 255

/** @throws {RangeError} when `supported` is not a possible level */
export function checkSupportedLevel(supported: number): void {
  if (Number.isInteger(supported) && supported >= FIRST_LEVEL && supported <= MAX_LEVEL) return
  throw new RangeError(`supportedLevel is ${supported}, but must be a whole number from ${FIRST_LEVEL} to ${MAX_LEVEL}`)
}

/** @throws {RangeError} when `min` is not one of the levels up to `supported` */
export function checkMinLevel(min: number, supported: number): void {
  if (Number.isInteger(min) && min >= FIRST_LEVEL && min <= supported) return
  throw new RangeError(
    `minLevel is ${min}, but must be a whole number from ${FIRST_LEVEL} to the supported level ${supported}`
  )
}

export function encodeLevel(level: number): Uint8Array {
  return Uint8Array.of(level, level >>> 8)
}

/** @returns undefined if the entry does not contain a valid level */
export function levelOf(entry: Entry): number | undefined {
  const payload = payloadOf(entry)
  if (payload.length !== 2) return undefined
  const level = payload[0]! | (payload[1]! << 8)
  return level >= FIRST_LEVEL && level <= MAX_LEVEL ? level : undefined
}

/**
 * Why a node that knows the levels up to `supported` cannot continue after this entry; undefined if it can. It cannot skip an entry that it does not
 * know, because its state would then differ from the others.
 */
export function entryFault(entry: Entry, supported: number): string | undefined {
  const { index, kind } = entry
  if (kind > EntryKind.level) {
    return `entry ${index} is of kind ${kind}, of a feature level above ${supported}, the highest that this version knows: start a newer version`
  }
  if (kind !== EntryKind.level) return undefined
  const level = levelOf(entry)
  if (level === undefined) return `entry ${index} should contain a feature level, but does not`
  return level > supported ? unknownLevel(level, `since entry ${index}`, supported) : undefined
}

/** Why the node cannot continue from this log; undefined if it can. */
export function logFault(base: LogBase, entries: readonly Entry[], supported: number): string | undefined {
  return baseFault(base, supported) ?? entries.map((entry) => entryFault(entry, supported)).find(Boolean)
}

/** The feature level at the end of a log. */
export function levelAfter(base: LogBase, entries: readonly Entry[]): number {
  const last = entries.findLast((entry) => entry.kind === EntryKind.level)
  return (last === undefined ? base.level : levelOf(last)) ?? FIRST_LEVEL
}

/** Why the node cannot continue from this base of a log or snapshot; undefined if it can. */
export function baseFault(base: LogBase, supported: number): string | undefined {
  const level = base.level ?? FIRST_LEVEL
  return level > supported ? unknownLevel(level, `by entry ${base.index}`, supported) : undefined
}

function unknownLevel(level: number, where: string, supported: number): string {
  return `the group is at feature level ${level} ${where}, and ${supported} is the highest that this version knows: start a newer version`
}
