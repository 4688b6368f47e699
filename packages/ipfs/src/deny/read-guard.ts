/** Refuses denied blocks to one request. Used by `readable-blocks.ts`, and by the endpoints for what they answer without reading a block. */

import { hash } from 'node:crypto'
import { BoundedMap } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { inlineBytes, packCid, SHA2_256, unpackCid } from '../dag/cids.ts'
import { IpfsRequestError } from '../errors.ts'
import { DenyList, type NamedPath } from './deny-list.ts'

/** The first blocks with links lead to the content of a request. The last ones lead to the file that an archive has reached. */
const FIRST_PARENTS = 64
const LAST_PARENTS = 512

export interface DenyListSource {
  /** The same object until something changes. */
  get(): DenyList
}

/** The lists of `source` for following one path. See `DenyList.along`. */
export function sourceAlong(source: DenyListSource, path: NamedPath): DenyListSource {
  let last: readonly [plain: DenyList, along: DenyList] | undefined
  return {
    get() {
      const list = source.get()
      if (last?.[0] !== list) last = [list, list.along(path)]
      return last[1]
    }
  }
}

/** It does not tell why the block is denied. */
export class DeniedBlockError extends IpfsRequestError {
  readonly cid: CID
  readonly #bytes: Uint8Array | undefined

  /** @param file - of an upload */
  constructor(cid: CID, file = '', bytes?: Uint8Array) {
    const where = file === '' ? '' : ` of ${JSON.stringify(file.slice(-200))}`
    super(`the block ${cid}${where} is denied by the operators of this cluster`, 'denied')
    this.cid = cid
    this.#bytes = bytes
  }

  /** Those that an upload had, if they match the CID. No log of the error shows them. */
  get bytes(): Uint8Array | undefined {
    return this.#bytes
  }
}

/** Also true for an identity CID that contains a denied block. */
export function isDenied(list: DenyList, cid: CID): boolean {
  if (list.isEmpty) return false
  if (list.block(cid) !== 'allowed') return true
  const bytes = inlineBytes(cid)
  if (bytes === undefined) return false
  return list.block(CID.createV1(cid.code, Digest.create(SHA2_256, hash('sha256', bytes, 'buffer')))) !== 'allowed'
}

/** The blocks below a denied one are allowed. So a running download ends only because this remembers through which blocks it has come. */
export class ReadGuard {
  readonly #source: DenyListSource | undefined
  /** The list that allows all remembered blocks. */
  #list: DenyList | undefined
  /** Both as `packCid` makes them. */
  readonly #first = new Set<string>()
  readonly #last = new BoundedMap<string, true>(LAST_PARENTS)

  /** @param source - undefined allows everything */
  constructor(source: DenyListSource | undefined) {
    this.#source = source
  }

  /** @throws {DeniedBlockError} if a remembered block has been denied meanwhile */
  list(): DenyList {
    const list = this.#source?.get() ?? DenyList.empty
    if (list === this.#list) return list
    for (const packed of [...this.#first, ...this.#last.keys()]) {
      const cid = unpackCid(packed)
      if (isDenied(list, cid)) throw new DeniedBlockError(cid)
    }
    this.#list = list
    return list
  }

  /** The guard for the blocks on the way to the end of a path. It is this one, unless a rule allows the path through a denied root. */
  along(path: NamedPath): ReadGuard {
    return this.list().along(path) === this.#list ? this : new ReadGuard(sourceAlong(this.#source!, path))
  }

  /** @throws as `list` does */
  denies(cid: CID): boolean {
    return isDenied(this.list(), cid)
  }

  /** @throws {DeniedBlockError} */
  check(cid: CID): void {
    if (this.denies(cid)) throw new DeniedBlockError(cid)
  }

  /** Notes a block whose links the request follows. It must have passed `check`. */
  remember(cid: CID): void {
    if (this.#first.size < FIRST_PARENTS) this.#first.add(packCid(cid))
    else this.#last.set(packCid(cid), true)
  }
}
