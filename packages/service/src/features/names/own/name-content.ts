/**
 * Checks for each of the cluster's own names whether the cluster keeps the content that the name points to, and
 * suggests a remedy if it does not. `GET /names` returns the result, and `name ls`, `doctor` and the web page show it.
 *
 * Content is kept if its root is pinned, as CIDv0 or CIDv1, or if the root lies inside a pinned DAG. There is no index
 * for the second case, so the pinned DAGs are searched for a short time.
 */

import { type AbortOptions, BoundedMap, each, errorMessage } from '@quorate/base'
import { type CidString, isPrivate, type NameContent, type Pin, parseContentPath } from '@quorate/client/api'
import { blockKey, DAG_PB, inlineBytes, linksOf, PbNode, parseCid, RAW, SHA2_256, unpackCid } from '@quorate/ipfs/dag'
import type { ListedName, OwnerClaims, Pins, PinsetReader, ReadBlocks, TrashApi, VersionStore } from '@quorate/ports'
import { isOwnersContent } from '@quorate/rules'
import type { CID } from 'multiformats/cid'
import type { CopySurvey } from '../../../pins/copies/copy-survey.ts'
import type { PeerParts } from '../../feature.ts'

const NAMES_AT_ONCE = 16
/** Time limit for checking all names. `doctor` waits six seconds for the list. */
const CHECK_MS = 4_000
/** Time limit for one slow step, such as looking up an external name or searching the pinned DAGs. */
const STEP_MS = 1_500
const MAX_SCANNED_BLOCKS = 10_000
const BLOCKS_AT_ONCE = 64
const REMEMBERED_OWNERS = 256

const kept: NameContent = { state: 'kept', reason: '', advice: '' }
const unknown = (reason: string, advice = ''): NameContent => ({ state: 'unknown', reason, advice })
const notKept = (reason: string, advice: string): NameContent => ({ state: 'not-kept', reason, advice })

export interface NameContentComponents extends Pick<PeerParts, 'members' | 'connector' | 'denyList' | 'status'> {
  readonly pins: Pick<PinsetReader, 'get' | 'list'>
  readonly trash: Pick<TrashApi, 'list'>
  readonly versions: Pick<VersionStore, 'list'>
  /** Reads blocks from the members only, never from the public network. */
  readonly blocks: ReadBlocks
  /** @default content in a private pin is private */
  readonly mayReveal?: Pins['mayReveal']
}

/** A name whose root has no recursive pin of its own. */
interface Unpinned {
  readonly name: ListedName
  readonly root: CID
  readonly isDirect: boolean
}

export class NameContents {
  readonly #parts: NameContentComponents
  /** The running check. Concurrent requests share it or wait for it, so that many requests cannot flood the members. */
  #running: { readonly key: string; readonly result: Promise<ReadonlyMap<string, NameContent>> } | undefined
  readonly #ofOwners = new BoundedMap<string, NameContents>(REMEMBERED_OWNERS)

  constructor(components: NameContentComponents) {
    this.#parts = components
  }

  /**
   * Returns a checker that sees only one owner's pins and trash. Its checks do not wait for those of other owners or
   * the operators.
   */
  ofOwner(owner: string, claims: OwnerClaims): NameContents {
    const contents =
      this.#ofOwners.get(owner) ??
      new NameContents({
        ...this.#parts,
        pins: {
          get: (cid) => claims.get(owner, cid).then((owned) => (owned?.state === 'pinned' ? owned.pin : undefined)),
          async *list(call) {
            for await (const page of claims.pages(owner, call))
              for (const { pin, state } of page) if (state === 'pinned') yield pin
          }
        },
        trash: { list: (selection, call) => claims.trashed(owner, selection, call) }
      })
    this.#ofOwners.set(owner, contents)
    return contents
  }

