/**
 * The API operations on versions and follows. A name is switched to new content only after that content has its copies.
 */

import { type AbortOptions, Backoff, pauseOrThrow } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  defaultPinOptions,
  type NameVersions,
  NotEnoughAllocationsError,
  type PinOptions
} from '@quorate/client/api'
import type { ClusterPeer, Follows, VersionStore, VersionsApi } from '@quorate/ports'
import { ownerIn, withoutOwner } from '@quorate/rules'
import type { ContentOperations } from '../../../content/operations.ts'
import { refuseDenied } from '../../../pins/requests/refuse-denied.ts'
import type { Peer } from '../needs.ts'
import { checkVersionOptions } from './local-versions.ts'

const FIRST_PAUSE_MS = 50
const LONGEST_PAUSE_MS = 1000
/**
 * How long the copies must keep failing before the operation gives up. A shorter failure may be a peer that is
 * restarting or about to retry.
 */
const FAILURE_MS = 5000
/** A holder of lost content is nearly always in the middle of an attempt, so the failed attempts are counted too. */
const MAX_FAILED_ATTEMPTS = 2

export interface VersionOperationsComponents
  extends Pick<ClusterPeer, 'copiesOf'>,
    Pick<Peer, 'denyList' | 'refuseIfReadOnly'> {
  readonly versions: VersionStore
  readonly content: Pick<ContentOperations, 'add'>
  /**
   * Returns the operations of one owner. It is set only for the operators, so that content which they publish to an
   * owner's name is charged to that owner.
   */
  readonly ofOwner?: (owner: string) => VersionsApi
  /**
   * Fetches and measures the content, and calls `claim` with its size. It is set only for an owner. The blocks are
   * protected from garbage collection until the result is disposed of.
   */
  readonly measure?: (
    cid: CidString,
    pin: PinOptions,
    claim: (bytes: number) => Promise<unknown>,
    call: AbortOptions & { readonly base: CidString | undefined }
  ) => Promise<Disposable>
}

/**
 * Restricts the follows to those of one owner, or of the operators if `owner` is undefined. Adding and ending a follow
 * are refused on a peer that must not change the cluster.
 */
export function guardFollows(follows: Follows, refuseIfReadOnly: () => void, owner?: string): Follows {
  const prefix = owner ?? ''
  return {
    async list(call) {
      const own = (await follows.list(call)).filter(({ path }) => ownerIn(path) === owner)
      return own.map((follow) => ({ ...follow, path: follow.path.slice(prefix.length) }))
    },
    async add(path, pin, call) {
      refuseIfReadOnly()
      return await follows.add(prefix + path, pin, call)
    },
    async end(path, call) {
      refuseIfReadOnly()
      await follows.end(prefix + path, call)
    }
  }
}

export function versionOperations(components: VersionOperationsComponents): VersionsApi {
  const { versions: store, content, refuseIfReadOnly, measure } = components
  const viewFor = (label: string): VersionsApi | undefined => {
    const owner = ownerIn(label)
    return owner === undefined ? undefined : components.ofOwner?.(owner)
  }
  const labelled = (name: string, versions: NameVersions): NameVersions => ({ ...versions, name })
  return {
    list: (which, call) => store.list(which, call),
    async *upload(which, entries, add, call = {}) {
      refuseIfReadOnly()
      checkVersionOptions(add)
      if (add.shard || add.noPin || add.onlyHash === true || add.format === 'car')
        throw new BadRequestError(
          'shard, no-pin, only-hash and format=car cannot be used for a version. Add the content, and publish its CID'
        )
      // Look up the name first, so that a wrong name is reported before the upload is read.
      const { difference, ...change } = call
      const { name, key } = await store.list(which, change)
      const view = viewFor(name)
      if (view !== undefined) return yield* view.upload(key, entries, add, call)
      yield* content.add(entries, add, {
        ...call,
        pinRoot: (root, options, bytes) =>
          store.stage(key, root, options, { ...change, bytes, keep: difference?.keep, parts: difference?.parts })
      })
    },
    async publish(which, cid, { keep, pin }, call = {}) {
      refuseIfReadOnly()
      checkVersionOptions(pin)
      refuseDenied(components.denyList, cid)
      const { name, versions } = await store.list(which, call)
      const view = viewFor(name)
      if (view !== undefined) return labelled(name, await view.publish(withoutOwner(name), cid, { keep, pin }, call))
      const stage = (bytes: number) => store.stage(which, cid, pin, { ...call, bytes })
      using _fetched = await measure?.(cid, pin, stage, { ...call, base: versions[0]?.cid })
      if (measure === undefined) await store.stage(which, cid, pin, call)
      await awaitCopies(components, which, cid, call)
      return await store.switchTo(which, { cid, keep, isRollback: false }, call)
    },
    async rollBack(which, to, call = {}) {
      refuseIfReadOnly()
      const { name, key, versions, dropped } = await store.list(which, call)
      const view = viewFor(name)
      if (view !== undefined) return labelled(name, await view.rollBack(key, to, call))
      const version =
        to === 0
          ? versions[versions.findIndex(({ isCurrent }) => isCurrent) + 1]
          : [...versions, ...dropped].find(({ number }) => number === to)
      if (version === undefined) {
        const kept =
          numbersOf(versions) + (dropped.length > 0 ? `. Dropped, but restorable: ${numbersOf(dropped)}` : '')
        throw new ApiError(
          'pin-not-found',
          `${name} has no ${to === 0 ? 'earlier version' : `version ${to}`}. Its versions: ${kept}`
        )
      }
      if (!versions.some(({ cid, isPinned }) => cid === version.cid && isPinned !== true)) {
        refuseDenied(components.denyList, version.cid)
        await store.stage(key, version.cid, defaultPinOptions, { ...call, isRestore: true })
      }
      await awaitCopies(components, name, version.cid, call)
      return await store.switchTo(key, { cid: version.cid, keep: 0, isRollback: true }, call)
    }
  }
}

const numbersOf = (versions: readonly { readonly number: number }[]): string =>
  versions.map(({ number }) => number).join(', ') || 'none'

async function awaitCopies(
  { copiesOf }: VersionOperationsComponents,
  name: string,
  cid: CidString,
  call: AbortOptions
): Promise<void> {
  let hopefulAtMs = performance.now()
  let earlierAttempts = Number.POSITIVE_INFINITY
  for (const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS); ; ) {
    const verdict = await copiesOf(cid, call)
    if (verdict.type === 'reached') return
    earlierAttempts = Math.min(earlierAttempts, verdict.attempts ?? earlierAttempts)
    const isStuck = (verdict.attempts ?? 0) >= earlierAttempts + MAX_FAILED_ATTEMPTS
    if (verdict.type === 'waiting' && !isStuck) hopefulAtMs = performance.now()
    else if (performance.now() > hopefulAtMs + FAILURE_MS) {
      const reason =
        verdict.type === 'failed'
          ? verdict.reason
          : `the attempts to fetch it keep failing. See quorate-ctl status ${cid}`
      throw new NotEnoughAllocationsError(`${name} was not switched: ${reason}`)
    }
    await pauseOrThrow(backoff.next(), call.signal)
  }
}
