/**
 * Transfers Kubo's mutable files (`ipfs files`) to the operators' tree. The peer switches while stopped, but only a
 * running peer can change the tree. So the command copies the blocks and writes their root to `kubo-files.json`. The
 * daemon later links that root into the tree, and deletes the file. It never replaces anything in the tree.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Backoff, errorCode, errorMessage, type Logger } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import { type CidString, EMPTY_FOLDER, TreeEditError } from '@quorate/ipfs'
import { DAG_PB, IDENTITY, parseCid } from '@quorate/ipfs/dag'
import { decodeCheckedJson, encodeCheckedJson } from '@quorate/raft'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import * as z from 'zod'
import type { PeerParts } from '../../feature.ts'

const kuboFiles = z.object({ root: z.string(), subfolder: z.string() })

const fileIn = (folder: string): string => join(folder, 'kubo-files.json')

/** Returns the path that Kubo's files get if the tree is not empty. */
export const subfolderFor = (peername: string): string => `/kubo-${peername.replace(/[^\w.-]/g, '_').slice(0, 64)}`

/**
 * Returns the CID of an inline DAG-PB node that links only to `root`. The embedded node pins this CID to keep the files
 * until the tree has them. A pin of `root` itself could not be told apart from a pin that the cluster has on it.
 */
export function keeperOf(root: CidString): CidString {
  const { bytes } = parseCid(root)
  const node = Uint8Array.of(0x12, bytes.length + 2, 0x0a, bytes.length, ...bytes)
  return CID.createV1(DAG_PB, Digest.create(IDENTITY, node)).toString()
}

export const saveKuboFiles = (folder: string, root: CidString | undefined, peername: string): Promise<void> =>
  root === undefined
    ? rm(fileIn(folder), { force: true })
    : replaceFile(fileIn(folder), encodeCheckedJson({ root, subfolder: subfolderFor(peername) }), { mode: 0o600 })

type Parts = Pick<PeerParts, 'config' | 'api' | 'connector'>

/** Adds the files of `kubo-files.json`, if that file exists. It retries until it succeeds or the signal aborts. */
export async function addKuboFiles(peer: Parts, log: Logger, signal: AbortSignal): Promise<void> {
  const file = fileIn(peer.config.folder)
  const backoff = new Backoff(1000, 5 * 60_000)
  do {
    try {
      const { root, subfolder } = kuboFiles.parse(decodeCheckedJson(await readFile(file)))
      const path = await add(peer, root, subfolder, signal)
      log.info({ path, cid: root }, 'the tree has the mutable files of Kubo')
      const keeper = keeperOf(root)
      if ((await peer.connector.pinLsCid(keeper, { signal })) !== undefined)
        await peer.connector.unpin(keeper, { signal })
      return await rm(file)
    } catch (error) {
      if (errorCode(error) === 'ENOENT' || signal.aborted) return
      log.warn({ error: errorMessage(error) }, `cannot add the files of ${file} to the tree, will try again`)
    }
  } while (await backoff.wait(signal))
}

/** Links `cid` at the first of its possible paths that is free or has it already. @returns that path */
async function add({ api: { files } }: Parts, cid: CidString, subfolder: string, signal: AbortSignal): Promise<string> {
  const { root } = await files.version({ signal })
  const paths = [subfolder, `${subfolder}-${cid.slice(-8)}`]
  for (const path of root === EMPTY_FOLDER || root === cid ? ['/', ...paths] : paths) {
    for (const ifCid of [path === '/' ? EMPTY_FOLDER : '', cid]) {
      try {
        await files.copy(`/ipfs/${cid}`, () => [{ op: 'put', path, cid, overwrite: 'any', ifCid }], { signal })
        return path
      } catch (error) {
        if (!(error instanceof TreeEditError && error.code === 'changed')) throw error
      }
    }
  }
  throw new Error(`${paths.join(' and ')} exist with other content. Move one of them away`)
}
