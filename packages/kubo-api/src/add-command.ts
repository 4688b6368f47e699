/** Implements Kubo's `add` command as an upload to the cluster, whether the IPFS node is Kubo or the embedded node. */

import { describeShortfall, missedMinimum, NotEnoughAllocationsError } from '@quorate/client/api'
import { readUpload, withRootWarning } from '@quorate/http'
import type { FileStat } from '@quorate/ipfs'
import { ADD_OPTIONS, addOptionsOf, CLUSTER_ADD_OPTIONS } from './add-options.ts'
import { addToFiles } from './add-to-files.ts'
import { type CommandParts, type Commands, command, FOR_PINNERS } from './commands.ts'
import type { KuboForwarder } from './forward.ts'

/**
 * Up to this many output lines are buffered until the upload has ended. An error can then be sent as an HTTP status,
 * which even callers that ignore trailers notice.
 */
const HELD_LINES = 1_000

export const addCommands = ({ peer, pins }: CommandParts, kubo?: KuboForwarder): Commands => ({
  add: command({
    ...FOR_PINNERS,
    args: ['?...'],
    file: 'path',
    options: ADD_OPTIONS,
    clusterOptions: CLUSTER_ADD_OPTIONS,
    async *run(call) {
      const { options, query, request, signal, cidText } = call
      const outputs = withRootWarning((warn) => {
        const upload = { files: readUpload(request, signal), options: addOptionsOf(options, query), warn }
        if (query.has('to-files')) return addToFiles({ peer, pins }, kubo, call, upload)
        return peer.content.add(upload.files, upload.options, { signal, warn })
      })
      const held: object[] = []
      let isStreaming = options.progress
      for await (const { name, cid, bytes, size, place, shortfall, warning: repinned } of outputs) {
        const isFile = place?.isDirectory !== true
        const line =
          cid === undefined
            ? { Name: name.toWellFormed(), Bytes: bytes }
            : // For a file without a name, Kubo reports the CID as the name, regardless of `--cid-base`.
              { Name: name === '' && isFile ? cid : name.toWellFormed(), Hash: cidText(cid), Size: String(size) }
        const warning = shortfall ? describeShortfall(shortfall) : repinned
        if (cid === undefined || !(options.silent && isFile))
          held.push({ ...line, ...statFields(place?.topStat), ...(warning !== undefined && { Warning: warning }) })
        isStreaming ||= held.length > HELD_LINES
        if (isStreaming) yield* held.splice(0)
        // Fail if there are fewer copies than the minimum. A Kubo client has no other way to find out, and takes
        // success as proof that its content is safe.
        const failure = missedMinimum({ cid: cid && cidText(cid), shortfall })
        if (failure !== undefined) throw new NotEnoughAllocationsError(failure)
      }
      yield* held
    }
  })
})

/**
 * Formats the mode and modification time for an output line. Kubo repeats the values of a top-level entry in the lines
 * of everything below that entry.
 */
const statFields = (stat: FileStat | undefined) =>
  stat && {
    Mode: stat.mode ? `0${stat.mode.toString(8)}` : undefined,
    Mtime: stat.mtime || undefined,
    MtimeNsecs: stat.mtimeNsecs || undefined
  }