  /** Returns the names, with the field `content` added to each name that has a value. */
  async describe(names: readonly ListedName[], call: AbortOptions): Promise<readonly ListedName[]> {
    const key = names.map(({ id, revision }) => `${id} ${revision}`).join()
    while (this.#running !== undefined && this.#running.key !== key) await this.#running.result
    call.signal?.throwIfAborted()
    this.#running ??= { key, result: this.#check(names).finally(() => (this.#running = undefined)) }
    const contents = await this.#running.result
    return names.map((name) => (contents.has(name.id) ? { ...name, content: contents.get(name.id) } : name))
  }

  /** Whether a partial search finds a block in a private pin, and in no public pin. */
  async isOnlyInPrivatePins(cid: CidString): Promise<boolean> {
    const root = parseCid(cid)
    const isIn = async (isSearched: (pin: Pin) => boolean): Promise<boolean> =>
      typeof (await this.#scan([root], isSearched)).places.get(blockKey(root)) === 'object'
    return (await isIn(isPrivate)) && !(await isIn((pin) => !isPrivate(pin)))
  }

  /**
   * Checks the content of each name that has a value.
   *
   * @returns the results, keyed by the ID of the name
   */
  async #check(names: readonly ListedName[]): Promise<ReadonlyMap<string, NameContent>> {
    const signal = AbortSignal.timeout(CHECK_MS)
    const survey = this.#parts.status.survey({ signal })
    const contents = new Map<string, NameContent>()
    const unpinned: Unpinned[] = []
    const open = names.filter(({ published }) => published !== undefined)
    const failed = (error: unknown): NameContent => unknown(`cannot check its content: ${errorMessage(error)}`)
    await each(open, NAMES_AT_ONCE, async (name) => {
      const found = await this.#judge(name, names, survey, signal).catch(failed)
      if ('root' in found) unpinned.push(found)
      else contents.set(name.id, found)
    })
    if (unpinned.length === 0) return contents
    const { places, isComplete } = await this.#scan(unpinned.map(({ root }) => root))
    // The search is conclusive only if all members that hold pins are up, because a member that is down may have the
    // missing blocks.
    const hasAskedAll = this.#parts.members.list().every(({ holdsPins, status }) => !holdsPins || status === 'alive')
    for (const one of unpinned) {
      const place = places.get(blockKey(one.root))
      const judged =
        typeof place === 'object'
          ? this.#ofPin(one.name, one.root, place, survey)
          : this.#explain(one, hasAskedAll && (isComplete || place === 'nowhere'))
      contents.set(one.name.id, await judged.catch(failed))
    }
    return contents
  }

  async #judge(
    name: ListedName,
    names: readonly ListedName[],
    survey: Pick<CopySurvey, 'gapOf'>,
    signal: AbortSignal
  ): Promise<NameContent | Unpinned> {
    const { pins, connector } = this.#parts
    let path = parseContentPath(name.published!.value)
    for (const seen = new Set([name]); path.namespace === 'ipns'; ) {
      const key = path.root
      const next = names.find((other) => other.name === key || other.id === key)
      if (next === undefined) {
        const limit = AbortSignal.any([signal, AbortSignal.timeout(STEP_MS)])
        try {
          path = parseContentPath(`/ipfs/${await connector.resolve(`/ipns/${key}`, { signal: limit })}`)
        } catch (error) {
          return unknown(`it points to /ipns/${key}, which cannot be resolved: ${errorMessage(error)}`)
        }
      } else if (next.published === undefined || seen.has(next)) {
        const reason = seen.has(next) ? 'which creates a loop' : 'which is not published'
        return notKept(
          `it points to the name ${next.label}, ${reason}`,
          `publish content: quorate-ctl name publish ${next.label} <CID>`
        )
      } else {
        seen.add(next)
        path = parseContentPath(next.published.value)
      }
    }
    const root = parseCid(path.root)
    const inline = inlineBytes(root)
    if (inline !== undefined && linksOf(root, inline).length === 0) return kept
    const found = (await Promise.all(spellingsOf(root).map((cid) => pins.get(cid)))).filter((pin) => pin !== undefined)
    const whole = found.find(({ mode, type }) => mode === 'recursive' || type === 'meta-pin')
    if (whole !== undefined) return await this.#ofPin(name, root, whole, survey)
    if (found[0] !== undefined && (await this.#isOneBlock(root, signal)))
      return await this.#ofPin(name, root, found[0], survey)
    return { name, root, isDirect: found.length > 0 }
  }

  /** @param pin - a pin that contains the root. If it is private, a public pin may contain the root too */
  async #ofPin(name: ListedName, root: CID, pin: Pin, survey: Pick<CopySurvey, 'gapOf'>): Promise<NameContent> {
    const call = () => ({ signal: AbortSignal.timeout(CHECK_MS) })
    if (!isPrivate(pin) || (await this.#parts.mayReveal?.(root.toString(), call()))) return await ofPin(pin, survey)
    const advice = `publish it: quorate-ctl name publish ${name.label} ${name.published!.value}`
    return notKept(`${root} is private, so strangers cannot get it`, advice)
  }

  async #isOneBlock(root: CID, signal: AbortSignal): Promise<boolean> {
    if (root.code === RAW) return true
    for await (const { bytes } of this.#parts.blocks([root], signal))
      if (bytes !== undefined) return linksOf(root, bytes).length === 0
    return false
  }

  /**
   * Searches the pinned DAGs for the given blocks. It reads folders, but not the chunks of files.
   *
   * @returns `places` maps the `blockKey` of a block to a pin that contains it, or to `nowhere` if no member has the
   *   block. `isComplete` is false if some pins were not searched
   */
  async #scan(
    roots: readonly CID[],
    isSearched: (pin: Pin) => boolean = () => true
  ): Promise<{ places: Map<string, Pin | 'nowhere'>; isComplete: boolean }> {
    const { pins, blocks } = this.#parts
    const signal = AbortSignal.timeout(STEP_MS)
    const places = new Map<string, Pin | 'nowhere'>()
    const wanted = new Set(roots.map(blockKey))
    /** The blocks that still have to be read, each with the pin that it belongs to. */
    const open = new Map<CID, Pin>()
    const seen = new Set<string>()
    let isComplete = true
    const meet = (cid: CID, pin: Pin, isRead: boolean): void => {
      const key = blockKey(cid)
      if (wanted.delete(key)) places.set(key, pin)
      if (!isRead || cid.code === RAW || seen.has(key)) return
      if (seen.size < MAX_SCANNED_BLOCKS) open.set(cid, pin)
      else isComplete = false
      if (open.has(cid)) seen.add(key)
    }
    const readOpen = async (): Promise<void> => {
      while (open.size > 0 && wanted.size > 0) {
        for await (const { cid, bytes } of blocks([...open.keys().take(BLOCKS_AT_ONCE)], signal)) {
          const pin = open.get(cid)!
          open.delete(cid)
          // If no member has a block, the pin does not keep anything below that block.
          for (const [link, isRead] of bytes === undefined ? [] : linksToScan(cid, bytes)) meet(link, pin, isRead)
        }
      }
    }
    try {
      for await (const { cid, bytes } of blocks(roots, signal))
        if (bytes === undefined && wanted.delete(blockKey(cid))) places.set(blockKey(cid), 'nowhere')
      for await (const pin of pins.list({ signal })) {
        signal.throwIfAborted()
        if (wanted.size === 0 || !isComplete) break
        if (pin.mode === 'recursive' && pin.type !== 'meta-pin' && isSearched(pin)) meet(parseCid(pin.cid), pin, true)
        if (open.size >= BLOCKS_AT_ONCE) await readOpen()
      }
      await readOpen()
    } catch {
      isComplete = false
    }
    return { places, isComplete }
  }

  /**
   * Describes why a name's content is not kept, and how to fix that.
   *
   * @param isCertain - whether it is certain that no pinned DAG contains the root
   */
  async #explain({ name, root, isDirect }: Unpinned, isCertain: boolean): Promise<NameContent> {
    const { trash, versions } = this.#parts
    const call = { signal: AbortSignal.timeout(STEP_MS) }
    const [removed] = (await Array.fromAsync(trash.list({ cids: spellingsOf(root) }, call)).catch(() => [])).flat()
    const earlier = await versions.list(name.name, call).catch(() => undefined)
    const keep =
      removed === undefined || isDirect
        ? `pin it: quorate-ctl pin add ${root}`
        : `restore the pin: quorate-ctl pin restore ${removed.pin.cid}`
    const replace =
      earlier?.versions.some(({ isCurrent }) => !isCurrent) === true
        ? `switch to another version: quorate-ctl name rollback ${name.label}`
        : `publish other content: quorate-ctl name publish ${name.label} <CID>`
    const remedies = this.#mayBeTakenDown(root, isDirect || removed !== undefined) ? replace : `${keep}, or ${replace}`
    if (isDirect) return notKept(`only the first block of ${root} is pinned`, remedies)
    if (removed !== undefined) return notKept(`the pin of ${removed.pin.cid} was removed`, remedies)
    if (isCertain) return notKept(`${root} is not pinned`, remedies)
    return unknown(`${root} has no pin of its own, and a partial search did not find it inside another pin`, remedies)
  }

  /**
   * Whether pinning the root again may be refused. An erasure leaves no record of the pins that it has ended, so in a
   * cluster that has erased something, any root that is neither pinned nor in the trash may be one of them.
   */
  #mayBeTakenDown(root: CID, hasRecord: boolean): boolean {
    const list = this.#parts.denyList.get()
    return list.block(root) !== 'allowed' || (!hasRecord && list.data.blocks.values().some((one) => one === 'erased'))
  }
}

