/** The server's side of `remote-trash.ts`. Registered by `answer-clients.ts`. */

import type { Trash, TrashEntry } from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import type { PeerRpc } from '../cluster/rpc/peer-rpc.ts'
import type { OpResult } from '../state/ops.ts'
import { encodePin } from '../state/pin-codec.ts'
import { encodeEntry } from '../state/removed-pin.ts'

export interface AnswerTrashComponents {
  readonly rpc: PeerRpc
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly trash: Trash
}

/** @param caughtUp - resolves once this server has applied the log up to an index */
export function answerTrash(
  { rpc, raft, trash }: AnswerTrashComponents,
  caughtUp: (index: number, signal: AbortSignal) => Promise<void>
): void {
  rpc.handleStream(rpcMethods.trash.list, async function* ({ selection, after, last }, { signal }) {
    await caughtUp(after, signal)
    yield* encoded(trash.list(selection, { signal, after: last }))
  })
  rpc.handleStream(rpcMethods.trash.restore, async function* ({ selection, after }, { signal }) {
    await caughtUp(after, signal)
    for await (const page of trash.restore(selection, { signal })) {
      const index = raft.status().appliedIndex
      for (const restored of page) yield { ...restored, index }
    }
  })
  rpc.handleStream(rpcMethods.trash.purge, async function* ({ selection, after }, { signal }) {
    await caughtUp(after, signal)
    yield* encoded(trash.purge(selection, { signal }))
  })
}

async function* encoded(pages: AsyncIterable<readonly TrashEntry[]>): AsyncGenerator<Uint8Array> {
  for await (const page of pages) for (const entry of page) yield encodeEntry(entry, encodePin(entry.pin))
}
