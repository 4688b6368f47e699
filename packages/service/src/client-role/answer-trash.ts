/** Lists, restores and purges the trash on a server when a client asks. `remote-trash.ts` is the client's side. */

import type { Trash, TrashEntry } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { encodePin } from '../state/pins/pin-codec.ts'
import { encodeEntry } from '../state/pins/removed-pin.ts'
import type { ClientChecks } from './client-checks.ts'

export function answerTrash(trash: Trash, { handleStream, withIndex }: ClientChecks): void {
  handleStream(rpcMethods.trash.list, ({ selection, last }, { signal }) =>
    encoded(trash.list(selection, { signal, after: last }))
  )
  handleStream(rpcMethods.trash.restore, async function* ({ selection }, { signal }) {
    for await (const page of trash.restore(selection, { signal })) yield* page.map(withIndex)
  })
  handleStream(rpcMethods.trash.purge, ({ selection }, { signal }) => encoded(trash.purge(selection, { signal })))
}

/** Encodes each entry of a trash as one row of a stream. */
export async function* encoded(pages: AsyncIterable<readonly TrashEntry[]>): AsyncGenerator<Uint8Array> {
  for await (const page of pages) for (const entry of page) yield encodeEntry(entry, encodePin(entry.pin))
}
