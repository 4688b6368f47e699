/**
 * Puts the removals that are about to be proposed on the cluster's clock. A removal may have been dated before this peer knew the time, or by a
 * server of an earlier release, which uses its system clock.
 */

import { ByteWriter } from '@quorate/base'
import { clusterClock, type Removal } from '@quorate/ports'
import { writeRemoval } from '../../state/removed-pin.ts'

/** Smaller differences come from the time that a command is on its way. */
const MARGIN_MS = 5_000

/** A removal that happens now. @param keepMs - how long its content is kept; 0: not at all */
export function removalNow(by: string, keepMs: number): Removal {
  const removedAtMs = clusterClock.latest()
  return { removedAtMs, keptUntilMs: keepMs === 0 ? undefined : removedAtMs + keepMs, by }
}

/** Returns the encoded command, with a new time if its removal has a wrong one. @throws the reason of the signal */
export async function onClusterTime(command: Uint8Array, removal: Removal, signal: AbortSignal): Promise<Uint8Array> {
  await clusterClock.whenKnown(signal)
  const { removedAtMs, keptUntilMs = removedAtMs, by } = removal
  const keepMs = Math.max(0, keptUntilMs - removedAtMs)
  if (Math.abs(removedAtMs - clusterClock.latest()) <= MARGIN_MS) return command
  const bytes = Buffer.from(command)
  const old = encoded(removal)
  const at = bytes.indexOf(old)
  if (at === -1) return command
  return Buffer.concat([bytes.subarray(0, at), encoded(removalNow(by, keepMs)), bytes.subarray(at + old.length)])
}

function encoded(removal: Removal): Uint8Array {
  const writer = new ByteWriter()
  writeRemoval(writer, removal)
  return writer.finish()
}
