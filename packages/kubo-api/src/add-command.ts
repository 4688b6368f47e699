/** Kubo's `add` as an upload to the cluster, with either connector. */

import { describeShortfall, NotEnoughAllocationsError } from '@quorate/client/api'
import { readUpload, withRootWarning } from '@quorate/http'
import type { FileStat } from '@quorate/ipfs'
import { ADD_OPTIONS, addOptionsOf } from './add-options.ts'
import { type CommandParts, type Commands, command, FOR_PINNERS } from './commands.ts'

/** Up to this many lines wait for the end of the upload. An error then has a status, which also the clients see that read no trailer. */
const HELD_LINES = 1_000

export const addCommands = ({ peer }: CommandParts): Commands => ({
  add: command({
    ...FOR_PINNERS,
    args: ['?...'],
    file: 'path',
    options: ADD_OPTIONS,
    async *run({ options, query, request, signal, cidText }) {
      const outputs = withRootWarning((warn) =>
        peer.content.add(readUpload(request, signal), addOptionsOf(options, query), { signal, warn })
      )
      const held: object[] = []
      let isStreaming = options.progress
      for await (const { name, cid, bytes, size, place, shortfall, warning: repinned } of outputs) {
        const isFile = place?.isDirectory !== true
        const line =
          cid === undefined
            ? { Name: name.toWellFormed(), Bytes: bytes }
            : // Kubo names a file without a name by its CID, in the usual base.
              { Name: name === '' && isFile ? cid : name.toWellFormed(), Hash: cidText(cid), Size: String(size) }
        const warning = shortfall ? describeShortfall(shortfall) : repinned
        if (cid === undefined || !(options.silent && isFile))
          held.push({ ...line, ...statFields(place?.topStat), ...(warning !== undefined && { Warning: warning }) })
        isStreaming ||= held.length > HELD_LINES
        if (isStreaming) yield* held.splice(0)
        // A Kubo client has no other way to learn it, and takes success as proof that its content is safe.
        if (shortfall?.minimum !== undefined) {
          throw new NotEnoughAllocationsError(
            `${cidText(cid!)} has fewer copies than the minimum of ${shortfall.minimum}. ${warning}. It stays pinned, and the peers go on trying`
          )
        }
      }
      yield* held
    }
  })
})

/** Kubo repeats the mode and the time of the top entry in each line of its tree. */
const statFields = (stat: FileStat | undefined) =>
  stat && {
    Mode: stat.mode ? `0${stat.mode.toString(8)}` : undefined,
    Mtime: stat.mtime || undefined,
    MtimeNsecs: stat.mtimeNsecs || undefined
  }
