/** Saves the addresses of the members in `members.json`, so that a node finds its group again after a restart. */

import { mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, Lock } from '@quorate/base'
import { nodeFileSystem, writeFileAtomically } from '@quorate/base/disk'
import type { MemberRecord } from './core/types.ts'

const NAME = 'members.json'

export type RememberedPeer = Pick<MemberRecord, 'peerId' | 'addresses'>

const isPeer = (value: unknown): value is RememberedPeer => {
  const { peerId, addresses } = (value ?? {}) as Partial<RememberedPeer>
  return (
    typeof peerId === 'string' && Array.isArray(addresses) && addresses.every((address) => typeof address === 'string')
  )
}

export class MembersFile {
  readonly path: string
  readonly #folder: string
  #written = ''
  readonly #writing = new Lock()

  constructor(folder: string) {
    this.#folder = folder
    this.path = join(folder, NAME)
  }

  /**
   * Reads the saved members.
   *
   * @returns the members, or an empty list if the file does not exist. If the file is damaged, returns a string that
   *   describes the damage
   * @throws {Error} if reading fails for another reason, such as a missing permission
   */
  async read(): Promise<readonly RememberedPeer[] | string> {
    let text: string
    try {
      text = await readFile(this.path, 'utf8')
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'ENOENT') return []
      // `EIO` indicates a bad sector, so the file is treated as damaged.
      if (code === 'EIO') return errorMessage(error)
      throw new Error(`Cannot read ${this.path}: ${errorMessage(error)}`, { cause: error })
    }
    try {
      const peers: unknown = JSON.parse(text)
      return Array.isArray(peers) && peers.every(isPeer) ? peers : 'it is not a list of peers'
    } catch (error) {
      return errorMessage(error)
    }
  }

  /**
   * Replaces the file atomically, unless the list is the same as in the previous write. Calls run one at a time, in
   * order.
   */
  async write(peers: readonly RememberedPeer[]): Promise<void> {
    const text = `${JSON.stringify(peers, undefined, 1)}\n`
    await this.#writing.run(async () => {
      if (text === this.#written) return
      await mkdir(this.#folder, { recursive: true })
      await writeFileAtomically(nodeFileSystem, this.#folder, NAME, Buffer.from(text), `${NAME}.new`)
      this.#written = text
    })
  }

  async remove(): Promise<void> {
    await this.#writing.idle()
    await rm(this.path, { force: true })
    this.#written = ''
  }
}
