/** Puts a dropped file or folder into the tree, in requests of a size that the link and a proxy allow. */

import {
  type AddSource,
  type ContentEntry,
  describeShortfall,
  mayNeedSmallerParts,
  missedMinimum,
  type PlaceFileOptions
} from '@quorate/client'
import { client } from '../api.ts'
import { messageOf } from '../dialog.tsx'
import { counted, shortName } from '../format.ts'
import { timeOf, uploadLargeFile } from './large-file.ts'
import { CHUNK_BYTES, REQUEST_BYTES, repeated, type Sending, sendSized, sizer } from './requests.ts'
import { find, pagesOf } from './tree.ts'

/** What the user has decided about an entry of the same name. */
export interface Choice {
  readonly label: string
  /** The CID of the entry, if all of it is replaced. */
  readonly replaces?: string
  /** The folder that gets the upload, if it is not the one on which it was dropped. */
  readonly folder?: string
  /** For a merge of folders, which of two files with the same path stays. */
  readonly prefers?: 'old' | 'new'
}

export interface TreeUpload extends Sending {
  /** The folder that gets the upload, with a slash at its end. */
  readonly folder: string
  readonly name: string
  readonly sources: readonly AddSource[]
  readonly choice: Choice | undefined
}

/** The edits of so many entries fit into one change, even with the longest paths. */
const ENTRIES_AT_ONCE = 200

const contentBytes = (sources: readonly AddSource[]): number =>
  sources.reduce((sum, { content }) => sum + (content instanceof Blob ? content.size : 0), 0)
/** Each file also takes the headers of a form, in which a character of its path can take nine bytes. */
const requestBytes = (sources: readonly AddSource[]): number =>
  sources.reduce((sum, { path }) => sum + 260 + 9 * path.length, contentBytes(sources))
const isFolder = ([first]: readonly AddSource[]): boolean => first!.type === 'directory' || first!.path.includes('/')
/** A single chunk and an empty folder are the smallest requests. */
const canSplit = (sources: readonly AddSource[]): boolean => sources.length > 1 || contentBytes(sources) > CHUNK_BYTES
const fits = (sources: readonly AddSource[]): boolean => requestBytes(sources) <= sizer.limit || !canSplit(sources)

const merges: readonly Choice[] = [
  { label: 'Merge, and skip files that exist', prefers: 'old' },
  { label: 'Merge, and replace files that exist', prefers: 'new' }
]

function choicesFor(sources: readonly AddSource[], { type, cid }: ContentEntry): Choice[] {
  const replace = { label: type === 'directory' ? 'Replace the whole folder' : 'Replace', replaces: cid }
  // A large folder arrives in several changes, so the old entry would be gone before the new one is complete.
  const isAtomic = !isFolder(sources) || requestBytes(sources) <= REQUEST_BYTES
  return [...(isFolder(sources) && type === 'directory' ? merges : []), ...(isAtomic ? [replace] : [])]
}

