/**
 * Implements `add --to-files`, which also links the uploaded files and folders into the caller's tree. If the IPFS node
 * is Kubo, they are linked into Kubo's mutable file system instead. Used by `add-command.ts`.
 */

import { escapeName } from '@quorate/base/byte-names'
import { type AddOptions, BadRequestError, type CidString } from '@quorate/client/api'
import type { AddEntry } from '@quorate/ipfs'
import type { FilesApi } from '@quorate/ports'
import type { CommandParts, RawCall } from './commands.ts'
import { placing, reworded } from './files-commands.ts'
import type { KuboForwarder } from './forward.ts'
import { requireSuccess } from './kubo-commands.ts'
import { quoted } from './options.ts'
import { valuesOf } from './read-call.ts'
import { treePath } from './tree-paths.ts'

interface TopEntry {
  readonly name: string
  readonly cid: CidString
}

/** Returns where each top-level entry goes. A destination that ends with a slash is a folder for all of them. */
function placesOf(destination: string, top: readonly TopEntry[]) {
  if (top.some(({ name }) => name === '')) throw new BadRequestError('to-files: cannot add unnamed files to MFS')
  const isFolder = destination.endsWith('/')
  if (!isFolder && top.length > 1)
    throw new BadRequestError(
      `to-files: MFS destination is a file: only one entry can be copied to ${quoted(destination)}`
    )
  return top.map(({ name, cid }) => ({ op: 'put', cid, path: isFolder ? destination + name : destination }) as const)
}

/**
 * Like `ContentApi.add`, for a request that has the option `--to-files`.
 *
 * @param kubo - undefined if the entries go into a tree of the cluster
 */
export async function* addToFiles(
  { peer, pins }: { readonly peer: CommandParts['peer']; readonly pins: CommandParts['pins'] },
  kubo: KuboForwarder | undefined,
  { request, signal }: RawCall,
  upload: {
    readonly files: AsyncIterable<AddEntry>
    readonly options: AddOptions
    readonly warn: (text: string) => void
  }
): ReturnType<FilesApi['add']> {
  const { files, options, warn } = upload
  const destination = treePath(valuesOf(request, 'to-files')[0] || '/')
  const other = options.onlyHash ? 'only-hash' : options.wrapWithDirectory ? 'wrap-with-directory' : undefined
  if (other !== undefined) throw new BadRequestError(`${other} and to-files options are not compatible`)
  const top: TopEntry[] = []
  if (kubo === undefined) {
    // The pin of an upload publishes it. So in a private tree the pin is made afterwards, like that of a snapshot: it
    // is private, unless the content is public already.
    const pinsLater = !options.noPin && !(await peer.files.state({ signal })).isPublic
    const editsFor = (entries: readonly TopEntry[]) => {
      for (const entry of entries) top.push(entry)
      return placesOf(destination, entries)
    }
    try {
      yield* peer.files.add(files, { ...options, noPin: options.noPin || pinsLater }, editsFor, { signal, warn })
    } catch (error) {
      throw reworded(error, placing('to-files', quoted(destination)))
    }
    const merge = options.name === '' ? 'keep-name' : 'rename'
    for (const { cid } of pinsLater ? top : []) {
      const isPrivate = options.private ?? ((await pins?.mayReveal(cid, { signal })) ? undefined : true)
      const pin = { ...options, mode: 'recursive', pinUpdate: undefined, private: isPrivate } as const
      await peer.pins.pin(cid, pin, { signal, upload: merge })
    }
    return
  }
  for await (const output of peer.content.add(files, options, { signal, warn })) {
    if (output.cid !== undefined && !output.name.includes('/')) top.push({ name: output.name, cid: output.cid })
    yield output
  }
  for (const { cid, path } of placesOf(destination, top)) {
    const answer = await kubo.askFor(request, `files/cp?arg=/ipfs/${cid}&arg=${escapeName(path)}`, signal)
    ;(await requireSuccess(answer)).resume()
  }
}
