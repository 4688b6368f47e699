/** Stores and checks the *parts* that `sync` and `publish` send ahead of a difference. */

import { ApiError, type CidString, type StoredDifference } from '@quorate/client/api'
import { EMPTY_FOLDER } from '@quorate/ipfs'
import type { TreeUpload } from '@quorate/ports'
import { Difference, type DifferenceInit } from './difference.ts'

export async function keptOf(upload: TreeUpload, parts: readonly CidString[]): Promise<CidString[]> {
  const isKept = await Promise.all(parts.map((part) => upload.isKept(part)))
  return parts.filter((_part, at) => isKept[at])
}

export async function checkParts(upload: TreeUpload, parts: readonly CidString[]): Promise<void> {
  const kept = await keptOf(upload, parts)
  const missing = parts.find((part) => !kept.includes(part))
  if (missing !== undefined) throw new ApiError('file-changed', `the part ${missing} is not kept for this destination`)
}

/** Stores a part in place of the parts that it names. The empty folder needs no claim, so it only releases them. */
export async function storePart(upload: TreeUpload, init: Omit<DifferenceInit, 'base'>): Promise<StoredDifference> {
  const part = new Difference({ ...init, base: undefined, checkParts: (parts) => checkParts(upload, parts) })
  await upload.put(part.read())
  const { root, parts } = part
  await (root === EMPTY_FOLDER && parts.length > 0 ? upload.release(parts) : upload.keep(root, parts))
  return { cid: root, problems: [] }
}
