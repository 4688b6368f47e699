/**
 * Prevents one request from reading denied blocks. Used by `readable-blocks.ts`, and by HTTP endpoints for responses
 * that they send without reading a block.
 */

import { hash } from 'node:crypto'
import { BoundedMap } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { inlineBytes, packCid, SHA2_256, unpackCid } from '../dag/cids.ts'
import { IpfsRequestError } from '../errors.ts'
import { DenyList, type NamedPath } from './deny-list.ts'

/**
 * A guard remembers the first 64 and the last 512 blocks whose links the request has followed. The first blocks lead to
 * the requested content. In an archive download, the last blocks lead to the file that is being sent.
 */
const FIRST_PARENTS = 64
const LAST_PARENTS = 512

export interface DenyListSource {
  /** Returns the current list. It returns the same object until the list changes. */
  get(): DenyList
}

/** Wraps a source so that it returns the list to use while resolving one path. See `DenyList.along`. */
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

/** Thrown when a request needs a denied block. The error does not reveal why the block is denied. */
export class DeniedBlockError extends IpfsRequestError {
  readonly cid: CID
  readonly #bytes: Uint8Array | undefined

  /** @param file - the name of the uploaded file that contains the block, if the request is an upload */
  constructor(cid: CID, file = '', bytes?: Uint8Array) {
    const where = file === '' ? '' : ` of ${JSON.stringify(file.slice(-200))}`
    super(`the block ${cid}${where} is denied by the operators of this cluster`, 'denied')
    this.cid = cid
    this.#bytes = bytes
  }

  /**
   * The bytes of the denied block, if an upload contained them and they match the CID. They are kept in a private
   * field, so that logging the error does not show them.
   */
  get bytes(): Uint8Array | undefined {
    return this.#bytes
  }
}

/** Whether a block is denied or erased. This includes an identity CID whose inline bytes are a denied block. */
export function isDenied(list: DenyList, cid: CID): boolean {
  if (list.isEmpty) return false
  if (list.block(cid) !== 'allowed') return true
  const bytes = inlineBytes(cid)
  if (bytes === undefined) return false
  return list.block(CID.createV1(cid.code, Digest.create(SHA2_256, hash('sha256', bytes, 'buffer')))) !== 'allowed'
}

/**
 * Checks the blocks of one request against the deny list. Denying a block does not deny the blocks below it. The guard
 * therefore remembers the parent blocks that the request has passed through, so that a running download stops when one
 * of them is denied.
 */
export class ReadGuard {
  readonly #source: DenyListSource | undefined
  /** The list against which the remembered blocks were last checked. It allows all of them. */
  #list: DenyList | undefined
  /** The first and the most recent parent blocks, encoded with `packCid`. */
  readonly #first = new Set<string>()
  #last: BoundedMap<string, true> | undefined

  /** @param source - provides the deny list. If it is undefined, everything is allowed. */
  constructor(source: DenyListSource | undefined) {
    this.#source = source
  }

  /**
   * Returns the current deny list. If the list has changed, the remembered blocks are checked again.
   *
   * @throws {DeniedBlockError} if a remembered block has been denied in the meantime
   */
  list(): DenyList {
    const list = this.#source?.get() ?? DenyList.empty
    if (list === this.#list) return list
    for (const packed of this.parents()) {
      const cid = unpackCid(packed)
      if (isDenied(list, cid)) throw new DeniedBlockError(cid)
    }
    this.#list = list
    return list
  }

  /**
   * Returns the guard to use for the blocks that are read while resolving a path. That is this guard, unless a rule
   * allows the path although its root is denied.
   */
  along(path: NamedPath): ReadGuard {
    return this.list().along(path) === this.#list ? this : new ReadGuard(sourceAlong(this.#source!, path))
  }

  /**
   * Whether a block is denied.
   *
   * @throws {DeniedBlockError} if a remembered block has been denied in the meantime
   */
  denies(cid: CID): boolean {
    return isDenied(this.list(), cid)
  }

  /** @throws {DeniedBlockError} if this block or a remembered block is denied */
  check(cid: CID): void {
    if (this.denies(cid)) throw new DeniedBlockError(cid)
  }

  /** Remembers a block whose links the request follows. The block must have passed `check`. */
  remember(cid: CID): void {
    this.rememberAll([packCid(cid)])
  }

  /** The remembered blocks, encoded with `packCid`. */
  parents(): readonly string[] {
    return [...this.#first, ...(this.#last?.keys() ?? [])]
  }

  /** Remembers the `parents` of another guard, which has checked them against the current deny list. */
  rememberAll(parents: readonly string[]): void {
    for (const packed of parents) {
      if (this.#first.size < FIRST_PARENTS) this.#first.add(packed)
      else {
        this.#last ??= new BoundedMap(LAST_PARENTS)
        this.#last.set(packed, true)
      }
    }
  }
}
