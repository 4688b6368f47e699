/**
 * Tells `state import` what the server will leave out of the staged pins (`agent/server/finish-import.ts`). The server
 * decides that at its next start, when the command has long exited, so this file asks the stopped server's own state.
 */

import { errorMessage } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import type { Pin } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { openStoredPinset, type StoredPinset } from '../cluster/bootstrap/recover.ts'
import { importedWithoutLink } from '../features/backups/index.ts'
import { loadIdentity } from '../node/data-folder/identity.ts'
import { folderLayout } from '../node/data-folder/paths.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { isErasedIn, stagedPins } from '../state/import/imported-pins.ts'
import { privacyBits } from '../state/pins/pin-codec.ts'

/** Prints a line for each staged pin that will not be imported as it is in the file. @returns their number */
export async function reportOmissions(config: ServiceConfig, io: CommandIo): Promise<number> {
  await using stored = await openState(config, io)
  let count = 0
  for await (const pin of stagedPins(folderLayout(config.folder).imports)) {
    const omission = await omissionOf(pin, stored)
    if (omission === undefined) continue
    io.err(`${pin.cid} ${omission}\n`)
    count++
  }
  return count
}

async function omissionOf(pin: Pin, stored: StoredPinset | undefined): Promise<string | undefined> {
  if (stored !== undefined) {
    const { pinset, position } = stored
    if (isErasedIn(pinset, pin.cid)) return 'is left out, because its content was erased'
    // A single server raises the feature level by itself when it starts.
    if (privacyBits(pin) !== 0 && pinset.policy() === undefined && position.voters.length > 1)
      return 'is private, so it is left out unless all servers have been upgraded'
  }
  return (await importedWithoutLink(stored?.pinset, pin)).isLinkOff
    ? 'is a share that may have been ended since the export, so its link stays off. Share its content again'
    : undefined
}

/** Returns undefined if the peer has no usable state. An import is also a remedy for that, so it must not fail. */
async function openState({ folder, consensus }: ServiceConfig, io: CommandIo): Promise<StoredPinset | undefined> {
  if (!(await exists(folderLayout(folder).state))) return undefined
  const { dataFolder, backupsRotate } = consensus.raft
  try {
    const id = (await loadIdentity(folder, io.env)).peerId.toString()
    return await openStoredPinset({ folder, dataFolder, backupsRotate, id })
  } catch (error) {
    io.err(`The pins were not compared with the state of this peer, which cannot be read: ${errorMessage(error)}\n`)
    return undefined
  }
}
