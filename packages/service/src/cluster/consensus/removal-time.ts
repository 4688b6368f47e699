/**
 * Makes sure that the removal time in a command is on the cluster's clock before the command is proposed. The time may
 * have been set before this peer knew the cluster's time.
 */

import { ByteWriter } from '@quorate/base'
import type { Removal } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { writeRemoval } from '../../state/pins/removed-pin.ts'

/** A removal time that is off by at most this much is left unchanged, because forwarding a command takes some time. */
const MARGIN_MS = 5_000

/**
 * Returns the trash record for a removal at the cluster's current time.
 *
 * @param keepMs - the retention period of the content, or 0 if the content is not retained
 */
export function removalNow(by: string, keepMs: number): Removal {
  const removedAtMs = clusterClock.latest()
  return { removedAtMs, keptUntilMs: keepMs === 0 ? undefined : removedAtMs + keepMs, by }
}

/**
 * Returns the encoded command, with the removal time corrected if it is too far from the cluster's time. The length of
 * the retention period stays the same.
 *
 * @throws the reason of `signal`, if it aborts before the cluster's time is known
 */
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
