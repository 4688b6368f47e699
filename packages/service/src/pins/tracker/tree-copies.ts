/**
 * Answers for this peer's copy of a tree of files when another peer wants to drop its own (decision 0062). A tree can
 * change faster than a call travels, so nothing here depends on one root staying current. Used by `own-copies.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { PinCheck } from '@quorate/ipfs'
import type { PinTracker } from '@quorate/ports'
import type { CheckAnswer, CheckRequest } from '../../cluster/rpc/methods.ts'
import { LINEAGE, lineageOf, siblingLineage } from '../../state/pins/marks.ts'
import { PIN_TIME_MS, type TreeVersions } from '../copies/checked-copy.ts'
import { latestRoot } from '../placement/latest-root.ts'
import { MAX_DETAIL_LENGTH } from './copy-checks.ts'
import { concerns } from './decide.ts'
import type { LastVersions } from './last-versions.ts'
import { selfOf, type TrackerParts } from './parts.ts'

/** How many versions one check reads at most. Each further one costs only the folders and the new files. */
const MAX_VERSIONS = 8

export interface TreeCopiesComponents extends TrackerParts<'peerId' | 'pinset' | 'connector' | 'lookUp'> {
  readonly tracker: Pick<PinTracker, 'status'>
  readonly versions: Pick<LastVersions, 'of' | 'failureOf'>
}

/** A tree without removed files has one root for both lineages, which is recorded under the lineage of its files. */
const recordedAs = (lineage: string, latest: Pin): string =>
  lineageOf(latest) === siblingLineage(lineage, 'files') ? lineageOf(latest)! : lineage

export class TreeCopies {
  readonly #parts: TreeCopiesComponents

  constructor(components: TreeCopiesComponents) {
    this.#parts = components
  }

  /** Returns the pin of a tree's current root, if it is allocated to this peer. */
  async latest(cid: CidString, lineage: string, call: AbortOptions): Promise<Pin | undefined> {
    const latest = await latestRoot(this.#parts.lookUp, { cid, metadata: { [LINEAGE]: lineage } }, call)
    return latest !== undefined && concerns(latest, selfOf(this.#parts)) ? latest : undefined
  }

  /** Whether this peer has pinned one of the versions of the tree whose current root is `latest`. */
  async hasOneOf({ lineage, fromMs }: TreeVersions, latest: Pin, call: AbortOptions): Promise<boolean> {
    const own = this.#parts.versions.of(recordedAs(lineage, latest))
    // A record that is newer than the current version was made before the clocks were set back. It proves nothing.
    if (own === undefined || own.timestampMs < fromMs || own.timestampMs >= latest.timestampMs + PIN_TIME_MS)
      return false
    return await this.#isPinned(own.cid, call)
  }

  /** Returns the answer of a peer that has failed to follow a tree, and undefined if it has not. */
  async failure(lineage: string, latest: Pin, call: AbortOptions): Promise<CheckAnswer | undefined> {
    const { status, error, attemptCount } = await this.#parts.tracker.status(latest.cid, call)
    if (status === 'pinned') return undefined
    if (status === 'cluster_error' || (status === 'pin_error' && attemptCount > 0))
      return { state: 'failed', detail: (error || status).slice(0, MAX_DETAIL_LENGTH) }
    // The current root of a busy tree is too young to have failed.
    const earlier = this.#parts.versions.failureOf(recordedAs(lineage, latest))
    return (
      earlier && { state: earlier.isCurrent ? 'failed' : 'fetching', detail: earlier.error.slice(0, MAX_DETAIL_LENGTH) }
    )
  }

  /** Implements `CopyChecksComponents.lineageOf`. The outer root contains the root, so one check serves both. */
  async lineageToCheck({ cid, tree }: CheckRequest, call: AbortOptions): Promise<string | undefined> {
    const pin = tree === undefined ? await this.#parts.pinset.get(cid) : undefined
    const lineage = tree?.lineage ?? (pin && lineageOf(pin))
    // Callers can set the mark too, so the state must confirm it.
    const latest = lineage === undefined ? undefined : await this.latest(cid, lineage, call)
    if (latest === undefined || (tree === undefined && latest.cid !== cid)) return undefined
    const [files, outer] = [siblingLineage(lineage!, 'files'), siblingLineage(lineage!, 'outer')]
    const top = lineage === outer ? latest : await this.latest(cid, outer, call)
    if (top === undefined || recordedAs(outer, top) === files) return files
    const isHeld = tree !== undefined && (await this.hasOneOf({ ...tree, lineage: outer }, top, call))
    return isHeld || (await this.#isPinned(top.cid, call)) ? outer : lineage
  }

  /**
   * Reads the newest version that this peer has. If that is replaced and partly collected meanwhile, the check
   * continues with its successor.
   *
   * @param asked - the root that the caller has named
   */
  async read(asked: CidString, lineage: string, call: AbortOptions): Promise<PinCheck> {
    const { connector, versions } = this.#parts
    if (connector.verifyPin === undefined) throw new Error('its IPFS node cannot check a pin')
    let continues: CidString | undefined
    for (let count = 1; ; count++) {
      const latest = await this.latest(asked, lineage, call)
      const isCurrent = latest !== undefined && (await this.#isPinned(latest.cid, call))
      const cid = isCurrent ? latest.cid : (versions.of(lineage)?.cid ?? asked)
      const check = await connector.verifyPin({ cid, mode: 'recursive', isVersion: true, continues }, call)
      if (check.isReplaced !== true || count === MAX_VERSIONS) return check
      continues = cid
    }
  }

  async #isPinned(cid: CidString, call: AbortOptions): Promise<boolean> {
    return (await this.#parts.connector.pinLsCid(cid, call)) === 'recursive'
  }
}
