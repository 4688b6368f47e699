/**
 * Exports the pins of a peer that moves to another cluster with `--bootstrap`. The new cluster does not have these
 * pins, so the operator is told how many there are, and gets a file with which to pin them again. Called by `join.ts`
 * once the old data is in a backup.
 */

import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Logger } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import { decodePin } from '../../state/pins/pin-codec.ts'
import { openPinsetState, type PinsetState } from '../../state/pinset-state.ts'
import { saveOldKeys } from './old-names.ts'

const FILE_NAME = 'pins.txt'
const OWNERS_FILE_NAME = 'owners.txt'
const DENIALS_FILE_NAME = 'denied.txt'

/**
 * Writes the pins to `pins.txt` in the backup, and logs how to use the file. It does the same for the keys of IPNS
 * names, the owners and the denied content.
 *
 * @param backup - the folder `raft.old.0`, which contains the old `state` folder
 */
export async function listOldPins(backup: string, log: Logger): Promise<void> {
  await using state = await openPinsetState({ folder: join(backup, 'state') })
  const aboutKeys = await saveOldKeys(backup, state.names())
  if (aboutKeys !== undefined) log.warn(aboutKeys)
  const write = (
    file: string,
    commands: Iterable<readonly string[]> | AsyncIterable<readonly string[]>
  ): Promise<void> =>
    pipeline(
      Readable.from(commands).map((words: readonly string[]) => `${words.map(quoted).join(' ')}\n`),
      createWriteStream(file, { mode: 0o600 })
    )
  if (state.denials.all.size > 0) {
    const file = join(backup, DENIALS_FILE_NAME)
    await write(
      file,
      state.denials.all.values().map(({ cid, reason }) => [`--reason=${reason}`, cid])
    )
    log.warn(
      `denied content of this peer's old cluster that the new one would serve: ${state.denials.all.size}. It is listed in ${file}. ` +
        `To deny it in the new cluster: xargs -L 1 quorate-ctl deny add < ${file}`
    )
  }
  if (state.owners.all.size > 0) {
    const file = join(backup, OWNERS_FILE_NAME)
    await write(file, ownersCommands(state))
    log.warn(
      `owners of this peer's old cluster that the new one may lack: ${state.owners.all.size}. They are listed with their pins in ${file}. ` +
        `To create them in the new cluster, without their tokens: xargs -L 1 quorate-ctl < ${file}`
    )
  }
  if (state.count() === 0) return
  const file = join(backup, FILE_NAME)
  let count = 0
  const ofOperators = async function* (): AsyncGenerator<readonly string[]> {
    for await (const [, record] of state.recordsWithoutOwners()) {
      count++
      yield pinAddArguments(decodePin(record).pin)
    }
  }
  await write(file, ofOperators())
  if (count === 0) return
  log.warn(
    `pins of this peer's old cluster that the new one may lack: ${count}. They are listed in ${file}. ` +
      `To pin them in the new cluster: xargs -L 1 quorate-ctl pin add < ${file}`
  )
}

async function* ownersCommands({ owners }: PinsetState): AsyncGenerator<readonly string[]> {
  for (const { name, quotaBytes, maxPins, maxCopies } of owners.all.values()) {
    yield ['owner', 'create', name, `--quota=${quotaBytes}`, `--max-pins=${maxPins}`, `--max-copies=${maxCopies}`]
    for await (const page of owners.pages(name))
      for (const { pin } of page) yield [`--owner=${name}`, 'pin', 'add', ...pinAddArguments(pin)]
  }
}

/**
 * Returns the arguments with which `quorate-ctl pin add` recreates a pin. Allocations are left out, because the old
 * peers are not in the new cluster.
 */
function pinAddArguments(pin: Pin): readonly string[] {
  return [
    '--no-status',
    ...(pin.name === '' ? [] : [`--name=${pin.name}`]),
    `--replication-min=${pin.replicationFactorMin}`,
    `--replication-max=${pin.replicationFactorMax}`,
    ...(pin.mode === 'direct' ? ['--mode=direct'] : []),
    ...Object.entries(pin.metadata).map(([key, value]) => `--metadata=${key}=${value}`),
    pin.cid
  ]
}

/**
 * Escapes a word for `xargs` with backslashes. A line break is replaced by a space, because it would end the command.
 */
const quoted = (word: string): string =>
  word.replace(/[\r\n]/g, ' ').replace(/[\s'"\\]/g, (character) => `\\${character}`)
