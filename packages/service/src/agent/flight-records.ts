/**
 * Stores the flight records of a server. A flight record contains the latest inputs of the consensus core, so that they
 * can be replayed. The core writes one when it halts, and an operator can request one with SIGUSR2.
 */

import { join } from 'node:path'
import { removeMarker } from '@quorate/base/disk'
import { openFlightRecordFiles, type Raft } from '@quorate/raft'
import { blankKeys } from '../state/log/blank-keys.ts'

type FlightRecords = ReturnType<typeof openFlightRecordFiles>

/** The store is not told why a record is written. `dumpFlightRecord` calls it synchronously, so this flag can tell. */
let isRequested = false

/** Only the newest records of a folder are kept, so halts have a folder in which no requested record displaces them. */
export function openFlightRecords(dataFolder: string): FlightRecords {
  const folder = join(dataFolder, 'flight-records')
  const requested = openFlightRecordFiles({ folder })
  const halts = openFlightRecordFiles({ folder: join(folder, 'halts') })
  return { save: (parts) => (isRequested ? requested : halts).save(Iterator.from(parts).map(blankKeys)) }
}

/**
 * Writes the record that SIGUSR2 requests. The same signal reloads the configuration. The systemd unit creates the file
 * `reloading` before it sends the signal for that purpose, and no record is written then.
 *
 * @returns the path of the record, or undefined if the signal only asked for a reload
 */
export async function recordOnSignal(
  raft: Pick<Raft<unknown>, 'dumpFlightRecord'>,
  { RUNTIME_DIRECTORY: folder }: NodeJS.ProcessEnv
): Promise<string | undefined> {
  if (folder && (await removeMarker(join(folder, 'reloading')))) return undefined
  isRequested = true
  const writing = raft.dumpFlightRecord('SIGUSR2')
  isRequested = false
  return await writing
}
