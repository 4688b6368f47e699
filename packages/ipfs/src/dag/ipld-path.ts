/**
 * Follows a path through the maps, lists and links of CBOR and JSON blocks. Used to resolve paths, and by the gateway.
 */

import { threadTurns } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../errors.ts'
import { CborReader, signedLink } from './cbor-links.ts'
import { CBOR, DAG_CBOR, DAG_JOSE, DAG_JSON, JSON_CODEC } from './cids.ts'
import { jsonLink, parseJson } from './json-links.ts'
import { malformedBlock } from './links.ts'

const CODECS: ReadonlySet<number> = new Set([DAG_CBOR, DAG_JSON, DAG_JOSE, CBOR, JSON_CODEC])

export const hasIpldPaths = (cid: Pick<CID, 'code'>): boolean => CODECS.has(cid.code)

export interface IpldPath {
  /** The root, followed by each block that the path reached through a link. */
  readonly cids: CID[]
  /**
   * The remaining path segments after the last block. If that block is CBOR or JSON (`hasIpldPaths`), they lead to a
   * value inside it. Otherwise the caller still has to resolve them.
   */
  readonly rest: readonly string[]
}

/**
 * Follows path segments from `root` for as long as the blocks are CBOR or JSON.
 *
 * @throws {IpfsRequestError} `not-found` if a segment does not exist, or `corrupt` if a block is malformed
 */
export async function followIpldPath(
  root: CID,
  names: readonly string[],
  read: (cid: CID) => Promise<Uint8Array>
): Promise<IpldPath> {
  const cids = [root]
  let rest = names
  for (let cid = root; rest.length > 0 && hasIpldPaths(cid); ) {
    const next = nextLink(cid, await read(cid), rest)
    if (next === undefined) break
    ;({ cid, rest } = next)
    cids.push(cid)
    await threadTurns.next()
  }
  return { cids, rest }
}

/** A position in a block. */
type Cursor = Pick<CborReader, 'enter' | 'peekLink'>

/**
 * Follows the path inside one block up to the first link, and returns that link with the remaining segments. Undefined
 * if the path ends inside the block.
 */
function nextLink(cid: CID, bytes: Uint8Array, names: readonly string[]): { cid: CID; rest: string[] } | undefined {
  let at = 0
  try {
    const signed = cid.code === DAG_JOSE && names[0] === 'link' ? signedLink(bytes) : undefined
    if (signed !== undefined) return { cid: signed, rest: names.slice(1) }
    const cursor = cid.code === DAG_JSON || cid.code === JSON_CODEC ? jsonCursor(bytes) : new CborReader(bytes)
    for (; at < names.length && cursor.enter(names[at]!); at++) {
      const link = cid.code === CBOR || cid.code === JSON_CODEC ? undefined : cursor.peekLink()
      if (link !== undefined) return { cid: link, rest: names.slice(at + 1) }
    }
  } catch (cause) {
    throw malformedBlock(cid, cause)
  }
  if (at === names.length) return undefined
  throw new IpfsRequestError(`no link named ${JSON.stringify(names[at])} under ${cid}`, 'not-found')
}

function jsonCursor(bytes: Uint8Array): Cursor {
  let value = parseJson(bytes)
  return {
    enter(name) {
      if (typeof value !== 'object' || value === null) return false
      const key = Array.isArray(value) ? (/^\d+$/.test(name) ? Number(name) : -1) : name
      if (!Object.hasOwn(value, key)) return false
      value = (value as Record<string, unknown>)[key]
      return true
    },
    peekLink: () => jsonLink(value)
  }
}
