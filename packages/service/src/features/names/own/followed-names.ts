/**
 * Replicates the signed records of the cluster's own names to a client, in the stream of `follow-stream.ts`. The
 * private keys and the labels are not part of the stream.
 */

import type { PeerIdString } from '@quorate/client/api'
import { awaitArrival } from '../../../client-role/arrival.ts'
import type { Feed, FollowRow } from '../../../client-role/follow-stream.ts'
import type { FeedReceiver } from '../../../client-role/follower.ts'
import type { FollowedNames } from '../../../cluster/rpc/followed-names.ts'
import type { StoredName, StoredNames, StoredPublication } from '../../../state/names/stored-name.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'

/** Maximum number of records in one row. A record has up to 10 KiB. */
const RECORDS_PER_ROW = 32

/** Sends the records to one client. The server creates a sender for each stream. */
export class NameSender implements Feed {
  readonly #state: Pick<PinsetState, 'names' | 'watchNames'>
  readonly #told = new Map<PeerIdString, StoredName>()
  #complete: StoredNames | undefined

  constructor(state: Pick<PinsetState, 'names' | 'watchNames'>) {
    this.#state = state
  }

  watch(listener: () => void): () => void {
    return this.#state.watchNames(listener)
  }

  hasNews(): boolean {
    return this.#state.names() !== this.#complete
  }

  take(): Partial<FollowRow> {
    const names = this.#state.names()
    for (const id of this.#told.keys()) if (!names.has(id)) this.#told.delete(id)
    const news = [...names.values()].filter((name) => this.#told.get(name.id) !== name)
    if (news.length <= RECORDS_PER_ROW) this.#complete = names
    const changed = news.slice(0, RECORDS_PER_ROW).map((name) => {
      this.#told.set(name.id, name)
      return { id: name.id, revision: name.revision, ...(name.published && { published: name.published }) }
    })
    return { names: { ids: [...names.keys()], changed } }
  }
}

/** Keeps the records that a client has received. They are not stored on disk. */
export class NameReceiver implements FeedReceiver {
  readonly #names = new Map<PeerIdString, FollowedNames['changed'][number]>()

  receive({ names }: Partial<FollowRow>): void {
    if (names === undefined) return
    const { ids, changed } = names
    // Copy the record, because its bytes are a view that would keep a larger buffer in memory.
    for (const { published, ...name } of changed)
      this.#names.set(name.id, {
        ...name,
        published: published && { ...published, record: new Uint8Array(published.record) }
      })
    const existing = new Set(ids)
    for (const id of this.#names.keys()) if (!existing.has(id)) this.#names.delete(id)
  }

  published(id: PeerIdString): StoredPublication | undefined {
    return this.#names.get(id)?.published
  }

  /**
   * Waits briefly until a change that this client has made arrives in the stream.
   *
   * @param revision - the name's revision after the change, or undefined if the name was removed
   */
  async arrival(id: PeerIdString, revision: number | undefined): Promise<void> {
    await awaitArrival(() =>
      revision === undefined ? !this.#names.has(id) : (this.#names.get(id)?.revision ?? -1) >= revision
    )
  }
}