/** Resolves with the CID of the result, or with the choices if the name is taken and the user must decide. */
export async function uploadToTree(
  upload: TreeUpload
): Promise<{ cid: string; error: string; warning: string } | { choices: readonly Choice[]; error: string }> {
  const { folder, name, sources, choice, signal } = upload
  const inTheWay = await find(folder + name, signal)
  // Users often open a folder before they upload its namesake, and do not want one inside the other.
  const isNamesake = isFolder(sources) && folder.endsWith(`/${name}/`)
  if (choice === undefined && (inTheWay !== undefined || isNamesake)) {
    const risk = (await client.files.status({ signal })).keepMs ? '' : ' What you replace cannot be restored.'
    if (inTheWay !== undefined)
      return { choices: choicesFor(sources, inTheWay), error: `${shortName(folder + name)} exists already.${risk}` }
    const intoOpen = merges.map((one) => ({ ...one, folder: folder.slice(0, -name.length - 1) }))
    return {
      choices: [...intoOpen, { label: 'Add it as a subfolder' }],
      error: `You are adding it to a folder of the same name.${risk}`
    }
  }
  const skipped: string[] = []
  let [doneBytes, shortfall, cid, error] = [0, '', '', '']
  const onProgress = (bytes: number): void => upload.onProgress(doneBytes + bytes)

  /**
   * Sends entries in one request. Returns false if it must be split. A request that has failed may have taken effect,
   * but `placing` keeps a repetition from replacing anything that the user has not chosen to replace.
   */
  async function add(path: string, some: readonly AddSource[], placing: PlaceFileOptions, isWhole = false) {
    const bytes = contentBytes(some)
    const timed = some.map((one) => (one.content instanceof Blob ? { ...one, ...timeOf(one.content) } : one))
    const options = { preserveMtime: true, streamChannels: false, allowFewerCopies: true, ...placing } as const
    const send = () =>
      sendSized({
        bytes: requestBytes(some),
        canSplit: !isWhole && canSplit(some),
        signal,
        onProgress: (fraction) => onProgress(fraction * bytes),
        send: async (sender, own) => {
          const last = (await Array.fromAsync(sender.files.add(path, timed, options, { signal: own }))).at(-1)
          if (last?.shortfall !== undefined) shortfall = describeShortfall(last.shortfall)
          error ||= (last && missedMinimum(last)) ?? ''
          cid = last?.cid ?? ''
          doneBytes += bytes
        }
      }).catch((cause: unknown) => {
        if (!isWhole || fits(some) || !mayNeedSmallerParts(cause)) throw cause
        const advice = 'Merge the folders, or delete the old one first.'
        throw new Error(`Replacing a folder needs one request, which has failed: ${messageOf(cause)} ${advice}`, {
          cause
        })
      })
    return await repeated(send, signal)
  }

  /** Sends one entry that is large, or that may replace the entry with the given CID. */
  async function put(path: string, some: readonly AddSource[], replaces: string | undefined): Promise<void> {
    const isWhole = isFolder(some) && replaces !== undefined
    while (isWhole || fits(some))
      if (await add(path, some, { overwrite: 'any', ifCid: replaces ?? 'none' }, isWhole)) return
    if (isFolder(some)) {
      await repeated(() => client.files.mkdir(path, { cidVersion: 1, signal }), signal)
      return await merge(path, some)
    }
    cid = await uploadLargeFile(some[0]!.content as Blob, path, replaces, { signal, onProgress })
    doneBytes += contentBytes(some)
  }

  /** Sends the content of a folder into one that exists. */
  const merge = (path: string, all: readonly AddSource[]): Promise<void> =>
    fill(
      path,
      all.map((one) => ({ ...one, path: one.path.replace(/^[^/]*\/?/, '') })).filter((one) => one.path)
    )

  /** @param inside - entries whose paths are relative to `path` */
  async function fill(path: string, inside: readonly AddSource[]): Promise<void> {
    const pages = await repeated(() => Array.fromAsync(pagesOf(path, signal)), signal)
    const present = new Map(pages.flat().map((entry) => [entry.name, entry]))
    const overwrite = choice?.prefers === 'new' ? 'file' : undefined
    const batch: (readonly AddSource[])[] = []
    let batchBytes = 0
    const flush = async (): Promise<void> => {
      const some = batch.splice(0).flat()
      batchBytes = 0
      if (some.length > 0 && !(await add(`${path}/`, some, { overwrite }))) await fill(path, some)
    }
    for (const [own, some] of Map.groupBy(inside, (one) => one.path.split('/')[0]!)) {
      const [old, bytes] = [present.get(own), requestBytes(some)]
      if (batchBytes + bytes > sizer.limit || batch.length === ENTRIES_AT_ONCE) await flush()
      if (old?.type === 'directory' && isFolder(some)) await merge(`${path}/${own}`, some)
      // A merge never exchanges a file for a folder, or a folder for a file.
      else if (old !== undefined && (overwrite === undefined || old.type !== 'file' || isFolder(some))) {
        skipped.push(own)
        doneBytes += contentBytes(some)
      } else if (!fits(some)) await put(`${path}/${own}`, some, old?.cid)
      else {
        batch.push(some)
        batchBytes += bytes
      }
    }
    await flush()
    cid = ''
  }

  const isMerge = choice?.prefers !== undefined && inTheWay?.type === 'directory'
  await (isMerge ? merge(folder + name, sources) : put(folder + name, sources, choice?.replaces))
  cid ||= (await client.files.stat(folder + name, { signal })).cid
  const skips =
    skipped.length > 0 ? `Skipped ${counted(skipped.length, 'existing name')}: ${shortName(skipped.join(', '))}` : ''
  return { cid, error, warning: `${skips} ${shortfall}`.trim() }
}
