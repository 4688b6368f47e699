/**
 * The pins of a peer that joins another cluster with `--bootstrap`. They are not in the new cluster, so the operator is told how many there are,
 * and gets a file that pins them again. Called by `join.ts` once the old data is in a backup.
 */

import { createWriteStream } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { AbortOptions, Logger } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import { decodePin } from '../../state/pin-codec.ts'
import { openPinsetState, type PinsetState } from '../../state/pinset-state.ts'
import { saveOldKeys } from './old-names.ts'

const FILE_NAME = 'pins.txt'
const OWNERS_FILE_NAME = 'owners.txt'
const DENIALS_FILE_NAME = 'denied.txt'

/**
 * Writes the pins to `pins.txt` in the backup, and says what to do with it. Likewise the keys of names, the owners, and the denied content.
 *
 * @param backup - the folder `raft.old.0`, with the `state` that belonged to it
 */
export async function listOldPins(backup: string, log: Logger, options: AbortOptions = {}): Promise<void> {
  const state = await openPinsetState({ folder: join(backup, 'state') })
  try {
    const aboutKeys = await saveOldKeys(backup, state.names())
    if (aboutKeys !== undefined) log.warn(aboutKeys)
    const write = (
      file: string,
      commands: Iterable<readonly string[]> | AsyncIterable<readonly string[]>
    ): Promise<void> =>
      pipeline(
        Readable.from(commands).map((words: readonly string[]) => `${words.map(quoted).join(' ')}\n`),
        createWriteStream(file, { mode: 0o600 }),
        options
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
      await write(file, ownersCommands(state, options))
      log.warn(
        `owners of this peer's old cluster that are not in the new one: ${state.owners.all.size}. They are listed with their pins in ${file}. ` +
          `To create them in the new cluster, without their tokens: xargs -L 1 quorate-ctl < ${file}`
      )
    }
    if (state.count() === 0) return
    const file = join(backup, FILE_NAME)
    let count = 0
    const ofOperators = async function* (): AsyncGenerator<readonly string[]> {
      for await (const [, record] of state.recordsWithoutOwners(options)) {
        count++
        yield pinAddArguments(decodePin(record).pin)
      }
    }
    await write(file, ofOperators())
    if (count === 0) return
    log.warn(
      `pins of this peer's old cluster that are not in the new one: ${count}. They are listed in ${file}. ` +
        `To pin them in the new cluster: xargs -L 1 quorate-ctl pin add < ${file}`
    )
  } finally {
    await state.close()
  }
}

async function* ownersCommands({ owners }: PinsetState, options: AbortOptions): AsyncGenerator<readonly string[]> {
  for (const { name, quotaBytes, maxPins, maxCopies } of owners.all.values()) {
    yield ['owner', 'create', name, `--quota=${quotaBytes}`, `--max-pins=${maxPins}`, `--max-copies=${maxCopies}`]
    for await (const page of owners.pages(name, options))
      for (const { pin } of page) yield [`--owner=${name}`, 'pin', 'add', ...pinAddArguments(pin)]
  }
}

/** What `quorate-ctl pin add` needs to make the same pin. Allocations are left out, because the old peers are not in the new cluster. */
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

/** For `xargs`, where a backslash takes the next character as it is. A line break would end the command, and becomes a space. */
const quoted = (word: string): string =>
  word.replace(/[\r\n]/g, ' ').replace(/[\s'"\\]/g, (character) => `\\${character}`)