async function ofPin(pin: Pin, survey: Pick<CopySurvey, 'gapOf'>): Promise<NameContent> {
  const gap = await survey.gapOf(pin)
  if (gap === undefined) return kept
  if (isOwnersContent(pin)) return unknown('it has no pin of its own, and the pin that contains it is incomplete')
  if (gap.status === 'pin_error') return notKept(gap.reason, `see what to do: quorate-ctl status ${pin.cid}`)
  return gap.status === 'pinning' ? unknown(gap.next) : unknown(gap.reason)
}

/** Returns the forms in which a CID may have been pinned: CIDv0 and CIDv1 if both exist. */
function spellingsOf(cid: CID): CidString[] {
  const hasVersion0 = cid.code === DAG_PB && cid.multihash.code === SHA2_256 && cid.multihash.size === 32
  return (hasVersion0 ? [cid.toV0(), cid.toV1()] : [cid]).map(String)
}

/**
 * Returns the links of a block, each with a flag that says whether the linked block must be read too. A dag-pb link
 * without a name leads to a chunk of a file, which need not be read.
 */
function linksToScan(cid: CID, bytes: Uint8Array): readonly (readonly [CID, boolean])[] {
  if (cid.code !== DAG_PB) return linksOf(cid, bytes).map((link) => [link, true])
  const node = new PbNode(bytes)
  return node.links().map((link, at) => [unpackCid(link), Boolean(node.name(at))])
}
